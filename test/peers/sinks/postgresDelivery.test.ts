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

/** Creates the table, and a login of the same name that has these privileges on it. Returns the options of its connector. */
const limited = async (table: string, privileges: string, more = "") => {
  await server.query(`CREATE TABLE ${table} (id text PRIMARY KEY); CREATE ROLE ${table} LOGIN PASSWORD 'p';
    CREATE TABLE IF NOT EXISTS effectmq_positions (
      connector text, log text, partition integer, next_offset bigint NOT NULL, PRIMARY KEY (connector, log, partition));
    GRANT ALL ON effectmq_positions TO ${table}; GRANT ${privileges} ON ${table} TO ${table}; ${more}`)
  return { url: server.url.replace(/\/\/.*@/, `//${table}:p@`), columns: { id: "key" } }
}
const secured = (table: string, ...policies: ReadonlyArray<string>) =>
  [
    `ALTER TABLE ${table} ENABLE ROW LEVEL SECURITY`,
    ...policies.map((text, at) => `CREATE POLICY p${at} ON ${table} ${text}`)
  ].join(";")
const waitsFor = async (table: string, code: string) => {
  const status = await sender.admin.status(`connectors/${table}`, ({ problem }) => problem?.includes(code) === true)
  expect(status.deadLetters).toBe(0)
}

it.each([
  ["no_policy", [], undefined],
  ["of_others", ["TO sink USING (true)", "AS RESTRICTIVE USING (true)", "USING (false)"], undefined],
  ["insert_only", ["FOR INSERT WITH CHECK (id <> 'bad')"], ["id"]]
])(
  "waits while row-level security refuses every row of %s, and then refuses only the bad one",
  async (table, policies, upsertKeys) => {
    const options = await limited(table, "ALL", secured(table, ...policies))
    await connect(
      table,
      ["a", "bad", "b"].map((key) => ({ key, value: "{}" })),
      { ...options, upsertKeys }
    )
    await waitsFor(table, "42501")
    await server.query(`CREATE POLICY own ON ${table} TO ${table} USING (id <> 'bad')`)
    await sender.admin.countersReach(`connectors/${table}`, { sent: 2, deadLetters: 1 })
  }
)

it.each([
  ["forbidden", trigger("forbidden", "RAISE insufficient_privilege"), "42501"],
  ["used_up", "CREATE TABLE used_up (v text, n serial); SELECT setval('used_up_n_seq', 2147483647)", "2200H"],
  ["widened", "CREATE TABLE widened (v text, added int NOT NULL)", "23502"]
])("waits while the table %s can take no row", async (table, sql, code) => {
  await server.query(sql)
  await connect(table, json([{ v: "x" }]), { columns: { v: "payload.v" } })
  await waitsFor(table, code)
})

const writable = ["FOR SELECT USING (true)", "FOR INSERT WITH CHECK (true)", "FOR UPDATE USING (true)"]

it.each([
  ["no_delete", "SELECT, INSERT, UPDATE", "", "DELETE privilege", ["a", "b", "c"]],
  ["no_delete_policy", "ALL", secured("no_delete_policy", ...writable), "policy", ["a", "b", "c"]],
  ["some_deletes", "ALL", secured("some_deletes", ...writable, "FOR DELETE USING (id = 'a')"), "policy", ["b", "c"]]
])("makes a dead letter of a tombstone that cannot delete its row in %s", async (table, privileges, more, reason, kept) => {
  const messages = [{ key: "a", value: "{}" }, { key: "b", value: "{}" }, { key: "a" }, { key: "b" }, { key: "c", value: "{}" }]
  await connect(table, messages, { ...(await limited(table, privileges, more)), upsertKeys: ["id"] })
  await sender.admin.countersReach(`connectors/${table}`, { received: 5, deadLetters: kept.length - 1 })
  expect(await server.query(`SELECT id FROM ${table} ORDER BY id`)).toEqual(kept.map((id) => ({ id })))
  expect(sender.publicText(table)).toMatch(new RegExp(`a tombstone cannot delete its row: [^"]*${reason}`))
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
