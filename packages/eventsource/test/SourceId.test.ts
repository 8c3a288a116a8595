import { expect, it } from "vitest"
import { sequenceOfIds, sourceIdOf } from "../src/deduplication/SourceId.js"

const hexOf = (sourceId: string): string => Buffer.from(sourceId, "latin1").toString("hex")

it("source ids are those that release 0.10.0 has stored", () => {
  const idAt = sequenceOfIds("rule", 'r"n', "1/é/0")
  const ids = [sourceIdOf("record", 7, "é/\ud800"), idAt(0), idAt(5, "a", "\u0000ÿ"), idAt(2 ** 32 + 2 ** 31 + 5, "a")]
  expect(ids.map(hexOf)).toEqual([
    "4c5d93262d949ee46822d3c5ad7e1e62",
    "21e15e874503dbc5be1b540300000000",
    "63be7ee9c8ed247dbe1b540300000005",
    "3790b5a3d4f79316be1b540380000005"
  ])
})
