import { expect, it, onTestFinished } from "vitest"
import { shardListing } from "../src/shards/ShardListing.js"
import { SimulatedDisk } from "../src/disk/SimulatedDisk.js"
import { fileLayer, idOf, plainOptions, run, seeded, start } from "./Support.js"

it("converts each shard once for many listings, and all of them again after a removal", async () => {
  let conversions = 0
  const list = shardListing((partition: number) => {
    conversions++
    return partition % 2 === 0 ? idOf("even", partition) : undefined
  })
  const source = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at)
  const listings = await Promise.all([2000, 2000, 2002, 2002].map((to) => run(list(source(0, to)))))
  expect(listings.map(({ length }) => length)).toEqual([1000, 1000, 1001, 1001])
  expect(conversions).toBe(2002)
  expect(await run(list(source(2, 2004)))).toEqual(source(1, 1002).map((half) => idOf("even", 2 * half)))
})

it("converts the shards of a short listing once too", async () => {
  const converted: Array<string> = []
  const list = shardListing((topic: string) => {
    converted.push(topic)
    return idOf(topic)
  })
  const sources = [["a"], ["a"], ["a", "b"], ["b"]]
  expect(await Promise.all(sources.map((source) => run(list(source))))).toEqual(
    sources.map((source) => source.map((topic) => idOf(topic)))
  )
  expect(converted).toEqual(["a", "b", "b"])
})

it("lists the current shards of a file engine after a removal, and after one that a new shard makes up for", async () => {
  const { close, engine } = await start(fileLayer(new SimulatedDisk(seeded(1))))
  onTestFinished(close)
  const topics = async () => (await run(engine.list)).map(({ topic }) => topic)
  for (const topic of ["a", "b"]) await run(engine.open(idOf(topic), plainOptions))
  expect(await topics()).toEqual(["a", "b"])
  await run(engine.remove(idOf("a")))
  await run(engine.open(idOf("c"), plainOptions))
  expect(await topics()).toEqual(["b", "c"])
  await run(engine.remove(idOf("b")))
  expect(await topics()).toEqual(["c"])
})
