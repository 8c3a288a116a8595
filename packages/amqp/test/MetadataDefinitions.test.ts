/**
 * Definitions as earlier releases have stored them.
 */
import { Table } from "@effectmq/metadata/core/image/Table"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished, vi } from "vitest"
import type { IntegerType } from "../src/codec/FieldTable.js"
import { Definitions } from "../src/Definitions.js"
import type { Definition } from "../src/topology/Definition.js"
import * as MetadataDefinitions from "../src/MetadataDefinitions.js"

const bindingOf = (type: IntegerType, value: number): Definition => ({
  kind: "binding",
  binding: {
    source: "amq.headers",
    destination: "q",
    destinationKind: "queue",
    routingKey: "",
    arguments: new Map([["n", { type, value }]])
  }
})

it("a binding that is stored in several integer widths is deleted in all", () =>
  Effect.gen(function* () {
    const definitions = yield* Definitions
    for (const definition of [bindingOf("b", 1), bindingOf("l", 1), bindingOf("b", 2)])
      yield* definitions.submit("default", [{ change: "put", definition }])
    yield* definitions.submit("default", [{ change: "deleted", definition: bindingOf("b", 1) }])
    expect(definitions.of("default")).toEqual([bindingOf("b", 2)])
  }).pipe(Effect.provide(Layer.provide(MetadataDefinitions.layer, MetadataStore.layerMemory())), Effect.runPromise))

it("a queue that has just been read is looked up again only if the definitions have changed", () =>
  Effect.gen(function* () {
    const definitions = yield* Definitions
    const queueNamed = (name: string): Definition => ({
      kind: "queue",
      queue: { name, durable: true, autoDelete: false, arguments: new Map() }
    })
    for (const name of ["a", "b"]) yield* definitions.submit("default", [{ change: "put", definition: queueNamed(name) }])
    const stored = (yield* definitions.read?.("default") ?? Effect.succeed([]))[Symbol.iterator]()
    const lookups = vi.spyOn(Table.prototype, "get")
    onTestFinished(() => lookups.mockRestore())
    const first: Definition = stored.next().value
    expect([definitions.find?.("default", first), lookups.mock.calls.length]).toEqual([first, 0])
    expect(definitions.find?.("other", first)).toBeUndefined()
    yield* definitions.submit("default", [{ change: "deleted", definition: queueNamed("b") }])
    const second: Definition = stored.next().value
    expect([second, definitions.find?.("default", second)]).toMatchObject([{ queue: { name: "b" } }, undefined])
  }).pipe(Effect.provide(Layer.provide(MetadataDefinitions.layer, MetadataStore.layerMemory())), Effect.runPromise))

it.each([{ binders: [{ user: "ann", clientId: "app" }] }, {}])("a binding is read as it was stored: %o", (more) => {
  const ends = { source: "amq.topic", destination: "q", destinationKind: "queue" } as const
  const definition: Definition = { kind: "binding", binding: { ...ends, routingKey: "#", arguments: new Map(), ...more } }
  expect(MetadataDefinitions.fromStored(MetadataDefinitions.toStored(definition))).toStrictEqual(definition)
})
