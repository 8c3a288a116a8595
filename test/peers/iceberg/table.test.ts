/**
 * The values, the schema and the metadata of an Iceberg table, as the Java library, pyiceberg and other engines read them.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { framed } from "@effectmq/registry/payloads/Frame"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { defaults } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest"
import { commitProposals } from "../../../packages/rules/src/connectors/iceberg/commitProposals.js"
import { RestCatalog } from "../../../packages/rules/src/connectors/iceberg/RestCatalog.js"
import { openWarehouse } from "../../../packages/rules/src/connectors/iceberg/Warehouse.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { catalogToken, type IcebergServers, icebergPython, type JavaRow, signingKeys, startIceberg } from "./IcebergServers.js"

let peers: IcebergServers
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  ;[peers, broker] = await Promise.all([startIceberg(), BrokerProcess.start({ hasAllProtocols: true })])
  admin = adminOf(broker)
})
afterAll(() => Promise.all([peers?.stop(), broker?.remove()]))

const [startMs, hourMs] = [Date.UTC(2026, 0, 31, 9), 3_600_000]

const connect = async (topic: string, options: object = {}, partitions = 1) => {
  await admin.put(`topics/${topic}`, { partitions })
  await admin.put(`connectors/${topic}`, { ...peers.optionsFor(topic), ...options })
}

/** Registers a version of the topic's schema, and produces the values. */
const produce = async (
  topic: string,
  type: "AVRO" | "PROTOBUF" | "JSON",
  schema: string,
  values: ReadonlyArray<object>,
  apartMs = hourMs
) => {
  const { id } = await admin.call("POST", `schemas/${topic}-value/versions`, { type, schema })
  const parsed = parseSchema({ type, schema, dependencies: [] })
  const partitions = (await admin.call("GET", `topics/${topic}/partitions`)).length
  const messages = values.map((value, at) => ({
    value: framed(id, parsed.encode(value, true)),
    partition: at % partitions,
    timestamp: String(startMs + at * apartMs)
  }))
  await (await producerAt(broker.kafkaPort)).send({ topic, messages })
}

const sent = (topic: string, count: number) => admin.countersReach(`connectors/${topic}`, { sent: count, lag: 0 })
const avro = (fields: ReadonlyArray<object>) => JSON.stringify({ type: "record", name: "Event", fields })
const byOffset = (rows: Array<JavaRow>) => rows.sort((one, other) => Number(one["_offset"]) - Number(other["_offset"]))
const javaRows = async (topic: string) => byOffset(await peers.java("rows", topic))
const pythonRows = async (topic: string) => byOffset(await peers.python(topic, "table.scan().to_arrow().to_pylist()"))

const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more })
const point = { type: "record", name: "Point", fields: [{ name: "at", type: logical("long", "timestamp-millis") }] }

/** The type, two values, and the greater value as Java and Python show it. */
const columns: Readonly<Record<string, readonly [unknown, unknown, unknown, java: unknown, python: unknown]>> = {
  text: ["string", "a".repeat(20), "é".repeat(20), "é".repeat(20), "é".repeat(20)],
  flag: ["boolean", false, true, "true", true],
  small: ["int", -5, 7, "7", 7],
  big: ["long", -(2n ** 62n), 2n ** 40n, "1099511627776", 2 ** 40],
  ratio: ["float", -1.5, 2.5, "2.5", 2.5],
  exact: ["double", -0, 0.1, "0.1", 0.1],
  day: [logical("int", "date"), -1, 1, "1970-01-02", "1970-01-02"],
  clock: [logical("int", "time-millis"), 0, 1500, "00:00:01.500", "00:00:01.500000"],
  moment: [logical("long", "timestamp-millis"), -1, 1500, "1970-01-01T00:00:01.500Z", "1970-01-01 00:00:01.500000+00:00"],
  local: [logical("long", "local-timestamp-micros"), 0, 1, "1970-01-01T00:00:00.000001", "1970-01-01 00:00:00.000001"],
  nanos: [logical("long", "timestamp-nanos"), 0, 1001, "1001", 1001],
  price: [logical("bytes", "decimal", { precision: 9, scale: 2 }), "-1.29", "1.28", "1.28", "1.28"],
  wide: [
    logical("bytes", "decimal", { precision: 30, scale: 1 }),
    "-1.0",
    `${"9".repeat(29)}.5`,
    `${"9".repeat(29)}.5`,
    `${"9".repeat(29)}.5`
  ],
  raw: ["bytes", Buffer.of(0), Buffer.of(255), "ff", "ff"],
  labels: [{ type: "map", values: "int" }, {}, { a: 1 }, '{"a":1}', '{"a":1}'],
  _file: ["int", 0, 1, "1", 1],
  path: [
    ["null", { type: "array", items: ["null", point] }],
    null,
    [null, { at: 1 }],
    [null, { at: "1970-01-01T00:00:00.001Z" }],
    [null, { at: "1970-01-01 00:00:00.001000+00:00" }]
  ]
}

