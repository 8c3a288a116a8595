/**
 * An operation that would destroy an only copy, or something that a job needs, says so first and needs consent.
 */
import kafkajs from "kafkajs"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { adminOf, mqttAt, producerAt } from "../support/Pipelines.js"

let broker: BrokerProcess
let admin: ReturnType<typeof adminOf>

beforeAll(async () => {
  broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
  admin = adminOf(broker)
})
afterAll(() => broker?.remove())

const needsConsent = async (text: string, ...request: Parameters<typeof admin.ask>) =>
  expect(await admin.ask(...request)).toMatchObject({
    status: 409,
    body: { error: "ConsentRequired", message: expect.stringContaining(text) }
  })

it("keeps a connector's unsent messages, and creates its deleted topic again", async () => {
  await admin.put("connectors/billing", { type: "webhook", url: `http://127.0.0.1:${await freePort()}/`, filter: "orders/#" })
  const { send } = await mqttAt(broker.port, { clientId: "shop" })
  await send("orders/new", "first")
  const buffer = "topics/connector.billing"
  await needsConsent("the connector billing", "DELETE", buffer)
  await needsConsent("the connector billing", "PATCH", buffer, { mqttFilter: null })
  await needsConsent("older than", "PATCH", buffer, { retentionMs: 1000 })
  await needsConsent("the connector billing", "POST", "partitions/connector.billing/trim", { partition: 0, beforeOffset: 1 })
  expect(await broker.command("connector", "delete", "billing")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("has 1 unsent message")
  })
  expect(await admin.records("connector.billing")).toEqual(["first"])

  await admin.call("DELETE", `${buffer}?loss=accept`)
  await expect.poll(async () => (await admin.ask("GET", buffer)).body.mqttFilter).toBe("orders/#")
  await send("orders/new", "second")
  expect(await admin.records("connector.billing")).toEqual(["second"])
  await admin.status("connectors/billing", ({ errors }) => errors.some(({ message }) => message.includes("was deleted")))
  expect((await broker.command("connector", "delete", "billing", "--yes")).code).toBe(0)
  expect((await admin.ask("GET", buffer)).status).toBe(404)
})

it("deletes a connector without unsent messages at once", async () => {
  await admin.put("connectors/idle", { type: "webhook", url: `http://127.0.0.1:${await freePort()}/`, filter: "idle/#" })
  expect((await admin.ask("DELETE", "connectors/idle")).status).toBe(204)
  expect((await admin.ask("GET", "topics/connector.idle")).status).toBe(404)
})

it("names the rule that needs a topic, a queue or an exchange, and shows a missing source as its problem", async () => {
  await admin.put("topics/input")
  await admin.put("amqp/queues/work")
  await admin.put("amqp/exchanges/events", { type: "fanout" })
  const actions = [
    { to: "topic", topic: "output" },
    { to: "queue", queue: "work" },
    { to: "exchange", exchange: "events" }
  ]
  await admin.put("rules/copy", { sql: 'SELECT * FROM "$topics/input"', actions })
  for (const path of ["topics/input", "topics/output", "amqp/queues/work", "amqp/exchanges/events"])
    await needsConsent("the rule copy", "DELETE", path)
  expect((await broker.command("topic", "delete", "input", "--yes")).code).toBe(0)
  await admin.status("rules/copy", ({ problem }) => problem === "the topic input does not exist")
})

it("shortens the default retention over stored records only with consent", async () => {
  const dayMs = 86_400_000
  const messages = [{ value: "old", timestamp: String(Date.now() - 3 * dayMs) }]
  await (await producerAt(broker.kafkaPort)).send({ topic: "ledger", messages })
  const key = "config/kafka.topic.retentionSeconds"
  expect((await admin.ask("PUT", key, { value: 5 * 86_400 })).status).toBe(200)
  await expect.poll(async () => (await admin.call("GET", "topics/ledger")).retentionMs).toBe(5 * dayMs)
  await needsConsent("such as ledger", "PUT", key, { value: 86_400 })
  await admin.call("PATCH", "topics/ledger", { retentionMs: 5 * dayMs })
  expect((await admin.ask("PUT", key, { value: 86_400 })).status).toBe(200)
})

it("counts the committed records of a topic that it empties", async () => {
  await admin.put("topics/payments")
  const producer = await producerAt(broker.kafkaPort, { transactionalId: "payer", idempotent: true })
  for (const ending of ["commit", "abort", "commit"] as const) {
    const transaction = await producer.transaction()
    await transaction.send({ topic: "payments", messages: [{ value: "a" }, { value: "b" }] })
    await transaction[ending]()
  }
  await expect.poll(() => admin.call("GET", "topics/payments/partitions")).toMatchObject([{ endOffset: 9 }])
  expect((await broker.command("topic", "empty", "payments")).stdout).toBe("Deleted 4 records of the topic payments.\n")
})

it("does not let even a Kafka superuser delete a connector's own topic", async () => {
  await admin.put("connectors/kept", { type: "webhook", url: `http://127.0.0.1:${await freePort()}/`, filter: "kept/#" })
  await admin.put("users/root", { password: "a long password", superuser: true })
  const sasl = { mechanism: "plain", username: "root", password: "a long password" } as const
  const client = new kafkajs.Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], logLevel: 0, sasl }).admin()
  onTestFinished(() => client.disconnect())
  await client.connect()
  await expect(client.deleteTopics({ topics: ["connector.kept"] })).rejects.toMatchObject({ type: "POLICY_VIOLATION" })
})

it("names the rule that needs a user or a schema", async () => {
  await admin.put("users/runner", { password: "a long password" })
  for (const subject of ["read", "written", "unused"])
    await admin.call("POST", `schemas/${subject}/versions`, { type: "AVRO", schema: '"string"' })
  const actions = [{ to: "mqtt", topic: "typed", schema: "written" }]
  await admin.put("rules/typed", { sql: `SELECT schema_decode('read', payload) AS x FROM "raw"`, actions, user: "runner" })
  for (const path of ["users/runner", "schemas/read", "schemas/written", "schemas/written/versions/1"])
    await needsConsent("the rule typed", "DELETE", path)
  expect((await admin.ask("DELETE", "schemas/unused")).status).toBe(204)
  for (const words of [
    ["user", "delete", "runner"],
    ["schema", "delete", "read"]
  ])
    expect([(await broker.command(...words)).code, (await broker.command(...words, "--yes")).code]).toEqual([1, 0])
})
