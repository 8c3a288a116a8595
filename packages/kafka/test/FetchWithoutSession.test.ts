/** A connection keeps the partitions of a fetch without a session. Its client must get the same answers as on a new connection. */
import { expect, it, onTestFinished, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type Fields, KafkaWorld, type WorldOptions } from "./support/KafkaWorld.js"

/** The offsets are those of partition 0 of each topic. */
const fetchOf = (offsets: Readonly<Record<string, number>>, more: Fields = {}, ofPartition: Fields = {}): Fields => ({
  maxWaitMs: 0,
  minBytes: 1,
  topics: Object.entries(offsets).map(([topic, fetchOffset]) => ({
    topic,
    partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000_000, ...ofPartition }]
  })),
  ...more
})

const partitionsOf = ({ responses }: Fields): Fields =>
  Object.fromEntries(responses.map(({ partitions, topic }: Fields) => [topic, partitions[0]]))

const start = async (options?: WorldOptions) => {
  const world = await KafkaWorld.make(options)
  onTestFinished(() => world.close())
  for (const name of ["a", "b", "c"]) await world.createTopic(name)
  const client = world.connect()
  await client.call("Fetch", 11, fetchOf({ a: 0, b: 0 }))
  /** Returns the partitions by topic. */
  const fetch = async (request: Fields) => {
    const kept = partitionsOf(await client.call("Fetch", 11, request))
    expect(kept).toEqual(partitionsOf(await world.connect().call("Fetch", 11, request)))
    return kept
  }
  return { client, fetch, world }
}

it("does not watch a quiet partition anew, and still wakes for its records", async () => {
  const { client, world } = await start()
  const onCommitted = vi.spyOn(await world.shard("b"), "onCommitted")
  await client.call("Fetch", 11, fetchOf({ b: 0, a: 0 }))
  expect(onCommitted).not.toHaveBeenCalled()
  const waiting = client.send("Fetch", 11, fetchOf({ a: 0, b: 0 }, { maxWaitMs: 60_000 }))
  await world.connect().produce("b", ["x"])
  expect(partitionsOf(await client.answer("Fetch", 11, waiting))).toMatchObject({
    a: { highWatermark: 0 },
    b: { highWatermark: 1 }
  })
})

it("answers exactly the partitions that a request names, from its offsets", async () => {
  const { client, fetch } = await start()
  for (const topic of ["a", "b"]) await client.produce(topic, ["x"])
  expect(Object.keys(await fetch(fetchOf({ c: 0, b: 1 }))).sort()).toEqual(["b", "c"])
  expect((await fetch(fetchOf({ b: 0 }))).b.records.length).toBeGreaterThan(0)
  expect((await fetch(fetchOf({ b: 2 }))).b.errorCode).toBe(ErrorCode.offsetOutOfRange)
  expect((await fetch(fetchOf({ b: 1 }, {}, { currentLeaderEpoch: 99 }))).b.errorCode).toBe(ErrorCode.unknownLeaderEpoch)
})

it("notices a deleted topic, and reads the next one of its name", async () => {
  const { client, fetch, world } = await start()
  await client.call("DeleteTopics", 3, { topicNames: ["a"], timeoutMs: 10_000 })
  expect((await fetch(fetchOf({ a: 0, b: 0 }))).a.errorCode).toBe(ErrorCode.unknownTopicOrPartition)
  await world.createTopic("a")
  await client.produce("a", ["x"])
  expect((await fetch(fetchOf({ a: 0, b: 0 }))).a.highWatermark).toBe(1)
})

it("refuses a quiet partition once its client has lost the right", async () => {
  let isAllowed = true
  const { fetch } = await start({ permissions: () => ({ publish: () => true, subscribe: () => isAllowed }) })
  isAllowed = false
  expect((await fetch(fetchOf({ a: 0 }))).a.errorCode).toBe(ErrorCode.topicAuthorizationFailed)
})

it("is no session, and does not end one", async () => {
  const { client, fetch } = await start()
  expect((await client.call("Fetch", 11, fetchOf({}, { sessionEpoch: 1 }))).errorCode).toBe(ErrorCode.fetchSessionIdNotFound)
  const { sessionId } = await client.call("Fetch", 11, fetchOf({ a: 0 }, { sessionEpoch: 0 }))
  await fetch(fetchOf({ b: 0 }))
  await client.produce("a", ["x"])
  expect(Object.keys(partitionsOf(await client.call("Fetch", 11, fetchOf({}, { sessionId, sessionEpoch: 1 }))))).toEqual(["a"])
})
