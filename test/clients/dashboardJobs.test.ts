/**
 * The everyday jobs of the dashboard, in a real browser. An action that loses data must ask first, and must do nothing if it is cancelled.
 * With EFFECTMQ_TEST_SCREENSHOTS set to a folder, the test saves what it sees there.
 */
import { readFileSync } from "node:fs"
import amqp from "amqplib"
import type { ProducerRecord } from "kafkajs"
import mqtt from "mqtt"
import type { Browser, Locator, Page } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { adminOf, producerAt } from "../support/Pipelines.js"
import { needs } from "../support/Tool.js"

const canRun = needs("the dashboard's everyday jobs in a browser", "chromium")
const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]
const window = { width: 1360, height: 900 }

describe.runIf(canRun)("everyday jobs in the dashboard", { timeout: 120_000 }, () => {
  let broker: BrokerProcess
  let admin: ReturnType<typeof adminOf>
  let browser: Browser
  let page: Page
  const problems: Array<string> = []

  beforeAll(async () => {
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { "auth.allowAnonymous": true } })
    admin = adminOf(broker)
    browser = await launchBrowser()
    page = await browser.newPage({ viewport: window })
    page.setDefaultTimeout(20_000)
    page.on("pageerror", (error) => problems.push(String(error)))
  })
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(async () => {
    await browser?.close()
    await broker?.remove()
  })

  const produce = async (record: ProducerRecord) => (await producerAt(broker.kafkaPort)).send(record)
  const open = (path: string) => page.goto(`${broker.adminUrl}/#/${path}`)
  const region = (name: string) => page.getByRole("region", { name, exact: true })
  const click = (name: string, within: Page | Locator = page) => within.getByRole("button", { name, exact: true }).first().click()
  const field = (label: string) => page.getByLabel(label, { exact: true }).locator("visible=true")
  const choose = (name: string, value: string) => page.locator(`select[name=${name}]:visible`).last().selectOption(value)
  const rows = (table: string) => region(table).locator("tbody tr")
  const cells = (table: string, column: number) =>
    expect.poll(() => rows(table).locator(`td:nth-child(${column})`).allInnerTexts())
  const question = (text: string | RegExp) => page.getByRole("dialog").filter({ hasText: text })
  const answer = async (text: string | RegExp, button: string) => {
    await click(button, question(text))
    await page.getByRole("dialog").waitFor({ state: "hidden" })
  }
  const download = async (button: string) => {
    const [file] = await Promise.all([page.waitForEvent("download"), click(button)])
    return readFileSync(await file.path())
  }
  const look = async (name: string) => {
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/${name}.png` })
    await page.setViewportSize({ width: 360, height: 700 })
    await expect.poll(() => page.evaluate(stumblingBlocks)).toEqual({ tooWide: 0, unnamed: [], twice: [] })
    await page.setViewportSize(window)
  }

  it("previews a reset of offsets, and skips one record", async () => {
    const startMs = Date.parse("2026-03-01T12:00")
    for (const topic of ["orders", "refunds"]) {
      await admin.put(`topics/${topic}`, { partitions: 2 })
      const messages = Array.from({ length: 20 }, (_, at) => ({
        partition: at % 2,
        value: "x",
        timestamp: String(startMs + 30_000 * at)
      }))
      await produce({ topic, messages })
      await admin.call("POST", "groups/billing/reset", { to: "earliest", topic })
    }
    await open("topics/orders")
    await page.getByRole("main").getByText("Consumer groups").click()
    await region("Consumer groups").getByRole("link", { name: "billing" }).click()
    const target = page.getByLabel("earliest, latest")
    await target.fill("latest")
    await target.press("Enter")
    await question("skips 40 unread records in 2 topics").waitFor()
    await look("reset")
    // The focus is on Cancel, so a second Enter loses nothing.
    await page.keyboard.press("Enter")
    await page.getByRole("dialog").waitFor({ state: "hidden" })
    expect(await admin.call("GET", "groups/billing")).toMatchObject({ lag: 40 })

    await target.fill("2026-03-01 12:04")
    await click("Preview")
    await answer("skips 16 unread records", "Reset offsets")
    await cells("Partitions", 3).toEqual(["4", "4", "4", "4"])
    await field("Topic").fill("orders")
    await page.locator("input[name=partitions]").fill("1")
    await target.fill("+1")
    await click("Preview")
    await answer("skips 1 unread record in 1 topic", "Reset offsets")
    await cells("Partitions", 3).toEqual(["4", "5", "4", "4"])
    await target.fill("yesterday")
    await click("Preview")
    await page.getByRole("alert").getByText("expected earliest").waitFor()
    await look("group")
  })

  it("shows binary keys and headers, finds a key, and saves whole records", async () => {
    const long = (number: number) => Buffer.from(number.toString(16).padStart(16, "0"), "hex")
    const large = `${"lorem ipsum ".repeat(9000)}the end`
    await admin.put("topics/accounts")
    const messages = [200, 201, 2000].map((key) => ({
      key: long(key),
      value: `balance ${key}`,
      headers: { trace: Buffer.of(255, 1) }
    }))
    await produce({ topic: "accounts", messages: [...messages, { key: "large", value: large }] })
    await open("topics/accounts")
    await rows("Record list").filter({ hasText: "as an integer 201" }).filter({ hasText: "0xff01" }).waitFor()
    await rows("Record list").first().locator("summary").click()
    await look("records")
    expect(String(await download("Download"))).toBe(large)
    await click("Show all")
    await page.locator("pre", { hasText: "the end" }).waitFor()
    const saved = String(await download("Save as JSON"))
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line))
    expect(saved).toMatchObject([
      { key: "large", value: large },
      ...[2000, 201, 200].map((key) => ({ keyBase64: long(key).toString("base64") }))
    ])
    await page.getByLabel("Key equals").fill("200")
    await cells("Record list", 5).toEqual(["balance 200"])
    await page.getByLabel("Keys as").selectOption("integer")
    await cells("Record list", 4).toEqual(["200"])
  })

  it("decodes keys that have a subject, and finds them", async () => {
    await admin.put("topics/customers")
    const { id } = await admin.call("POST", "schemas/customers-key/versions", { type: "AVRO", schema: '"string"' })
    const avro = (text: string) => Buffer.concat([Buffer.of(0, 0, 0, 0, id, 2 * text.length), Buffer.from(text)])
    await produce({ topic: "customers", messages: ["ada", "adam"].map((name) => ({ key: avro(name), value: name })) })
    await open("topics/customers")
    await rows("Record list").filter({ hasText: '"adam"schema customers-key' }).waitFor()
    await page.getByLabel("Key equals").fill("ada")
    await cells("Record list", 5).toEqual(["ada"])
  })

  it("creates a topic, and asks before compaction, a tombstone and the deletion", async () => {
    await open("topics")
    await page.getByText("New topic").click()
    await field("Name").fill("prices")
    await field("Retention (days)").fill("2")
    await click("Create topic")
    await page.getByRole("link", { name: "prices" }).click()
    await page.getByText("Change retention").click()
    await choose("cleanup", "compact")
    await click("Change")
    await answer("deletes all but the newest record of each key", "Cancel")
    expect(await admin.call("GET", "topics/prices")).toMatchObject({ cleanup: "delete", retentionMs: 172_800_000 })
    await click("Change")
    await answer("Change the topic?", "Change")
    await page.getByText("compacted").waitFor()
    await page.getByText("Produce a record").click()
    await field("Key").fill("apples")
    await page.getByLabel("Tombstone").check()
    await click("Produce")
    await answer("tombstone for the key apples", "Produce")
    await cells("Record list", 5).toEqual(["(no value)"])
    await look("topic")
    await click("Delete")
    await answer("and up to 1 record?", "Delete")
    expect((await admin.ask("GET", "topics/prices")).status).toBe(404)
  })

  it("produces to a chosen partition, and empties a topic of the records that it has counted", async () => {
    await admin.put("topics/drafts", { partitions: 3 })
    await admin.call("POST", "records/drafts", { partition: 0, payload: "first" })
    await open("topics/drafts")
    await page.getByText("Produce a record").click()
    await field("To partition").fill("2")
    await click("Produce")
    await cells("Record list", 2).toEqual(["2", "0"])
    await page
      .locator(".figures")
      .filter({ hasText: /^Records\s*2/ })
      .waitFor()
    await click("Empty")
    await answer("deletes 2 records in 2 partitions", "Cancel")
    await click("Empty")
    await question("deletes 2 records").waitFor()
    await look("empty")
    await admin.call("POST", "records/drafts", { partition: 2, payload: "late" })
    await answer("deletes 2 records", "Empty")
    await cells("Record list", 5).toEqual(["late"])
  })

  it("asks a second time before it deletes a topic that a rule reads", async () => {
    await admin.put("topics/needed")
    await admin.put("rules/reader", { sql: 'SELECT * FROM "$topics/needed"', actions: [] })
    await open("topics/needed")
    await page.getByRole("heading", { name: "needed" }).waitFor()
    await click("Delete")
    await click("Delete", question("Delete the topic needed"))
    await question("is read by the rule reader").waitFor()
    expect((await admin.ask("GET", "topics/needed")).status).toBe(200)
    await answer("is read by the rule reader", "Delete anyway")
    expect((await admin.ask("GET", "topics/needed")).status).toBe(404)
    await admin.call("DELETE", "rules/reader")
  })

  it("downloads a queue's large message, binds by headers, and asks before a policy deletes messages", async () => {
    const connection = await amqp.connect(`amqp://127.0.0.1:${broker.amqpPort}`)
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("scans")
    await open("queues/scans")
    await page.getByText("New binding").click()
    await field("Exchange").fill("amq.headers")
    await field("Arguments (JSON)").fill('{"kind": "scan"}')
    await click("Bind")
    await cells("Bindings", 3).toEqual(['{"kind":"scan"}'])
    const image = Buffer.from(Array.from({ length: 50_000 }, (_, at) => at % 251))
    for (const payload of [Buffer.from("first"), image])
      channel.publish("amq.headers", "", payload, { headers: { kind: "scan" } })
    await channel.waitForConfirms()
    await click("Peek")
    await rows("Message list").nth(1).locator("summary").first().click()
    expect((await download("Download")).equals(image)).toBe(true)

    const definition = { "dead-letter-exchange": "amq.fanout" }
    await admin.put("amqp/policies/limits", { pattern: "^scan", appliesTo: "classic_queues", priority: 3, definition })
    await open("policies")
    await click("Change")
    await page.locator("textarea:visible").fill('{"max-length": 1}')
    await click("Save policy")
    await question("Its pattern matches 1 queue: scans").waitFor()
    await look("policy")
    expect((await channel.checkQueue("scans")).messageCount).toBe(2)
    await answer("can delete messages", "Save policy")
    expect(await admin.call("GET", "amqp/policies")).toMatchObject([
      { appliesTo: "classic_queues", priority: 3, definition: { "max-length": 1 } }
    ])
    await connection.close()
  })

  it("creates an exchange and a queue, publishes, purges, and closes a connection", async () => {
    await open("exchanges")
    await page.getByText("New exchange").click()
    await field("Name").fill("events")
    await click("Create exchange")
    await page.getByRole("link", { name: "events", exact: true }).waitFor()
    await open("queues")
    await page.getByText("New queue").click()
    await field("Name").fill("mail")
    await click("Create queue")
    await page.getByRole("link", { name: "mail", exact: true }).click()
    await page.getByText("Publish a message").click()
    await click("Publish")
    await page
      .locator(".figures")
      .filter({ hasText: /^Ready\s*1/ })
      .waitFor()
    await click("Purge")
    await answer("This deletes 1 ready message", "Purge")
    await page
      .locator(".figures")
      .filter({ hasText: /^Ready\s*0/ })
      .waitFor()

    const connection = await amqp.connect(`amqp://127.0.0.1:${broker.amqpPort}`, {
      clientProperties: { connection_name: "mailer" }
    })
    const closed = new Promise((resolve) => connection.on("error", () => {}).on("close", resolve))
    await open("amqp-clients")
    await click("Disconnect", page.getByRole("row", { name: /mailer/ }))
    await answer("mailer", "Disconnect")
    await closed
  })

  it("exports definitions, and imports them after a question", async () => {
    const binding = { source: "billing", destination: "invoices", routingKey: "due" }
    await admin.put("amqp/exchanges/billing", { type: "topic" })
    await admin.put("amqp/queues/invoices", { arguments: { "x-queue-type": "quorum", "x-max-length": 7 } })
    await admin.call("POST", "amqp/bindings", binding)
    for (const kind of ["policies", "operator-policies"])
      await admin.put(`amqp/${kind}/short`, { pattern: "^invoices$", appliesTo: "queues", definition: { "message-ttl": 5 } })
    const paths = ["queues/invoices", "exchanges/billing", "policies/short", "operator-policies/short"]
    const lists = ["queues/invoices", "exchanges", "bindings?source=billing", "policies", "operator-policies"]
    const definitions = () => Promise.all(lists.map((list) => admin.call("GET", `amqp/${list}`)))
    const before = await definitions()
    await open("queues")
    await page.getByText("Export or import definitions").click()
    const exported = await download("Export")
    for (const path of paths) await admin.call("DELETE", `amqp/${path}`)

    const upload = (buffer: Buffer) =>
      field("Import a file").setInputFiles({ name: "saved.json", mimeType: "application/json", buffer })
    await upload(Buffer.from("{"))
    await page.getByRole("alert").getByText("saved.json is not a JSON file with definitions").waitFor()
    await upload(exported)
    await answer(/queues: \d+, exchanges: \d+/, "Cancel")
    expect((await admin.ask("GET", "amqp/queues/invoices")).status).toBe(404)
    await upload(exported)
    await question("can delete messages").waitFor()
    await look("import")
    await answer("Import saved.json?", "Import")
    await page.getByRole("status").getByText("Imported").waitFor()
    await look("imported")
    expect(await page.getByRole("alert").allInnerTexts()).toEqual([])
    await expect.poll(definitions).toEqual(before)
  })

  it("reads and deletes a retained message", async () => {
    await broker.command("pub", "-t", "config/lamp", "-m", "dimmed", "-q", "1", "--retain")
    await open("messages")
    await click("Show 6 B")
    await region("Retained messages").getByText("dimmed").waitFor()
    await click("Delete")
    await answer("config/lamp", "Delete")
    await page.getByText("No retained messages found.").waitFor()
  })

  it("changes the SQL of a rule and keeps its actions", async () => {
    const actions = [{ to: "mqtt", topic: "alarms", qos: 1 }]
    await admin.put("rules/hot", { sql: 'SELECT * FROM "a/#"', actions })
    await open("rules/hot")
    await page.getByText("Change the SQL").click()
    await page.locator("textarea[name=sql]").fill('SELECT * FROM "b/#"')
    await click("Save")
    await answer("Change the rule hot?", "Change rule")
    expect(await admin.call("GET", "rules/hot")).toMatchObject({ sql: 'SELECT * FROM "b/#"', actions })
  })

  it("edits and reorders ACL rules, changes the default, and asks before a ban", async () => {
    const validity = { fromMs: 1_700_000_012_345, hours: "Mon-Fri 08:00-18:00", timeZone: "Asia/Tokyo" }
    const office = {
      effect: "allow",
      action: "publish",
      filter: "office/#",
      retain: true,
      who: { address: "192.0.2.0/24" },
      validity
    }
    await admin.put("acl/rules/plant", { position: 1, effect: "allow", action: "subscribe", filter: "plant/#" })
    await admin.put("acl/rules/closed", { position: 2, effect: "deny", action: "all", filter: "plant/#" })
    await admin.put("acl/rules/office", { position: 3, ...office })
    const client = await mqtt.connectAsync({ host: "127.0.0.1", port: broker.port, clientId: "panel", reconnectPeriod: 0 })
    await client.subscribeAsync(["plant/1", "weather"])
    await open("access")
    await click("Move up", rows("Rules").nth(2))
    await cells("Rules", 4).toEqual(["plant/#", "office/#", "plant/#"])
    await click("Change", rows("Rules").nth(1))
    await region("Rule 2").getByLabel("Topic filter").fill("office/7/#")
    await look("rules")
    await click("Save rule")
    await cells("Rules", 4).toEqual(["plant/#", "office/7/#", "plant/#"])
    expect((await admin.call("GET", "acl")).rules[1]).toMatchObject({ ...office, filter: "office/7/#" })

    await click("Move down", rows("Rules").nth(0))
    await cells("Rules", 4).toEqual(["office/7/#", "plant/#", "plant/#"])
    await click("Move up", rows("Rules").nth(2))
    await answer(/would lose access.*panel.*plant\/1/, "Cancel")
    await click("Change to deny")
    await question(/would lose access.*panel.*weather/).waitFor()
    await look("default")
    await answer("Deny everything", "Set the default to deny")
    await page.getByText("If no rule matches: deny").waitFor()

    await page.getByText("Add a rule").click()
    await choose("action", "subscribe")
    await field("Topic filter").fill("weather")
    await choose("place", "first")
    await click("Add rule")
    await cells("Rules", 4).toEqual(["weather", "office/7/#", "plant/#", "plant/#"])
    await look("rule-list")

    await page.getByText("Add a ban").click()
    await field("Value").fill("panel")
    await click("Ban")
    await answer("queued messages are deleted", "Cancel")
    expect(await admin.call("GET", "bans")).toEqual([])
    await client.endAsync(true)
  })

  it("adds a user, and asks before it deletes the last one", async () => {
    await open("access")
    await page.getByText("Add a user").click()
    await field("Name").first().fill("sensor")
    await field("Password").fill("sesame")
    await click("Add user")
    await cells("Users", 1).toEqual(["sensor"])
    await look("users")
    await click("Delete", rows("Users").first())
    await answer("It is the last user", "Delete")
    await page.getByText("No users found.").waitFor()
  })
})
