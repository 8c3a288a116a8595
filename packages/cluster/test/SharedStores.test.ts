import * as Definitions from "@effectmq/metadata/Definitions"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { emptyImage, type Image } from "@effectmq/metadata/core/image/Image"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { compatibilityLevel, compatibilityLevelName } from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { SharedStores } from "../src/sharedStores/SharedStores.js"

it("allows shared objects only once the metadata show that every node can take them over", () => {
  let versions = ["0.7.1", "0.7.0", "0.7.1"]
  const image = () =>
    ({ ...emptyImage, nodesById: new Map(versions.map((version, id) => [id, { version }])) }) as unknown as Image
  const stores = new SharedStores(1)
  expect(stores.knowsSharedObjects()).toBe(false)
  Effect.runSync(Effect.scoped(Layer.build(Layer.provide(stores.layer, Layer.succeed(Metadata, { image } as MetadataService)))))
  expect(stores.knowsSharedObjects()).toBe(false)
  versions = ["0.7.1", "0.8.0", "0.7.1"]
  expect(stores.knowsSharedObjects()).toBe(true)
})

it("allows shared objects in a new cluster, and in an upgraded one only from compatibility level 6 on", async () => {
  const stores = new SharedStores(1)
  const isAllowedAt = (level: number) =>
    Effect.map(Definitions.change("default", [Definitions.put(compatibilityLevel, compatibilityLevelName, { level })]), () =>
      stores.knowsSharedObjects()
    )
  const answers = Effect.all([Effect.sync(() => stores.knowsSharedObjects()), ...[2, 5, 6].map(isAllowedAt)])
  const layer = Layer.provideMerge(stores.layer, MetadataStore.layerMemory())
  expect(await Effect.runPromise(Effect.provide(answers, layer))).toEqual([true, false, false, true])
})
