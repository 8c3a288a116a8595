import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Latch from "effect/Latch"
import { expect, it } from "@effect/vitest"
import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import type { Sink } from "../src/Connector.js"
import { followPartition, type GroupPositions } from "../src/delivery/followPartition.js"
import type { Job } from "../src/jobs/Job.js"

it.live("a reader that has sent nothing asks its sink again after each disconnection", () =>
  Effect.gen(function* () {
    yield* (yield* Controller).submit({
      _tag: "CreateTopic",
      ...(yield* stamp),
      tenant: "default",
      name: "quiet",
      engine: "file"
    })
    const topic = topicOf((yield* Metadata).image(), "default", "quiet") as Topic
    const engine = { ...(yield* MemoryEngine.make()), name: "file" }
    const table = yield* engine.open({ tenant: "default", topic: "p", partition: 0 }, { durability: "fsync", cleanup: "compact" })
    const positions = yield* StreamPositions.open(table, systemTime)
    const group: GroupPositions = {
      positions,
      savers: new Set(),
      lives: new WeakMap(),
      witness: Effect.succeed(positions),
      opening: inTurns(1),
      isLost: () => false
    }
    const retried: Job["retried"] = (effect) =>
      Effect.orDie(
        effect(
          () => {},
          () => {}
        )
      )
    const job = {
      kind: "connector",
      name: "c",
      host: { budget: noBudget, metadata: yield* Metadata },
      settings: { run: "r", startOffsets: {} },
      tally: { lags: new Set() },
      positionsByPartition: new Map(),
      retried
    } as Job

    const watched = yield* Queue.unbounded<void>()
    let connection = { isAsked: false, ended: Latch.makeUnsafe(false) }
    const sink: Sink = {
      recordsMax: 1,
      bytesMax: 1,
      send: () => Effect.succeed(undefined),
      position: () => Effect.sync(() => void (connection.isAsked = true)),
      disconnection: () => Effect.andThen(Queue.offer(watched, undefined), connection.ended.await)
    }
    yield* followPartition(job, sink, topic, 0, group).pipe(
      Effect.provideService(ShardEngines.ShardEngines, ShardEngines.make([engine])),
      Effect.forkScoped
    )
    for (let count = 0; count < 2; count++) {
      yield* Queue.take(watched)
      const { ended, isAsked } = connection
      expect(isAsked).toBe(true)
      connection = { isAsked: false, ended: Latch.makeUnsafe(false) }
      yield* ended.open
    }
  }).pipe(Effect.provide(MetadataStore.layerMemory()))
)