it("has every type, partitions by time, and bounds that skip files", async () => {
  const rowOf = (at: number, file = "_file") =>
    Object.fromEntries(Object.entries(columns).map(([name, cells]) => [name === "_file" ? file : name, cells[at]]))
  await connect("types")
  const schema = avro(Object.entries(rowOf(0)).map(([name, type]) => ({ name, type })))
  await produce("types", "AVRO", schema, [rowOf(1), rowOf(2)])
  await sent("types", 2)
  const own = { _key: null, _value: null, _value_bytes: null, _timestamp_millis: null }
  expect((await javaRows("types"))[1]).toMatchObject({
    ...rowOf(3, "_file_"),
    ...own,
    _topic_partition: "0",
    _timestamp: "2026-01-31T10:00Z"
  })
  expect((await pythonRows("types"))[1]).toMatchObject({ ...rowOf(4, "_file_"), ...own, _topic_partition: 0 })

  const bounded = Object.entries({ ...rowOf(3, "_file_"), _timestamp: "2026-01-31T10:00:00Z" })
    .filter(([name]) => !["raw", "path"].includes(name))
    .map(([term, text]) => {
      const isJson = ["flag", "small", "big", "ratio", "exact", "nanos", "_file_"].includes(term)
      return { term, value: isJson ? JSON.parse(String(text)) : String(text).replace(/Z$/, "+00:00") }
    })
  for (const one of bounded) {
    const where = JSON.stringify({ type: "eq", ...one })
    expect([await peers.java("plan", "types", { where }), (await peers.java("rows", "types", { where })).length], where).toEqual([
      1, 1
    ])
  }
  const filters = bounded.map(({ term, value }) => `"${term}" = ${typeof value === "string" ? `'${value}'` : value}`)
  const counts = `[[len(list(scan.plan_files())), len(scan.to_arrow())] for scan in map(table.scan, ${JSON.stringify(filters)})]`
  expect(await peers.python("types", counts)).toEqual(filters.map(() => [1, 1]))
  const hours = await peers.python("types", "sorted(task.file.partition[0] for task in table.scan().plan_files())")
  expect(hours).toEqual([startMs / hourMs, startMs / hourMs + 1])

  // A larger file has dictionaries.
  await produce(
    "types",
    "AVRO",
    schema,
    Array.from({ length: 1000 }, (_, at) => rowOf(1 + (at % 2))),
    0
  )
  await sent("types", 1002)
  for (const rows of [await javaRows("types"), await pythonRows("types")]) {
    const texts = rows.map(({ _offset, _timestamp, ...cells }) => JSON.stringify(cells))
    expect(texts).toEqual(Array.from({ length: 1002 }, (_, at) => texts[at % 2]))
  }
})

it("keeps tombstones, and times that no engine can show", async () => {
  await connect("times", { partitionBy: "day" })
  const producer = await producerAt(broker.kafkaPort)
  for (const timeMs of [startMs, -(2 ** 50)])
    await producer.send({ topic: "times", messages: [{ key: "k", value: null, timestamp: String(timeMs) }] })
  await sent("times", 2)
  expect(await javaRows("times")).toMatchObject([
    { _key: "k", _value: null, _timestamp: "2026-01-31T09:00Z", _timestamp_millis: null },
    { _timestamp: null, _timestamp_millis: String(-(2 ** 50)) }
  ])
  const filters = JSON.stringify(["_timestamp IS NULL", "_timestamp >= '2026-01-31T00:00:00+00:00'"])
  expect(await peers.python("times", `[table.scan(one).to_arrow()["_offset"].to_pylist() for one in ${filters}]`)).toEqual([
    [1],
    [0]
  ])
})

