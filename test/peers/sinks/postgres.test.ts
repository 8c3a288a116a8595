/**
 * The PostgreSQL sink against the real server: values, bad rows, upserts, and exactly once through crashes of either side.
 */
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"
import { type PostgresPeer, startPostgres } from "./PostgresPeer.mjs"
import { replicatedCluster } from "./replicatedCluster.js"

let server: PostgresPeer
let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  ;[server, broker] = await Promise.all([freePort().then(startPostgres), BrokerProcess.start({ hasAllProtocols: true })])
  admin = adminOf(broker)
})
afterAll(() => Promise.all([broker?.remove(), server?.stop()]))

const produce = async (topic: string, values: ReadonlyArray<string>, port = broker.kafkaPort) => {
  const producer = await producerAt(port)
  await producer.send({ topic, messages: values.map((value) => ({ value })) })
  await producer.disconnect()
}

const numbered = (from: number, count: number) => Array.from({ length: count }, (_, at) => `{"n":${from + at}}`)

const countOf = async (table: string) => Number((await server.query(`SELECT count(*) FROM ${table}`))[0]["count"])

const hasEachOnce = async (table: string, total: number) => {
  let seen: unknown
  const isWhole = async () => {
    seen = (await server.query(`SELECT count(*)::int AS rows, count(DISTINCT n)::int AS numbers FROM ${table}`))[0]
    return (seen as { numbers: number }).numbers === total
  }
  await until(isWhole, () => `${table} has ${total} numbers; it has ${JSON.stringify(seen)}`, 60_000)
  expect(seen).toEqual({ rows: total, numbers: total })
}

it("keeps every value, takes text as text, and makes dead letters of bad rows", async () => {
  await server.query(`CREATE TABLE "My readings" (serial int GENERATED ALWAYS AS IDENTITY, id bigint NOT NULL, price numeric,
    "no""te" text DEFAULT 'none', at timestamptz, tags text[], whole jsonb, raw bytea)`)
  await admin.put("topics/values", { partitions: 1 })
  const attack = "'); DROP TABLE effectmq_positions; --"
  const first = `{"id":1795292668348461057,"price":0.12345678901234567890123,"note":"${attack}","at":1700000000123,"tags":["a","b,c"]}`
  await produce("values", [first, '{"id":"x"}', "no JSON", '{"price":1}', '{"id":2,"at":"2026-01-31T09:00:00+01:00"}'])
  const columns = ["id", "price", "at", "tags"].flatMap((name) => ["--column", `${name}=payload.${name}`])
  const more = ['no"te=payload.note', "whole=payload", "raw=hexstr2bin('00ff')"].flatMap((column) => ["--column", column])
  const added = await broker.command(
    "connector",
    "postgres",
    "values",
    server.url,
    '"My readings"',
    "--topic",
    "values",
    "--start",
    "earliest",
    ...columns,
    ...more
  )
  expect(added, added.stderr).toMatchObject({ code: 0, stdout: expect.not.stringContaining("cret") })
  expect(await admin.status("connectors/values", ({ lag, sent }) => lag === 0 && sent > 0)).toMatchObject({
    sent: 2,
    deadLetters: 3
  })
  const rows = await server.query(
    `SELECT id, price, "no""te" AS note, at::text, tags, whole->>'id' AS inner, raw FROM "My readings" ORDER BY serial`
  )
  expect(rows).toMatchObject([
    {
      id: "1795292668348461057",
      price: "0.12345678901234567890123",
      note: attack,
      at: "2023-11-14 22:13:20.123+00",
      tags: ["a", "b,c"],
      inner: "1795292668348461057"
    },
    { id: "2", price: null, note: "none", at: "2026-01-31 08:00:00+00", raw: Buffer.from([0, 255]) }
  ])
  expect((await admin.records("connector.values.dead")).sort()).toEqual(["no JSON", '{"id":"x"}', '{"price":1}'])
})

