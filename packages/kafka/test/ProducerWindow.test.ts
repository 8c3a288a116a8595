import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { compatibilityLevel, compatibilityLevelName } from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import type { Call } from "../src/requests/Api.js"
import { ProducerWindow } from "../src/sessions/ProducerWindow.js"
import type { Partition } from "../src/topics/Partition.js"
import { TenantTopics } from "../src/topics/TenantTopics.js"

it.each([
  { level: 9, uploads: 0 },
  { level: 10, uploads: 1 }
])("five waiting partitions cause $uploads early uploads at compatibility level $level", ({ level, uploads }) =>
  Effect.gen(function* () {
    yield* Definitions.change("default", [Definitions.put(compatibilityLevel, compatibilityLevelName, { level })])
    const topics = new TenantTopics("default", 1, yield* Metadata, { get: () => undefined, all: () => [] })
    const [window, expedite] = [new ProducerWindow(), vi.fn()]
    for (let index = 0; index < 5; index++)
      window.appended({ shard: { expedite } } as unknown as Partition, true, { client: { topics } } as Call)
    expect(expedite).toHaveBeenCalledTimes(uploads)
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise)
)
