/** The memory of large reads is used again, but never while a reader may look at it. */
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import { ForwardingShard } from "@effectmq/storage/shards/ForwardingShard"
import type { ReadOptions, ReadResult, Shard } from "@effectmq/storage/Shard"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it, onTestFinished } from "vitest"
import { ReadAhead } from "../src/engines/file/segments/ReadAhead.js"
import { ReadBuffers } from "../src/engines/file/segments/ReadBuffers.js"
import type { Segment } from "../src/engines/file/segments/Segment.js"
import type { SegmentReader } from "../src/engines/file/segments/SegmentReader.js"
import { append, recordsOf, run, seeded, startBare } from "./Support.js"

const mebibyte = 1024 * 1024
const valueOf = (topic: string) => topic.repeat(100_000)
const holds = ({ batches }: ReadResult, topic: string) => recordsOf(batches)[0]?.value === valueOf(topic)
const memoryOf = ({ batches }: ReadResult) => batches[0].buffer

const borrow = (source: Pick<Shard, "read">) => run(source.read(0, { bytesMax: mebibyte, borrowsFrom: source.read }))

/** Each topic has one large record in a segment. */
const startWith = async (...topics: ReadonlyArray<string>) => {
  const disk = new SimulatedDisk(seeded(5))
  const { close, engine, open } = await startBare(disk, {
    segmentBytes: mebibyte,
    batchBytesMax: 200_000,
    walFileBytes: mebibyte
  })
  onTestFinished(close)
  for (const topic of topics) await append(await open(topic), [{ key: "k", value: valueOf(topic) }])
  await run(engine.clean)
  const read = async (topic: string) => borrow(await open(topic))
  return { disk, open, read }
}

it("reuses the memory of a read only after it was given back, and only once", async () => {
  const { read } = await startWith("a", "b", "c", "d")
  const [first, second] = [await read("a"), await read("b")]
  expect([holds(first, "a"), holds(second, "b")]).toEqual([true, true])
  first.giveBack?.()
  first.giveBack?.()
  const [third, fourth] = [await read("c"), await read("d")]
  expect(memoryOf(third) === memoryOf(first)).toBe(true)
  expect([holds(second, "b"), holds(third, "c"), holds(fourth, "d")]).toEqual([true, true, true])
})

it("does not reuse memory that it keeps for further readers", async () => {
  const { read } = await startWith("a", "b")
  await read("a")
  const [kept, shared] = [await read("a"), await read("a")]
  expect(memoryOf(shared) === memoryOf(kept)).toBe(true)
  kept.giveBack?.()
  shared.giveBack?.()
  await read("b")
  expect(holds(await read("a"), "a")).toBe(true)
})

it("lends nothing to a reader that does not ask for it", async () => {
  const { open } = await startWith("a")
  expect((await run((await open("a")).read(0, { bytesMax: mebibyte }))).giveBack).toBeUndefined()
})

it("lends through wrappers that keep no batches, but not through a wrapper that it does not know", async () => {
  class UsersShard extends ForwardingShard {
    override read(fromOffset: number, options: ReadOptions) {
      return super.read(fromOffset, options)
    }
  }
  const { open } = await startWith("a", "b")
  const forward = (shard: Shard) => new ForwardingShard(shard, shard.id)
  const [known, unknown] = [await open("a"), await open("b")]
  expect((await borrow(new CommittedReader(forward(known)))).giveBack).toBeDefined()
  expect((await borrow(forward(new UsersShard(forward(unknown), unknown.id)))).giveBack).toBeUndefined()
})

it("lends nothing to a reader that takes what was read ahead for a borrower", async () => {
  const read = async (_segment: Segment, offset: number): Promise<ReadResult> => ({
    batches: [Buffer.alloc(100)],
    nextOffset: offset + 1
  })
  const readAhead = new ReadAhead({ read } as unknown as SegmentReader)
  const segment = { name: "segment", endOffset: 2 } as unknown as Segment
  expect((await readAhead.read(segment, 0, { bytesMax: mebibyte }, true)).giveBack).toBeDefined()
  expect((await readAhead.read(segment, 1, { bytesMax: mebibyte })).giveBack).toBeUndefined()
})

it("finds damage although the reused memory held the sound batch before", async () => {
  const { disk, read } = await startWith("a")
  ;(await read("a")).giveBack?.()
  const path = disk.paths().find((one) => /segments\/.*\.log$/.test(one)) as string
  disk.flipBit(path, 8 * 50_000)
  await expect(read("a")).rejects.toMatchObject({ reason: "corrupt" })
})

it("keeps at most 32 MiB, and nothing once no reader asks for memory", () => {
  const buffers = new ReadBuffers()
  const takeMany = () => Array.from({ length: 10 }, () => buffers.take(4 * mebibyte))
  const first = new Set(takeMany())
  for (const buffer of first) buffers.giveBack(buffer)
  buffers.expire()
  const reused = takeMany().filter((buffer) => first.has(buffer))
  expect(reused.length).toBe(8)
  for (const buffer of reused) buffers.giveBack(buffer)
  buffers.expire()
  buffers.expire()
  expect(takeMany().some((buffer) => first.has(buffer))).toBe(false)
})
