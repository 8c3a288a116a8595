import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { batchBaseOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { describe, expect, it } from "vitest"
import { BatchTail } from "../src/shards/BatchTail.js"

setFlagsFromString("--expose-gc")
const collectGarbage = runInNewContext("gc") as () => void

describe("BatchTail", () => {
  it("lets go of what was dropped, however little that is", async () => {
    const tail = new BatchTail()
    const first = (() => {
      const batch = new Uint8Array(100_000)
      tail.push(batch)
      return new WeakRef(batch)
    })()
    tail.push(new Uint8Array(10))
    tail.dropFirst(1)
    // A reference made in this turn is kept until its end.
    await new Promise((resolve) => setImmediate(resolve))
    collectGarbage()
    expect(first.deref()).toBeUndefined()
    expect([tail.count, tail.sizeBytes, tail.at(0).length]).toEqual([1, 10, 10])
  })

  it("looks through about 256 KiB in one filtered read, and the next read continues there", () => {
    const tail = new BatchTail()
    const count = 100
    for (let offset = 0; offset < count; offset++) {
      const builder = new RecordBatchBuilder()
      builder.append(1, String(offset), new Uint8Array(10_000))
      const batch = builder.finish()
      batch.writeBigInt64BE(BigInt(offset), 0)
      tail.push(batch)
    }
    const seen: Array<number> = []
    const keyFilter = (key: Uint8Array) => {
      seen.push(Number(Buffer.from(key).toString()))
      return seen.at(-1) === 30 || seen.at(-1) === 99
    }
    const reads: Array<readonly [nextOffset: number, found: ReadonlyArray<number>]> = []
    for (let from = 0; from < count && reads.length < count;) {
      const { batches, nextOffset } = tail.read(from, count, { bytesMax: 1024 * 1024, keyFilter })
      reads.push([nextOffset, batches.map((batch) => batchBaseOffset(batch))])
      from = nextOffset
    }
    expect(reads).toEqual([
      [27, []],
      [54, [30]],
      [81, []],
      [100, [99]]
    ])
    expect(seen).toEqual(Array.from({ length: count }, (_, offset) => offset))
  })
})
