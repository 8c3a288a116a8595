/**
 * The manual's recipes for batched webhooks, against ClickHouse, InfluxDB, and OpenSearch, which has Elasticsearch's bulk API.
 */
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { post, recipe, startClickHouse, startInfluxDb, startOpenSearch } from "./httpStores.js"

let broker: BrokerProcess

const id = "1795292668348461057"
const note = 'say "hi", a=b \\'

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true })
  const { call, put } = adminOf(broker)
  await put("topics/readings", { partitions: 1 })
  const send = (text: string) => call("POST", "records/readings", { payloadBase64: Buffer.from(text).toString("base64") })
  await send(`{\n"id":${id},"device":"big oven,1","celsius":95.5,"note":${JSON.stringify(note)}}`)
  await send('{"id":2,"device":"fridge","celsius":"1,admin=2","note":""}')
  await send('{"id":3,"device":"fridge","celsius":4.5,"note":"ok"}')
})
afterAll(() => broker?.remove())

const sends = async (name: string, url: string, ...more: ReadonlyArray<string>) => {
  const added = await broker.command("connector", "webhook", name, url, "--topic", "readings", "--start", "earliest", ...more)
  expect(added.code, added.stderr).toBe(0)
  const status = await adminOf(broker).status(`connectors/${name}`, ({ lag, received }) => lag === 0 && received === 3, 60_000)
  expect(status).toMatchObject({ sent: 2, deadLetters: 1 })
}

/** Sends a new topic of two partitions, whose records all have the same timestamp. */
const connect = async (name: string, values: ReadonlyArray<object>, options: ReadonlyArray<string>) => {
  await adminOf(broker).put(`topics/${name}`, { partitions: 2 })
  const timestamp = String(Date.now())
  const messages = values.map((value, at) => ({ value: JSON.stringify(value), timestamp, partition: at % 4 < 2 ? 0 : 1 }))
  await (await producerAt(broker.kafkaPort)).send({ topic: name, messages })
  const added = await broker.command("connector", "webhook", name, ...options, "--topic", name, "--start", "earliest")
  expect(added.code, added.stderr).toBe(0)
}

it("ClickHouse", async () => {
  const base = await startClickHouse()
  await post(base, "CREATE TABLE readings (id Int64, device String, celsius Float64, note String) ENGINE = MergeTree ORDER BY id")
  // This version answers 500 to the bad row, where later ones answer 400.
  await sends("clickhouse", ...recipe("clickhouse", base))
  expect(JSON.parse(await post(base, "SELECT * FROM readings ORDER BY id FORMAT JSONCompact")).data).toEqual([
    ["3", "fridge", 4.5, "ok"],
    [id, "big oven,1", 95.5, note]
  ])
})

it("InfluxDB", async () => {
  const base = await startInfluxDb()
  await post(`${base}/query?q=CREATE+DATABASE+plant`)
  const line =
    'readings,device=${payload.device} celsius=${payload.celsius},id=${payload.id}i,note="${payload.note}" ${timestamp}'
  await sends("influxdb", `${base}/write?db=plant&precision=ms`, "--batch", "influxdb", "--body", line)
  const answer = await post(`${base}/query?db=plant&q=SELECT+device,celsius,note,id+FROM+readings`)
  expect(answer).toContain(`"big oven,1",95.5,${JSON.stringify(note)},${id}]`)
  expect(JSON.parse(answer).results[0].series[0].values).toHaveLength(2)

  // A device uploads its buffer within one millisecond, and reports only what has changed.
  const readings = Array.from({ length: 500 }, (_, n) => ({ device: "oven", [n % 2 === 0 ? "celsius" : "battery"]: n }))
  await connect("buffered", readings, recipe("influx", base))
  await adminOf(broker).countersReach("connectors/buffered", { sent: 500 })
  const counts = await post(`${base}/query?db=plant&q=SELECT+count(celsius),count(battery)+FROM+readings+WHERE+device='oven'`)
  expect(JSON.parse(counts).results[0].series[0].values[0].slice(1)).toEqual([250, 250])
})

it("the bulk API of Elasticsearch", async () => {
  const base = await startOpenSearch()
  await sends("search", ...recipe("search", base))
  await post(`${base}/readings/_refresh`)
  const answer = await (await fetch(`${base}/readings/_search`)).text()
  expect(answer).toContain(`"id":${id}`)
  expect(JSON.parse(answer).hits.total.value).toBe(2)
  const { call, countersReach, status } = adminOf(broker)
  expect((await call("GET", "connectors/search")).status.errors[0].message).toContain("failed to parse field [celsius]")

  const put = async (path: string, body: object = {}) => {
    const headers = { "content-type": "application/json" }
    expect((await fetch(`${base}/${path}`, { method: "PUT", headers, body: JSON.stringify(body) })).status).toBe(200)
  }
  await put("_index_template/streams", { index_patterns: ["stream"], data_stream: {} })
  await put("closed")
  await post(`${base}/closed/_close`)
  const documents = Array.from({ length: 10 }, (_, n) => ({ "@timestamp": new Date().toISOString(), n }))
  await put("behind", { aliases: { alias: { is_write_index: false } } })
  const indexes = ["stream", "closed", "alias"]
  // The filter of an earlier recipe hides the reason of an error.
  const older = recipe("search", base).map((word) => word.replace(/\.error$/, ".error.type"))
  for (const index of indexes) {
    await connect(
      index,
      documents,
      older.map((word) => word.replace("/readings/", `/${index}/`))
    )
  }
  await status("connectors/alias", ({ problem }) => problem?.includes("no write index") === true)
  await put("behind/_alias/alias", { is_write_index: true })
  await status("connectors/closed", ({ problem }) => problem?.includes("index_closed_exception") === true)
  await post(`${base}/closed/_open`)
  for (const index of indexes) {
    await countersReach(`connectors/${index}`, { sent: 10, deadLetters: 0 })
    await post(`${base}/${index}/_refresh`)
    expect(await (await fetch(`${base}/${index}/_count`)).json()).toMatchObject({ count: 10 })
  }
})
