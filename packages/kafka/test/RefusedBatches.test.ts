/**
 * An idempotent producer with several batches in flight, of which the first fails.
 */
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import type { Shard } from "@effectmq/storage/Shard"
import { StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { batchOf, KafkaWorld, produceOf, type TestClient, until } from "./support/KafkaWorld.js"

let world: KafkaWorld
let client: TestClient

beforeEach(async () => {
  world = await KafkaWorld.make()
  client = world.connect()
})
afterEach(() => world.close())

/** Sends one batch for each sequence without waiting, and returns the error codes. */
const send = async (...sequences: ReadonlyArray<number>): Promise<Array<number>> => {
  const ids = sequences.map((baseSequence) =>
    client.send("Produce", 9, produceOf("t", batchOf(["v"], { producerId: 1, producerEpoch: 0, baseSequence })))
  )
  const codes: Array<number> = []
  for (const id of ids) codes.push((await client.answer("Produce", 9, id)).responses[0].partitionResponses[0].errorCode)
  return codes
}

const refuseOnce = (shard: Shard, error: StorageError) =>
  vi.spyOn(shard, "append").mockImplementationOnce((_, done) => {
    queueMicrotask(() => done(error, -1))
    return -1
  })

const { kafkaStorageError, none, notLeaderOrFollower, outOfOrderSequenceNumber, requestTimedOut, unknownTopicOrPartition } =
  ErrorCode

it("a new producer's second batch is not taken for its first", async () => {
  expect(await send(0)).toEqual([unknownTopicOrPartition])
  await world.createTopic("t")
  expect(await send(1, 2)).toEqual([unknownTopicOrPartition, unknownTopicOrPartition])
  expect(await send(0, 1, 2, 3)).toEqual([none, none, none, none])
  expect((await world.shard("t")).committedOffset()).toBe(4)
})

it.each([
  ["not-owner", notLeaderOrFollower, 0],
  ["not-owner", notLeaderOrFollower, 1],
  ["full", kafkaStorageError, 0],
  ["full", kafkaStorageError, 1]
] as const)("batches behind one that is refused as %s get its error %i, after %i stored", async (reason, code, first) => {
  await world.createTopic("t")
  if (first > 0) await send(0)
  refuseOnce(await world.shard("t"), new StorageError({ reason, message: "refused" }))
  expect(await send(first, first + 1, first + 2)).toEqual([code, code, code])
  expect(await send(first, first + 1, first + 2)).toEqual([none, none, none])
  expect((await world.shard("t")).committedOffset()).toBe(first + 3)
})

it("a producer that has really skipped a batch is told so at its next attempt", async () => {
  await world.createTopic("t")
  await send(0)
  refuseOnce(await world.shard("t"), new StorageError({ reason: "full", message: "refused" }))
  expect(await send(1, 2)).toEqual([kafkaStorageError, kafkaStorageError])
  expect(await send(2)).toEqual([outOfOrderSequenceNumber])
})

it("an unknown outcome is a time-out, and no later batch is called out of order on any connection", async () => {
  await world.createTopic("t")
  await send(0)
  const error = withUnknownOutcome(new StorageError({ reason: "io", message: "no quorum" }))
  vi.spyOn(await world.shard("t"), "append").mockImplementation((_, done) => {
    setImmediate(() => done(error, -1))
    return 1
  })
  expect(await send(1)).toEqual([requestTimedOut])
  client = world.connect()
  expect(await send(2, 0)).toEqual([requestTimedOut, none])
})

it("a gap gets a retriable error while the broker cannot confirm that it is the leader", async () => {
  await world.createTopic("t")
  await send(0)
  const cutOff = new StorageError({ reason: "not-owner", message: "no majority confirms the owner" })
  const confirm = vi.spyOn(soleOwnership, "confirm").mockImplementationOnce((done) => done(cutOff))
  onTestFinished(() => confirm.mockRestore())
  expect(await send(2)).toEqual([notLeaderOrFollower])
  expect(await send(2, 4, 6, 1)).toEqual([outOfOrderSequenceNumber, outOfOrderSequenceNumber, outOfOrderSequenceNumber, none])
})

/** Sends one batch for each of the first partitions, and returns the error codes. */
const sendToMany = async (count: number, baseSequence: number, producerId = 1): Promise<Array<number>> => {
  const partitionData = Array.from({ length: count }, (_, index) => ({
    index,
    records: batchOf(["v"], { producerId, producerEpoch: 0, baseSequence })
  }))
  const { responses } = await client.call("Produce", 9, { acks: -1, topicData: [{ name: "t", partitionData }] })
  return responses[0].partitionResponses.map(({ errorCode }: { errorCode: number }) => errorCode)
}

it("a refusal is remembered behind those of thousands of other partitions", async () => {
  await sendToMany(4100, 0)
  await world.createTopic("t")
  expect(await send(1)).toEqual([unknownTopicOrPartition])
})

it("a connection with more refusals than its limit is closed after its answer", async () => {
  await world.close()
  world = await KafkaWorld.make({ kafka: { requestElementsMax: 100 } })
  client = world.connect()
  for (const baseSequence of [0, 0, 1]) await sendToMany(60, baseSequence)
  expect(await sendToMany(60, 0, 2)).toHaveLength(60)
  await until(() => client.socket.closed())
})
