import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as DeletedTopics from "../src/internal/DeletedTopics.js"

const memory = Effect.flatMap(ShardEngines.ShardEngines, (engines) => engines.engine("memory"))

const open = (topic: string) =>
  Effect.flatMap(memory, (engine) =>
    engine.open({ tenant: "default", topic, partition: 0 }, { durability: "os", cleanup: "compact" })
  )

const create = Effect.fnUntraced(function* (name: string) {
  yield* (yield* Controller).submit({ _tag: "CreateTopic", ...(yield* stamp), tenant: "default", name, engine: "memory" })
  yield* open(name)
})

const remove = Effect.fnUntraced(function* (name: string) {
  yield* (yield* Controller).submit({ _tag: "DeleteTopic", ...(yield* stamp), tenant: "default", name })
})

/** Starts the node, lets something happen, and stops it. Answers the topics that have a shard then. */
const running = Effect.fnUntraced(function* <E, R>(meanwhile: Effect.Effect<void, E, R>) {
  yield* Effect.provide(meanwhile, DeletedTopics.layer(1, "memory"))
  const notes = yield* open("__topics")
  yield* Effect.promise(() => expect.poll(() => notes.committedOffset()).toBe(notes.endOffset()))
  return (yield* (yield* memory).list).flatMap(({ topic }) => (topic === "__topics" ? [] : [topic])).sort()
})

const services = Layer.merge(MetadataStore.layerMemory(), ShardEngines.layer({}))

it.live("removes what was deleted while the node was down, and nothing else", () =>
  Effect.gen(function* () {
    yield* Effect.all([create("kept"), create("old"), create("again"), open("of-a-program")])
    yield* running(create("new"))
    yield* Effect.all([remove("old"), remove("new"), remove("again"), create("again")])
    expect(yield* running(Effect.void)).toEqual(["again", "kept", "of-a-program"])
  }).pipe(Effect.provide(services))
)

it.live("keeps the records of topics that other metadata never had", () =>
  Effect.gen(function* () {
    yield* running(create("kept"))
    // They have come as far as the version that made it.
    const anew = Effect.zipRight(create("other"), running(Effect.void))
    expect(yield* Effect.provide(anew, MetadataStore.layerMemory())).toEqual(["kept", "other"])
  }).pipe(Effect.provide(services))
)
