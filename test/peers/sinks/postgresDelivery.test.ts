/**
 * How the PostgreSQL sink deals with refusals, deletions, sparse rows, and a server that is slow or locked.
 */
import pg from "pg"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { freePort } from "../../support/BrokerProcess.js"
import { numbers, relayTo, type Sender, sinkSuite, startSender } from "../../support/SinkSuite.js"
import { until } from "../../support/Until.js"
import { type PostgresPeer, startPostgres } from "./PostgresPeer.mjs"

let server: PostgresPeer
let sender: Sender

beforeAll(async () => {
  ;[server, sender] = await Promise.all([freePort().then(startPostgres), startSender()])
})
afterAll(async () => {
  await sender?.stop()
  await server?.stop()
})

const json = (values: ReadonlyArray<object>) => values.map((value) => ({ value: JSON.stringify(value) }))
const connect = (table: string, messages: ReadonlyArray<object>, more: object = {}) =>
  sender.connect(table, { type: "postgres", url: server.url, table, ...more }, messages)
const trigger = (table: string, body: string) => `CREATE TABLE ${table} (v text);
  CREATE FUNCTION ${table}() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE found text; BEGIN ${body}; RETURN NEW; END $$;
  CREATE TRIGGER t BEFORE INSERT ON ${table} FOR EACH ROW EXECUTE FUNCTION ${table}()`

sinkSuite("postgres", () => sender, {
  reason: /\(22P02\): invalid input value .*PRIVATE/,
  open: async (name) => {
    await server.query(
      `CREATE TYPE "${name} note" AS ENUM ('ok'); CREATE TABLE "${name}" (at serial, n int, note "${name} note")`
    )
    const { host, port } = new URL(server.url)
    const relay = await relayTo(Number(port))
    const stored = async () => (await server.query(`SELECT n FROM "${name}" ORDER BY at`)).map((row) => Number(row["n"]))
    return { ...relay, options: { type: "postgres", url: server.url.replace(host, relay.host), table: `"${name}"` }, stored }
  }
})

it.each([
  ["path", "CREATE EXTENSION ltree; CREATE TABLE path (v ltree)"],
  ["lookup", trigger("lookup", "SELECT 1 INTO STRICT found WHERE NEW.v = 'good'")],
  ["raised", trigger("raised", "IF NEW.v <> 'good' THEN RAISE SQLSTATE 'AB123'; END IF")],
  ["checked", "CREATE TABLE base (v text); CREATE VIEW checked AS SELECT v FROM base WHERE v = 'good' WITH CHECK OPTION"]
])("makes a dead letter of the row that the table %s refuses", async (table, sql) => {
  await server.query(sql)
  await connect(table, json(["good", "not good", "good"].map((v) => ({ v }))))
  await sender.admin.countersReach(`connectors/${table}`, { sent: 2, deadLetters: 1 })
})

it("waits while a trigger is broken, and keeps its message from the log", async () => {
  await server.query(trigger("broken", "EXECUTE format('SELECT FROM %I', NEW.v)"))
  await connect("broken", json([{ v: "PRIVATE" }]))
  await sender.admin.status("connectors/broken", ({ problem }) => problem?.includes("PRIVATE") === true)
  expect(sender.publicText("broken")).toMatch(/^(?!.*PRIVATE).*42P01: a table is missing/s)
  await server.query('CREATE TABLE "PRIVATE" ()')
  await sender.admin.countersReach("connectors/broken", { sent: 1, deadLetters: 0 })
})

it("deletes the row of a tombstone, in the order of the records", async () => {
  await server.query("CREATE TABLE devices (id varchar(9) PRIMARY KEY, c0 float8, battery int, at timestamptz)")
  const messages = [
    { key: "gone", value: '{"celsius":1}' },
    { key: "again", value: '{"celsius":2,"battery":3}' },
    { key: "gone" },
    { key: "again" },
    { key: "unknown" },
    { key: "again", value: '{"celsius":4}' },
    {}
  ]
  const columns = { id: "key", c0: "payload.celsius", battery: "payload.battery", at: "timestamp" }
  await connect("devices", messages, { columns, upsertKeys: ["id"] })
  await sender.admin.countersReach("connectors/devices", { sent: 6, deadLetters: 1 })
  expect(await server.query("SELECT id, c0, battery FROM devices")).toEqual([{ id: "again", c0: 4, battery: null }])
})

it("applies sparse upserts in their order, also around a bad one", async () => {
  await server.query("CREATE TABLE sparse (id int PRIMARY KEY, a int, b int)")
  const rows = numbers(2000).map((n) => ({ id: n % 3, [n % 2 === 0 ? "a" : "b"]: n === 1000 ? "bad" : n }))
  await connect("sparse", json(rows), { upsertKeys: ["id"] })
  await sender.admin.countersReach("connectors/sparse", { sent: 1999, deadLetters: 1 })
  expect(await server.query("SELECT a, b FROM sparse ORDER BY id")).toEqual([
    { a: 1998, b: 1995 },
    { a: 1996, b: 1999 },
    { a: 1994, b: 1997 }
  ])
})

it("sends fewer rows in a statement if the database's timeout is too short for them", async () => {
  await server.query(`${trigger("slow", "PERFORM pg_sleep(0.005)")}; ALTER ROLE sink SET statement_timeout = '1s'`)
  onTestFinished(async () => void (await server.query("ALTER ROLE sink RESET statement_timeout")))
  await connect("slow", json(numbers(600).map((v) => ({ v }))))
  const { errors } = await sender.admin.status("connectors/slow", ({ sent }) => sent === 600, 30_000)
  expect(errors[0].message).toContain("57014")
  expect(await server.query("SELECT count(*)::int FROM slow")).toEqual([{ count: 600 }])
})

it("leaves no sessions behind while its table is locked, and raises the alarm", async () => {
  await server.query("CREATE TABLE locked (v text)")
  const holder = new pg.Client({ connectionString: server.url })
  await holder.connect()
  onTestFinished(() => holder.end())
  await holder.query("BEGIN; LOCK locked")
  await connect("locked", json([{ v: "x" }]))
  const alarm = async () =>
    (await sender.admin.call("GET", "alarms")).active.find(({ name }: { name: string }) => name === "connector-stalled")?.message
  await until(async () => (await alarm()) !== undefined, "the alarm is raised", 100_000)
  expect(await alarm()).toBe(
    "connector default/locked makes no progress: PostgreSQL answered 55P03: another session holds a lock"
  )
  const sessions = await server.query(
    "SELECT FROM pg_stat_activity WHERE application_name = 'effectmq locked' AND state = 'active'"
  )
  expect(sessions.length).toBeLessThanOrEqual(1)
  await holder.query("COMMIT")
  await until(async () => (await alarm()) === undefined, "the alarm is cleared", 40_000)
  expect(await server.query("SELECT v FROM locked")).toEqual([{ v: "x" }])
}, 150_000)