it("adds, renames, widens and drops fields, and gives a field of another type a new column", async () => {
  const [count, note] = [
    { name: "count", type: "long", aliases: ["n"] },
    { name: "note", type: "string", default: "" }
  ]
  await connect("avro")
  const first = [
    { name: "n", type: "int" },
    { name: "ratio", type: "float" },
    { name: "old", type: "string" }
  ]
  await produce("avro", "AVRO", avro(first), [{ n: 1, ratio: 0.5, old: "kept" }])
  await sent("avro", 1)
  await produce("avro", "AVRO", avro([count, { name: "ratio", type: "double" }, note]), [
    { count: 2 ** 40, ratio: 0.1, note: "new" }
  ])
  await sent("avro", 2)
  const rows = [
    { count: 1, ratio: 0.5, old: "kept", note: null },
    { count: 2 ** 40, ratio: 0.1, old: null, note: "new" }
  ]
  expect(await pythonRows("avro")).toMatchObject(rows)
  expect(await javaRows("avro")).toMatchObject(
    rows.map((row) => ({ ...row, count: String(row.count), ratio: String(row.ratio) }))
  )
  expect(await peers.java("plan", "avro", { where: JSON.stringify({ type: "eq", term: "count", value: 1 }) })).toBe(1)
  expect(await peers.python("avro", 'len(table.scan("count = 1 AND ratio = 0.5").to_arrow())')).toBe(1)

  await produce("avro", "AVRO", avro([{ name: "count", type: "double" }]), [{ count: 1.5 }])
  await sent("avro", 3)
  expect(await pythonRows("avro")).toMatchObject([
    { count_1: 1, count: null },
    { count_1: 2 ** 40 },
    { count_1: null, count: 1.5 }
  ])
})

it("follows the numbers of Protobuf's fields, and continues a table from which pyiceberg has deleted a row", async () => {
  const schemaOf = (name: string) => `syntax = "proto3"; message Event { uint64 ${name} = 1; }`
  await connect("proto")
  await produce("proto", "PROTOBUF", schemaOf("before"), [{ before: 5 }, { before: 2n ** 64n - 1n }])
  await sent("proto", 2)
  await peers.python("proto", 'table.delete("_offset = 0")')
  await produce("proto", "PROTOBUF", schemaOf("after"), [{ after: 1 }])
  await sent("proto", 3)
  const rows = [{ after: String(2n ** 64n - 1n) }, { after: "1" }]
  expect([await javaRows("proto"), await pythonRows("proto")]).toMatchObject([rows, rows])
})

const inFolder = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-lake-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return { folder, s3: undefined }
}

const engines = ["pyiceberg", "daft", "rust", "duckdb"]
const changedStructInRust = { error: expect.stringContaining("Incorrect number of arrays for StructArray") }
const record = (name: string, fields: object) => ({
  type: "record",
  name,
  fields: Object.entries(fields).map(([name, field]) => ({ name, ...field }))
})
const list = (items: unknown) => ({ type: { type: "array", items } })
const decimal = (precision: number) => ({ type: logical("bytes", "decimal", { precision, scale: 2 }) })

it("twelve partitions make one file, scattered times make one more, and all engines read their nested types", async () => {
  const line = record("Line", { sku: { type: "string" }, tags: list("string") })
  const schema = JSON.stringify(
    record("Event", {
      n: { type: "int" },
      price: decimal(9),
      wide: decimal(20),
      grid: list(list("int").type),
      lines: list(["null", line]),
      best: { type: ["null", "Line"] }
    })
  )
  const rows = Array.from({ length: 48 }, (_, n) => {
    const best = n % 3 === 0 ? null : { sku: `s${n}`, tags: ["a", "é"].slice(n % 4) }
    return { n, price: `${n - 9}.25`, wide: `${9 - n}.75`, grid: [[], [n, 1]], lines: [best, best].slice(n % 5), best }
  })
  await connect("joined", { ...inFolder(), isPaused: true, flushSeconds: 5 }, 12)
  for (const [from, apartMs] of [
    [0, 0],
    [24, hourMs]
  ]) {
    await admin.call("POST", "connectors/joined/pause")
    await produce("joined", "AVRO", schema, rows.slice(from, from + 24), apartMs)
    await admin.call("POST", "connectors/joined/resume")
    await sent("joined", from + 24)
  }
  const read = await peers.engines("joined", Object.keys(rows[0]), startMs + 21 * hourMs)
  expect.soft(read.partitions).toEqual([[], [startMs / hourMs]])
  for (const name of engines) expect.soft(read[name], name).toEqual({ rows, later: [45, 46, 47] })
  const where = JSON.stringify({ type: "gt-eq", term: "_timestamp", value: "2026-02-01T06:00:00+00:00" })
  expect([(await javaRows("joined")).length, (await peers.java("rows", "joined", { where })).length]).toEqual([48, 3])
})

