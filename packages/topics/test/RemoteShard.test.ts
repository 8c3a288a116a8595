import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { RemoteShard } from "../src/RemoteShard.js"

it("stores nothing that waited behind an append that fails, and goes on afterwards", async () => {
  const error = new StorageError({ reason: "io", message: "away" })
  const outcomes: Array<Promise<string | number>> = []
  const append = () =>
    outcomes.push(
      new Promise((resolve) => shard.append(new Uint8Array(1), (failed, offset) => resolve(failed?.reason ?? offset)))
    )
  let calls = 0
  const remote = {
    append: () => (++calls === 1 ? Effect.andThen(Effect.sync(append), Effect.fail(error)) : Effect.succeed([7])),
    read: () => Effect.fail(error),
    offsetForTimestamp: () => Effect.fail(error)
  }
  const shard: RemoteShard = new RemoteShard({ tenant: "default", topic: "t", partition: 0 }, remote, Effect.runFork)
  append()
  await outcomes[0]
  append()
  expect(await Promise.all(outcomes)).toEqual(["io", "io", 7])
})

it.each([2, 17])("goes on behind a batch of %d MiB that is too large", async (mebibytes) => {
  const error = new StorageError({ reason: "too-large", message: "over the limit" })
  const remote = {
    append: (batches: ReadonlyArray<Uint8Array>) =>
      batches.some(({ length }) => length > 1) ? Effect.fail(error) : Effect.succeed([7]),
    read: () => Effect.fail(error),
    offsetForTimestamp: () => Effect.fail(error)
  }
  const shard = new RemoteShard({ tenant: "default", topic: "t", partition: 0 }, remote, Effect.runFork)
  const outcomes = [1, mebibytes * 1024 * 1024, 1].map(
    (size) => new Promise((resolve) => shard.append(new Uint8Array(size), (failed, offset) => resolve(failed?.reason ?? offset)))
  )
  expect(await Promise.all(outcomes)).toEqual([7, "too-large", 7])
})
