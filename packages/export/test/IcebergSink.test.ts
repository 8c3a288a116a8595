import { expect, it } from "vitest"
import { Columns } from "../src/internal/Columns.js"
import { IcebergSink } from "../src/internal/IcebergSink.js"

const time = { type: "timestamp", scale: 3 } as const
const fields = [
  { name: "at", type: time },
  { name: "all", type: { type: "list", item: time } }
] as const

const fileOf = (cells: object, hasLoss: boolean): Buffer => {
  const columns = new Columns({ type: "struct", fields }, [])
  const sink = new IcebergSink(columns.all)
  sink.identify(Array.from({ length: 20 }, (_, at) => at + 1))
  const record = { partition: 0, offset: 0, timestampMs: 0, key: undefined, value: Buffer.from("payload"), headers: [] }
  return Buffer.concat([Buffer.from(sink.write([columns.rowOf(record, { cells, hasLoss }, sink)])), sink.end()])
}

it("writes a null and the whole payload for a time that microseconds cannot count", () => {
  const never = 2n ** 63n - 1n
  expect(fileOf({ at: never, all: [5n] }, false)).toEqual(fileOf({ at: null, all: [5n] }, true))
  expect(fileOf({ at: 5n, all: [5n, -never] }, false)).toEqual(fileOf({ at: 5n, all: [5n, null] }, true))
  const greatest = { at: never / 1000n, all: [] }
  expect([false, true].map((hasLoss) => fileOf(greatest, hasLoss).includes("payload"))).toEqual([false, true])
})
