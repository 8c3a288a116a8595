/**
 * A subscription whose partition leader still has a deleted topic of the same name.
 */
import * as Client from "@effectmq/client/Client"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import type { Broker, Cluster } from "kafkajs"
import { expect, it, vi } from "vitest"
import { eventually, onTestBroker } from "./kit.js"

const leader = vi.hoisted(() => ({ isLagging: true, refusedCount: 0, askedWhileLagging: [] as Array<string> }))

// The test broker has one node. So its connections play the lagging leader, except while they are asked as the group's coordinator.
vi.mock("../../../packages/client/src/internal/kafka/confirmBrokers.js", async (importOriginal) => {
  const real = await importOriginal<typeof import("../../../packages/client/src/internal/kafka/confirmBrokers.js")>()
  const lagging = (broker: Broker, nodeId: string) =>
    Object.create(broker, {
      connectionPool: { value: { send: async () => `the old id on node ${nodeId} (${++leader.refusedCount})` } },
      fetch: { value: async () => void leader.askedWhileLagging.push("fetch") },
      listOffsets: { value: async () => void leader.askedWhileLagging.push("listOffsets") }
    })
  return {
    confirmBrokers: (cluster: Cluster, confirm: (broker: Broker) => Promise<void>) => {
      const findBroker = cluster.findBroker.bind(cluster)
      const coordinator = Object.create(cluster, { findBroker: { value: findBroker } })
      cluster.findGroupCoordinator = cluster.findGroupCoordinator.bind(coordinator)
      cluster.findBroker = async (wanted) =>
        leader.isLagging ? lagging(await findBroker(wanted), wanted.nodeId) : findBroker(wanted)
      real.confirmBrokers(cluster, confirm)
    }
  }
})

it("reads neither offsets nor records from a leader until it has the topic's id", () =>
  Effect.gen(function* () {
    const topic = yield* Client.topic("numbers", Schema.Int, { partitions: 1 })
    yield* topic.publish(7)
    const first = yield* Effect.fork(Stream.runHead(topic.subscribe("readers")))
    yield* eventually(() => leader.refusedCount > 0, "the leader is asked for the topic's id")
    leader.isLagging = false
    expect(Option.getOrThrow(yield* first).value).toBe(7)
    expect(leader.askedWhileLagging).toEqual([])
  }).pipe(onTestBroker))
