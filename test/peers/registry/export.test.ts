/**
 * What `effectmq topic export` writes, read by DuckDB and pyarrow.
 */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { framed } from "@effectmq/registry/payloads/Frame"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { afterAll, beforeAll, expect, it } from "vitest"
import { clientsOf } from "../../conformance/PipelineClients.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"

let broker: BrokerProcess
let clients: ReturnType<typeof clientsOf>

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true })
  clients = clientsOf(broker)
})
afterAll(async () => {
  await clients?.close()
  await broker?.remove()
})

const command = async (...words: ReadonlyArray<string>) => {
  const { code, stderr, stdout } = await broker.command(...words)
  expect(code, stderr).toBe(0)
  return stdout
}

const exportedAndRead = async (topic: string) => {
  const base = join(broker.dataDir, topic)
  for (const format of ["parquet", "arrow", "jsonl"]) await command("topic", "export", topic, `${base}.${format}`)
  const env = { ...process.env, TZ: "UTC", PYTHONPATH: join(installed("registry-python"), "python") }
  return JSON.parse(
    execFileSync("python3", [fileURLToPath(new URL("read_export.py", import.meta.url)), base], { env }).toString()
  )
}

const point = { type: "record", name: "Point", fields: [{ name: "x", type: ["null", "double"] }] }
const fields = Object.entries({
  name: "string",
  ok: "boolean",
  small: "int",
  big: "long",
  ratio: "float",
  raw: "bytes",
  day: { type: "int", logicalType: "date" },
  at: { type: "long", logicalType: "timestamp-micros" },
  path: ["null", { type: "array", items: ["null", point] }],
  grid: { type: "array", items: { type: "array", items: "long" } },
  labels: { type: "map", values: "string" }
}).map(([name, type]) => ({ name, type }))

it("every type, nulls at each level, and several row groups", async () => {
  const schema = JSON.stringify({ type: "record", name: "Event", fields })
  const file = join(broker.dataDir, "event.avsc")
  writeFileSync(file, schema)
  await command("topic", "create", "events")
  const { id } = JSON.parse(await command("schema", "register", "events-value", file, "--json"))
  const avro = parseSchema({ type: "AVRO", schema, dependencies: [] })
  const first = {
    ...{ name: "é", ok: true, small: -1, big: 2n ** 63n - 1n, ratio: 0.5, raw: Buffer.from([255, 0]), day: 1, at: 1_000_001 },
    ...{ path: [{ x: 1.5 }, null, { x: null }], grid: [[1, 2], []], labels: { a: "b" } }
  }
  const encoded = (value: object) => framed(id, avro.encode(value, true))
  const producer = await clients.producer()
  const values = [encoded(first), encoded({ ...first, path: null, grid: [] }), Buffer.from([9, 255])]
  await producer.send({ topic: "events", messages: values.map((value) => ({ key: "k", value, headers: { h: "1" } })) })
  const filler = Array.from({ length: 500 }, () => ({ value: encoded({ ...first, name: "x".repeat(1000) }) }))
  for (let sent = 0; sent < 20; sent++) await producer.send({ topic: "events", messages: filler })

  const { lines, ...readers } = await exportedAndRead("events")
  expect(lines).toBe(10_003)
  const row = {
    ...first,
    big: "9223372036854775807",
    raw: "ff00",
    day: "1970-01-02",
    at: "1970-01-01T00:00:01.000001+00:00",
    labels: '{"a":"b"}'
  }
  const own = { _key: "k", _partition: 0, _headers: '[{"name":"h","value":"1"}]', _value: null }
  for (const reader of ["duckdb", "parquet", "arrow"]) {
    expect(readers[reader], reader).toMatchObject({
      count: 10_003,
      types: { small: "int32", big: "int64", ratio: "float", day: "date32[day]" },
      rows: [
        { ...row, ...own, _offset: 0, _value_bytes: null },
        { ...row, ...own, _offset: 1, path: null, grid: [] },
        { ...own, _offset: 2, name: null, path: null, grid: null, _value_bytes: "09ff" }
      ]
    })
  }

  const again = join(broker.dataDir, "again.parquet")
  await producer.send({ topic: "events", messages: filler })
  await command("topic", "export", "events", again, "--range", "0:0-10003", "--schema-version", "1")
  expect(readFileSync(again).equals(readFileSync(join(broker.dataDir, "events.parquet")))).toBe(true)
})

it("an empty topic without a schema", async () => {
  await command("topic", "create", "empty")
  expect(await exportedAndRead("empty")).toMatchObject({ lines: 0, duckdb: { count: 0 }, arrow: { types: { _value: "string" } } })
})
