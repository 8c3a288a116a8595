import { expect, it } from "vitest"
import { ColumnBounds } from "../src/ColumnBounds.js"
import type { ColumnType } from "../src/ColumnType.js"

const metricsOf = (type: ColumnType["type"], cells: ReadonlyArray<unknown>, encoding: BufferEncoding = "hex") => {
  const bounds = new ColumnBounds(1, type)
  for (const cell of cells) bounds.add(cell)
  const { lower, nans, nulls, upper } = bounds.metrics()
  return { nans, nulls, bounds: [lower, upper].map((bound) => bound && Buffer.from(bound, "base64").toString(encoding)) }
}

it.each<readonly [ColumnType["type"], ReadonlyArray<unknown>, ReadonlyArray<string | undefined>]>([
  ["boolean", [true, false], ["00", "01"]],
  ["date", [1, -1], ["ffffffff", "01000000"]],
  ["int64", [2n ** 63n - 1n, 0n], ["0000000000000000", "ffffffffffffff7f"]],
  ["float", [0], ["00000080", "00000000"]],
  ["decimal", [128n, -128n], ["80", "0080"]],
  ["bytes", [Buffer.of(1)], [undefined, undefined]]
])("encodes the bounds of %s", (type, cells, bounds) => {
  expect(metricsOf(type, cells).bounds).toEqual(bounds)
})

it("counts nulls and NaNs, which are no bounds", () => {
  expect(metricsOf("double", [null, Number.NaN, null])).toEqual({ nulls: 2, nans: 1, bounds: [undefined, undefined] })
})

it("orders text by code points, and rounds a shortened upper bound up", () => {
  const boundsOf = (...texts: ReadonlyArray<string>) => metricsOf("string", texts, "utf8").bounds
  expect(boundsOf("\u{10000}", "\uffff")).toEqual(["\uffff", "\u{10000}"])
  expect(boundsOf("a".repeat(17))).toEqual(["a".repeat(16), `${"a".repeat(15)}b`])
  expect(boundsOf("😀".repeat(17))).toEqual(["😀".repeat(16), `${"😀".repeat(15)}😁`])
  expect(boundsOf(`\ud7ff${"\u{10ffff}".repeat(16)}`)[1]).toBe("\ue000")
  expect(boundsOf("\u{10ffff}".repeat(17))[1]).toBeUndefined()
})
