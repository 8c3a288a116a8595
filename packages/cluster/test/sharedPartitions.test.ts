/**
 * Partitions in a shared store that fail over between two shard groups of one node.
 */
import { apply } from "@effectmq/metadata/core/image/apply"
import { type Delta, deltaOf } from "@effectmq/metadata/core/image/Delta"
import { changed, implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { shardIdToString } from "@effectmq/schemas/ShardId"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine, type ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { imageOfTopics } from "@effectmq/testing/fakes/imageOfTopics"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import type { Scope } from "effect/Scope"
import { expect, it } from "vitest"
import { followOwners } from "../src/sharedStores/sharedPartitions.js"
import { WriteGate } from "../src/engines/WriteGate.js"
import { SharedEngine } from "../src/sharedStores/SharedEngine.js"

const id = { tenant: "default", topic: "t", partition: 0 }
const options = { durability: "os", cleanup: "delete" } as const

const cluster = [1, 2]
  .flatMap(
    (nodeId): ReadonlyArray<MetadataEvent> => [
      { _tag: "NodeRegistered", nodeId, name: "n", version: "0.6.0", addresses: [], roles: ["broker"], registeredAtMs: 0 },
      { _tag: "GroupPut", ...changed(implicitGroup(nodeId), { copies: 1 }) }
    ]
  )
  .reduce((image, event) => apply(image, event, image.version + 1), emptyImage)

const imageWith = (owners: ReadonlyArray<number> | undefined): Image => {
  const topic = { ...options, tenant: "default", name: "t", topicId: 7, engine: "memory", partitions: 2, createdAtMs: 1, owners }
  const { topicsByName } = owners === undefined ? emptyImage : imageOfTopics(topic)
  return { ...cluster, topicsByName }
}

/** Group 1 has both partitions, and has opened the first. The groups hear of changes in the order of `groupIds`. */
const start = (groupIds: ReadonlyArray<number>) =>
  Effect.gen(function* () {
    const memory = yield* ShardEngine
    const calls: Array<string> = []
    const store: ShardEngineService = {
      ...memory,
      open: (stored, given) =>
        Effect.andThen(
          Effect.sync(() => calls.push("open")),
          memory.open(stored, given)
        ),
      release: () => void calls.push("release")
    }
    let image = imageWith([1, 1])
    const listeners = new Set<(delta: Delta) => void>()
    const onChange: MetadataService["onChange"] = (listener) => {
      listeners.add(listener)
      return () => void listeners.delete(listener)
    }
    const groups = [1, 2].map((groupId) => ({ view: new SharedEngine(store, groupId, () => image), gate: new WriteGate() }))
    for (const groupId of groupIds) {
      const { gate, view } = groups[groupId - 1]
      yield* followOwners(view, groupId, gate).pipe(
        Effect.provideService(Metadata, { image: () => image, onChange } as MetadataService),
        Effect.provideService(ShardEngines.ShardEngines, ShardEngines.make([gate.guard(view.service)]))
      )
    }
    yield* groups[0].view.service.open(id, options)
    /** Without owners, the topic is deleted. */
    const place = (owners?: ReadonlyArray<number>) => {
      const before = image
      image = imageWith(owners)
      for (const listener of listeners) listener(deltaOf(before, image))
    }
    return { calls, groups, place }
  })

const run = (test: Effect.Effect<void, unknown, ShardEngine | Scope>) =>
  test.pipe(Effect.scoped, Effect.provide([MemoryEngine.layer(), Logger.layer([])]), Effect.runPromise)

it("a group's gate refuses a partition from its failover until it returns or is deleted", () =>
  Effect.gen(function* () {
    const { groups, place } = yield* start([1, 2])
    const departedAfter = (owners?: ReadonlyArray<number>) => {
      place(owners)
      return [...groups[0].gate.departed]
    }
    expect(departedAfter([2, 2])).toEqual([shardIdToString(id)])
    expect(departedAfter([1, 2])).toEqual([])
    expect(departedAfter([2, 2])).toEqual([shardIdToString(id)])
    expect(departedAfter()).toEqual([])
  }).pipe(run))

it.each([
  [1, 2],
  [2, 1]
])("a shard is released once, before the new owner opens it, if group %i hears of the failover before group %i", (...groupIds) =>
  Effect.gen(function* () {
    const { calls, groups, place } = yield* start(groupIds)
    place([2, 1])
    yield* Effect.promise(() => expect.poll(() => calls.length).toBeGreaterThanOrEqual(3))
    place([2, 1])
    groups[0].view.releaseAll()
    expect(calls).toEqual(["open", "release", "open"])
    groups[1].view.releaseAll()
    expect(calls.slice(3)).toEqual(["release"])
  }).pipe(run)
)
