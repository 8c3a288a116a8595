/**
 * What the typed client must do on other brokers.
 */
import * as Client from "@effectmq/client/Client"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { expect } from "vitest"
import { eventually, range, runQuietly } from "../clients/typed/kit.js"

export const checkQueuesAndEndpoints = (amqp: string) =>
  Effect.gen(function* () {
    const queue = yield* Client.queue("jobs", Schema.String)
    const attempts: Array<string> = []
    const deadLetters: Array<string> = []
    const offeredAtMs = Date.now()
    let waitedMs = 0
    const handle = (job: string, { attempt }: { readonly attempt: number }) => {
      attempts.push(`${job} ${attempt}`)
      if (job === "delayed") waitedMs = Date.now() - offeredAtMs
      return job === "hopeless" || (job === "flaky" && attempt < 3) ? Effect.fail("no luck") : Effect.void
    }
    yield* queue.offer("far away", { delay: "49 days" })
    yield* queue.offer("delayed", { delay: "700 millis" })
    yield* queue.offerBatch(["plain", "flaky", "hopeless"])
    yield* Effect.forkScoped(queue.work(handle, { retry: Schedule.max([Schedule.spaced("50 millis"), Schedule.recurs(2)]) }))
    yield* Effect.forkScoped(
      queue.workDeadLetters(({ attempt, reason }) => Effect.sync(() => deadLetters.push(`${attempt} ${reason}`)))
    )
    yield* eventually(
      () => attempts.length >= 8 && deadLetters.length > 0,
      () => `all attempts, not ${attempts}`
    )
    expect(attempts.toSorted().join()).toBe("delayed 1,flaky 1,flaky 2,flaky 3,hopeless 1,hopeless 2,hopeless 3,plain 1")
    expect(deadLetters).toEqual([expect.stringMatching(/^3 .*no luck/)])
    expect(waitedMs).toBeGreaterThanOrEqual(700)

    const doubling = yield* Client.endpoint("double", { request: Schema.Int, success: Schema.Int, failure: Schema.Never })
    yield* Effect.forkScoped(doubling.serve((value) => Effect.succeed(2 * value)))
    expect(yield* doubling.call(21)).toBe(42)
  }).pipe(Effect.scoped, Effect.provide(Client.layer({ amqp, registry: false })), runQuietly)

export const checkTopics = (kafka: string) =>
  Effect.gen(function* () {
    const topic = yield* Client.topic("numbers", Schema.Int, { partitions: 3, key: String })
    const read = (count: number) =>
      topic.subscribe("readers").pipe(
        Stream.take(count),
        Stream.mapEffect(({ ack, value }) => Effect.as(ack, value)),
        Stream.runCollect,
        Effect.map((values) => [...values].sort((left, right) => left - right))
      )
    // The partitions of a new topic open one by one. A batch that only some of them accept is retried whole, which duplicates records.
    for (const value of range(20)) yield* topic.publish(value)
    expect(yield* read(20)).toEqual(range(20))
    // The second subscription continues at the committed positions.
    yield* topic.publishBatch(range(5, 20))
    expect(yield* read(5)).toEqual(range(5, 20))
  }).pipe(Effect.provide(Client.layer({ kafka, registry: false })), runQuietly)
