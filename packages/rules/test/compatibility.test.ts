/** The limits that the sinks of an upgraded cluster get only with compatibility level 6. */
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { compatibilityLevel, compatibilityLevelName } from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { expect, it } from "vitest"
import { shovel } from "../src/connectors/shovel/shovel.js"
import { webhook } from "../src/connectors/webhook/webhook.js"
import type { Job } from "../src/jobs/Job.js"

const atLevel = <A>(level: number, use: (job: Job) => Effect.Effect<A, unknown, Scope>): Promise<A> =>
  Effect.gen(function* () {
    yield* Definitions.change("default", [Definitions.put(compatibilityLevel, compatibilityLevelName, { level })])
    return yield* use({ host: { metadata: yield* Metadata }, environment: {} } as unknown as Job)
  }).pipe(Effect.scoped, Effect.provide(MetadataStore.layerMemory()), Effect.runPromise)

it.each([
  [5, 40],
  [6, 32]
])("at level %i, a shovel sends %i of 40 partitions at once", async (level, expected) => {
  let [running, runningMax] = [0, 0]
  const request = Effect.gen(function* () {
    runningMax = Math.max(runningMax, ++running)
    yield* Effect.promise(() => new Promise((resolve) => setImmediate(resolve)))
    running--
  })
  await atLevel(level, (job) =>
    Effect.flatMap(shovel(job, { type: "shovel", topic: "t", to: { queue: "q" } }), ({ sink }) =>
      Effect.all(Effect.replicate(sink?.inTurn?.(request) ?? request, 40), { concurrency: "unbounded" })
    )
  )
  expect(runningMax).toBe(expected)
})

it("Retry-After pauses only one partition of a webhook until level 6", async () => {
  const pausesOne = (job: Job) =>
    Effect.sync(() => webhook(job, { type: "webhook", url: "http://127.0.0.1" }).sink?.pausesOnePartition?.())
  expect([await atLevel(5, pausesOne), await atLevel(6, pausesOne)]).toEqual([true, false])
})
