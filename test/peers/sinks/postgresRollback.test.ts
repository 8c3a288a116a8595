/**
 * The PostgreSQL sink after the broker's data directory was replaced by an older copy, and with a table of positions of release 0.7.0.
 */
import { cpSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { adminOf, producerAt } from "../../support/Pipelines.js"
import { type PostgresPeer, startPostgres } from "./PostgresPeer.mjs"

let server: PostgresPeer

beforeAll(async () => {
  server = await startPostgres(await freePort())
})
afterAll(() => server?.stop())

const started = async (dataDir?: string) => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true, ...(dataDir !== undefined && { dataDir }) })
  onTestFinished(() => broker.remove())
  return broker
}

const produce = async ({ kafkaPort }: BrokerProcess, from: number, until: number) => {
  const producer = await producerAt(kafkaPort)
  await producer.send({
    topic: "orders",
    messages: Array.from({ length: until - from }, (_, at) => ({ value: `{"n":${from + at}}` }))
  })
  await producer.disconnect()
}

const hasEachOnce = (table: string, total: number) => {
  const counts = () => server.query(`SELECT count(*)::int AS rows, count(DISTINCT n)::int AS numbers FROM ${table}`)
  return expect.poll(counts, { timeout: 20_000 }).toEqual([{ rows: total, numbers: total }])
}

it("writes each record once after a copy of a paused connector is put back, backed up and restored", async () => {
  const root = mkdtempSync(join(tmpdir(), "effectmq-rollback-"))
  onTestFinished(() => rmSync(root, { recursive: true, force: true }))
  const [snapshot, backup, restored] = ["snapshot", "backup", "restored"].map((name) => join(root, name))
  await server.query("CREATE TABLE orders (n int)")
  const options = { type: "postgres", url: server.url, table: "orders", topic: "orders", batchSize: 70 }
  const connect = (broker: BrokerProcess, isPaused: boolean) => adminOf(broker).put("connectors/orders", { ...options, isPaused })
  let broker = await started()
  await adminOf(broker).put("topics/orders", { partitions: 1 })
  await connect(broker, false)
  await produce(broker, 0, 50)
  await hasEachOnce("orders", 50)
  await connect(broker, true)
  await broker.stop()
  await broker.start()
  await produce(broker, 50, 100)
  await broker.stop()
  cpSync(broker.dataDir, snapshot, { recursive: true })
  await broker.start()
  await connect(broker, false)
  await produce(broker, 100, 600)
  await hasEachOnce("orders", 600)
  await broker.kill9()

  broker = await started(snapshot)
  await produce(broker, 600, 1300)
  expect((await broker.command("backup", backup)).code).toBe(0)
  await broker.kill9()
  expect(await broker.command("restore", backup, "--data-dir", restored)).toMatchObject({ code: 0 })
  broker = await started(restored)
  await produce(broker, 1300, 1310)
  await connect(broker, false)
  await hasEachOnce("orders", 1310)
  const { errors } = await adminOf(broker).status("connectors/orders", () => true)
  expect(JSON.stringify(errors)).toContain("has a new history from offset 100 on")
  await broker.kill9()
  await broker.start()
  await produce(broker, 1310, 1320)
  await hasEachOnce("orders", 1320)
})

it("adds its column to an older table if it owns the table, and otherwise finds a rollback without it", async () => {
  await server.query(`CREATE SCHEMA older; CREATE TABLE older.guest (n int); CREATE TABLE older.owner (n int);
    CREATE TABLE older.effectmq_positions (
      connector text, log text, partition integer, next_offset bigint NOT NULL, PRIMARY KEY (connector, log, partition));
    CREATE ROLE guest LOGIN PASSWORD 'p'; GRANT USAGE ON SCHEMA older TO guest; GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA older TO guest`)
  const snapshot = mkdtempSync(join(tmpdir(), "effectmq-rollback-"))
  onTestFinished(() => rmSync(snapshot, { recursive: true, force: true }))
  let broker = await started()
  const put = (path: string, body: object) => adminOf(broker).put(path, body)
  const connect = (name: string, url: string) =>
    put(`connectors/${name}`, { type: "postgres", url, table: `older.${name}`, topic: "orders", start: "earliest" })
  await put("topics/orders", { partitions: 1 })
  await connect("guest", server.url.replace(/\/\/.*@/, "//guest:p@"))
  await produce(broker, 0, 20)
  await hasEachOnce("older.guest", 20)
  await adminOf(broker).call("POST", "connectors/guest/pause")
  await broker.stop()
  cpSync(broker.dataDir, snapshot, { recursive: true })
  await broker.start()
  await adminOf(broker).call("POST", "connectors/guest/resume")
  await produce(broker, 20, 30)
  await hasEachOnce("older.guest", 30)
  await broker.kill9()
  broker = await started(snapshot)
  await produce(broker, 30, 50)
  await broker.stop()
  await broker.start()
  await adminOf(broker).call("POST", "connectors/guest/resume")
  await hasEachOnce("older.guest", 50)
  await produce(broker, 50, 20_000)
  await hasEachOnce("older.guest", 20_000)
  const [{ text }] = await server.query(`SELECT string_agg(substr(log, 2), '' ORDER BY ascii(log)) AS text
    FROM older.effectmq_positions WHERE connector LIKE 'evidence:%' GROUP BY connector ORDER BY count(*) DESC, sum(length(log)) DESC`)
  expect(text).toMatch(new RegExp(`^1;${(19_990).toString(36)};`))
  await connect("owner", server.url)
  await hasEachOnce("older.owner", 19_990)
  // This is how release 0.7.0 inserts a position.
  await server.query("INSERT INTO older.effectmq_positions AS own VALUES ($1, $2, $3, $4)", ["c", "l", 0, 0])
  await server.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'guest'")
  await produce(broker, 20_000, 20_020)
  await Promise.all([hasEachOnce("older.guest", 20_020), hasEachOnce("older.owner", 20_010)])
  expect(await server.query("SELECT count(evidence)::int FROM older.effectmq_positions")).toEqual([{ count: 2 }])
})
