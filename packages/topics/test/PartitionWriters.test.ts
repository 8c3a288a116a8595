import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { PartitionWriters } from "../src/PartitionWriters.js"

/** While it is congested, it refuses a batch ahead of the earlier ones, as a `RemoteShard` does at its limit. */
class OverflowingShard {
  congested = false
  private readonly waiting: Array<AppendCallback> = []
  private end = 0

  append(_batch: Uint8Array, done: AppendCallback): number {
    if (this.congested) queueMicrotask(() => done(new StorageError({ reason: "full", message: "too many are waiting" }), -1))
    else this.waiting.push(done)
    return -1
  }

  commit(): void {
    for (const done of this.waiting.splice(0)) done(undefined, this.end++)
  }
}

const [topic, changed] = [{ topicId: 1 }, { topicId: 1 }] as [Topic, Topic]
const record = { timestampMs: 1, key: undefined, value: Buffer.from("value"), headers: [] }
const endOfTick = () => new Promise((resolve) => setImmediate(resolve))

it.each([
  ["the same topic", topic],
  ["a changed topic", changed]
])("after an overflow, an append to %s opens no second writer beside the one that still waits", async (_, later) => {
  const shard = new OverflowingShard()
  let openCount = 0
  const open = () => {
    openCount++
    return Effect.succeed(shard as unknown as Shard)
  }
  const writers = new PartitionWriters(open, Effect.runSync)
  const append = (to: Topic) =>
    new Promise((resolve) => writers.append(to, 0, [record], (error, offset) => resolve(error?.reason ?? offset)))
  const commit = async () => {
    await endOfTick()
    shard.commit()
  }

  const first = append(topic)
  await endOfTick()
  shard.congested = true
  expect([await append(topic), await append(topic)]).toEqual(["full", "full"])
  shard.congested = false
  const second = append(later)
  expect(openCount).toBe(1)
  await commit()
  await commit()
  expect([await first, await second]).toEqual([0, 1])

  // A writer that has had a failure is replaced once it is idle.
  const third = append(later)
  await commit()
  expect([await third, openCount]).toEqual([2, 2])
})

it.each([
  ["the same topic", topic],
  ["a changed topic", changed]
])("appends that expect no answer may wait longer, unless an awaited append to %s waits with them", async (_, later) => {
  const shard = new OverflowingShard()
  let isUnawaited = () => false
  const writers = new PartitionWriters((_topic, _partition, given) => {
    isUnawaited = given
    return Effect.succeed(shard as unknown as Shard)
  }, Effect.runSync)

  writers.appendUnawaited(topic, 0, [record], () => {})
  expect(isUnawaited()).toBe(true)
  let isAnswered = false
  writers.append(later, 0, [record], () => (isAnswered = true))
  expect(isUnawaited()).toBe(false)
  for (; !isAnswered; shard.commit()) await endOfTick()
  writers.appendUnawaited(later, 0, [record], () => {})
  expect(isUnawaited()).toBe(true)
})

it("an idle writer does not keep the records that waited for it to open", async () => {
  setFlagsFromString("--expose-gc")
  const shard = new OverflowingShard()
  const writers = new PartitionWriters(() => Effect.succeed(shard as unknown as Shard), Effect.runSync)
  const first = new WeakRef(Buffer.alloc(100_000))
  writers.append(topic, 0, [{ ...record, value: first.deref() }], () => {})
  await endOfTick()
  shard.commit()
  await endOfTick()
  runInNewContext("gc")()
  expect(first.deref()).toBeUndefined()

  const second = new Promise((resolve) => writers.append(topic, 0, [record], (_, offset) => resolve(offset)))
  await endOfTick()
  shard.commit()
  expect(await second).toBe(1)
})