it.each(["top", "struct", "list"] as const)("all engines follow the schema changes at the level %s", async (level) => {
  const topic = `changes_${level}`
  const [int, text] = [{ type: "int" }, { type: "string" }]
  const versions = [
    [
      {
        a: int,
        ratio: { type: "float" },
        price: decimal(9),
        gone: text,
        maybe: int,
        kind: { type: { type: "enum", name: "Kind", symbols: ["A"] } }
      },
      { a: 1, ratio: 0.5, price: "1.25", gone: "kept", maybe: 1, kind: "A" }
    ],
    [
      {
        added: { ...text, default: "" },
        ratio: { type: "double" },
        b: { type: "long", aliases: ["a"] },
        price: decimal(20),
        maybe: { type: ["null", "int"] },
        kind: { type: { type: "enum", name: "Kind", symbols: ["B", "A"] } }
      },
      { added: "new", ratio: 0.1, b: 2 ** 40, price: "-123456789012345678.25", maybe: null, kind: "B" }
    ]
  ] as const
  const rowOf = (cells: object, n: number) => ({ n, ...{ top: cells, struct: { part: cells }, list: { part: [cells] } }[level] })
  await connect(topic, inFolder())
  for (const [n, [fields, cells]] of versions.entries()) {
    const type = record("Part", fields)
    const schema = record("Event", { n: int, ...{ top: fields, struct: { part: { type } }, list: { part: list(type) } }[level] })
    await produce(topic, "AVRO", JSON.stringify(schema), [rowOf(cells, n)])
    await sent(topic, n + 1)
  }
  const { a: b, ...first } = versions[0][1]
  const rows = [
    { ...first, b, added: null },
    { ...versions[1][1], gone: null }
  ].map(rowOf)
  const read = await peers.engines(topic, Object.keys(rows[0]), startMs)
  for (const name of engines)
    expect.soft(read[name], name).toEqual(name === "rust" && level !== "top" ? changedStructInRust : { rows, later: [0, 1] })
})

it.each(["top", "struct", "list"] as const)("all engines follow the changes of a JSON Schema at the level %s", async (level) => {
  const topic = `json_${level}`
  const [integer, text] = [{ type: "integer" }, { type: "string" }]
  const closed = (properties: object, required: ReadonlyArray<string>) => ({
    type: "object",
    properties,
    required,
    additionalProperties: false
  })
  const versions = [
    [closed({ a: integer, maybe: integer, kind: { ...text, enum: ["A"] } }, ["a"]), { a: 1, maybe: 1, kind: "A" }],
    [
      closed({ added: text, kind: { ...text, enum: ["B", "A"] }, maybe: { type: ["integer", "null"] }, a: integer }, []),
      { added: "new", maybe: null, kind: "B" }
    ]
  ] as const
  const rowOf = (cells: object, n: number) => ({ n, ...{ top: cells, struct: { part: cells }, list: { part: [cells] } }[level] })
  await connect(topic, inFolder())
  for (const [n, [part, cells]] of versions.entries()) {
    const properties = { top: part.properties, struct: { part }, list: { part: { type: "array", items: part } } }[level]
    const schema = closed({ n: integer, ...properties }, level === "top" ? part.required : [])
    await produce(topic, "JSON", JSON.stringify(schema), [rowOf(cells, n)])
    await sent(topic, n + 1)
  }
  const rows = versions.map(([, cells], n) => rowOf({ a: null, added: null, ...cells }, n))
  const read = await peers.engines(topic, Object.keys(rows[0]), startMs)
  for (const name of engines)
    expect.soft(read[name], name).toEqual(name === "rust" && level !== "top" ? changedStructInRust : { rows, later: [0, 1] })
})

it.each([
  ["AVRO", "int", "double"],
  ["AVRO", "long", "float"],
  ["JSON", "integer", "number"]
] as const)("a change in %s from %s to %s makes a new column, and all engines still read the table", async (format, from, to) => {
  const topic = `${from}_${to}`
  const schemaOf = (type: string) =>
    format === "AVRO"
      ? avro([
          { name: "n", type: "int" },
          { name: "x", type }
        ])
      : JSON.stringify({ type: "object", properties: { n: { type: "integer" }, x: { type } } })
  await connect(topic, inFolder())
  await produce(topic, format, schemaOf(from), [{ n: 0, x: 7 }])
  await sent(topic, 1)
  await produce(topic, format, schemaOf(to), [{ n: 1, x: 0.5 }])
  await sent(topic, 2)
  const read = await peers.engines(topic, ["n", "x"], startMs)
  const rows = [
    { n: 0, x: null },
    { n: 1, x: 0.5 }
  ]
  for (const name of engines) expect.soft(read[name], name).toEqual({ rows, later: [0, 1] })
})

