/**
 * A mandatory AMQP publish needs the exact subscribers of its topic, which only the topic's owner knows.
 */
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import amqp from "amqplib"
import mqtt from "mqtt"
import { expect, it } from "vitest"
import { nodesOf } from "./ServerSimulation.js"

const patterns = ["devices/ID/commands", "spBv1.0/mill/NCMD/ID", "hosts/10.0.0.ID/load"]

it.each(patterns)("a mandatory message for %s reaches its device, and is returned if there is none", async (pattern) => {
  const topicOf = (id: number) => pattern.replace("ID", String(id))
  const keyOf = (id: number) => topicOf(id).replaceAll("/", ".")
  const returned: Array<string> = []
  const received: Array<string> = []
  const application: Application = () => ({
    workload: {
      commands: async () => {
        for (const nodeId of [1, 2, 3]) {
          const devices = await mqtt.connectAsync(`mqtt://node-${nodeId}:1883`)
          devices.on("message", (topic) => received.push(topic))
          await devices.subscribeAsync(Array.from({ length: 20 }, (_, at) => topicOf(nodeId * 100 + at)))
        }
        const channel = await (await amqp.connect("amqp://node-1:5672")).createConfirmChannel()
        channel.on("return", ({ fields }) => returned.push(fields.routingKey))
        for (const id of [1, 119, 2, 219, 3, 319]) channel.publish("amq.topic", keyOf(id), Buffer.alloc(0), { mandatory: true })
        await channel.waitForConfirms()
      }
    },
    goals: { "the devices have their commands": () => received.length === 3 }
  })
  const scenario = { seed: 1, nodes: nodesOf(3), faults: [], processFaults: [] }
  const { violations } = await simulateCluster(Presets.simulated(), scenario, { application })
  expect([violations, returned]).toEqual([[], [1, 2, 3].map(keyOf)])
  expect(received.toSorted()).toEqual([119, 219, 319].map(topicOf))
})
