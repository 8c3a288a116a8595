/**
 * The dashboard's pages for debugging, in a real browser. With EFFECTMQ_TEST_SCREENSHOTS set to a folder, it saves what it sees there.
 */
import amqp from "amqplib"
import mqtt, { type MqttClient } from "mqtt"
import type { Browser, Page } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { adminOf, kafkaAt, producerAt } from "../support/Pipelines.js"
import { needs } from "../support/Tool.js"

const canRun = needs("the dashboard's detail pages in a browser", "chromium")
const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]
const markup = '<img src=x onerror="document.title=1">'

describe.runIf(canRun)("the dashboard's detail pages", () => {
  let broker: BrokerProcess
  let admin: ReturnType<typeof adminOf>
  let browser: Browser
  let page: Page
  let connection: amqp.ChannelModel
  const clients: Array<MqttClient> = []
  const problems: Array<string> = []

  const connect = async (clientId: string, filter?: string) => {
    const client = await mqtt.connectAsync({
      host: "127.0.0.1",
      port: broker.port,
      clientId,
      protocolVersion: 5,
      reconnectPeriod: 0
    })
    clients.push(client)
    if (filter !== undefined) await client.subscribeAsync(filter, { qos: 1 })
    return client
  }

  beforeAll(async () => {
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
    admin = adminOf(broker)
    connection = await amqp.connect(`amqp://127.0.0.1:${broker.amqpPort}`, { clientProperties: { connection_name: "billing" } })
    browser = await launchBrowser()
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
    page.setDefaultTimeout(15_000)
    page.on("pageerror", (error) => problems.push(String(error)))
    page.on("console", (message) => void (/Content Security Policy/.test(message.text()) && problems.push(message.text())))
  })
  afterEach(async () => {
    await page.setViewportSize({ width: 1280, height: 800 })
    expect(problems.splice(0)).toEqual([])
    expect(await page.locator("main img").count()).toBe(0)
  })
  afterAll(async () => {
    await browser?.close()
    await Promise.allSettled([connection?.close(), ...clients.map((client) => client.endAsync(true))])
    await broker?.remove()
  })

  const open = (path: string) => page.goto(`${broker.adminUrl}/#/${path}`)
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click()
  const rows = (table: string) => page.getByRole("region", { name: table, exact: true }).locator("tbody tr")
  const shows = (table: string, row: number, text: string) => rows(table).nth(row).filter({ hasText: text }).waitFor()

  /** What is shown must also fit a telephone. */
  const look = async (name: string) => {
    await page.locator("[aria-busy=false]").waitFor()
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: name === "queue" })
    await page.setViewportSize({ width: 360, height: 700 })
    await expect.poll(() => page.evaluate(stumblingBlocks), { timeout: 5000 }).toEqual({ tooWide: 0, unnamed: [], twice: [] })
    await page.setViewportSize({ width: 1280, height: 800 })
  }

  it("browses all partitions of a topic, seeks, searches, follows and produces", async () => {
    await admin.put("topics/orders", { partitions: 3 })
    const fields = [{ name: "order", type: "long" }]
    await admin.call("POST", "schemas/order/versions", {
      type: "AVRO",
      schema: JSON.stringify({ type: "record", name: "Order", fields })
    })
    const producer = await producerAt(broker.kafkaPort)
    const startMs = Math.floor(Date.now() / 60_000) * 60_000 - 600_000
    const messages = Array.from({ length: 255 }, (_, at) => ({
      partition: 1 + (at % 2),
      key: `customer-${at % 7}`,
      value: JSON.stringify({ order: at, total: 19.5 + at }),
      headers: { source: "shop" },
      timestamp: String(startMs + 1000 * at)
    }))
    await producer.send({ topic: "orders", messages })
    await open("topics/orders")
    await shows("Record list", 0, '"order": 254')
    await click("Older")
    await shows("Record list", 0, '"order": 204')
    await click("Newer")
    await shows("Record list", 49, '"order": 205')
    await page.getByLabel("Start at").selectOption("time")
    await page.getByLabel("From time").fill(new Date(startMs + 61_000).toLocaleString("sv").replace(" ", "T"))
    await shows("Record list", 49, '"order": 61,')
    await page.getByLabel("Start at").selectOption("offset")
    await page.getByLabel("From offset").fill("100")
    await shows("Record list", 49, '"order": 200')
    await page.getByLabel("Start at").selectOption("newest")
    await page.getByLabel("Search", { exact: true }).fill('"order":7,')
    await page.getByText("Searched 255 records.").waitFor()
    expect(await rows("Record list").count()).toBe(1)
    await page.getByLabel("Search", { exact: true }).fill("")

    await click("Live tail")
    await shows("Record list", 0, '"order": 254')
    await producer.send({ topic: "orders", messages: [{ key: markup, value: markup, headers: { [markup]: markup } }] })
    await shows("Record list", 0, markup)
    await page.getByText("Produce a record").click()
    await page.getByLabel("Payload").fill('{"order": 4711}')
    await page.getByLabel("Encode with subject").fill("order")
    await click("Produce")
    await shows("Record list", 0, '"order": 4711 }schema id 1')
    await page.getByText("Produce a record").click()
    await look("topic")
    for (let round = 0; round < 2; round++) await producer.send({ topic: "orders", messages })
    await page.getByText("some were skipped").waitFor()
    expect(await rows("Record list").count()).toBeLessThanOrEqual(200)
  })

  it("shows a queue's policy and consumers, publishes, peeks, and sends dead letters back", async () => {
    const channel = await connection.createConfirmChannel()
    for (const queue of ["invoices", "invoices.dead"]) await channel.assertQueue(queue)
    const definition = { "dead-letter-exchange": "", "dead-letter-routing-key": "invoices.dead" }
    await admin.put("amqp/policies/retry", { pattern: "^invoices$", definition })
    await channel.prefetch(10)
    await channel.consume("invoices", (message) => message && channel.reject(message, false), { consumerTag: "worker-1" })
    await open("queues/invoices")
    await page.getByRole("region", { name: "Queue settings" }).getByText("invoices.dead").waitFor()
    await shows("Consumers", 0, "worker-1")
    await page.getByText("Publish a message").click()
    for (const payload of ['{"invoice": 1, "amount": "12 €"}', markup]) {
      await page.getByLabel("Payload").fill(payload)
      await click("Publish")
      await page.getByText("Message published.").waitFor()
    }
    await page
      .getByRole("region", { name: "Messages per second" })
      .getByText(/^(?!0 )[\d.]+ in$/)
      .waitFor()
    await look("queue")
    await page.getByRole("link", { name: "billing" }).click()
    await shows("Channels", 0, "confirms")
    await look("connection")
    await channel.cancel("worker-1")

    await open("queues/invoices.dead")
    await click("Peek")
    await shows("Message list", 0, "12 €")
    await shows("Message list", 1, `${markup}Dead letter of invoices: rejected`)
    await look("dead-letters")
    await click("Send dead letters back")
    await page.getByRole("dialog").getByRole("button", { name: "Send dead letters back" }).click()
    await page.getByText("Sent 2 messages back to invoices. 0 messages left.").waitFor()
    expect((await channel.checkQueue("invoices")).messageCount).toBe(2)
  })

  it("shows what happened in a queue before its page was opened", async () => {
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("reports")
    for (let count = 0; count < 7; count++) channel.sendToQueue("reports", Buffer.from("x"))
    await channel.waitForConfirms()
    const lengths = async () =>
      (await admin.call("GET", "amqp/details/queues/reports/history")).samples.map(({ ready }: { ready: number }) => ready)
    await expect.poll(lengths).toContain(7)
    await channel.purgeQueue("reports")
    await expect.poll(async () => (await lengths()).at(-1)).toBe(0)
    await open("queues/reports")
    const chart = page.getByRole("region", { name: "Queued messages" })
    await chart.getByText("0 ready").waitFor()
    const pointAtOldest = async () => {
      await chart.locator(".u-over").hover({ position: { x: 5, y: 20 } })
      await chart.locator(".u-over").hover({ position: { x: 2, y: 20 } })
      return chart.locator(".values").textContent()
    }
    await expect.poll(pointAtOldest).toContain(`${(await lengths())[0]} ready`)
    await look("queue-history")
  })

  it("shows a consumer group's state, total lag and assignments, also of partitions without an offset", async () => {
    await admin.put("topics/payments", { partitions: 2 })
    const producer = await producerAt(broker.kafkaPort)
    await producer.send({ topic: "payments", messages: ["a", "b", "c"].map((value) => ({ partition: 0, value })) })
    await producer.disconnect()
    const consumer = kafkaAt(broker.kafkaPort).consumer({ groupId: "ledger", maxWaitTimeInMs: 100 })
    await consumer.subscribe({ topic: "payments" })
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    await consumer.commitOffsets([{ topic: "payments", partition: 0, offset: "1" }])
    await open("groups/ledger")
    await page
      .locator(".figures")
      .filter({ hasText: /State\s*stable\s*Total lag\s*2\s*Members\s*1/ })
      .waitFor()
    await shows("Members", 0, "payments: 0, 1")
    await shows("Partitions", 1, "kafkajs")
    await look("group")
    await consumer.disconnect()
  })

  it("shows the size of the data directory in the overview", async () => {
    await open("")
    await page
      .getByRole("region", { name: "Disk (MiB)" })
      .getByText(/^[\d.]+ [KM]iB of data, .* free$/)
      .waitFor()
    await look("overview")
  })

  it("lists subscriptions, and the traffic of each MQTT client", async () => {
    await connect("control-room", "plant/+/temperature")
    await connect("analytics-1", "$share/analytics/plant/#")
    const sensor = await connect("sensor-7")
    await open("subscriptions")
    await page.getByLabel("Filter or client id contains").fill("SHARE")
    await shows("Subscriptions", 0, "analytics-1")
    for (let count = 0; count < 30; count++) await sensor.publishAsync(`office/${count}`, "21.5", { qos: 1 })
    await open("clients")
    await page.getByLabel("Most traffic first").check()
    await shows("Clients", 0, "sensor-7")
    await look("clients")
    await page.getByRole("link", { name: "sensor-7" }).click()
    await page.getByText("30 messages, 120 B").waitFor()
    await look("client")
  })

  it("explores a route across the protocols, and names the rule that stops it", async () => {
    await admin.put("topics/readings", { mqttFilter: "plant/#", partitions: 3 })
    for (const queue of ["maintenance", "alarms"]) await admin.put(`amqp/queues/${queue}`)
    await admin.call("POST", "amqp/bindings", { source: "amq.topic", destination: "maintenance", routingKey: "plant.7.*" })
    const rule = (where: string, queue: string) => ({
      sql: `SELECT payload.celsius FROM "plant/#" WHERE ${where}`,
      actions: [{ to: "queue", queue }]
    })
    await admin.put("rules/too-hot", rule("payload.celsius > 80", "alarms"))
    await admin.put("rules/frost", rule("payload.celsius < 0", "alarms"))
    await admin.call("POST", "schemas/reading/versions", { type: "JSON", schema: '{"type":"object","required":["celsius"]}' })
    await admin.put("schema-bindings/topic/readings", { subject: "reading", onInvalid: "refuse" })
    await admin.put("acl/rules/no-guests", { effect: "deny", action: "publish", filter: "plant/#", who: { user: "guest" } })
    await open("routes")
    await page.getByLabel("Topic", { exact: true }).fill("plant/7/temperature")
    await page.getByLabel("Payload").fill('{"celsius": 91}')
    await click("Explore")
    await page.getByText("Reaches 5 receivers").waitFor()
    await look("route")
    await page.getByLabel("As user").fill("guest")
    await click("Explore")
    await page.getByText("Stopped by ACL rule no-guests").waitFor()
    await look("route-stopped")
    await open("queues/alarms")
    await page.getByRole("link", { name: "Explore route" }).click()
    await page.getByText("Reaches 1 receiver").waitFor()
  })

  it("reads no more with 10,000 queues than a page shows", async ({ annotate }) => {
    const pages = {
      queues: () => shows("Queues", 49, "many-"),
      "queues/many-00050": () => page.getByText("No consumers.").waitFor(),
      "find/many-0004": () => page.getByRole("link", { name: "many-00049" }).waitFor(),
      "": () => page.getByRole("region", { name: "Backlog" }).getByRole("link", { name: "many-00000" }).waitFor(),
      [`routes/${encodeURIComponent('["amqp","amq.fanout"]')}`]: () => page.getByText(/Reaches [\d,]+ receivers/).waitFor()
    }
    const measure = async (from: number, to: number) => {
      const names = Array.from({ length: to - from }, (_, at) => `many-${String(from + at).padStart(5, "0")}`)
      const queues = names.map((name) => ({ name, vhost: "/", durable: false }))
      const bindings = names.map((destination) => ({
        source: "amq.fanout",
        vhost: "/",
        destination,
        destination_type: "queue",
        routing_key: ""
      }))
      await admin.call("POST", "amqp/definitions", { queues, bindings })
      await admin.call("POST", "amqp/publish", { exchange: "", routingKey: "many-00000", payload: "" })
      const found: Array<{ path: string; elements: number; ms: number }> = []
      for (const [path, isShown] of Object.entries(pages)) {
        await open("tenants")
        await shows("Tenants", 0, "default")
        const startMs = performance.now()
        await open(path)
        await isShown()
        found.push({ path, ms: Math.round(performance.now() - startMs), elements: await page.locator("main *").count() })
      }
      return found
    }
    const [few, many] = [await measure(0, 100), await measure(100, 10_000)]
    await page.getByText("Reaches 10,000 receivers").waitFor()
    await annotate(many.map(({ ms, path }, at) => `#/${path}: ${few[at].ms} ms with 100 queues, ${ms} ms with 10,000`).join("\n"))
    for (const [at, { elements }] of many.entries()) expect(elements).toBeLessThan(few[at].elements + 100)
    await open("queues")
    await page.getByLabel("Name contains").fill("9999")
    await shows("Queues", 0, "many-09999")
    await page.getByLabel("Name contains").fill("")
    await shows("Queues", 49, "many-")
    await look("queues")
    await open("")
    await page.getByText("Messages per second").waitFor()
    await look("overview")
  }, 180_000)

  it("tells a viewer who may not read a topic why, and offers no changes", async () => {
    await admin.put("users/vera", { password: "password", role: "viewer" })
    await admin.call("POST", "acl/rules", { effect: "deny", action: "subscribe", filter: "orders", who: { user: "vera" } })
    const { token } = await admin.call("POST", "sign-in", { user: "vera", password: "password" })
    await page.evaluate(`sessionStorage.setItem("effectmq-token", ${JSON.stringify(token)})`)
    await open("topics/orders")
    await page.reload()
    await page.getByText("user vera is not authorized to read the topic orders").waitFor()
    expect(await page.getByText("Produce a record").count()).toBe(0)
  })

  it("asks for a new sign-in when one has ended, and forgets the token", async () => {
    await open("")
    await page.evaluate(`sessionStorage.setItem("effectmq-token", "emq_${"a".repeat(43)}")`)
    await page.reload()
    await page.getByRole("region", { name: "Sign in as a user" }).waitFor()
    await page.reload()
    await page.getByText("Messages per second").waitFor()
  })
})
