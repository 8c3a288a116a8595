/**
 * A node with a sick network is the only one to suffer. Each test strikes every node in turn, so one of its runs strikes the metadata leader.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import type { FaultKind } from "@effectmq/testing/Scenario"
import amqp from "amqplib"
import mqtt from "mqtt"
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { server } from "./server.example.js"
import { produce, TimedCluster } from "./TimedCluster.js"

const roles = ["meta", "journal", "broker"] as const
const nodeIds = [1, 2, 3]
const queues = ["a", "b", "c", "d", "e", "f"]
const body = Buffer.alloc(2000)
const faultAfterMs = 4_000

const seeds = Array.from({ length: sized({ test: 1, full: 5 }) }, (_, index) => index + 1)
const runs = seeds.flatMap((seed) => nodeIds.map((sickId) => [sickId, seed] as const))
const healthyBeside = (sickId: number) => (sickId % 3) + 1

const simulate = async (seed: number, kind: FaultKind, sickId: number, durationMs: number, application: Application) => {
  const faults = [{ kind, node: sickId - 1, afterMs: faultAfterMs, durationMs }]
  const scenario = { seed, nodes: [roles, roles, roles], faults, processFaults: [] }
  const { trace, violations } = await simulateCluster(Presets.simulated(), scenario, { application })
  expect(violations).toEqual([])
  return trace.join("\n")
}

const declareQueues = async (nodeId: number, more: object = {}) => {
  const channel = await (await amqp.connect(`amqp://node-${nodeId}:5672`)).on("error", () => {}).createConfirmChannel()
  const placed = { "x-queue-type": "quorum", "x-queue-leader-locator": "balanced", ...more }
  for (const queue of queues) await channel.assertQueue(queue, { arguments: placed })
  return channel
}

/** Clients of a healthy node write large messages through the fault. Returns the longest waits, in all and from `settledMs` of the fault on. */
const waitsDuring = async (seed: number, kind: FaultKind, sickId: number, streams: ReadonlyArray<"mqtt" | "amqp">) => {
  const [durationMs, settledMs] = [sized({ test: 45_000, full: 150_000 }), 20_000]
  const longest = { waitMs: 0, settledWaitMs: 0 }
  const trace = await simulate(seed, kind, sickId, durationMs, ({ faultsHaveEnded }) => ({
    workload: {
      writers: async () => {
        const beganMs = performance.now()
        const keepWriting = async (write: () => Promise<unknown>) => {
          for (; !faultsHaveEnded(); await sleep(500)) {
            const sentMs = performance.now()
            await write()
            const waitMs = performance.now() - sentMs
            longest.waitMs = Math.max(longest.waitMs, waitMs)
            if (sentMs - beganMs > faultAfterMs + settledMs) longest.settledWaitMs = Math.max(longest.settledWaitMs, waitMs)
          }
        }
        const connect = async (nodeId: number) => (await mqtt.connectAsync(`mqtt://node-${nodeId}:1883`)).on("error", () => {})
        for (const nodeId of nodeIds) await (await connect(nodeId)).subscribeAsync("readings", { qos: 1 })
        const publisher = await connect(healthyBeside(sickId))
        const channel = await declareQueues(healthyBeside(sickId))
        const confirmed = (queue: string) =>
          new Promise<void>((resolve, reject) =>
            channel.sendToQueue(queue, body, { persistent: true }, (error) => (error ? reject(error) : resolve()))
          )
        const writes: Record<"mqtt" | "amqp", Array<() => Promise<unknown>>> = {
          mqtt: [() => publisher.publishAsync("readings", body, { qos: 1 })],
          amqp: queues.map((queue) => () => confirmed(queue))
        }
        await Promise.all(streams.flatMap((stream) => writes[stream]).map(keepWriting))
      }
    },
    goals: { "the clients have written": () => longest.settledWaitMs > 0 }
  }))
  expect(longest.waitMs).toBeGreaterThan(1_000)
  expect(longest.waitMs).toBeLessThan(10_000)
  expect(longest.settledWaitMs).toBeLessThan(2_000)
  for (const nodeId of nodeIds) expect(trace.includes(`node ${nodeId} is on probation`), `node ${nodeId}`).toBe(nodeId === sickId)
  return trace
}

it.each(runs)("node %i loses large frames, is fenced and sends its clients away (seed %i)", async (sickId, seed) => {
  const trace = await waitsDuring(seed, "loseLargeFrames", sickId, ["mqtt", "amqp"])
  expect(trace).toContain(`node ${sickId}: WARN this node has lost its quorum`)
})

it("finds the sick node although only forwarded messages meet it, and no journal does", async () => {
  expect(await waitsDuring(1, "loseLargeFrames", 2, ["mqtt"])).toMatch(
    /its links to node \d and node \d do not carry large packets/
  )
})

it("one link that loses large frames in one direction takes a detour, and costs no node its groups", async () => {
  const trace = await TimedCluster.simulate(async (cluster) => {
    const { network, nodes, world } = cluster.run
    const partitions = await cluster.createPartitions()
    network.limitPackets(nodes[0].process, nodes[1].process, 1450)
    for (const untilMs = world.nowMs + 20_000; world.nowMs < untilMs; await world.sleep(1_000))
      for (const partition of partitions) await produce(await cluster.connectToLeader(partition), partition, "x".repeat(2000))
    await cluster.settled()
    return world.trace.join("\n")
  })
  expect(trace).toContain("node 1: WARN node 2 cannot be reached directly")
  expect(trace).not.toContain("probation")
})

const separate = [["meta"], ["journal"], ["journal"], ["journal"], ["broker"], ["broker"]] as const

it.each([
  ["a node of three", [roles, roles, roles], 1],
  ["a broker without storage", separate, 4],
  ["a journal node", separate, 2]
] as const)("clients of all protocols are served while %s loses large frames", { timeout: 600_000 }, async (_, nodes, node) => {
  const faults = [{ kind: "loseLargeFrames", node, afterMs: 1_000, durationMs: 31_000 }] as const
  const { counts, trace, violations } = await simulateCluster(server, { seed: 1, nodes, faults })
  expect(violations, trace.slice(-50).join("\n")).toEqual([])
  expect(counts["sick networks judged"]).toBe(1)
})

it.each(runs)("node %i flaps, and gets no groups back meanwhile (seed %i)", async (sickId, seed) => {
  await waitsDuring(seed, "flap", sickId, ["mqtt", "amqp"])
})

it.each(runs)("node %i returns from a cut, and delivers no job that the standby has had (seed %i)", async (sickId, seed) => {
  const doneByStandby = new Set<string>()
  const repeated: Array<string> = []
  await simulate(seed, "lateFrames", sickId, 4_500, ({ faultsHaveEnded }) => ({
    workload: {
      workers: async () => {
        const consume = async (nodeId: number, done: (job: string) => void) => {
          const channel = await declareQueues(nodeId, { "x-single-active-consumer": true })
          for (const queue of queues) {
            await channel.consume(queue, (message) => {
              if (message === null) return
              done(String(message.content))
              channel.ack(message)
            })
          }
          return channel
        }
        await consume(sickId, (job) => doneByStandby.has(job) && repeated.push(job))
        const channel = await consume(healthyBeside(sickId), (job) => doneByStandby.add(job))
        for (let number = 0; !faultsHaveEnded(); await sleep(200))
          for (const queue of queues) channel.sendToQueue(queue, Buffer.from(String(number++)), { persistent: true })
        await sleep(2_000)
      }
    },
    goals: { "the standby takes over": () => doneByStandby.size > 0 }
  }))
  expect(repeated).toEqual([])
})
