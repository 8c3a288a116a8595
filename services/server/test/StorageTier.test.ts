import { liveOf } from "@effectmq/schemas/config/Live"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import { sharedTierTopic } from "@effectmq/schemas/ReservedTopics"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { withSharedTier } from "../src/storage/StorageTier.js"

const options = { durability: "os", cleanup: "delete" } as const
const catalogId = { tenant: "default~1001", topic: sharedTierTopic, partition: 0 }

it("a node without a tier neither takes nor starts with a replica of a group that shares one", () =>
  Effect.gen(function* () {
    const stored = yield* ShardEngine
    const start = Effect.provide(ShardEngine, withSharedTier(Layer.succeed(ShardEngine, stored), liveOf(settingsWith({}))))
    const engine = yield* start
    yield* engine.open({ ...catalogId, topic: "orders" }, options)
    expect((yield* Effect.flip(engine.open(catalogId, options))).message).toContain("set storage.tier.store")
    yield* start
    yield* stored.open(catalogId, options)
    expect((yield* Effect.flip(start)).message).toContain("set storage.tier.store")
  }).pipe(Effect.provide(MemoryEngine.layer()), Effect.runPromise))
