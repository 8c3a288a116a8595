import { expect, it } from "@effect/vitest"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { liveOf } from "@effectmq/schemas/config/Live"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { activatePartitions } from "../src/topics/PartitionGroup.js"
import { defaultProducerLimits } from "../src/producers/ProducerSequences.js"

const image = { nodesById: new Map(), tenantsById: new Map([["default", {}]]) } as unknown as Image
const active = { groupId: 2, epoch: 0, isLost: () => false } as ActiveGroup
const activate = activatePartitions(active, "memory", liveOf(defaultProducerLimits), {
  image: () => image,
  sync: Effect.succeed(image)
})

const newId = Effect.gen(function* () {
  const store = yield* (yield* activate).producers("deleted")
  return yield* store.giveProducerId
}).pipe(Effect.scoped)

it.effect("a later activation removes a deleted tenant's shard, and a successor gets none of its producer ids", () =>
  Effect.gen(function* () {
    const engine = yield* (yield* ShardEngines.ShardEngines).engine("memory")
    const first = yield* newId
    const isRemoved = Effect.map(engine.list, (ids) => ids.every(({ tenant }) => tenant !== "deleted"))
    yield* Effect.scoped(Effect.andThen(activate, Effect.repeat(TestClock.adjust("15 seconds"), { until: () => isRemoved })))
    expect(yield* newId).toBeGreaterThan(first)
  }).pipe(Effect.provide(ShardEngines.layer({})))
)
