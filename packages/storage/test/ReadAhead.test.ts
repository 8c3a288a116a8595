import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import { expect, it, vi } from "vitest"
import { ReadAhead } from "../src/engines/file/segments/ReadAhead.js"
import { Segment } from "../src/engines/file/segments/Segment.js"
import type { SegmentReader } from "../src/engines/file/segments/SegmentReader.js"
import { append, readAll, recordsOf, run, seeded, startBare, until } from "./Support.js"

it("reads ahead for a reader of large pieces, and forgets what nobody asks for", async () => {
  const disk = new SimulatedDisk(seeded(3))
  const { close, engine, open, tick } = await startBare(disk, { segmentBytes: 1_000_000 })
  const shard = await open("a")
  // A read ends with its chunk, and each checkpoint writes one.
  for (let index = 0; index < 4; index++) {
    await append(shard, [{ key: "k", value: String(index) }])
    await run(engine.clean)
  }
  // Only reads are counted, because the write-ahead log writes its mark on a timer.
  const reads = vi.spyOn(disk, "readNow").mock.calls
  /** The values at an offset, and whether the disk was read for them. */
  const read = async (offset: number, readsAhead = true) => {
    const before = reads.length
    const { batches } = await run(shard.read(offset, { bytesMax: 1_000_000 }))
    const after = reads.length
    if (readsAhead) await until(() => reads.length > after)
    return [recordsOf(batches).map((record) => record.value), after > before]
  }
  expect(await read(0)).toEqual([["0"], true])
  expect(await read(1)).toEqual([["1"], false])
  await tick()
  await tick()
  expect(await read(2)).toEqual([["2"], true])
  expect(await read(3, false)).toEqual([["3"], false])
  await close()
  expect(disk.openFiles).toBe(0)
})

/** A shard whose segment has one read of one record. `value` answers with that record, or with the reason of the failure. */
const withOneRead = async () => {
  const disk = new SimulatedDisk(seeded(4))
  const running = await startBare(disk, { segmentBytes: 1_000_000 })
  const shard = await running.open("a")
  await append(shard, [{ key: "k", value: "sound" }])
  await run(running.engine.clean)
  const value = () =>
    run(shard.read(0, { bytesMax: 1_000_000 })).then(
      ({ batches }) => recordsOf(batches)[0]?.value,
      (error: { reason: string }) => error.reason
    )
  const damage = () => {
    const path = disk.paths().find((one) => /segments\/.*\.log$/.test(one)) as string
    disk.flipBit(path, 8 * disk.content(path).indexOf("sound"))
  }
  return { ...running, disk, value, damage }
}

it("verifies bytes that it reads from the disk again, however recently they were sound", async () => {
  const { close, damage, value } = await withOneRead()
  expect(await value()).toBe("sound")
  damage()
  expect(await value()).toBe("corrupt")
  await close()
})

it("serves further readers from verified memory, and finds later damage once that has expired", async () => {
  const { close, damage, disk, tick, value } = await withOneRead()
  await value()
  await value()
  damage()
  const reads = vi.spyOn(disk, "readNow").mock.calls
  expect([await value(), reads.length]).toEqual(["sound", 0])
  await tick()
  await tick()
  expect(await value()).toBe("corrupt")
  await close()
})

it("does not read the beginning of a large batch that will not fit", async () => {
  const disk = new SimulatedDisk(seeded(5))
  const sizes = { walFileBytes: 4_000_000, groupBytesMax: 1_000_000, batchBytesMax: 1_000_000, segmentBytes: 4_000_000 }
  const { close, engine, open } = await startBare(disk, sizes)
  const shard = await open("a")
  const values = ["a", "b", "c"].map((letter) => letter.repeat(200_000))
  for (const value of values) await append(shard, [{ key: "k", value }])
  await run(engine.clean)
  const { batches } = await run(shard.read(0, { bytesMax: 250_000 }))
  expect(batches.map(({ buffer, length }) => buffer.byteLength - length)).toEqual([0])
  expect((await readAll(shard, { bytesMax: 250_000 })).map(({ value }) => value)).toEqual(values)
  await close()
})

it.each([
  { before: "small", firstBytes: 1000, begun: 20 },
  { before: "as large", firstBytes: 8 * 2 ** 20, begun: 4 }
])(
  "holds at most 32 MiB of batches that exceed the readers' limit, after a batch that is $before",
  async ({ begun, firstBytes }) => {
    const memory = [new Uint8Array(firstBytes), new Uint8Array(8 * 2 ** 20)]
    let reads = 0
    const read: SegmentReader["read"] = async (_, offset) => {
      reads += offset
      return { batches: [memory[offset]], nextOffset: offset + 1 }
    }
    const readAhead = new ReadAhead({ read } as SegmentReader)
    const segments = Array.from({ length: 20 }, (_, number) => Object.assign(new Segment(number, 0, 0, 0), { endOffset: 2 }))
    const readEach = (offset: number) =>
      Promise.all(segments.map((segment) => readAhead.read(segment, offset, { bytesMax: 256 * 1024 })))
    await readEach(0)
    await new Promise(setImmediate)
    expect(reads).toBe(begun)
    await readEach(1)
    const held = segments.length - (reads - begun)
    expect(held).toBe(4)
  }
)
