/**
 * Consumers on a node that keeps running, while the other nodes of a simulated cluster crash one after the other.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import amqp from "amqplib"
import mqtt from "mqtt"
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"

const roles = ["meta", "journal", "broker"] as const

const seeds = Array.from({ length: sized({ test: 1, full: 8 }) }, (_, index) => index + 1)

const simulate = async (seed: number, application: Application) => {
  const faults = [
    { kind: seed % 2 === 0 ? "powerLoss" : "kill", node: 1, afterMs: 4000, durationMs: 5000 },
    { kind: "kill", node: 2, afterMs: 14_000, durationMs: 5000 }
  ] as const
  const scenario = { seed, nodes: [roles, roles, roles], faults, processFaults: [] }
  const { violations } = await simulateCluster(Presets.simulated(), scenario, { application })
  expect(violations).toEqual([])
}

it.each(seeds)("a queue's next owner keeps the active consumer, its prefetch and its deliveries (seed %i)", async (seed) => {
  const queues = ["a", "b", "c", "d", "e", "f"]
  const seen = new Map(queues.map((queue) => [queue, [] as Array<string>]))
  await simulate(seed, ({ faultsHaveEnded }) => ({
    workload: {
      workers: async () => {
        const connection = await amqp.connect("amqp://node-1:5672")
        const channel = await connection.createConfirmChannel()
        await channel.prefetch(1)
        const held: Array<amqp.Message> = []
        for (const [index, queue] of queues.entries()) {
          const type = index % 2 === 0 ? "quorum" : "classic"
          const placed = { "x-queue-type": type, "x-single-active-consumer": true, "x-queue-leader-locator": "balanced" }
          await channel.assertQueue(queue, { arguments: placed })
          for (const role of ["active", "standby"]) {
            await channel.consume(queue, (message) => {
              if (message === null) throw new Error("the consumer was cancelled")
              seen
                .get(queue)
                ?.push(`${role} ${message.content}${message.fields.redelivered && message.content.includes("1") ? " again" : ""}`)
              held.push(message)
            })
          }
          for (const job of ["1", "2"]) channel.sendToQueue(queue, Buffer.from(job), { persistent: true })
          await channel.waitForConfirms()
        }
        while (!faultsHaveEnded()) await sleep(500)
        for (const texts of seen.values()) texts.push("acknowledged")
        for (const message of held.splice(0)) channel.ack(message)
        while (held.length < queues.length) await sleep(100)
      }
    },
    goals: { "each queue gives out its second job": () => [...seen.values()].every((texts) => texts.includes("active 2")) }
  }))
  expect([...seen.values()]).toEqual(queues.map(() => ["active 1", "acknowledged", "active 2"]))
})

it.each(seeds)(
  "a shared subscription with a persistent member loses nothing with the members of a node (seed %i)",
  async (seed) => {
    const missing = new Set<string>()
    const done = new Set<string>()
    await simulate(seed, ({ faultsHaveEnded }) => ({
      workload: {
        workers: async () => {
          const join = async (nodeId: number, clean: boolean) => {
            const options = {
              clientId: `worker-${nodeId}`,
              clean,
              reconnectPeriod: nodeId === 1 ? 500 : 0,
              protocolVersion: 5
            } as const
            const properties = { receiveMaximum: 2, sessionExpiryInterval: clean ? 0 : 3600 }
            const client = await mqtt.connectAsync(`mqtt://node-${nodeId}:1883`, { ...options, properties })
            await client.on("error", () => {}).subscribeAsync("$share/workers/jobs", { qos: 1 })
            return client
          }
          const worker = await join(1, false)
          worker.on("message", (_, payload) => {
            done.add(String(payload))
            missing.delete(String(payload))
          })
          // These members never acknowledge, and do not return.
          for (const nodeId of [2, 3]) (await join(nodeId, nodeId === 2)).handleMessage = () => {}
          for (let number = 0; !faultsHaveEnded(); await sleep(200)) {
            const text = String(number++)
            await worker.publishAsync("jobs", text, { qos: 1 })
            if (!done.has(text)) missing.add(text)
          }
        }
      },
      goals: { "every acknowledged job is done": () => expect([...missing]).toEqual([]) }
    }))
    expect(done.size).toBeGreaterThan(30)
  }
)
