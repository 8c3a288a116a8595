/**
 * A routing key reaches a topic with a dot only with its publisher's right, also if the message is spelled later or on another node.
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
  acl: [
    { effect: "allow", action: "publish", filter: "closed.a/#", who: { address: "192.0.2.0/24" } },
    { effect: "deny", action: "publish", filter: "closed.a/#" },
    { effect: "deny", action: "publish", filter: "open.a/#", who: { user: "bob" } }
  ]
}

it.each([
  ["a drained node", 3, "amq.topic"],
  ["a delayed exchange", 1, "later"]
])("through %s, a key reaches the spellings that its publisher may write, and no others", async (_, nodeId, exchange) => {
  const received = new Set<string>()
  const application: Application = ({ faultsHaveEnded }) => ({
    workload: {
      commands: async () => {
        const subscriber = await connectAsync("mqtt://node-1:1883", { username: "acme:alice", password: "sesame" })
        subscriber.on("message", (topic, payload) => received.add(`${topic} ${payload}`))
        await subscriber.subscribeAsync(["closed.a/cmd", "open.a/cmd"], { qos: 1 })
        while (!faultsHaveEnded()) await sleep(100)
        const channel = await (await amqp.connect(`amqp://alice:sesame@node-${nodeId}:5672/acme`)).createConfirmChannel()
        await channel.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "topic" } })
        await channel.bindExchange("amq.topic", "later", "#")
        for (const key of ["closed.a.cmd", "open.a.cmd"])
          channel.publish(exchange, key, Buffer.from("on"), { persistent: true, headers: { "x-delay": 1000 } })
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
