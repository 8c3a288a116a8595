/**
 * Earlier releases counted only the content of a message against `bytesMax`. A store that was within its limit then can be far above it now.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Delayed } from "../src/delayed/Delayed.js"
import { Message } from "../src/messages/Message.js"
import { Retained } from "../src/retained/Retained.js"

const topics = Array.from({ length: 500 }, (_, at) => `devices/${1000 + at}`)

const messageOf = (topic: string, retain: boolean, nowMs: number) =>
  new Message(topic, Buffer.from(topic), 0, topic.length, 0, retain, undefined, nowMs, 0, "publisher", undefined)

/** The limit that the content of the messages fills exactly. */
const bytesMax = topics.reduce((sum, topic) => sum + messageOf(topic, false, 0).sizeBytes, 0)

it("retained messages above the limit survive every start, and only new topics are refused", async () => {
  const time = new ManualTime()
  const limits = { messagesMax: 1000, bytesMax, payloadBytesMax: 100 }
  let shard = new ManualShard()
  let retained = await Effect.runPromise(Retained.open(shard, time, { ...limits, bytesMax: 1e9 }))
  for (const topic of topics) retained.publish(messageOf(topic, true, time.nowMs()), undefined)
  for (let start = 0; start < 2; start++) {
    retained.flush()
    shard.commit()
    shard = shard.afterCrash(0)
    retained = await Effect.runPromise(Retained.open(shard, time, limits))
    retained.sweep()
    expect(retained.bytes).toBeGreaterThan(2 * bytesMax)
    expect(topics.map((topic) => retained.get(topic)?.message.payload.toString())).toEqual(topics)
    expect([topics[0], "new"].map((topic) => retained.refuses(messageOf(topic, true, time.nowMs())))).toEqual([false, true])
  }
})

it("delayed messages above the limit survive every start and are published, and only new ones are refused", async () => {
  const time = new ManualTime()
  const limits = { countMax: 1000, bytesMax }
  const dueMs = time.nowMs() + 1000
  let shard = new ManualShard()
  let delayed = await Effect.runPromise(Delayed.open(shard, time, { ...limits, bytesMax: 1e9 }))
  const schedule = (topic: string) => delayed.schedule(messageOf(topic, false, time.nowMs()), dueMs, undefined, 0)
  for (const topic of topics) schedule(topic)
  for (let start = 0; start < 2; start++) {
    delayed.flush()
    shard.commit()
    shard = shard.afterCrash(0)
    delayed = await Effect.runPromise(Delayed.open(shard, time, limits))
    expect(delayed.bytes).toBeGreaterThan(2 * bytesMax)
    expect([delayed.count, schedule("new")]).toEqual([topics.length, undefined])
  }
  const published: Array<string> = []
  delayed.start(({ payload }) => void published.push(String(payload)), new Set())
  time.advance(1000)
  expect(published.toSorted()).toEqual(topics)
})
