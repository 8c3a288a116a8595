/**
 * Logical types and tombstones in ClickHouse, InfluxDB and OpenSearch.
 */
import { framed } from "@effectmq/registry/payloads/Frame"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { post, recipe, startClickHouse, startInfluxDb, startOpenSearch } from "./httpStores.js"

let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

const uuid = "00112233-4455-6677-8899-aabbccddeeff"
const long = (logicalType: string) => ({ type: "long", logicalType })
/** The type of each field, and its value in the base type. */
const fields = {
  price: [{ type: "bytes", logicalType: "decimal", precision: 10, scale: 2 }, Buffer.from("3132", "hex")],
  day: [{ type: "int", logicalType: "date" }, 19_675],
  clock: [long("time-micros"), 34_200_000_001],
  ms: [long("timestamp-millis"), 1_700_000_000_123],
  us: [long("timestamp-micros"), 1_700_000_000_123_456],
  ns: [long("timestamp-nanos"), 1_700_000_000_123_456_789n],
  local: [long("local-timestamp-millis"), 1_700_000_000_123],
  id: [{ type: "fixed", name: "Id", size: 16, logicalType: "uuid" }, Buffer.from(uuid.replaceAll("-", ""), "hex")]
} as const

/** The topic `avro` has one record with these fields, and the topic `json` has a rule's output for it. */
beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true })
  admin = adminOf(broker)
  const entries = Object.entries(fields)
  const schema = JSON.stringify({ type: "record", name: "R", fields: entries.map(([name, [type]]) => ({ name, type })) })
  const { id } = await admin.call("POST", "schemas/avro-value/versions", { type: "AVRO", schema })
  const row = Object.fromEntries(entries.map(([name, [, base]]) => [name, base]))
  const payload = framed(id, parseSchema({ type: "AVRO", schema, dependencies: [] }).encode(row, true))
  for (const topic of ["avro", "json"]) await admin.put(`topics/${topic}`, { partitions: 1 })
  await admin.call("POST", "records/avro", { payloadBase64: payload.toString("base64") })
  const actions = [{ to: "topic", topic: "json", payload: "${d}" }]
  await admin.put("rules/json", { sql: 'SELECT schema_decode(payload) AS d FROM "$topics/avro"', actions, start: "earliest" })
})
afterAll(() => broker?.remove())

const deliver = async (name: string, topic: string, options: ReadonlyArray<string>, sent = 1, deadLetters = 0) => {
  const added = await broker.command("connector", "webhook", name, ...options, "--topic", topic, "--start", "earliest")
  expect(added.code, added.stderr).toBe(0)
  const status = await admin.status(`connectors/${name}`, ({ received }) => received === sent + deadLetters, 60_000)
  expect(status, JSON.stringify(status.errors)).toMatchObject({ sent, deadLetters })
}

/** Creates a topic of six records, after which the oven has 200 degrees, the fridge is deleted, and the lamp never existed. */
const devices = async (topic: string) => {
  await admin.put(`topics/${topic}`, { partitions: 1 })
  const changes = [["lamp"], ["oven", 180], ["fridge", 4], ["oven"], ["oven", 200], ["fridge"]] as const
  const messages = changes.map(([key, celsius]) => ({ key, value: celsius === undefined ? null : JSON.stringify({ celsius }) }))
  await (await producerAt(broker.kafkaPort)).send({ topic, messages })
  return topic
}

const decoded = ["--body", "${schema_decode(payload)}"]

it("ClickHouse keeps logical types, and hides deleted keys", async () => {
  const base = await startClickHouse()
  const select = async (query: string) => JSON.parse(await post(base, `${query} FORMAT JSONCompact`)).data
  // This version has no DateTime64, so the fractions are checked as text.
  const columns = "price Decimal(10, 2), day Date, clock String, ms DateTime, us DateTime, ns String, local DateTime, id UUID"
  await post(base, `CREATE TABLE readings (${columns}) ENGINE = MergeTree ORDER BY id`)
  await deliver("house-avro", "avro", [...recipe("clickhouse", base), ...decoded])
  await deliver("house-json", "json", recipe("clickhouse", base))
  const second = "2023-11-14 22:13:20"
  const row = [125.94, "2023-11-14", "09:30:00.000001", second, second, "2023-11-14T22:13:20.123456789Z", second, uuid]
  expect(await select("SELECT * FROM readings")).toEqual([row, row])

  await post(
    base,
    "CREATE TABLE devices (id String, celsius Nullable(Float64), deleted UInt8) ENGINE = ReplacingMergeTree ORDER BY id"
  )
  await deliver("house-keys", await devices("house"), recipe("latest-rows", base), 6)
  expect(await select("SELECT id, celsius FROM devices FINAL WHERE deleted = 0")).toEqual([["oven", 200]])
})

