/**
 * Idempotent producers against a log that refuses, is slow and crashes: every record is there once, in order.
 */
import * as References from "effect/References"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import * as Effect from "effect/Effect"
import { describe, expect, it, vi } from "vitest"
import { takeSnapshot } from "../src/producers/producerSnapshots.js"
import { defaultProducerLimits, ProducerSequences } from "../src/producers/ProducerSequences.js"
import {
  decodeProducerSnapshot,
  encodeNextProducerId,
  encodeProducerSnapshot,
  producerIdsKey
} from "../src/producers/ProducerRecords.js"
import { ProducerStore } from "../src/producers/ProducerStore.js"
import { type ProducerTable, SequenceRefused } from "../src/producers/ProducerTable.js"

interface Wish {
  readonly producerId: number
  readonly producerEpoch?: number
  readonly baseSequence: number
  readonly count?: number
}

const batchOf = ({ baseSequence, count = 1, producerEpoch = 0, producerId }: Wish): Buffer => {
  const builder = new RecordBatchBuilder()
  for (let record = 0; record < count; record++) {
    builder.append(0, `${producerId}`, Buffer.from(String(baseSequence + record)))
  }
  return builder.finish({ producerId, producerEpoch, baseSequence })
}

const producersShard = { tenant: "default", topic: "__producers", partition: 0 }
const opened = (shard: ManualShard, store: ManualShard, time = new ManualTime()) =>
  Effect.runPromise(Effect.flatMap(ProducerStore.open(store, time), (producers) => producers.table(7, shard)))

/** What became of the batch; the shard commits at once. */
const send = async (table: ProducerTable, shard: ManualShard, wish: Wish) => {
  const answer = new Promise<string>((resolve) => {
    table.append(batchOf(wish), (error, offset) => {
      resolve(error instanceof SequenceRefused ? error.reason : error === undefined ? `at ${offset}` : error.reason)
    })
  })
  shard.commit()
  return answer
}

