/**
 * The part of `EngineSuite` about the batches that the broker gives to an engine: with gaps, with every header field set, and in any order
 * of time.
 */
import { batchHeaderSizeBytes, sealBatch, setBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { Shard } from "@effectmq/storage/Shard"
import { expect, it } from "vitest"
import { append, appendBatch, batchOf, gzipped, readAll, run } from "./EngineHarness.js"
import type { Restartable } from "./Restartable.js"

/** A batch with one offset for each value, and without the records whose value is undefined. */
const withGaps = (values: ReadonlyArray<string | undefined>, timestampMs: number): Buffer => {
  const whole = batchOf(values.map((value = "gone") => ({ key: "k", value, timestampMs })))
  const parts = [whole.subarray(0, batchHeaderSizeBytes)]
  let start = batchHeaderSizeBytes
  for (const value of values) {
    // A record this short has its length in one zigzag byte.
    const end = start + 1 + whole.readUInt8(start) / 2
    if (value !== undefined) parts.push(whole.subarray(start, end))
    start = end
  }
  const batch = Buffer.concat(parts)
  sealBatch(batch, 0, batch.length, parts.length - 1)
  return batch
}

/** As the broker stores a batch with gaps. Resolves with the base offset, or with the reason of the refusal. */
const appendStored = (shard: Shard, batch: Buffer): Promise<number | string> =>
  new Promise((resolve) => {
    ;(shard.appendStored ?? shard.append).call(shard, batch, (error, baseOffset) => resolve(error?.reason ?? baseOffset))
  })

export const batchCases = (startEngine: () => Promise<Restartable>): void => {
  it("stores batches with gaps, as interceptors and compaction leave them", async () => {
    const engine = await startEngine()
    const shard = await engine.open("a")
    const batches = [["a", undefined, "c"], [undefined], [undefined, "f"], ["g", undefined], [undefined, undefined]]
    const answers = []
    for (const [index, values] of batches.entries()) answers.push(await appendStored(shard, withGaps(values, 1000 + index)))
    expect(answers, 'appendStored must accept what validateBatch accepts as "stored"').toEqual([0, 3, 4, 6, 8])
    const damaged = withGaps(["x", undefined], 2000)
    damaged[damaged.length - 1] ^= 1
    expect(await appendStored(shard, damaged)).toBe("malformed")
    expect(await append(shard, [{ key: "k", value: "k", timestampMs: 3000 }])).toBe(10)
    await engine.beforeAndAfterRestart("a", async (one) => {
      expect([one.committedOffset(), one.endOffset()]).toEqual([11, 11])
      const all = ["0a", "2c", "5f", "6g", "10k"]
      for (let fromOffset = 0; fromOffset <= 11; fromOffset++) {
        const records = await readAll(one, { fromOffset, bytesMax: 1 })
        expect(records.map(({ offset, value }) => `${offset}${value}`)).toEqual(
          all.filter((text) => Number.parseInt(text, 10) >= fromOffset)
        )
      }
      expect(await run(one.offsetForTimestamp(1002))).toBe(5)
    })
  })

  it("returns each batch byte for byte, with only its base offset set", async () => {
    const engine = await startEngine()
    const shard = await engine.open("a")
    const produced = (attributes: number) => {
      const builder = new RecordBatchBuilder()
      builder.append(1_000_000, Buffer.from([0, 0, 0, 1]), Buffer.from([0xff, 0, 0xfe, 0, 0, 0]))
      return builder.finish({
        attributes,
        baseOffset: 77,
        baseSequence: 5,
        partitionLeaderEpoch: 3,
        producerEpoch: 2,
        producerId: 9
      })
    }
    // A batch is often a part of a larger buffer, such as a request.
    const embedded = Buffer.concat([Buffer.alloc(7, 1), batchOf([{ key: undefined, value: "" }]), Buffer.alloc(9, 1)]).subarray(
      7,
      -9
    )
    const [transactional, control] = [0x10, 0x30]
    const expected: Array<string> = []
    for (const batch of [produced(0), produced(transactional), produced(control), gzipped([["k", "v"]]), embedded]) {
      const copy = Buffer.from(batch)
      setBaseOffset(copy, await appendBatch(shard, batch))
      expected.push(copy.toString("hex"))
    }
    await engine.beforeAndAfterRestart("a", async (one) => {
      const found: Array<string> = []
      for (let offset = 0; offset < one.committedOffset();) {
        const { batches, nextOffset } = await run(one.read(offset, { bytesMax: 100_000 }))
        expect(nextOffset).toBeGreaterThan(offset)
        found.push(...batches.map((batch) => Buffer.from(batch).toString("hex")))
        offset = nextOffset
      }
      expect(found).toEqual(expected)
    })
  })

  it("finds the first offset for a timestamp when times go back, in compressed batches, and after a trim", async () => {
    const shard = await (await startEngine()).open("a")
    const find = (timestampMs: number) => run(shard.offsetForTimestamp(timestampMs))
    expect(await find(0)).toBe(0)
    for (const times of [[300, 100], [200], [500, 400]]) {
      await append(
        shard,
        times.map((timestampMs) => ({ key: "k", value: "v", timestampMs }))
      )
    }
    await appendBatch(shard, gzipped([["k", "written at 1,000,000"]]))
    expect(await Promise.all([150, 300, 301, 501, 1_000_001].map(find))).toEqual([0, 0, 3, 5, 6])
    await run(shard.trim(1))
    expect(await find(0), "the offset must not lie before the start").toBe(1)
  })
}
