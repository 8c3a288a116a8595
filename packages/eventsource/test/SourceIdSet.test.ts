import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { readSourceBatch, writeSourceBatch } from "../src/deduplication/SourceBatch.js"
import { countOf, highestIdOf, idsOf, packIds, SourceIdSet } from "../src/deduplication/SourceIdSet.js"
import { NumberedSource } from "../src/deduplication/NumberedSource.js"
import { sourceIdOf } from "../src/deduplication/SourceId.js"

const [sender, otherSender] = [new NumberedSource(), new NumberedSource()]
const numbers = [0, 220, 2 ** 32 - 35].flatMap((first) => Array.from({ length: 70 }, (_, index) => first + index))
const numbered = numbers.map((number) => sender.idOf(number))
const all = [...numbers.map((number) => sourceIdOf(number)), ...numbered, ...numbers.map((number) => otherSender.idOf(number))]

it("has exactly the ids that a plain set has", () => {
  const random = new SeededRandom(1, 1)
  const [set, model] = [new SourceIdSet(), new Set<string>()]
  for (let step = 0; step < 200; step++) {
    const ids = all.filter(() => random.chance(0.3))
    const change = random.pick(["add", "delete"] as const)
    for (const id of ids) model[change](id)
    if (random.chance(0.5)) set[`${change}All`](packIds(ids))
    else for (const id of ids) set[change](id)
    expect(all.filter((id) => set.has(id) !== model.has(id))).toEqual([])
  }
})

it("stores every id of a block in 16 bytes, as earlier releases read it", () => {
  const ids = all.filter((_, index) => index % 41 !== 0)
  const writer = new ByteWriter({ sizeBytes: 16 })
  writeSourceBatch(writer, { state: "stored", offset: 1, crc: 2, ...packIds(ids) })
  expect(writer.copy().toString("latin1", 6)).toBe(ids.join(""))
  const read = readSourceBatch(new ByteReader(writer.copy()))
  expect([countOf(read), ...idsOf(read)]).toEqual([ids.length, ...ids])
})

it("keeps 32 consecutive ids in one block", () => {
  expect(packIds(numbered.slice(0, 70)).blocks?.map(highestIdOf)).toEqual([31, 63, 69].map((number) => sender.idOf(number)))
})

it("sorts the ids of a sender by their numbers", () => expect([...new Set(numbered)].sort()).toEqual(numbered))
