import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { EngineSpace } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { freeDeletedTopics } from "../src/deletion/freeDeletedTopics.js"

const submit = Effect.fnUntraced(function* (_tag: "CreateTopic" | "DeleteTopic", name: string) {
  yield* (yield* Controller).submit({ _tag, ...(yield* stamp), tenant: "default", name })
})

it.effect("a full disk trims only the topics that were deleted and have no successor", () =>
  Effect.gen(function* () {
    const stored = new Set(["deleted", "renewed", "kept", "unknown"])
    let isExhausted = false
    const space: EngineSpace = {
      roomBytes: () => 0,
      isExhausted: () => isExhausted,
      expectRemoval: () => {},
      prepareTrims: (isChosen) =>
        [...stored]
          .map((topic) => ({ id: { tenant: "default~1001", topic, partition: 0 }, trim: () => void stored.delete(topic) }))
          .filter(({ id }) => isChosen(id))
    }
    yield* freeDeletedTopics({ metadata: yield* Metadata, spaces: [space], isLow: () => true })
    for (const name of ["deleted", "renewed", "kept"]) yield* submit("CreateTopic", name)
    for (const name of ["deleted", "renewed"]) yield* submit("DeleteTopic", name)
    yield* submit("CreateTopic", "renewed")
    yield* TestClock.adjust(3000)
    expect(stored.size).toBe(4)
    isExhausted = true
    while (stored.size === 4) yield* TestClock.adjust(1000)
    expect([...stored]).toEqual(["renewed", "kept", "unknown"])
  }).pipe(Effect.provide(MetadataStore.layerMemory()))
)
