import { Controller, type ControllerService } from "@effectmq/metadata/Controller"
import * as Summaries from "@effectmq/metadata/core/image/topicSummaries"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { placePartitions } from "../src/placement/Reconciler.js"
import { clusterOf } from "./images.js"

it("a follower keeps the summaries of the topics current, so that its takeover reads no topic", async () => {
  const readFields = new Set<string | symbol>()
  let image = clusterOf(1, {}, {})
  const addTopic = (name: string) => {
    const topic = new Proxy({ name, engine: "file", partitions: 1, owners: [1] } as unknown as Topic, {
      get: (target, field) => readFields.add(field) && Reflect.get(target, field)
    })
    image = { ...image, topicsByName: image.topicsByName.set(`default/${name}`, topic) }
  }
  const takeOver = async () => {
    // The last summary is the only one that reads this field.
    await vi.waitFor(() => expect(readFields).toContain("partitions"), { interval: 5, timeout: 10_000 })
    readFields.clear()
    const { internalTopics, topicCountsByEngine, topicsWithCopies, topicsWithFilter, topicsWithReplicas } = Summaries
    for (const ask of [internalTopics, topicCountsByEngine, topicsWithCopies, topicsWithFilter, topicsWithReplicas]) ask(image)
    expect([Summaries.hasUndecidedTopic(image), ...readFields]).toEqual([false])
  }
  await Effect.gen(function* () {
    yield* placePartitions([])
    for (const name of ["first", "second"]) {
      addTopic(name)
      yield* Effect.promise(takeOver)
    }
  }).pipe(
    Effect.provideService(Metadata, { image: () => image, onChange: () => () => {} } as unknown as MetadataService),
    Effect.provideService(Controller, { leadership: () => undefined } as unknown as ControllerService),
    Effect.scoped,
    Effect.runPromise
  )
})
