import { expect, it } from "@effect/vitest"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { deltaOf } from "@effectmq/metadata/core/image/Delta"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as NameReuse from "../src/deletion/NameReuse.js"

const submit = (_tag: "CreateTopic" | "DeleteTopic", name: string) =>
  Effect.flatMap(stamp, (stamped) =>
    Effect.flatMap(Controller, (one) => one.submit({ _tag, ...stamped, tenant: "default", name }))
  )

/** Registers a second node. `started` runs an effect as a process of the first node that has just started. */
const twoNodes = Effect.gen(function* () {
  const [metadata, control] = [yield* Metadata, yield* ClusterControl]
  const node = { nodeId: 2, name: "two", version, addresses: [], roles: ["broker"] } as const
  yield* (yield* Controller).submit({ _tag: "RegisterNode", ...(yield* stamp), ...node })
  const other = { timesAsked: 0, isBehind: false }
  const imageVersionOf = (nodeId: number) =>
    Effect.sync(() => {
      if (nodeId === 2) other.timesAsked++
      return nodeId === 2 && other.isBehind ? undefined : metadata.image().version
    })
  const started = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
    effect.pipe(Effect.provide(NameReuse.layer), Effect.provideService(ClusterControl, { ...control, imageVersionOf }))
  const createsOnceCaughtUp = Effect.gen(function* () {
    const { timesAsked } = other
    const creation = yield* Effect.forkChild(submit("CreateTopic", "orders"))
    yield* Effect.promise(() => expect.poll(() => other.timesAsked, { timeout: 10_000 }).toBeGreaterThan(timesAsked + 2))
    expect(metadata.image().topicsByName.has("default/orders")).toBe(false)
    other.isBehind = false
    yield* Fiber.join(creation)
    expect(metadata.image().topicsByName.has("default/orders")).toBe(true)
  })
  return { createsOnceCaughtUp, other, started }
})

it.live("creates a topic again only when the owner of every group has applied the deletion", () =>
  Effect.gen(function* () {
    const { createsOnceCaughtUp, other, started } = yield* twoNodes
    yield* Effect.gen(function* () {
      yield* submit("CreateTopic", "orders")
      other.isBehind = true
      yield* submit("DeleteTopic", "orders")
      yield* submit("CreateTopic", "unrelated")
      yield* createsOnceCaughtUp
    }).pipe(started)
  }).pipe(Effect.provide(MetadataStore.layerMemory()))
)

it.live("waits for the owners also if the topic was deleted before this node started", () =>
  Effect.gen(function* () {
    const { createsOnceCaughtUp, other, started } = yield* twoNodes
    yield* submit("CreateTopic", "orders")
    other.isBehind = true
    yield* submit("DeleteTopic", "orders")
    yield* started(createsOnceCaughtUp)
  }).pipe(Effect.provide(MetadataStore.layerMemory()))
)

it.live("waits for the owners also if this node learns of the creation and the deletion in one step", () =>
  Effect.gen(function* () {
    const { createsOnceCaughtUp, other, started } = yield* twoNodes
    const metadata = yield* Metadata
    const listeners: Array<Parameters<MetadataService["onChange"]>[0]> = []
    const onChange: MetadataService["onChange"] = (listener) => {
      listeners.push(listener)
      return () => {}
    }
    yield* Effect.gen(function* () {
      // This creation ends the wait that follows the start.
      yield* submit("CreateTopic", "unrelated")
      const before = metadata.image()
      const events: Array<MetadataEvent> = []
      const stop = metadata.onChange((delta) => events.push(...(delta.events ?? [])))
      yield* submit("CreateTopic", "orders")
      other.isBehind = true
      yield* submit("DeleteTopic", "orders")
      stop()
      for (const listener of listeners) listener({ ...deltaOf(before, metadata.image()), events })
      yield* createsOnceCaughtUp
    }).pipe(started, Effect.provideService(Metadata, { ...metadata, onChange }))
  }).pipe(Effect.provide(MetadataStore.layerMemory()))
)