it("cuts no text, builds other types from JSON, and finds a bad row late in a large batch", async () => {
  await server.query(`CREATE TYPE mood AS ENUM ('calm'); CREATE TYPE place AS (x int, y int); CREATE DOMAIN code AS varchar(3);
    CREATE TABLE typed (n int, short varchar(3), code code, note text, mood mood, place place, flag bool, doc jsonb)`)
  await admin.put("topics/typed", { partitions: 1 })
  const note = 'NULL, "{a}" \\ \u{1F44D}'
  const good = { n: -1, short: "abc", code: "x", note, mood: "calm", place: { x: 1, y: 2 }, flag: true, doc: { note } }
  const bad = ['{"short":"abcd"}', '{"code":"abcd"}', '{"mood":"x"}', '{"note":"\\u0000"}', '{"note":"\\ud800"}', '{"n":1.5}']
  await produce("typed", [JSON.stringify(good), ...numbered(0, 2500), ...bad, ...numbered(2500, 10)])
  await admin.put("connectors/typed", { type: "postgres", url: server.url, table: "typed", topic: "typed", start: "earliest" })
  expect(await admin.status("connectors/typed", ({ received }) => received === 2517)).toMatchObject({
    sent: 2511,
    deadLetters: 6
  })
  await hasEachOnce("typed", 2511)
  expect(await server.query("SELECT * FROM typed WHERE n = -1")).toEqual([{ ...good, place: "(1,2)" }])
  expect((await admin.records("connector.typed.dead")).sort()).toEqual(bad.sort())
})

it("waits for its table, and upserts the last record of each key", async () => {
  await admin.put("topics/states", { partitions: 1 })
  await produce("states", [
    '{"id":1,"a":1,"b":1}',
    '{"id":1,"a":2,"b":2}',
    '{"id":2,"a":3,"b":3}',
    '{"id":1,"a":4}',
    '{"a":5}',
    '{"id":3,"c":1}'
  ])
  await admin.put("connectors/states", {
    type: "postgres",
    url: server.url,
    table: "states",
    topic: "states",
    upsertKeys: ["id"],
    start: "earliest"
  })
  await admin.status("connectors/states", ({ problem }) => problem?.includes("does not exist") === true)
  await server.query("CREATE TABLE states (id int PRIMARY KEY, a int, b int)")
  expect(await admin.status("connectors/states", ({ lag, sent }) => lag === 0 && sent > 0)).toMatchObject({ deadLetters: 2 })
  expect(await server.query("SELECT * FROM states ORDER BY id")).toEqual([
    { id: 1, a: 4, b: 2 },
    { id: 2, a: 3, b: 3 }
  ])
})

it("follows a table that is altered, and neither rounds nor refuses values for the old types", async () => {
  await server.query("CREATE TABLE altered (n int, price numeric(5, 1))")
  await admin.put("topics/altered", { partitions: 1 })
  await admin.put("connectors/altered", { type: "postgres", url: server.url, table: "altered", topic: "altered" })
  const write = async (value: string, count: number) => {
    await produce("altered", [value])
    await admin.status("connectors/altered", ({ received }) => received === count)
  }
  await write('{"n":1,"price":1.5}', 1)
  await server.query("ALTER TABLE altered ALTER price TYPE numeric")
  await write('{"n":2,"price":19.99}', 2)
  await server.query("ALTER TABLE altered ALTER n TYPE bigint")
  await write('{"n":5000000000}', 3)
  await server.query("ALTER TABLE altered ADD note text")
  await write('{"n":3,"note":"new"}', 4)
  expect(await server.query("SELECT * FROM altered ORDER BY n")).toEqual([
    { n: "1", price: "1.5", note: null },
    { n: "2", price: "19.99", note: null },
    { n: "3", price: null, note: "new" },
    { n: "5000000000", price: null, note: null }
  ])
})

it("writes each record once through kill -9, a crash of the server, and its return to an older state", async () => {
  await server.query("CREATE TABLE once (n int)")
  await admin.put("topics/once", { partitions: 2 })
  await admin.put("connectors/once", { type: "postgres", url: server.url, table: "once", topic: "once", batchSize: 20 })
  const midway = async (from: number) => {
    await produce("once", numbered(from, 4000))
    await until(async () => (await countOf("once")) > from, "rows arrive", 60_000)
  }
  await midway(0)
  await broker.kill9()
  await broker.start()
  await midway(4000)
  await server.saveCopy()
  await hasEachOnce("once", 8000)
  await midway(8000)
  await hasEachOnce("once", 12_000)
  // The topic is quiet, so only the end of the connection reveals the loss.
  await server.returnToCopy()
  await hasEachOnce("once", 12_000)
  await produce("once", numbered(12_000, 10))
  await hasEachOnce("once", 12_010)
})

it("writes each record once through the failover of its partitions", async () => {
  const cluster = await replicatedCluster()
  const { put } = adminOf(cluster.node(1))
  await server.query("CREATE TABLE moved (n int)")
  await put("topics/moved", { partitions: 6 })
  await put("connectors/moved", { type: "postgres", url: server.url, table: "moved", topic: "moved", batchSize: 5 })
  await produce("moved", numbered(0, 2400), cluster.node(1).kafkaPort)
  await until(async () => (await countOf("moved")) > 200, "rows arrive", 60_000)
  await cluster.node(3).kill9()
  await hasEachOnce("moved", 2400)
})
