/**
 * A partition's producers and transactions after a restart, when the log has changed since their snapshot.
 */
import { batchBaseOffset, batchMaxTimestampMs, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { markerBatch } from "@effectmq/schemas/record/TransactionMarker"
import { denseBatches } from "@effectmq/storage/batches/denseBatches"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import { StorageError } from "@effectmq/storage/StorageError"
import { TransactionIndex } from "@effectmq/storage/shards/TransactionIndex"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { abortedInFetch } from "../src/fetch/abortedInFetch.js"
import { encodeProducerSnapshot } from "../src/producers/ProducerRecords.js"
import { ProducerStore } from "../src/producers/ProducerStore.js"
import type { ProducerTable } from "../src/producers/ProducerTable.js"
import { batchOf } from "./support/KafkaWorld.js"

const none = Number.POSITIVE_INFINITY
const run = <A, E>(effect: Effect.Effect<A, E>) => Effect.runPromise(Effect.provide(effect, Logger.layer([])))

let shard: ManualShard
let snapshots: ManualShard
let store: ProducerStore
let table: ProducerTable
let time: ManualTime

/** `changes` replaces members of the shard. */
const restart = async (changes: Partial<Shard> = {}, isShared = false) => {
  snapshots.commit()
  snapshots = snapshots.afterCrash(0)
  shard = Object.assign(shard.afterCrash(0), changes)
  time = new ManualTime()
  store = await run(ProducerStore.open(snapshots, time))
  table = await run(store.table(7, shard, isShared))
}

beforeEach(() => {
  shard = new ManualShard()
  snapshots = new ManualShard()
  return restart()
})

afterEach(() => {
  vi.restoreAllMocks()
})

const transactional = (producerId: number, baseSequence = 0) =>
  batchOf(["v"], { producerId, producerEpoch: 0, baseSequence, attributes: transactionalAttribute })
const idempotent = (producerId: number, baseSequence: number) => batchOf(["v"], { producerId, producerEpoch: 0, baseSequence })
const markerOf = (producerId: number, isCommit: boolean) => ({ producerId, producerEpoch: 0, coordinatorEpoch: 0, isCommit })

/** The offset of the batch, or the reason for its refusal. */
const append = (batch: Buffer) =>
  new Promise((resolve) => {
    table.append(batch, (error, offset) => resolve(error?.reason ?? offset))
    shard.commit()
  })

const end = (producerId: number, isCommit: boolean) => {
  table.appendMarker(markerOf(producerId, isCommit), 0, () => {})
  shard.commit()
}

it("a Fetch names the aborted ranges whose marker is still there, by first offset", () => {
  const abort = (producerId: number) => markerBatch(markerOf(producerId, false), 0)
  const log = [transactional(1), transactional(2), transactional(3), abort(3), abort(2), abort(1), transactional(2, 1)]
  const index = new TransactionIndex(0)
  for (const [offset, batch] of log.entries()) {
    shard.append(batch, () => {})
    expect(batchBaseOffset(batch)).toBe(offset)
    index.take(batch)
  }
  const fetch = (offsets: ReadonlyArray<number>, nextOffset: number) => {
    const { aborted, batches } = abortedInFetch(index, 0, { batches: offsets.map((offset) => log[offset]), nextOffset })
    return { aborted: aborted.map(({ firstOffset }) => firstOffset), offsets: batches.map((batch) => batchBaseOffset(batch)) }
  }
  expect(fetch([0, 1, 2, 3, 4, 5, 6], 7).aborted).toEqual([0, 1, 2])
  expect(fetch([0, 1], 2).aborted).toEqual([0, 1])
  expect(fetch([3, 5, 6], 7)).toEqual({ aborted: [0, 2], offsets: [3, 5, 6] })
  expect(fetch([1, 3, 5, 6], 7)).toEqual({ aborted: [0, 2], offsets: [3, 5, 6] })
})

it("a transaction stays open and its producer is known after DeleteRecords has removed its batches", async () => {
  await append(transactional(1))
  await append(transactional(1, 1))
  table.beforeTrim(2)
  await run(shard.trim(2))
  await restart()
  expect([table.firstUnstableOffset, await append(transactional(1, 1)), await append(transactional(1, 2))]).toEqual([0, 1, 2])
})

it("a producer goes on after retention has removed batches that no snapshot has", async () => {
  await append(idempotent(1, 0))
  store.flush()
  await append(idempotent(1, 1))
  await run(shard.trim(2))
  await restart()
  expect(await append(idempotent(1, 2))).toBe(2)
})

it.each([{ retentionMs: 1000 }, { retentionBytes: 100 }])(
  "a retry is recognised after a crash that follows %o",
  async (retention) => {
    table.retention = retention
    time.setClock(Date.now() - time.nowMs())
    await append(idempotent(1, 0))
    await append(idempotent(1, 1))
    time.endTick()
    // The snapshot does not cover this record.
    await append(batchOf(["v"]))
    await run(shard.trim(3))
    await restart()
    expect([await append(idempotent(1, 0)), await append(idempotent(1, 1)), await append(idempotent(1, 2))]).toEqual([0, 1, 3])
    expect(await append(idempotent(1, 5))).toBe("out-of-order")
  }
)

it.each(["commit", "fail"] as const)("retention waits for the snapshot, until that ends by %s", async (outcome) => {
  let keptFrom = () => 0
  await restart({ holdRetention: (given) => (keptFrom = given) })
  table.retention = { retentionBytes: 100 }
  await append(batchOf(["v"]))
  expect(keptFrom()).toBe(none)
  await append(idempotent(1, 0))
  snapshots.commit()
  time.endTick()
  expect(keptFrom()).toBe(1)
  snapshots[outcome]()
  expect(keptFrom()).toBe(none)
})

it("retention goes on after a full disk has refused a producer's batch, and others have taken its offset", async () => {
  let keptFrom = () => 0
  await restart({ holdRetention: (given) => (keptFrom = given) })
  table.retention = { retentionBytes: 100 }
  table.append(idempotent(1, 0), () => {})
  snapshots.commit()
  shard.fail()
  time.endTick()
  shard.append(batchOf(["v"]), () => {})
  shard.commit()
  snapshots.commit()
  store.maintain()
  snapshots.commit()
  expect(keptFrom()).toBe(none)
})

it("retention does not wait for a table that a move has replaced", async () => {
  let keptFrom = () => 0
  await restart({ holdRetention: (given) => (keptFrom = given) })
  await append(idempotent(1, 0))
  const adopted = Effect.runFork(store.adopt("t", 0, store.snapshotOf("t", 0)))
  await expect.poll(() => snapshots.waiting).toBe(2)
  snapshots.commit()
  await run(Fiber.await(adopted))
  expect(keptFrom()).toBe(none)
})

it("a batch with a long retention gets its snapshot a quarter of an hour before its end", async () => {
  const batch = idempotent(1, 0)
  table.retention = { retentionMs: time.nowMs() - batchMaxTimestampMs(batch) + 3_600_000 }
  await append(batch)
  const snapshotsAfter = (minutes: number) => {
    time.advance(minutes * 60_000)
    time.endTick()
    store.maintain()
    return snapshots.endOffset()
  }
  expect([snapshotsAfter(44), snapshotsAfter(2), snapshotsAfter(2)]).toEqual([1, 2, 2])
})

const openCompacted = Effect.gen(function* () {
  const engine = yield* ShardEngine
  const log = yield* engine.open({ tenant: "default", topic: "c", partition: 0 }, { durability: "os", cleanup: "compact" })
  time.setClock(Date.now() - time.nowMs())
  table = yield* store.table(8, log)
  table.retention = { cleanup: "compact" }
  return { engine, log }
})

/** A batch with an old timestamp, which replaces the record of all earlier ones. */
const backfilled = (producerId: number, baseSequence: number) => {
  const builder = new RecordBatchBuilder()
  builder.append(Date.now() - 48 * 3_600_000, "key", Buffer.from("v"))
  return Buffer.from(builder.finish({ producerId, producerEpoch: 0, baseSequence }))
}

const write = (producerId: number, baseSequence: number) => Effect.promise(() => append(backfilled(producerId, baseSequence)))

it("a producer of old timestamps is known after compaction has removed its last batch and the node has crashed", () =>
  Effect.gen(function* () {
    const clock = vi.spyOn(Date, "now").mockReturnValue(Date.now())
    const { engine, log } = yield* openCompacted
    yield* write(1, 0)
    store.flush()
    yield* write(1, 1)
    for (const baseSequence of [0, 1]) {
      yield* write(2, baseSequence)
      store.maintain()
      yield* engine.clean
      clock.mockReturnValue(Date.now() + 24 * 3_600_000)
    }
    const { batches } = yield* log.read(log.startOffset(), { bytesMax: 1024 })
    expect(batches.map((batch) => batchBaseOffset(batch))).toEqual([2, 3])
    yield* Effect.promise(() => restart())
    table = yield* store.table(8, log)
    expect([yield* write(1, 2), yield* write(1, 1)]).toEqual([4, 1])
  }).pipe(Effect.provide(MemoryEngine.layer()), run))

it.each([
  { inFlightCount: 1, passCount: 2 },
  { inFlightCount: 5, passCount: 1 },
  { inFlightCount: 5, passCount: 3 }
])("retries are recognised after a crash, although compaction was ahead of the snapshot: %o", ({ inFlightCount, passCount }) =>
  Effect.gen(function* () {
    const { engine, log } = yield* openCompacted
    const sequences = Array.from({ length: inFlightCount }, (_, at) => at)
    for (const sequence of sequences) yield* write(1, sequence)
    yield* Effect.promise(() => restart())
    // No table is open, as on a replica or right after a crash.
    for (let pass = 0; pass < passCount; pass++) {
      yield* Effect.callback<void>((resume) => void log.append(backfilled(-1, -1), () => resume(Effect.void)))
      yield* engine.clean
    }
    table = yield* store.table(8, log)
    expect(yield* Effect.forEach(sequences, (sequence) => write(1, sequence))).toEqual(sequences)
    expect(yield* write(1, inFlightCount)).toBe(inFlightCount + passCount)
  }).pipe(Effect.provide(MemoryEngine.layer()), run)
)

it.each([
  { cleanup: "compact", ageHours: 48, isShared: false, counts: [2, 3, 4] },
  { cleanup: "compact", ageHours: 48, isShared: true, counts: [1, 2, 2] },
  { cleanup: "compact", ageHours: 1, isShared: false, counts: [1, 1, 1] },
  { cleanup: "delete", ageHours: 48, isShared: false, counts: [1, 1, 1] }
] as const)("compaction makes snapshots due only for old timestamps: %o", async ({ ageHours, cleanup, counts, isShared }) => {
  await restart(isShared ? { snapshotSlot: () => ({ read: () => Uint8Array.of(0), write: () => {} }) } : {})
  time.setClock(Date.now() - time.nowMs())
  table.retention = { cleanup }
  const timestampMs = time.nowMs() - ageHours * 3_600_000
  const found: Array<number> = []
  for (const baseSequence of [0, 1, 2]) {
    await append(batchOf(["v"], { producerId: 1, producerEpoch: 0, baseSequence, timestampMs }))
    time.advance(40_000)
    store.maintain()
    found.push(snapshots.endOffset())
  }
  expect(found).toEqual(counts)
})

it("a transaction that compaction has removed with its marker is not open", async () => {
  await append(transactional(1))
  await append(transactional(2))
  store.flush()
  end(1, false)
  await append(transactional(1, 1))
  const before = shard
  const isKept = (batch: Uint8Array) => batchBaseOffset(batch) % 2 === 1
  await restart({
    read: (...given) => Effect.map(before.read(...given), (found) => ({ ...found, batches: found.batches.filter(isKept) }))
  })
  expect([...table.transactions.firstOffsetsByProducer]).toEqual([
    [2, 1],
    [1, 3]
  ])
})

it.each([
  { hasLaterBatch: true, isCopy: false },
  { hasLaterBatch: false, isCopy: false },
  { hasLaterBatch: true, isCopy: true },
  { hasLaterBatch: false, isCopy: true }
])(
  "a snapshot from a compacted replica does not call an aborted transaction committed: %o",
  async ({ hasLaterBatch, isCopy }) => {
    await append(transactional(1))
    end(1, true)
    await append(transactional(2))
    store.flush()
    await append(transactional(3))
    end(2, false)
    end(3, false)
    if (hasLaterBatch) await append(transactional(4))
    const whole = shard
    const read: Shard["read"] = (offset, options) =>
      Effect.map(whole.read(offset, options), ({ batches, nextOffset }) => {
        const kept = batches.filter((batch) => ![2, 3, 4, 5].includes(batchBaseOffset(batch)))
        return { batches: isCopy ? denseBatches(kept, offset, nextOffset) : kept, nextOffset }
      })
    await restart({ read })
    expect(table.firstUnstableOffset).toBe(hasLaterBatch ? 6 : none)
    store.flush()
    // A replica that has not compacted yet takes the partition over.
    shard = whole
    await restart()
    const { transactions } = table
    expect([transactions.outcomeOf(2, 2), transactions.outcomeOf(3, 3), transactions.startOffset]).toEqual([
      undefined,
      undefined,
      6
    ])
  }
)

it.each([
  { name: "no transactions", transactions: undefined },
  { name: "another one", transactions: { startOffset: 0, open: [], aborted: [{ producerId: 1, firstOffset: 0, lastOffset: 1 }] } }
])("an earlier release's snapshot that lists $name does not call an aborted transaction committed", async ({ transactions }) => {
  for (const producerId of [1, 2]) {
    await append(transactional(producerId))
    end(producerId, false)
  }
  const adopted = Effect.runFork(
    store.adopt("t", 0, encodeProducerSnapshot({ topicId: 7, offset: 4, producers: [], transactions }))
  )
  await expect.poll(() => snapshots.waiting).toBe(2)
  await restart()
  await run(Fiber.await(adopted))
  expect([table.transactions.outcomeOf(2, 2), table.transactions.startOffset]).toEqual([undefined, 4])
  // The next snapshot is trusted, and does not claim to cover the older batches either.
  await append(transactional(3))
  end(3, false)
  store.flush()
  await restart()
  expect([table.transactions.outcomeOf(2, 2), table.transactions.outcomeOf(3, 4), table.transactions.startOffset]).toEqual([
    undefined,
    "aborted",
    4
  ])
})

it("a transaction that an earlier release's snapshot lists as open stays open, and can be aborted", async () => {
  await append(transactional(1))
  const transactions = { startOffset: 0, open: [[1, 0] as const], aborted: [] }
  Effect.runFork(store.adopt("t", 0, encodeProducerSnapshot({ topicId: 7, offset: 1, producers: [], transactions })))
  await expect.poll(() => snapshots.waiting).toBe(2)
  await restart()
  expect(table.firstUnstableOffset).toBe(0)
  end(1, false)
  expect(table.transactions.abortedIn(1, 2)).toEqual([{ producerId: 1, firstOffset: 0, lastOffset: 1 }])
})

it.each(["its own snapshot", "the snapshot in the store"])(
  "a shared partition finds an old open transaction in %s",
  async (source) => {
    let stored: Uint8Array | undefined
    const slot = { read: () => stored, write: (snapshot: Uint8Array) => void (stored = snapshot) }
    const large = { sizeBytes: () => 2 ** 30, snapshotSlot: () => (source === "its own snapshot" ? undefined : slot) }
    await restart(large, true)
    await append(transactional(1))
    await append(transactional(2))
    end(2, false)
    store.flush()
    for (let count = 0; count < 100; count++) await append(batchOf(["plain"]))
    if (source !== "its own snapshot") snapshots = new ManualShard()
    await restart(large, true)
    expect([table.firstUnstableOffset, table.transactions.abortedIn(0, 100).length, await append(transactional(1))]).toEqual([
      0, 1, 0
    ])
  }
)

it("a partition takes writes while its tier is unreachable, and finds its open transactions once the tier is back", async () => {
  await append(idempotent(1, 0))
  store.flush()
  await append(idempotent(1, 1))
  await append(transactional(2))
  await append(idempotent(3, 0))
  let isAway = true
  const read: Shard["read"] = (offset, options) =>
    isAway && offset < 3
      ? Effect.fail(new StorageError({ reason: "io", message: "no tier" }))
      : ManualShard.prototype.read.call(shard, offset, options)
  const tiered = { read, localStartOffset: () => 3 }
  await restart(tiered)
  expect([await append(idempotent(1, 2)), await append(idempotent(3, 0)), table.firstUnstableOffset]).toEqual([4, 3, 1])
  store.flush()
  await restart(tiered)
  await run(store.completeRecovery)
  expect(table.firstUnstableOffset).toBe(1)
  isAway = false
  await run(store.completeRecovery)
  expect([table.firstUnstableOffset, await append(transactional(2)), await append(idempotent(1, 2))]).toEqual([2, 2, 4])
  end(2, true)
  expect(table.firstUnstableOffset).toBe(none)
})

it("a batch that may be in the unreachable tier waits for it, and is then answered with its offset", async () => {
  const sent = (producerId: number, baseSequence: number, timestampMs: number) =>
    batchOf(["v"], { producerId, producerEpoch: 0, baseSequence, timestampMs })
  await append(sent(1, 0, 100))
  await append(sent(2, 0, 100))
  await append(sent(2, 1, 100))
  let isAway = true
  const read: Shard["read"] = (offset, options) =>
    isAway && offset < 2
      ? Effect.fail(new StorageError({ reason: "io", message: "no tier" }))
      : ManualShard.prototype.read.call(shard, offset, options)
  await restart({ read, localStartOffset: () => 2, tieredTimestampMsMax: () => 100 })
  const retries = async () => [await append(sent(1, 0, 100)), await append(sent(2, 0, 100)), await append(sent(2, 1, 100))]
  expect(await retries()).toEqual(["io", "io", 2])
  expect([await append(sent(2, 2, 100)), await append(sent(3, 0, 101)), await append(sent(1, 1, 101))]).toEqual([
    3,
    4,
    "out-of-order"
  ])
  isAway = false
  await run(store.completeRecovery)
  expect([...(await retries()), await append(sent(1, 1, 101))]).toEqual([0, 1, 2, 5])
})

it("a snapshot is taken once the tier has batches behind the last one", async () => {
  await append(idempotent(1, 0))
  Object.assign(shard, { tieredEndOffset: () => 1 })
  store.maintain()
  await restart({ localStartOffset: () => 1, read: () => Effect.die("the tier is not needed") })
  expect([table.firstUnstableOffset, await append(idempotent(1, 0))]).toEqual([none, 0])
})
