import { expect, it } from "@effect/vitest"
import { implicitGroup } from "@effectmq/metadata/core/placement/Groups"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { BackupParticipant, layer, pauseMsMax } from "../src/backup/BackupParticipant.js"
import { type Capture, checkCapture } from "../src/backup/checkCapture.js"

it.effect("resumes writes when the coordinator is lost, and does not confirm that pause", () => {
  let pauses = 0
  const pause = Effect.acquireRelease(
    Effect.sync(() => pauses++),
    () => Effect.sync(() => pauses--)
  )
  const prepareBackup = Effect.succeed({ capture: Effect.as(pause, { files: Effect.succeed(Stream.empty) }) })
  const engine = Layer.effect(
    ShardEngine,
    Effect.map(ShardEngine, (memory) => ({ ...memory, prepareBackup }))
  )
  const engines = ShardEngines.layerOf([Layer.provide(engine, MemoryEngine.layer())])
  return Effect.gen(function* () {
    const { admit, calls } = yield* BackupParticipant
    yield* admit("b", [])
    expect(yield* Effect.flip(admit("other", []))).toMatchObject({ status: 409 })
    expect(yield* Effect.flip(calls.CaptureBackup({ backupId: "other", pauseId: "p" }))).toMatchObject({ status: 503 })
    for (const pauseId of ["expired", "resumed"]) {
      yield* calls.PrepareBackup({ backupId: "b" })
      yield* calls.PauseCommits({ pauseId, nodeIds: [1] })
      yield* calls.CaptureBackup({ backupId: "b", pauseId })
      expect(pauses).toBe(1)
      if (pauseId === "expired") yield* TestClock.adjust(pauseMsMax)
      else expect(yield* calls.ResumeWrites({ pauseId })).toBe(true)
      expect([pauses, yield* calls.ResumeWrites({ pauseId })]).toEqual([0, false])
    }
  }).pipe(Effect.scoped, Effect.provide(Layer.provide(layer, [engines, MetadataStore.layerMemory()])))
})

const imageWith = (changes: Partial<ShardGroup> = {}): Image => {
  const replicas = [1, 2, 3]
  // Without `isStoreless`, each node would have an implicit shard group too.
  const node = {
    name: "",
    version: "0.11.0",
    addresses: [],
    roles: [],
    isStoreless: true,
    registeredAtMs: 0,
    fencedAtMs: undefined
  } as const
  return {
    ...emptyImage,
    nodesById: replicas.reduce((nodes, nodeId) => nodes.set(String(nodeId), { ...node, nodeId }), emptyImage.nodesById),
    groupsById: emptyImage.groupsById.set("1", { ...implicitGroup(1), epoch: 5, replicas, inSync: replicas, ...changes })
  }
}
const caughtUp = (...nodeIds: ReadonlyArray<number>) => [{ groupId: 1, epoch: 5, caughtUp: nodeIds }]

it.each<readonly [string, Partial<Capture>, problems: number, warnings: number]>([
  ["a follower that has caught up", {}, 0, 0],
  ["a follower that is behind", { paused: caughtUp() }, 1, 0],
  ["a primary that did not pause", { paused: [] }, 1, 0],
  ["a failover during the pause", { after: imageWith({ epoch: 6 }) }, 1, 0],
  ["a lagging follower that a restore could use", { nodeIds: [1, 2], paused: caughtUp(1) }, 1, 0],
  [
    "a lagging follower that a restore avoids",
    { nodeIds: [1, 2], paused: caughtUp(1), after: imageWith({ inSync: [1, 3] }) },
    0,
    0
  ],
  ["a single replica that moved during the pause", { after: imageWith({ replicas: [2], revision: 9 }) }, 1, 0],
  ["a follower that is not yet listed as in sync", { after: imageWith({ inSync: [1, 3] }) }, 1, 0],
  ["a single replica without a quorum", { after: imageWith({ replicas: [2] }), hasQuorum: false }, 0, 1],
  ["a node without a quorum", { paused: [], hasQuorum: false }, 0, 1],
  ["a node without a replica", { nodeIds: [4] }, 0, 1]
])("judges the capture of %s", (_, changes, problems, warnings) => {
  const found = checkCapture({
    nodeIds: [2],
    before: imageWith(),
    after: imageWith(),
    hasQuorum: true,
    paused: caughtUp(2),
    ...changes
  })
  expect([found.problems.length, found.warnings.length]).toEqual([problems, warnings])
})