describe("producer table", () => {
  it("answers what is there with where it is, and refuses gaps and old epochs", async () => {
    const shard = new ManualShard()
    const store = new ManualShard(producersShard)
    const table = await opened(shard, store)
    const tell = (wish: Omit<Wish, "producerId">) => send(table, shard, { producerId: 1, ...wish })
    expect(await tell({ baseSequence: 0, count: 3 })).toBe("at 0")
    expect(await tell({ baseSequence: 3 })).toBe("at 3")
    expect(await tell({ baseSequence: 0, count: 3 })).toBe("at 0")
    expect(await tell({ baseSequence: 5 })).toBe("out-of-order")
    expect(await tell({ baseSequence: 4, producerEpoch: 1 })).toBe("out-of-order")
    expect(await tell({ baseSequence: 0, producerEpoch: 1 })).toBe("at 4")
    expect(await tell({ baseSequence: 4 })).toBe("stale-epoch")
    expect(await tell({ baseSequence: -1 })).toBe("unnumbered")
    expect(await send(table, shard, { producerId: -1, baseSequence: -1 })).toBe("at 5")
    // Unknown: it may have been forgotten. Sequences begin again after the greatest.
    expect(await send(table, shard, { producerId: 2, baseSequence: 2 ** 31 - 2, count: 3 })).toBe("at 6")
    expect(await send(table, shard, { producerId: 2, baseSequence: 1 })).toBe("at 9")
  })

  it("answers a repeated batch only when the first copy is durable, and takes it where that one was refused", async () => {
    const shard = new ManualShard()
    const store = new ManualShard(producersShard)
    const table = await opened(shard, store)
    const answers: Array<string> = []
    const hear = (name: string) => (error: unknown, offset: number) => {
      answers.push(`${name}: ${error === undefined ? offset : "refused"}`)
    }
    table.append(batchOf({ producerId: 1, baseSequence: 0 }), hear("first"))
    table.append(batchOf({ producerId: 1, baseSequence: 0 }), hear("again"))
    await Promise.resolve()
    expect(answers).toEqual([])
    shard.fail()
    expect(answers).toEqual(["first: refused", "again: refused"])
    table.append(batchOf({ producerId: 1, baseSequence: 1 }), hear("next"))
    table.append(batchOf({ producerId: 1, baseSequence: 0 }), hear("third"))
    shard.commit()
    await Promise.resolve()
    expect(answers.slice(2).sort()).toEqual(["next: refused", "third: 0"])
  })

  it("remembers a bounded number of producers, and none that is silent for a day", () => {
    const sequences = new ProducerSequences({ ...defaultProducerLimits, producersPerPartitionMax: 3 })
    for (let producerId = 0; producerId < 10; producerId++) {
      sequences.replay(batchOf({ producerId, baseSequence: 0 }), producerId)
    }
    expect([...sequences.states()].map(({ producerId }) => producerId)).toEqual([7, 8, 9])
    sequences.expire(86_400_008)
    expect([...sequences.states()].map(({ producerId }) => producerId)).toEqual([9])
  })

  it("recognises the retries of 12,000 producers, also after a restart, and keeps no batch in a snapshot that is not durable", async () => {
    const [shard, store] = [new ManualShard(), new ManualShard(producersShard)]
    const producers = await Effect.runPromise(ProducerStore.open(store, new ManualTime()))
    const table = await Effect.runPromise(producers.table(7, shard))
    const begin = (from: number, to: number) => {
      for (let producerId = from; producerId < to; producerId++) table.append(batchOf({ producerId, baseSequence: 0 }), () => {})
    }
    begin(0, 12_000)
    shard.commit()
    expect(await send(table, shard, { producerId: 0, baseSequence: 0 })).toBe("at 0")
    expect(await send(table, shard, { producerId: 1, baseSequence: 1 })).toBe("at 12000")
    begin(12_000, 14_000)
    const stored = decodeProducerSnapshot(producers.snapshotOf(shard.id.topic, shard.id.partition) ?? Buffer.alloc(0))
    expect(stored?.producers.flatMap(({ batches }) => batches)).toHaveLength(12_001)
    shard.fail()
    expect(await send(table, shard, { producerId: 12_000, baseSequence: 0 })).toBe("at 12001")
    producers.flush()
    store.commit()
    const again = await opened(shard, store)
    const retries = [0, 1, 11_999].map((producerId) => send(again, shard, { producerId, baseSequence: 0 }))
    expect(await Promise.all(retries)).toEqual(["at 0", "at 1", "at 11999"])
    expect(await send(again, shard, { producerId: 2, baseSequence: 2 })).toBe("out-of-order")
    // A snapshot that the engine would refuse leaves out the longest silent producers.
    const cut = takeSnapshot(table, 10_000)
    expect(encodeProducerSnapshot(cut).length).toBeLessThan(10_000)
    expect([...cut.producers].at(-1)?.producerId).toBe(12_000)
  })

  it("keeps only the 10,000 most recent producers while the heap is nearly full, and still gives ids", async () => {
    const [shard, store] = [new ManualShard(), new ManualShard(producersShard)]
    const producers = await Effect.runPromise(ProducerStore.open(store, new ManualTime()))
    const table = await Effect.runPromise(producers.table(7, shard))
    for (let producerId = 0; producerId < 10_100; producerId++) table.append(batchOf({ producerId, baseSequence: 0 }), () => {})
    shard.commit()
    producers.maintain()
    expect(table.sequences.size).toBe(10_100)
    producers.isHeapFull = () => true
    const id = Effect.runPromise(producers.giveProducerId)
    await vi.waitFor(() => {
      store.commit()
      return expect(Promise.race([id, "pending"])).resolves.toBe(0)
    })
    producers.maintain()
    expect([table.sequences.size, table.sequences.evictedCount, table.sequences.epochOf(99)]).toEqual([10_000, 100, undefined])
    expect(await send(table, shard, { producerId: 100, baseSequence: 0 })).toBe("at 100")
  })

  it("gives every id once, over restarts", async () => {
    let store = new ManualShard(producersShard)
    const given: Array<number> = []
    for (let life = 0; life < 3; life++) {
      const producers = await Effect.runPromise(ProducerStore.open(store, new ManualTime(), { firstProducerId: 5000 }))
      for (let count = 0; count < 2; count++) {
        const next = Effect.runPromise(producers.giveProducerId)
        await Promise.resolve()
        store.commit()
        given.push(await next)
      }
      store = store.afterCrash(0)
    }
    expect(given).toEqual([5000, 5001, 6000, 6001, 7000, 7001])
  })

  it.for([
    ["cut off", Buffer.of(2)],
    ["of a later version", Buffer.of(4, 2)]
  ] as const)("gives no id while the newest record of used ids is %s", async ([, unreadable]) => {
    const store = new ManualShard(producersShard)
    const nextIdAfter = (value: Buffer) => {
      const builder = new RecordBatchBuilder()
      builder.append(0, producerIdsKey, value)
      store.append(builder.finish(), () => {})
      store.commit()
      const opened = Effect.runSync(
        Effect.provideService(ProducerStore.open(store, new ManualTime()), References.MinimumLogLevel, "None")
      )
      const next = Effect.runPromise(Effect.catch(opened.giveProducerId, Effect.succeed))
      return Promise.resolve()
        .then(() => store.commit())
        .then(() => next)
    }
    expect(await nextIdAfter(encodeNextProducerId(1000))).toBe(1000)
    expect(await nextIdAfter(unreadable)).toMatchObject({ reason: "corrupt" })
    expect(await nextIdAfter(encodeNextProducerId(5000))).toBe(5000)
  })

  it("stores every record once and in order, whatever fails", async () => {
    for (let seed = 0; seed < 20; seed++) {
      const random = new SeededRandom(seed)
      const time = new ManualTime()
      let shard = new ManualShard()
      let store = new ManualShard(producersShard)
      let producers = await Effect.runPromise(ProducerStore.open(store, time))
      let table = await Effect.runPromise(producers.table(7, shard))
      // Each has one batch on its way and sends it until it is acknowledged.
      const clients = [1, 2, 3].map((producerId) => ({ producerId, sequence: 0, count: 1, isWaiting: false }))
      let life = 0
      for (let step = 0; step < 200; step++) {
        const client = random.pick(clients)
        const now = life
        if (!client.isWaiting || random.chance(0.2)) {
          client.isWaiting = true
          const { count, sequence } = client
          table.append(batchOf({ producerId: client.producerId, baseSequence: sequence, count }), (error) => {
            if (now !== life || client.sequence !== sequence) return
            client.isWaiting = false
            expect(error).not.toBeInstanceOf(SequenceRefused)
            if (error !== undefined) return
            client.sequence += count
            client.count = random.int(1, 3)
          })
        }
        if (random.chance(0.5)) store.commit()
        if (random.chance(0.4)) {
          // One log under both: what is in the one is in the other.
          store.commit()
          shard.commit(random.int(0, 3))
        }
        if (random.chance(0.05)) shard.fail()
        if (random.chance(0.1)) producers.flush()
        if (random.chance(0.04)) {
          life++
          store.commit()
          shard = shard.afterCrash(random.int(0, shard.waiting))
          store = store.afterCrash(0)
          producers = await Effect.runPromise(ProducerStore.open(store, time))
          table = await Effect.runPromise(producers.table(7, shard))
          for (const one of clients) one.isWaiting = false
        }
        await Promise.resolve()
      }
      const found = new Map<string, Array<number>>()
      await Effect.runPromise(
        replayShard(shard, 0, (batch) =>
          forEachRecord(batch, ({ key, value }) => {
            const of = String(key)
            found.set(of, [...(found.get(of) ?? []), Number(value)])
          })
        )
      )
      for (const { producerId, sequence } of clients) {
        const sequences = found.get(String(producerId)) ?? []
        expect(sequences, `seed ${seed}`).toEqual(sequences.map((_, index) => index))
        expect(sequences.length, `seed ${seed}`).toBeGreaterThanOrEqual(sequence)
      }
    }
  })
})
