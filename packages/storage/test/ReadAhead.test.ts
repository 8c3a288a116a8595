import { SimulatedDisk } from "@effectmq/storage/SimulatedDisk"
import { expect, it } from "vitest"
import { append, recordsOf, run, seeded, startBare, until } from "./Support.js"

it("reads ahead for a reader of large pieces, and forgets what nobody asks for", async () => {
  const disk = new SimulatedDisk(seeded(3))
  const { close, engine, open, tick } = await startBare(disk, { segmentBytes: 1_000_000 })
  const shard = await open("a")
  // A read ends with its chunk, and each checkpoint writes one.
  for (let index = 0; index < 4; index++) {
    await append(shard, [{ key: "k", value: String(index) }])
    await run(engine.clean)
  }
  /** The values at an offset, and whether the disk was read for them. */
  const read = async (offset: number, readsAhead = true) => {
    const before = disk.calls
    const { batches } = await run(shard.read(offset, { bytesMax: 1_000_000 }))
    const after = disk.calls
    if (readsAhead) await until(() => disk.calls > after)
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
