/**
 * Transactions by single requests, with both protocols.
 */
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { readBatchHeader, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { KafkaServer } from "../src/KafkaServer.js"
import { ProducerTable } from "../src/producers/ProducerTable.js"
import { defaultTransactionOptions, type TransactionOptions } from "../src/options/TransactionOptions.js"
import { batchOf, type Fields, KafkaWorld, type TestClient, type WorldOptions } from "./support/KafkaWorld.js"
import { committedValues, fetchRequest, offsetOf, readCommitted, Transacting } from "./support/Transacting.js"

const start = async (options: WorldOptions = {}, transactions: Partial<TransactionOptions> = {}) => {
  const groups = { groupsMax: 2, membersPerGroupMax: 9, sessionTimeoutMsMin: 1, sessionTimeoutMsMax: 1e6, offsetRetentionMs: 1e9 }
  const kafka = {
    transactions: { ...defaultTransactionOptions, ...transactions },
    groups: { ...groups, initialRebalanceDelayMs: 0 }
  }
  const world = await KafkaWorld.make({ ...options, kafka })
  onTestFinished(() => world.close())
  await world.createTopic("t", { partitions: 2 })
  const client = world.connect()
  const producer = async (id: string, protocol: 1 | 2 = 2, timeoutMs?: number) => {
    const made = new Transacting(world.connect(), id, protocol)
    expect(await made.init(timeoutMs)).toBe(0)
    return made
  }
  return { world, client, producer }
}

const ends = async (client: TestClient) => {
  const latest = async (isolationLevel: number) => {
    const topics = [{ name: "t", partitions: [{ partitionIndex: 0, timestamp: -1 }] }]
    return (await client.call("ListOffsets", 7, { isolationLevel, topics })).topics[0].partitions[0].offset
  }
  return { stable: await latest(1), end: await latest(0) }
}

const unstable = `error ${ErrorCode.unstableOffsetCommit}`

describe.each([1, 2] as const)("protocol %i", (protocol) => {
  it("shows read_committed what has committed, and nothing behind an open transaction", async () => {
    const { client, producer } = await start()
    const [a, b] = [await producer("a", protocol), await producer("b", protocol)]
    expect([await a.send("t", "a1"), await b.send("t", "b1"), await a.send("t", "a2")]).toEqual([0, 0, 0])
    await client.produce("t", ["plain"])
    expect([await readCommitted(client, "t"), await ends(client)]).toEqual([[], { stable: 0, end: 4 }])
    const waiting = client.send("Fetch", 11, fetchRequest("t", 0, { maxWaitMs: 60_000, minBytes: 1 }))
    expect(await a.end(true)).toBe(0)
    const [woken] = (await client.answer("Fetch", 11, waiting)).responses[0].partitions
    expect([committedValues(woken), woken.lastStableOffset, woken.highWatermark]).toEqual([["a1"], 1, 5])
    expect([await b.end(false), await b.send("t", "b2"), await b.end(true)]).toEqual([0, 0, 0])
    await b.settled()
    expect(await readCommitted(client, "t")).toEqual(["a1", "a2", "plain", "b2"])
    expect(await ends(client)).toEqual({ stable: 8, end: 8 })
  })

  it("gives a group its offsets with the commit, and says that they are unstable until then", async () => {
    const { client, producer } = await start()
    const a = await producer("a", protocol)
    for (const [offset, isCommit] of [
      [5, true],
      [9, false]
    ] as const) {
      expect([await a.addGroup("g"), await a.offset("g", "t", offset)]).toEqual([0, 0])
      expect([await offsetOf(client, "g", "t"), await offsetOf(client, "g", "t", false)]).toEqual([unstable, isCommit ? -1 : 5])
      const all = await client.call("OffsetFetch", 8, { groups: [{ groupId: "g", topics: null }], requireStable: true })
      expect(all.groups[0].topics[0]?.partitions[0].errorCode).toBe(isCommit ? undefined : ErrorCode.unstableOffsetCommit)
      await a.end(isCommit)
      await a.settled()
      expect(await offsetOf(client, "g", "t")).toBe(5)
    }
  })

  it("does not bring back offsets that were deleted while they were pending", async () => {
    const { client, producer } = await start()
    const a = await producer("a", protocol)
    const topics = [{ name: "t", partitions: [{ partitionIndex: 0 }] }]
    for (const remove of [
      async () => (await client.call("DeleteGroups", 2, { groupsNames: ["g"] })).results[0].errorCode,
      async () => (await client.call("OffsetDelete", 0, { groupId: "g", topics })).errorCode
    ]) {
      expect([await a.addGroup("g"), await a.offset("g", "t", 5), await remove(), await a.end(true)]).toEqual([0, 0, 0, 0])
      await a.settled()
      expect(await offsetOf(client, "g", "t")).toBe(-1)
    }
  })

  it("does not bring back the pending offsets of a group that an operator has deleted", async () => {
    const { client, producer, world } = await start()
    const a = await producer("a", protocol)
    const operations = await world.run(Effect.flatMap(KafkaServer, (server) => server.groups("default")))
    for (const hasCommitted of [true, false]) {
      if (hasCommitted) {
        expect([await a.addGroup("g"), await a.offset("g", "t", 3), await a.end(true)]).toEqual([0, 0, 0])
        await a.settled()
      }
      expect([await a.addGroup("g"), await a.offset("g", "t", 5)]).toEqual([0, 0])
      await world.run(operations.remove("g"))
      expect(await a.end(true)).toBe(0)
      await a.settled()
      expect(await offsetOf(client, "g", "t")).toBe(-1)
    }
    expect((await world.run(Effect.flip(operations.remove("g")))).reason).toBe("unknownGroup")
  })

  it("fences the instance before, and aborts what that left open", async () => {
    const { client, producer } = await start()
    const old = await producer("a", protocol)
    expect([await old.send("t", "lost"), await old.addGroup("g"), await old.offset("g", "t", 1)]).toEqual([0, 0, 0])
    const next = await producer("a", protocol)
    const { invalidProducerEpoch, producerFenced } = ErrorCode
    expect([await old.write("t", "late"), await old.write("t", "late", { index: 1 }), await old.offset("g", "t", 2)]).toEqual(
      Array(3).fill(invalidProducerEpoch)
    )
    expect([await old.add("t"), await old.init(1000, old.identity)]).toEqual([producerFenced, producerFenced])
    old.client = next.client
    expect(await old.end(true)).toBe(producerFenced)
    expect([await next.send("t", "kept"), await next.end(true)]).toEqual([0, 0])
    await next.settled()
    expect([await readCommitted(client, "t"), await offsetOf(client, "g", "t")]).toEqual([["kept"], -1])
  })

  it("aborts at the timeout; the producer cannot commit, and can go on under a new epoch", async () => {
    const { client, producer } = await start()
    const a = await producer("a", protocol, 1)
    await a.send("t", "slow")
    await client.produce("t", ["plain"])
    const [fetched] = (await client.call("Fetch", 11, fetchRequest("t", 0, { maxWaitMs: 15_000, minBytes: 1 }))).responses[0]
      .partitions
    expect(committedValues(fetched)).not.toContain("slow")
    expect(await readCommitted(client, "t")).toEqual(["plain"])
    expect(await a.end(true)).toBe(protocol === 1 ? ErrorCode.producerFenced : ErrorCode.invalidTxnState)
    expect([await a.init(60_000, a.identity), await a.send("t", "again"), await a.end(true)]).toEqual([0, 0, 0])
  })

  it("does not let an EndTxn that arrives late end the next transaction", async () => {
    const { client, producer, world } = await start()
    const a = await producer("a", protocol)
    await a.send("t", "first")
    const late = Object.assign(new Transacting(a.client, "a", protocol), a.identity)
    a.client = world.connect()
    expect([await a.end(true), await a.send("t", "second")]).toEqual([0, 0])
    expect(await late.end(true)).toBe(protocol === 1 ? ErrorCode.notCoordinator : ErrorCode.producerFenced)
    await a.end(false)
    await a.settled()
    expect(await readCommitted(client, "t")).toEqual(["first"])
  })

  it("refuses a batch or offsets that arrive after the end, and leaves nothing open", async () => {
    const { client, producer } = await start()
    const a = await producer("a", protocol)
    await a.send("t", "first")
    const late = Object.assign(new Transacting(client, "a", protocol), a.identity)
    await a.end(false)
    await a.settled()
    const refusal = protocol === 1 ? ErrorCode.transactionAbortable : ErrorCode.invalidProducerEpoch
    expect([await late.write("t", "late"), await late.offset("g", "t", 1)]).toEqual([refusal, refusal])
    expect([await ends(client), await offsetOf(client, "g", "t")]).toEqual([{ stable: 2, end: 2 }, -1])
  })
})

it("refuses offsets of a member that the group has replaced, and of more groups than there may be", async () => {
  const { client, producer } = await start()
  const protocols = [{ name: "range", metadata: Buffer.alloc(0) }]
  const joining = { groupId: "g", sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 1000, protocolType: "consumer", protocols }
  const { generationId, memberId } = await client.call("JoinGroup", 3, joining)
  const a = await producer("a")
  expect(await a.offset("g", "t", 1, { memberId, generationId: generationId - 1 })).toBe(ErrorCode.illegalGeneration)
  expect(await a.offset("g", "t", 1, { memberId: "other", generationId })).toBe(ErrorCode.unknownMemberId)
  expect([await a.offset("g", "t", 1, { memberId, generationId }), await a.offset("g", "t", 2)]).toEqual([0, 0])
  expect([await a.offset("h", "t", 1), await a.offset("i", "t", 1)]).toEqual([0, ErrorCode.coordinatorNotAvailable])
})

it("leaves out what was aborted where the index does not reach", async () => {
  const { client, world } = await start()
  const shard = await world.shard("t")
  const of = (producerId: number) => ({ producerId, producerEpoch: 0, baseSequence: 0, attributes: transactionalAttribute })
  const marker = (producerId: number, isCommit: boolean) => markerBatch({ ...of(producerId), isCommit, coordinatorEpoch: 0 }, 0)
  for (const batch of [
    batchOf(["no"], of(1)),
    batchOf(["yes"], of(2)),
    marker(1, false),
    marker(2, true),
    batchOf(["open"], of(3))
  ]) {
    await new Promise((resolve) => shard.append(batch, resolve))
  }
  await client.produce("t", ["behind"])
  expect([await readCommitted(client, "t"), await readCommitted(client, "t", 4)]).toEqual([["yes"], []])
  // kafkajs moves past a marker, but not past an empty batch.
  const [{ records }] = (await client.call("Fetch", 11, fetchRequest("t", 2))).responses[0].partitions
  expect(readBatchHeader(records)).toMatchObject({ baseOffset: 3, control: true })
})

it("ends a transaction whose topic was deleted", async () => {
  const { client, producer, world } = await start()
  await world.createTopic("gone")
  const a = await producer("a")
  expect([await a.send("gone", "x"), await a.send("t", "kept"), await a.offset("g", "gone", 1)]).toEqual([0, 0, 0])
  await world.submit({ _tag: "DeleteTopic", tenant: "default", name: "gone" })
  await a.end(true)
  await a.settled()
  expect([await readCommitted(client, "t"), await offsetOf(client, "g", "gone")]).toEqual([["kept"], -1])
})

it("describes and lists transactions and producers; an operator aborts one in a partition", async () => {
  const { client, producer } = await start()
  const [a, b] = [await producer("a"), await producer("b")]
  await a.send("t", "open")
  expect(await a.describe()).toMatchObject({
    ...a.identity,
    transactionState: "Ongoing",
    topics: [{ topic: "t", partitions: [0] }]
  })
  expect((await new Transacting(client, "none").describe()).errorCode).toBe(ErrorCode.transactionalIdNotFound)
  const listed = async (filters: Fields) =>
    (await client.call("ListTransactions", 2, filters)).transactionStates.map((one: Fields) => one.transactionalId)
  expect([await listed({}), await listed({ stateFilters: ["Ongoing"] })]).toEqual([["a", "b"], ["a"]])
  expect(await listed({ transactionalIdPattern: "[b-z]+" })).toEqual(["b"])
  expect((await client.call("ListTransactions", 2, { transactionalIdPattern: "(" })).errorCode).toBe(
    ErrorCode.invalidRegularExpression
  )
  expect(await listed({ producerIdFilters: [b.producerId] })).toEqual(["b"])
  expect(await listed({ stateFilters: ["Ongoing"], durationFilter: 600_000 })).toEqual([])
  const topics = [{ name: "t", partitionIndexes: [0] }]
  const active = async () => (await client.call("DescribeProducers", 0, { topics })).topics[0].partitions[0].activeProducers
  expect(await active()).toMatchObject([{ producerId: a.producerId, lastSequence: 0, currentTxnStartOffset: 0 }])
  const write = async (transactionResult: boolean) =>
    (await client.call("WriteTxnMarkers", 1, { markers: [{ ...a.identity, transactionResult, topics }] })).markers[0].topics[0]
      .partitions[0].errorCode
  expect([await write(true), await write(false)]).toEqual([ErrorCode.invalidRequest, 0])
  expect([(await active())[0].currentTxnStartOffset, await readCommitted(client, "t")]).toEqual([-1, []])
})

it("asks for the rights to the transactional id, the topic and the group", async () => {
  const denied = new Set<string>()
  const permissions = () => ({ publish: (name: string) => !denied.has(name), subscribe: (name: string) => !denied.has(name) })
  const { client, producer } = await start({ permissions })
  const a = await producer("a")
  await a.send("t", "open")
  denied.add("t").add("$groups/g")
  const { groupAuthorizationFailed, topicAuthorizationFailed, transactionalIdAuthorizationFailed } = ErrorCode
  expect([await a.add("t", [1]), await a.write("t", "x", { index: 1 }), await a.offset("h", "t", 1)]).toEqual(
    Array(3).fill(topicAuthorizationFailed)
  )
  expect([await a.addGroup("g"), await a.offset("g", "t", 1)]).toEqual(Array(2).fill(groupAuthorizationFailed))
  expect((await a.describe()).topics).toEqual([])
  denied.clear()
  expect((await a.describe()).topics).toEqual([{ topic: "t", partitions: [0] }])
  denied.add("$transactions/a")
  const found = (await client.call("FindCoordinator", 3, { key: "a", keyType: 1 })).errorCode
  const nameless = (await client.produce("t", ["x"], { ...a.identity, baseSequence: 1, attributes: transactionalAttribute }))
    .errorCode
  const codes = [
    await a.init(),
    await a.add("t"),
    await a.write("t", "x"),
    await a.addGroup("g"),
    await a.offset("g", "t", 1),
    await a.end(true)
  ]
  expect([found, nameless, ...codes, (await a.describe()).errorCode]).toEqual(Array(9).fill(transactionalIdAuthorizationFailed))
  expect((await client.call("ListTransactions", 1, {})).transactionStates).toEqual([])
})

it("does not let one transactional id write into the transaction of another", async () => {
  const { client, producer } = await start()
  const [a, b] = [await producer("a"), await producer("b")]
  await a.send("t", "own")
  Object.assign(b, { producerId: a.producerId }).sequencesByPartition.set("t/0", 1)
  expect(await b.write("t", "foreign")).toBe(ErrorCode.invalidProducerIdMapping)
  expect((await client.produce("t", ["plain"], { ...a.identity, baseSequence: 1 })).errorCode).toBe(ErrorCode.invalidTxnState)
})

it("blames a producer for a transaction without a marker only if the broker is still the leader", async () => {
  const { client, producer } = await start()
  const a = await producer("a")
  await a.send("t", "open")
  // The partition misses the marker, as a former leader does.
  const marker = vi
    .spyOn(ProducerTable.prototype, "appendMarker")
    .mockImplementationOnce((_marker, _epoch, done) => done(undefined, 1))
  onTestFinished(() => marker.mockRestore())
  expect(await a.end(false)).toBe(0)
  await a.settled()
  const confirm = vi.spyOn(soleOwnership, "confirm")
  onTestFinished(() => confirm.mockRestore())
  const replaced = new StorageError({ reason: "not-owner", message: "another node owns the group" })
  const plain = async () => (await client.produce("t", ["plain"], { ...a.identity, baseSequence: 0 })).errorCode
  for (const write of [() => a.write("t", "next"), plain]) {
    confirm.mockImplementationOnce((done) => queueMicrotask(() => done(replaced)))
    expect([await write(), await write()]).toEqual([ErrorCode.notLeaderOrFollower, ErrorCode.invalidTxnState])
  }
  expect(await ends(client)).toEqual({ stable: 0, end: 1 })
})

it("refuses what is past its limits, and forgets ids that are not used", async () => {
  const { client, producer } = await start({}, { idsMax: 2, openMax: 1, timeoutMsMax: 60_000, idRetentionMs: 1500 })
  const [a, b, c] = [await producer("a"), await producer("b"), new Transacting(client, "c")]
  const { invalidTransactionTimeout, policyViolation } = ErrorCode
  expect([await a.send("t", "a"), await b.send("t", "b"), await c.init()]).toEqual([0, policyViolation, policyViolation])
  expect([await c.init(60_001), await c.init(0)]).toEqual([invalidTransactionTimeout, invalidTransactionTimeout])
  await expect.poll(() => c.init(), { timeout: 20_000 }).toBe(0)
  expect([await b.send("t", "b"), await a.end(true)]).toEqual([ErrorCode.invalidProducerIdMapping, 0])
})

it("is offered in ApiVersions, beside the features of groups", async () => {
  const { client } = await start()
  expect((await client.call("ApiVersions", 3)).finalizedFeatures).toMatchObject([
    { name: "group.version", maxVersionLevel: 1 },
    { name: "metadata.version" },
    { name: "share.version", maxVersionLevel: 1 },
    { name: "transaction.version", maxVersionLevel: 2 }
  ])
})

it("refuses an id whose bytes are not UTF-8, and grow beyond its key when they are decoded", async () => {
  const { client } = await start()
  const filler = "?".repeat(21_845)
  const write = client.socket.write.bind(client.socket)
  vi.spyOn(client.socket, "write").mockImplementation((bytes) => {
    const frame = Buffer.from(bytes)
    const at = frame.indexOf(filler)
    return write(frame.fill(0xff, at, at + filler.length))
  })
  const request = { transactionalId: `victim${filler}x`, producerId: 1, producerEpoch: 0 }
  const answers = [
    await client.call("InitProducerId", 4, { ...request, transactionTimeoutMs: 60_000 }),
    await client.call("EndTxn", 3, { ...request, committed: true })
  ]
  expect(answers.map(({ errorCode }) => errorCode)).toEqual([ErrorCode.invalidRequest, ErrorCode.invalidRequest])
})
