/**
 * A subscription whose partition leader still has a deleted topic of the same name.
 */
import { createRequire } from "node:module"
import * as Client from "@effectmq/client/Client"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import type { Broker, Cluster } from "kafkajs"
import { expect, it, onTestFinished } from "vitest"
import { eventually, onTestBroker } from "./kit.js"

const { prototype } = createRequire(import.meta.url)("kafkajs/src/cluster/index.js") as { readonly prototype: Cluster }

/** The test broker has one node. So its connections play the lagging leader, except while they are asked as the group's coordinator. */
const playLaggingLeader = () => {
  const leader = { isLagging: false, refusedCount: 0, askedWhileLagging: [] as Array<string> }
  const { findBroker, findGroupCoordinator } = prototype
  const lagging = (broker: Broker, nodeId: string) =>
    Object.create(broker, {
      connectionPool: { value: { send: async () => `the old id on node ${nodeId} (${++leader.refusedCount})` } },
      fetch: { value: async () => void leader.askedWhileLagging.push("fetch") },
      listOffsets: { value: async () => void leader.askedWhileLagging.push("listOffsets") }
    })
  prototype.findGroupCoordinator = function (group) {
    return findGroupCoordinator.call(Object.create(this, { findBroker: { value: findBroker.bind(this) } }), group)
  }
  prototype.findBroker = async function (wanted) {
    const broker = await findBroker.call(this, wanted)
    return leader.isLagging ? lagging(broker, wanted.nodeId) : broker
  }
  onTestFinished(() => void Object.assign(prototype, { findBroker, findGroupCoordinator }))
  return leader
}

it("reads neither offsets nor records from a leader until it has the topic's id", () => {
  const leader = playLaggingLeader()
  return Effect.gen(function* () {
    const topic = yield* Client.topic("numbers", Schema.Int, { partitions: 1 })
    yield* topic.publish(7)
    leader.isLagging = true
    const first = yield* Effect.forkChild(Stream.runHead(topic.subscribe("readers")))
    yield* eventually(() => leader.refusedCount > 0, "the leader is asked for the topic's id")
    leader.isLagging = false
    expect(Option.getOrThrow(yield* Fiber.join(first)).value).toBe(7)
    expect(leader.askedWhileLagging).toEqual([])
  }).pipe(onTestBroker)
})