it("InfluxDB keeps logical types in every precision, and gets no point for a tombstone", async () => {
  const base = await startInfluxDb()
  await post(`${base}/query?q=CREATE+DATABASE+plant`)
  const select = (query: string) => post(`${base}/query?db=plant&q=${encodeURIComponent(query)}`)
  const options = (line: string, precision = "") => [`${base}/write?db=plant${precision}`, "--batch", "influxdb", "--body", line]
  const cases = [
    ["avro", "ms", "", "123"],
    ["avro", "ms", "&precision=u", "123"],
    ["avro", "us", "", "123456"],
    ["json", "ms", "&precision=ms", "123"],
    ["json", "ns", "", "123456789"]
  ]
  for (const [at, [topic, time, precision, fraction]] of cases.entries()) {
    const line = `m${at} price=\${@.price},day="\${@.day}",id="\${@.id}" \${@.${time}}`
    await deliver(
      `flux-${at}`,
      topic,
      options(line.replaceAll("@", topic === "avro" ? "schema_decode(payload)" : "payload"), precision)
    )
    expect(await select(`SELECT price, day, id FROM m${at}`)).toContain(
      `[["2023-11-14T22:13:20.${fraction}Z",125.94,"2023-11-14","${uuid}"]]`
    )
  }
  await deliver("flux-coarse", "json", options("coarse price=${payload.price} ${payload.us}", "&precision=ms"), 0, 1)

  const line = "devices,id=${key} celsius=${payload.celsius},seen=true ${offset}"
  await deliver("flux-keys", await devices("flux"), options(line), 3, 3)
  expect(JSON.parse(await select("SELECT count(seen) FROM devices")).results[0].series[0].values[0][1]).toBe(3)
})

it("OpenSearch keeps logical types, and deletes the documents of tombstones", async () => {
  const base = await startOpenSearch()
  const call = async (method: string, path: string, body: object) => {
    const answer = await fetch(`${base}/${path}`, {
      method,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body)
    })
    const text = await answer.text()
    expect(answer.ok, text).toBe(true)
    return JSON.parse(text)
  }
  const search = async (index: string, body: object = {}): Promise<Array<object>> => {
    await post(`${base}/${index}/_refresh`)
    return (await call("POST", `${index}/_search`, body)).hits.hits
  }
  const nanos = { type: "date_nanos" }
  const times = { day: { type: "date" }, ms: nanos, us: nanos, ns: nanos, local: { type: "date" } }
  await call("PUT", "readings", { mappings: { properties: { ...times, price: { type: "double" }, id: { type: "keyword" } } } })
  await deliver("search-avro", "avro", [...recipe("search", base), ...decoded])
  await deliver("search-json", "json", recipe("search", base))
  const formatted = Object.keys(times).map((field) => ({ field, format: "strict_date_optional_time_nanos" }))
  const at = (fraction: string) => [`2023-11-14T22:13:20.${fraction}Z`]
  const indexed = {
    fields: {
      price: [125.94],
      id: [uuid],
      day: ["2023-11-14T00:00:00.000Z"],
      ms: at("123"),
      us: at("123456"),
      ns: at("123456789"),
      local: at("123")
    }
  }
  expect(await search("readings", { docvalue_fields: ["price", "id", ...formatted] })).toMatchObject([indexed, indexed])

  const topic = await devices("search")
  const latest = recipe("latest-documents", base)
  await deliver("search-keys", topic, latest, 6)
  // The first request is then a deletion in an index that does not exist yet.
  await deliver("search-singly", topic, [...latest.map((word) => word.replace("/devices/", "/singly/")), "--batch-size", "1"], 6)
  await deliver("search-rest", topic, [`${base}/rest/_doc/\${key}`, "--method", "PUT", "--tombstones", "delete"], 6)
  for (const index of ["devices", "singly", "rest"])
    expect(await search(index), index).toMatchObject([{ _id: "oven", _source: { celsius: 200 } }])

  await call("PUT", "_index_template/streams", { index_patterns: ["stream"], data_stream: {} })
  const stream = { url: `${base}/stream/_bulk`, batch: "elasticsearch", documentId: "${key}", topic, start: { offset: 1 } }
  await admin.put("connectors/stream", { type: "webhook", ...stream })
  const status = await admin.status("connectors/stream", ({ problem }) => /op_type of create/.test(problem ?? ""))
  expect(status).toMatchObject({ sent: 0, deadLetters: 0 })
})
