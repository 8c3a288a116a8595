/**
 * A node without shard groups passes its AMQP messages for MQTT subscribers to another node, which must apply the publisher's rights too.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import amqp from "amqplib"
import { connectAsync } from "mqtt"
import { expect, it } from "vitest"
import { nodesOf } from "./ServerSimulation.js"

const acme = {
  users: { alice: { password: "sesame" } },
  acl: [{ effect: "deny", action: "publish", filter: "closed.a/#" }]
}

it("a drained node does not let a key reach a spelling that the publisher may not write", async () => {
  const received = new Set<string>()
  const application: Application = ({ faultsHaveEnded }) => ({
    workload: {
      commands: async () => {
        const subscriber = await connectAsync("mqtt://node-1:1883", { username: "acme:alice", password: "sesame" })
        subscriber.on("message", (topic, payload) => received.add(`${topic} ${payload}`))
        await subscriber.subscribeAsync(["closed.a/cmd", "open.a/cmd"], { qos: 1 })
        while (!faultsHaveEnded()) await sleep(100)
        const channel = await (await amqp.connect("amqp://alice:sesame@node-3:5672/acme")).createConfirmChannel()
        for (const key of ["closed.a.cmd", "open.a.cmd"])
          channel.publish("amq.topic", key, Buffer.from("on"), { persistent: true })
        await channel.waitForConfirms()
      }
    },
    goals: { "the allowed spelling arrives": () => received.has("open.a/cmd on") }
  })
  const operations = [{ kind: "drain", node: 2, durationMs: 0 } as const]
  const scenario = { seed: 1, nodes: nodesOf(3), faults: [], processFaults: [], operations }
  const { violations } = await simulateCluster(Presets.simulated({}, { apply: { tenants: { acme } } }), scenario, { application })
  expect([violations, [...received]]).toEqual([[], ["open.a/cmd on"]])
})
