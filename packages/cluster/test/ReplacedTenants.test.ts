import { expect, it } from "@effect/vitest"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ReplacedTenants from "../src/deletion/ReplacedTenants.js"

const submit = Effect.fnUntraced(function* (_tag: "CreateTenant" | "DeleteTenant", tenant: string) {
  yield* (yield* Controller).submit({ _tag, ...(yield* stamp), tenant, quota: {} })
})

const replace = (tenant: string) =>
  Effect.forEach(["CreateTenant", "DeleteTenant", "CreateTenant"] as const, (command) => submit(command, tenant))

it.live("tells the engines of each tenant that has replaced a deleted one, before the start or after it", () =>
  Effect.gen(function* () {
    const told: Array<string> = []
    const engine = wrapEngine(yield* ShardEngine, {
      erasePredecessor: (tenant) => Effect.sync(() => void told.push(tenant))
    })
    yield* submit("CreateTenant", "first-of-its-name")
    yield* replace("earlier")
    yield* Effect.provideService(Layer.build(ReplacedTenants.layer), ShardEngines.ShardEngines, ShardEngines.make([engine]))
    yield* replace("later")
    yield* Effect.promise(() => expect.poll(() => told).toEqual(["earlier", "later"]))
  }).pipe(Effect.provide([MetadataStore.layerMemory(), MemoryEngine.layer()]))
)
