import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { SharedStores } from "../src/sharedStores/SharedStores.js"

it("allows shared objects once the metadata have started", async () => {
  const stores = new SharedStores(1)
  const answer = Effect.sync(() => stores.knowsSharedObjects())
  expect(Effect.runSync(answer)).toBe(false)
  expect(await Effect.runPromise(Effect.provide(answer, Layer.provide(stores.layer, MetadataStore.layerMemory())))).toBe(true)
})
