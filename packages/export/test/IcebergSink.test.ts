import { expect, it } from "vitest"
import { Columns } from "../src/Columns.js"
import { IcebergSink } from "../src/IcebergSink.js"
import { joinMetrics, joinParquet } from "../src/joinParquet.js"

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

it("joined files have the bytes and the metrics of one file with the same row groups", () => {
  const plain = (["boolean", "int32", "int64", "float", "double", "string"] as const).map((type) => ({
    name: type,
    type: { type }
  }))
  const decimals = [9, 18, 20].map((precision) => ({
    name: `d${precision}`,
    type: { type: "decimal", precision, scale: 1 } as const
  }))
  const columns = new Columns({ type: "struct", fields: [...plain, ...decimals, fields[1]] }, [])
  const cellsOf = (n: number, string: string | null, double = n, big = BigInt(n)) => ({
    boolean: n > 1,
    int32: n,
    int64: big,
    float: n,
    double,
    string,
    d9: big,
    d18: big,
    d20: big,
    all: [big]
  })
  const encode = (groups: ReadonlyArray<object>) => {
    const sink = new IcebergSink(columns.all)
    sink.identify(Array.from({ length: 40 }, (_, at) => at + 1))
    const record = { partition: 0, offset: 0, timestampMs: 0, key: undefined, value: Buffer.of(), headers: [] }
    const parts = groups.map((cells) => sink.write(Array(20).fill(columns.rowOf(record, { cells, hasLoss: false }, sink))))
    return { bytes: Buffer.concat([...parts, sink.end()]), columns: sink.metrics(), rows: 20 * groups.length }
  }
  for (const greatest of ["\u{10000}", "\u{10ffff}".repeat(17)]) {
    const groups = [cellsOf(1, "\uffff"), cellsOf(-300, greatest), cellsOf(256, null, Number.NaN), cellsOf(-1, "")]
    const [whole, files] = [encode(groups), groups.map((cells) => encode([cells]))]
    expect(whole.bytes.equals(joinParquet(files.map(({ bytes }) => bytes)))).toBe(true)
    expect(joinMetrics(files[0].bytes, files)).toEqual(whole.columns)
  }
})
