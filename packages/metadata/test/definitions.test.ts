/** Definitions through `Metadata` and `Controller`. */
import { definitionKind } from "@effectmq/schemas/metadata/Definition"
import { deletedTenants } from "@effectmq/schemas/metadata/DeletedTenant"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { Controller } from "../src/Controller.js"
import * as Definitions from "../src/Definitions.js"
import { Metadata, type MetadataService } from "../src/Metadata.js"
import * as MetadataStore from "../src/MetadataStore.js"
import { command, tenant } from "./commands.js"

const { change, put, remove, unchanged } = Definitions
const notes = definitionKind("note", Schema.Struct({ text: Schema.NonEmptyString }), {
  countMax: 2,
  lengthMax: 100,
  valueLengthMax: 80
})
const numbers = definitionKind("number", Schema.Int, { countMax: 100 })

const run = <E>(body: (metadata: MetadataService) => Effect.Effect<void, E, Metadata | Controller>) =>
  Effect.runPromise(Effect.provide(Effect.flatMap(Metadata, body), MetadataStore.layerMemory()))

it("applies all steps or none, and never repeats a revision", () =>
  run((metadata) =>
    Effect.gen(function* () {
      const first = yield* change(tenant, [put(notes, "a/b", { text: "x" }, 0), put(numbers, "n", 1)])
      expect(Definitions.list(metadata.image(), notes)).toEqual([{ tenant, name: "a/b", revision: first, value: { text: "x" } }])
      yield* change(tenant, [remove(notes, "a/b", first)])
      yield* change(tenant, [put(notes, "a/b", { text: "x" }, 0)])
      const lost = yield* Effect.flip(change(tenant, [put(numbers, "n", 2), unchanged(notes, "a/b", first)]))
      expect(lost).toMatchObject({ _tag: "DefinitionChanged", kind: "note", name: "a/b" })
      expect(Definitions.get(metadata.image(), numbers, tenant, "n")?.value).toBe(1)
    })
  ))

it("gives each of twenty racing writers its own number", () =>
  run(() =>
    Effect.gen(function* () {
      const next = Definitions.update(tenant, (image) => {
        const last = Definitions.get(image, numbers, tenant, "last")
        const result = (last?.value ?? 0) + 1
        return Effect.succeed({ result, steps: [put(numbers, "last", result, last?.revision ?? 0)] })
      })
      expect(new Set(yield* Effect.replicateEffect(next, 20, { concurrency: "unbounded" })).size).toBe(20)
    })
  ))

it("refuses what does not fit the kind or its limits", () =>
  run(() =>
    Effect.gen(function* () {
      const refusal = (...steps: ReadonlyArray<Definitions.Step>) => Effect.flip(change(tenant, steps))
      const note = (name: string, length = 1) => put(notes, name, { text: "x".repeat(length) })
      expect(yield* refusal(note("a", 0))).toMatchObject({ _tag: "InvalidField", field: "note" })
      expect(yield* refusal(note("a", 81))).toMatchObject({ _tag: "InvalidField", field: "note" })
      expect(yield* refusal(note("\n"))).toMatchObject({ _tag: "InvalidField", field: "name" })
      expect(yield* refusal(note("a", 50), note("b", 50))).toMatchObject({ _tag: "LimitReached", max: 100 })
      yield* change(tenant, [note("a"), note("b")])
      expect(yield* refusal(note("c"))).toMatchObject({ _tag: "LimitReached", max: 2 })
      yield* change(tenant, [note("c"), remove(notes, "a")])
      expect(yield* Effect.flip(change("none", [note("a")]))).toMatchObject({ _tag: "UnknownTenant" })
    })
  ))

it("tells a follower of its kind alone, and of what goes with a tenant", () =>
  run((metadata) =>
    Effect.gen(function* () {
      const controller = yield* Controller
      const { length, size } = metadata.image().definitions
      yield* controller.submit(command("CreateTenant", { tenant: "acme", quota: {} }))
      yield* change("acme", [put(numbers, "n", 1)])
      const seen: Array<unknown> = []
      Definitions.follow(metadata, numbers, (changes) => seen.push(changes.map((one) => [one.before?.value, one.after?.value])))
      yield* change("acme", [put(notes, "a", { text: "x" })])
      yield* change("acme", [put(numbers, "n", 2), put(notes, "b", { text: "x" })])
      yield* controller.submit(command("DeleteTenant", { tenant: "acme" }))
      expect(seen).toEqual([[[undefined, 1]], [[1, 2]], [[2, undefined]]])
      const { definitions } = metadata.image()
      const record = definitions.setOf(deletedTenants.kind, tenant)
      expect(definitions).toMatchObject({ size: size + 1, length: length + record.length })
    })
  ))
