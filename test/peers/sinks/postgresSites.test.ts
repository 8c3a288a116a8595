/**
 * The PostgreSQL sink at two sites that write one table.
 */
import pg from "pg"
import { expect, it, onTestFinished } from "vitest"
import { readRefusals, storeRefusals } from "../../../packages/rules/src/connectors/postgres/postgresRefusals.js"
import { freePort } from "../../support/BrokerProcess.js"
import { Broker, caughtUp } from "../../support/MirrorSites.js"
import { producerAt } from "../../support/Pipelines.js"
import { startPostgres } from "./PostgresPeer.mjs"

it("writes each record once through a failover and the return of the lost site", async () => {
  const [server, a, b] = await Promise.all([startPostgres(await freePort()), Broker.start(), Broker.start()])
  onTestFinished(async () => void (await Promise.all([a.remove(), b.remove(), server.stop()])))
  const produce = async ({ port }: Broker, from: number, until: number) => {
    const producer = await producerAt(port)
    await producer.send({
      topic: "orders",
      messages: Array.from({ length: until - from }, (_, at) => ({ value: `{"n":${from + at}}` }))
    })
    await producer.disconnect()
  }
  const counts = () => server.query("SELECT count(*)::int AS rows, count(DISTINCT n)::int AS numbers FROM orders")
  const hasEachOnce = (total: number) => expect.poll(counts, { timeout: 30_000 }).toEqual([{ rows: total, numbers: total }])
  const connect = (site: Broker) =>
    site.admin("PUT", "connectors/orders", { type: "postgres", url: server.url, table: "orders", topic: "orders" })

  await server.query("CREATE TABLE orders (n int)")
  await a.createTopic("orders")
  await connect(a)
  await produce(a, 0, 100)
  await hasEachOnce(100)
  await a.admin("POST", "connectors/orders/pause")
  await produce(a, 100, 130)
  await b.admin("PUT", "mirrors/a", { brokers: [a.address], topics: ["*"] })
  await caughtUp(a, b, "orders")
  await b.shows("a", /connector orders/)
  await connect(b)
  await b.process.kill9()
  await produce(a, 130, 135)
  await a.process.kill9()
  await b.process.start()
  await b.admin("POST", "mirrors/a/failover")
  await produce(b, 135, 200)
  await hasEachOnce(195)
  await b.process.kill9()
  await Promise.all([a.process.start(), b.process.start()])
  await a.admin("POST", "connectors/orders/resume")
  await produce(b, 200, 210)
  await hasEachOnce(210)
})

it("has each dead letter once after a failover, whether or not it was mirrored", async () => {
  const [server, a, b] = await Promise.all([startPostgres(await freePort()), Broker.start(), Broker.start()])
  onTestFinished(async () => void (await Promise.all([a.remove(), b.remove(), server.stop()])))
  const tables = ["missed", "late", "copied"]
  const produce = async (site: Broker, ...keys: ReadonlyArray<string>) => {
    for (const key of keys) await site.admin("POST", "records/in", { key, payload: "" })
  }
  const connect = (site: Broker, table: string) => {
    const target = { type: "postgres", url: server.url, table, columns: { id: "key" } }
    return site.admin("PUT", `connectors/${table}`, { ...target, topic: "in", deadLetterTopic: `dead.${table}` })
  }
  const reaches = (site: Broker, table: string, status: object) =>
    expect.poll(async () => (await site.admin("GET", `connectors/${table}`)).status).toMatchObject({ lag: 0, ...status })
  await a.createTopic("in")
  for (const table of tables) {
    await server.query(`CREATE TABLE ${table} (id text PRIMARY KEY)`)
    await connect(a, table)
  }
  // The mirror cannot copy into a topic that has other records.
  await b.createTopic("dead.missed")
  await b.produce("dead.missed", 0, ["local"])
  await a.admin("POST", "connectors/late/pause")
  // A commit that fails leaves a dead letter beyond the position.
  await server.query(`CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'not now'; END $$`)
  await produce(a, "x", "y")
  await reaches(a, "copied", { sent: 2 })
  await server.query(`CREATE TRIGGER hold BEFORE UPDATE ON effectmq_positions FOR EACH ROW
    WHEN (NEW.connector LIKE 'default/copied/%' AND NEW.next_offset > 2) EXECUTE FUNCTION fail()`)
  await produce(a, "x")
  await reaches(a, "missed", { deadLetters: 1 })
  await reaches(a, "copied", { deadLetters: 1, lag: 1 })
  await b.admin("PUT", "mirrors/a", { brokers: [a.address], topics: ["*"] })
  for (const topic of ["in", "dead.copied"]) await caughtUp(a, b, topic)
  await b.shows("a", /connector missed/)
  await b.admin("POST", "mirrors/a/failover")
  // The position in this target moves ahead of the copied one.
  await a.admin("POST", "connectors/late/resume")
  await reaches(a, "late", { deadLetters: 1 })
  await a.process.kill9()
  await server.query("DROP TRIGGER hold ON effectmq_positions")
  for (const table of tables) await connect(b, table)
  await produce(b, "y", "z")
  const found: Array<string> = []
  for (const table of tables) {
    await reaches(b, table, { sent: 1 })
    found.push(Array.from((await b.read(`dead.${table}`, 0)).records.values(), ({ key }) => key).join())
  }
  expect(found).toEqual(["local,x,y", "x,y", "x,y"])

  // The target remembers only the latest refusals.
  const client = new pg.Client({ connectionString: server.url })
  await client.connect()
  const [ring, offsets] = [{ client, positions: "effectmq_positions", key: ["full"] }, [...Array(10_005).keys()]]
  for (const some of [offsets.slice(0, -3), offsets.slice(-3)]) await storeRefusals(ring, some)
  expect(await readRefusals(ring).finally(() => client.end())).toEqual({ offsets: offsets.slice(5), knownFrom: 5 })
})
