/** Handles and commands that name a topic by its id. */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Controller } from "../src/Controller.js"
import { identityOf, topicOf } from "../src/core/image/Image.js"
import { Metadata } from "../src/Metadata.js"
import * as MetadataStore from "../src/MetadataStore.js"
import { TopicHandle } from "../src/views/TopicHandle.js"
import { command, tenant } from "./commands.js"

const name = "orders"

const create = Effect.gen(function* () {
  const metadata = yield* Metadata
  yield* (yield* Controller).submit(command("CreateTopic", { tenant, name }))
  return new TopicHandle(metadata, topicOf(metadata.image(), tenant, name) ?? expect.unreachable())
})

it("a handle follows its topic, closes with it, and never refers to the next topic of the name", () =>
  Effect.gen(function* () {
    const { submit } = yield* Controller
    const seen: Array<string> = []
    const watch = (handle: TopicHandle, label: string) =>
      handle.watch({
        changed: ({ partitions }) => seen.push(`${label} ${partitions}`),
        closed: () => seen.push(`${label} closed`)
      })
    const first = yield* create
    watch(first, "first")
    watch(first, "ended watch")()
    yield* submit(command("ConfigureTopic", { tenant, name, partitions: 2 }))
    expect(first.current?.partitions).toBe(2)

    yield* submit(command("DeleteTopic", { tenant, name }))
    const second = yield* create
    watch(second, "second")
    watch(first, "late watch")
    yield* submit(command("ConfigureTopic", { tenant, name, partitions: 3 }))
    expect([first.current, first.latest.partitions, first.isClosed, second.isClosed]).toEqual([undefined, 2, true, false])
    expect(seen).toEqual(["first 2", "first closed", "late watch closed", "second 3"])
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))

it("a late command for a deleted topic is refused, and leaves the next topic of the name unchanged", () =>
  Effect.gen(function* () {
    const { submit } = yield* Controller
    const deleted = identityOf((yield* create).latest)
    yield* submit(command("DeleteTopic", deleted))
    const successor = yield* create
    const before = successor.current
    const late = [
      command("ConfigureTopic", { ...deleted, retentionMs: 1 }),
      command("PlaceTopic", deleted),
      command("DeleteTopic", deleted)
    ]
    for (const one of late) expect((yield* Effect.flip(submit(one)))._tag, one._tag).toBe("UnknownTopic")
    expect(successor.current).toBe(before)
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))