it("iceberg-rust cannot read a changed struct that pyiceberg has written either", async () => {
  await icebergPython(`import datetime, pyarrow
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.types import StringType
catalog = RestCatalog("peer", uri="${peers.optionsFor("control").iceberg.catalog}", token="${catalogToken}")
catalog.create_namespace_if_not_exists("tests")
rows = pyarrow.Table.from_pylist([{"n": 0, "part": {"a": 1}, "_timestamp": datetime.datetime.now(datetime.timezone.utc)}])
table = catalog.create_table("tests.control", rows.schema, location="file://${inFolder().folder}")
with table.transaction() as change:
    change.append(rows)
    change.update_schema().add_column(("part", "b"), StringType()).commit()
    change.append(pyarrow.Table.from_pylist([{**rows.to_pylist()[0], "n": 1, "part": {"a": 2, "b": "new"}}]))`)
  expect((await peers.engines("control", ["n", "part"], 0)).rust).toEqual(changedStructInRust)
})

it("signs for a catalog that chooses the location and hands out temporary keys", async () => {
  const { iceberg, s3 } = peers.optionsFor("managed")
  vi.stubEnv("AWS_ACCESS_KEY_ID", signingKeys.accessKeyId)
    .stubEnv("AWS_SECRET_ACCESS_KEY", signingKeys.secretAccessKey)
    .stubEnv("AWS_SESSION_TOKEN", signingKeys.sessionToken)
  onTestFinished(() => void vi.unstubAllEnvs())
  await admin.put("topics/managed", { partitions: 1 })
  const flags = `--topic managed --flush 1 --endpoint ${s3.endpoint} --catalog ${iceberg.catalog} --table ${iceberg.table} --warehouse arn:aws:bucket/lake --sigv4 s3tables --vended-credentials`
  expect(await broker.command("connector", "parquet", "managed", "s3://", ...flags.split(" "))).toMatchObject({ code: 0 })
  await (await producerAt(broker.kafkaPort)).send({ topic: "managed", messages: [{ value: "first" }] })
  await sent("managed", 1)
  expect((await peers.metadataOf("managed")).location).toBe("s3://lake/tests/managed")
  expect(await javaRows("managed")).toMatchObject([{ _value: "first" }])
})

it("shows no secret of a login that is refused", async () => {
  await connect("refused", peers.optionsFor("refused", { credential: "broker:wrong-SECRET" }))
  const { problem } = await admin.status("connectors/refused", (status) => status.problem !== undefined)
  expect(problem).toBe("the OAuth server answered 401: invalid_client")
  expect((await admin.ask("GET", "connectors")).text + broker.output).not.toContain("SECRET")
})

it("both readers plan all files after merges of manifests and the expiry of snapshots", async () => {
  await connect("many")
  await (await producerAt(broker.kafkaPort)).send({ topic: "many", messages: [{ value: "first" }] })
  await sent("many", 1)
  const [options, commits] = [peers.optionsFor("many"), 530]
  const { location, "table-uuid": tableUuid } = await peers.metadataOf("many")
  // Planning does not open data files, so these need not exist.
  await Effect.gen(function* () {
    const access = {
      catalog: new RestCatalog(options.iceberg),
      warehouse: yield* openWarehouse(defaults, options),
      note: expect.unreachable
    }
    for (let at = 0; at < commits; at++) {
      const files = [{ path: `${location}/data/${at}.parquet`, period: at, rows: 1, sizeBytes: 1, columns: [] }]
      yield* commitProposals(access, [
        { tableUuid, specId: 0, name: "other", logId: "1", partition: 0, expected: at || undefined, until: at + 1, files }
      ])
    }
  }).pipe(Effect.scoped, Effect.runPromise)
  const where = JSON.stringify({ type: "lt", term: "_timestamp", value: "1970-01-01T10:00:00+00:00" })
  expect([await peers.java("plan", "many"), await peers.java("plan", "many", { where })]).toEqual([1 + commits, 10])
  const [oldest, current, snapshots, manifests] = await peers.python(
    "many",
    `[len(list(table.scan(snapshot_id=min(table.snapshots(), key=lambda one: one.sequence_number).snapshot_id).plan_files())),
      len(list(table.scan().plan_files())), len(table.snapshots()), len(table.current_snapshot().manifests(table.io))]`
  )
  expect([oldest, current, snapshots]).toEqual([21, 1 + commits, commits - 19])
  expect(manifests).toBeLessThan(30)
})
