/**
 * The page for operators, in a real browser.
 */
import { readFile } from "node:fs/promises"
import type { History } from "@effectmq/schemas/admin/History"
import amqp from "amqplib"
import { Kafka, logLevel } from "kafkajs"
import mqtt from "mqtt"
import type { Browser, Page } from "playwright-core"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { needs } from "../support/Tool.js"
import { Broker } from "../support/MirrorSites.js"

const canRun = needs("the dashboard in a browser", "chromium")

const adminToken = "of the tests"

/** Every place of the menu, and one thing behind those that have some. */
const paths = [
  ...["", "changes", "nodes", "topics", "topics/orders", "schemas", "schemas/<b>", "access", "tenants", "usage", "settings"],
  ...["clients", "clients/=1+1", "messages", "try", "kafka-clients", "groups", "groups/reports"],
  ...["amqp-clients", "queues", "queues/print", "exchanges", "exchanges/amq.topic", "policies", "find/r"],
  ...["rules", "rules/hot", "connectors", "connectors/hook", "mirrors", "mirrors/old"]
]

describe.runIf(canRun)("the dashboard", () => {
  let broker: BrokerProcess
  let browser: Browser
  let page: Page
  let kafkaPort = 0
  let amqpPort = 0
  const problems: Array<string> = []

  const newPage = async () => {
    const made = await browser.newPage()
    made.on("pageerror", (error) => problems.push(String(error)))
    made.on("console", (message) => {
      if (/Content Security Policy/.test(message.text())) problems.push(message.text())
    })
    return made
  }

  beforeAll(async () => {
    kafkaPort = await freePort()
    amqpPort = await freePort()
    broker = await BrokerProcess.start({
      settings: { "kafka.tcp.port": kafkaPort, "amqp.tcp.port": amqpPort, "mqtt.clientIdLengthMax": 65_535 }
    })
    browser = await launchBrowser()
    page = await newPage()
  })
  afterAll(async () => {
    await browser?.close()
    await broker?.remove()
  })

  const open = (path: string) => page.goto(`${broker.adminUrl}/#/${path}`)

  it("is small, and runs no code but its own files", async () => {
    const headers = { "accept-encoding": "gzip" }
    const index = await fetch(broker.adminUrl, { headers })
    const policy = index.headers.get("content-security-policy") ?? ""
    expect(policy).toContain("default-src 'none'; script-src 'self'")
    expect(policy).not.toContain("unsafe")
    const html = await index.text()
    expect(html).not.toMatch(/<script(?![^>]* src=)|\son\w+=|style=/)
    const files = Array.from(html.matchAll(/(?:src|href)="(\.?\/assets\/[^"]+)"/g), ([, file = ""]) => file)
    const lengths = await Promise.all(
      files.map(async (file) => Number((await fetch(new URL(file, broker.adminUrl), { headers })).headers.get("content-length")))
    )
    expect(lengths.every((length) => length > 0)).toBe(true)
    expect(lengths.reduce((sum, length) => sum + length, 0)).toBeLessThan(100_000)
  })

  it("counts none of the broker's own messages as traffic", async () => {
    const samples = async () => ((await (await fetch(`${broker.adminUrl}/api/v1/history`)).json()) as History).samples
    await expect.poll(samples, { timeout: 20_000 }).not.toEqual([])
    expect((await samples()).at(-1)?.messagesIn).toBe(0)
  })

  it("registers a schema, binds it, and shows why a message was refused", async () => {
    await open("schemas")
    await page.getByText("Add a subject").click()
    await page.getByLabel("Subject", { exact: true }).fill("<b>")
    await page.getByLabel("Schema", { exact: true }).fill('{"type":"object","required":["celsius"]}')
    await page.getByRole("button", { name: "Register" }).click()
    await page.getByRole("link", { name: "<b>" }).click()
    await page.getByText("Add a binding").click()
    await page.locator("select[name=target]").selectOption("filter")
    await page.getByLabel("Name or filter").fill("checked/#")
    await page.getByRole("button", { name: "Bind", exact: true }).click()
    await page.getByText("filter checked/#").waitFor()
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.port}`, { reconnectPeriod: 0 })
    await client.publishAsync("checked/1", "{}", { qos: 1 })
    await client.endAsync()
    await page.getByText("/celsius: is required").waitFor()
  })

  it("shows a client by any part of its name, and ends its connection after a question", async () => {
    const clientId = '<img src=x onerror="document.title=1">'
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.port}`, { clientId, reconnectPeriod: 0 })
    const closed = new Promise<void>((resolve) => client.once("close", () => resolve()))
    await open("clients")
    await page.getByLabel("Client id contains").fill("SRC=x")
    await page.getByRole("link", { name: clientId }).click()
    await page.getByRole("button", { name: "Disconnect" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "Disconnect" }).click()
    await closed
    expect(await page.title()).toBe("MQTT clients · EffectMQ")
    await page.getByText("connected from").waitFor({ state: "detached" })
  })

  it("finds and disconnects a client with the longest id that MQTT allows", async () => {
    const clientId = "€".repeat(21_845)
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.port}`, { clientId, reconnectPeriod: 0 })
    const closed = new Promise<void>((resolve) => client.once("close", () => resolve()))
    await open("clients")
    await page.getByRole("link", { name: "€€€" }).click()
    await page.getByRole("button", { name: "Disconnect" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "Disconnect" }).click()
    await closed
  })

  it("answers on the first page who is connected, what piles up and what changed, of all protocols", async () => {
    const away = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.port}`, { clientId: "=1+1", clean: false })
    await away.subscribeAsync("jobs/#", { qos: 1 })
    await away.endAsync()
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.port}`, { clientId: "here" })
    for (const job of ["jobs/1", "jobs/2", "jobs/3"]) await client.publishAsync(job, "x", { qos: 1 })
    const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], clientId: "billing", logLevel: logLevel.NOTHING })
    const admin = kafka.admin()
    await admin.connect()
    await admin.createTopics({ topics: [{ topic: "orders" }] })
    await admin.setOffsets({ groupId: "reports", topic: "orders", partitions: [{ partition: 0, offset: "0" }] })
    const connection = await amqp.connect(`amqp://127.0.0.1:${amqpPort}`, { clientProperties: { connection_name: "shop" } })
    const closed = new Promise<void>((resolve) => connection.once("close", () => resolve()))
    connection.on("error", () => {})
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue("print")
    for (const job of ["1", "2"]) channel.sendToQueue("print", Buffer.from(job))
    await channel.waitForConfirms()
    await fetch(`${broker.adminUrl}/api/v1/bans/clientId/rogue`, { method: "PUT", body: "{}" })

    await open("")
    await page.getByText("Healthy").waitFor()
    const panel = (name: string) => page.getByRole("region", { name, exact: true })
    await panel("Backlog").getByRole("listitem").filter({ hasText: "=1+1" }).getByText("3", { exact: true }).waitFor()
    await panel("Backlog").getByRole("listitem").filter({ hasText: "print" }).getByText("2", { exact: true }).waitFor()
    await panel("Clients").getByRole("listitem").filter({ hasText: "AMQP" }).getByText("1 connection").waitFor()
    await panel("Recent changes").getByText("ban of clientId rogue saved").waitFor()
    await panel("Clients").getByRole("link", { name: "Kafka" }).click()
    await page.getByRole("cell", { name: "billing" }).first().waitFor()

    await page.getByLabel("Search by name", { exact: true }).fill("SHO")
    await page.keyboard.press("Enter")
    await page.getByRole("region", { name: "AMQP clients" }).getByRole("link", { name: "shop" }).click()
    await page.getByRole("button", { name: "Disconnect" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "Disconnect" }).click()
    await closed
    await client.endAsync()
    await admin.disconnect()
  })

  it("tries and adds a rule, and shows why a connector waits", async () => {
    await open("rules")
    await page.getByText("Try a sample").click()
    await page.getByLabel(/^Payload(?! template)/).fill('{"temp": 20}')
    await page.getByRole("button", { name: "Try", exact: true }).click()
    await page.getByText("No output: WHERE temp > 30 does not hold: temp is 20").waitFor()
    await page.getByText("Add a rule").click()
    const fields = { Name: "hot", SQL: 'SELECT payload.temp FROM "plant/#"', Destination: "alarms" }
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text)
    await page.getByRole("button", { name: "Add", exact: true }).click()
    await page.getByRole("link", { name: "hot" }).waitFor()

    await open("connectors")
    await page.getByText("Add a connector").click()
    const hook = { Name: "hook", URL: `http://127.0.0.1:${await freePort()}/secret`, "or MQTT filter": "plant/#" }
    for (const [label, text] of Object.entries(hook)) await page.getByLabel(label, { exact: true }).fill(text)
    await page.getByRole("button", { name: "Add", exact: true }).click()
    await page.getByRole("link", { name: "hook" }).click()
    const client = await mqtt.connectAsync({ port: broker.port, host: "127.0.0.1" })
    await client.publishAsync("plant/1", "<b>no JSON</b>", { qos: 1 })
    await client.endAsync()
    await page.getByText(/Retrying: .*ECONNREFUSED/).waitFor()
    expect(await page.content()).not.toContain("/secret")
    await open("rules/hot")
    await page.getByText("the payload is not JSON").waitFor()
  })

  it("shows the topics of a mirror, and promotes it", async () => {
    const source = await Broker.start()
    onTestFinished(() => source.remove())
    await source.createTopic("moved")
    expect((await broker.command("mirror", "create", "old", `kafka://${source.address}`, "--topic", "moved")).code).toBe(0)
    await open("mirrors")
    await page.getByRole("link", { name: "old", exact: true }).click()
    await page.getByRole("link", { name: "moved" }).waitFor()
    await page.getByRole("button", { name: "Promote" }).click()
    await page.getByRole("dialog").getByRole("button", { name: "Promote" }).click()
    await page.getByRole("cell", { name: "promoted" }).first().waitFor()
  })

  it("fits a telephone, and names everything for those who hear it", async () => {
    const narrow = await newPage()
    await narrow.setViewportSize({ width: 360, height: 700 })
    const found: Record<string, unknown> = {}
    for (const path of paths) {
      await narrow.goto(`${broker.adminUrl}/#/${path}`)
      await narrow.getByText("Loading…").first().waitFor({ state: "detached" })
      found[path] = await narrow.evaluate(stumblingBlocks)
    }
    expect(found).toEqual(Object.fromEntries(paths.map((path) => [path, { tooWide: 0, unnamed: [], twice: [] }])))
    await narrow.close()
  })

  it("fills a page that comes late to an answer which another part has already", async () => {
    const late = await newPage()
    // Without frames, a page starts to watch well after the one before has stopped.
    await late.addInitScript("window.requestAnimationFrame = () => 0")
    await late.goto(`${broker.adminUrl}/#/topics`)
    await late.getByRole("link", { name: "orders" }).waitFor()
    await late.goto(`${broker.adminUrl}/#/tenants`)
    await late.getByRole("row", { name: /^default / }).waitFor()
    await late.close()
  })

  it("is used by the keyboard, and gives back what a question was asked from", async () => {
    await open("topics")
    await page.reload()
    await page.getByRole("link", { name: "orders" }).waitFor()
    await page.keyboard.press("Tab")
    await page.keyboard.press("Enter")
    await page.locator("h1:focus").waitFor()
    const act = page.getByRole("row", { name: /^orders / }).getByRole("button", { name: "Delete" })
    await act.focus()
    await page.keyboard.press("Enter")
    await page.getByRole("dialog", { name: /^Delete the topic orders/ }).waitFor()
    await page.keyboard.press("Escape")
    await page.getByRole("dialog").waitFor({ state: "hidden" })
    await act.and(page.locator(":focus")).waitFor()
    await page.getByRole("link", { name: "orders" }).waitFor()
  })

  it("saves a sheet in which a client id that looks like a formula stays text", async () => {
    await open("clients")
    await page.getByRole("link", { name: "=1+1" }).waitFor()
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.getByRole("button", { name: "Save as CSV" }).click()
    ])
    expect(await readFile(await download.path(), "utf8")).toContain('"\'=1+1"')
  })

  it("publishes and sees it arrive", async () => {
    await open("try")
    await page.getByRole("button", { name: "Connect" }).click()
    await page.getByLabel("Topic filter").fill("hello/#")
    await page.getByRole("button", { name: "Subscribe" }).click()
    await page.getByLabel("Topic", { exact: true }).fill("hello/world")
    await page.getByLabel("Message").fill("ciao")
    await page.getByRole("button", { name: "Publish" }).click()
    await page.getByRole("cell", { name: "ciao" }).waitFor()
  })

  it("asks before a shorter retention deletes records", async () => {
    await open("topics/orders")
    await page.getByText("Change retention or partitions").click()
    await page.getByLabel("Retention (days)").fill("1")
    await page.getByRole("button", { name: "Change" }).click()
    await page
      .getByRole("dialog", { name: /deletes the (oldest )?records/ })
      .getByRole("button", { name: "Change" })
      .click()
    await page.getByText("1 d 0 h").waitFor()
  })

  it("changes a setting", async () => {
    await open("settings")
    await page.getByLabel("Find a setting").fill("log.level")
    await page
      .getByRole("row", { name: /^log\.level / })
      .getByRole("button", { name: "Change" })
      .click()
    await page.getByLabel("log.level", { exact: true }).fill("warn")
    await page.getByRole("button", { name: "Save" }).click()
    await page
      .getByRole("dialog")
      .filter({ hasText: /log.level from \w+ to warn/ })
      .getByRole("button", { name: "Change setting" })
      .click()
    await page.getByRole("cell", { name: "warn" }).waitFor()
  })

  const api = (path: string, method = "GET", body?: object) =>
    fetch(`${broker.adminUrl}/api/v1/${path}`, { method, ...(body && { body: JSON.stringify(body) }) })

  it("keeps the role of a user who gets a new password", async () => {
    await api("users/otto", "PUT", { password: "old", role: "operator" })
    await open("access")
    const row = page.getByRole("row", { name: /^otto / })
    await row.getByRole("button", { name: "Change" }).click()
    await row.getByLabel("New password").fill("new")
    await row.getByRole("button", { name: "Save" }).click()
    await row.getByRole("button", { name: "Change" }).waitFor()
    expect(await (await api("users/otto")).json()).toMatchObject({ role: "operator" })
  })

  it("keeps the other quotas of a tenant when one is changed", async () => {
    await api("tenants/shop", "PUT", { connectionsMax: 5 })
    await open("tenants")
    await page.getByRole("cell", { name: "shop" }).waitFor()
    await page.getByText("Create or change a tenant").click()
    await page.getByLabel("Name", { exact: true }).fill("shop")
    await page.getByLabel("Subscriptions").fill("777")
    await page.getByRole("button", { name: "Save" }).click()
    await page.getByRole("cell", { name: "777" }).waitFor()
    expect(await (await api("tenants/shop")).json()).toMatchObject({ connectionsMax: 5 })
  })

  it("shows the usage of the busiest tenants beside their limits, whichever tenant is selected", async () => {
    const idle = Array.from({ length: 200 }, (_, at) => `a-${at}`)
    await open("usage")
    const present = page.getByRole("region", { name: "Present use" })
    await present.getByRole("row", { name: /^shop/ }).getByText("0 of 777").waitFor()
    expect(await page.getByRole("heading", { level: 1 }).textContent()).toBe("Usage")
    await Promise.all(idle.map((name) => api(`tenants/${name}`, "PUT", {})))
    await api("amqp/publish?tenant=shop", "POST", { exchange: "amq.topic", routingKey: "t", payload: "12345", isText: true })
    await page.getByText("200 busiest of 202 tenants").waitFor()
    await page.getByRole("region", { name: "Totals" }).getByRole("row", { name: /^shop/ }).getByText("5 B").waitFor()
    expect(await present.getByRole("row").count()).toBe(201)
    await Promise.all(idle.map((name) => api(`tenants/${name}`, "DELETE")))
  })

  it("keeps working when the tenant that it shows is deleted", async () => {
    await page.getByRole("combobox", { name: /^Tenant/ }).selectOption("shop")
    await open("access")
    await api("tenants/shop", "DELETE")
    await page.getByRole("cell", { name: "otto" }).waitFor()
  })

  it("goes on by itself when the broker was away, and lets people in as the users that they are", async () => {
    await open("access")
    await page.getByText("Add a user").click()
    await page.getByLabel("Name", { exact: true }).fill("alice")
    await page.getByLabel("Password").fill("secret")
    await page.getByRole("region", { name: "Users" }).getByLabel("Admin role").selectOption("viewer")
    await page.getByRole("button", { name: "Add user" }).click()
    await page.getByRole("cell", { name: "alice" }).waitFor()
    await broker.stop()
    await page.getByRole("alert").getByText("The broker is not responding").waitFor()
    await broker.start({ "admin.token": adminToken })

    const asUser = page.getByRole("region", { name: "Sign in as a user" })
    await asUser.getByLabel("User").fill("alice")
    await asUser.getByLabel("Password").fill("wrong")
    await asUser.getByRole("button", { name: "Sign in" }).click()
    await page.getByText("unknown user or wrong password").waitFor()
    await asUser.getByLabel("Password").fill("secret")
    await asUser.getByRole("button", { name: "Sign in" }).click()
    await page.getByRole("cell", { name: "alice" }).waitFor()
    expect(await page.getByRole("alert").count()).toBe(0)
    expect(await page.getByText("Add a user").count()).toBe(0)

    await page.getByRole("button", { name: "Sign out" }).click()
    await page.getByLabel("Admin token", { exact: true }).fill(adminToken)
    await page.getByRole("button", { name: "Use token" }).click()
    await page.getByText("Add a user").waitFor()
  })

  it("says why clients of any protocol are not let in", async () => {
    const sasl = { mechanism: "plain", username: "alice", password: "wrong" } as const
    const brokers = [`127.0.0.1:${kafkaPort}`]
    const kafka = new Kafka({ brokers, clientId: "billing", sasl, logLevel: logLevel.NOTHING, retry: { retries: 0 } })
    await expect(kafka.admin().connect()).rejects.toThrow(/password/)
    const clientProperties = { connection_name: "shop" }
    await expect(amqp.connect(`amqp://alice:wrong@127.0.0.1:${amqpPort}`, { clientProperties })).rejects.toThrow(/ACCESS_REFUSED/)
    await open("clients")
    const trouble = page.getByRole("region", { name: "Client errors" })
    await trouble.getByRole("row", { name: /^billing Kafka client refused/ }).waitFor()
    await trouble.getByRole("row", { name: /^shop AMQP client refused/ }).waitFor()
    expect(problems).toEqual([])
  })

  it("shows the administrator of a tenant that tenant alone", async () => {
    await broker.stop()
    await broker.start({ "admin.token": adminToken })
    const headers = { authorization: `Bearer ${adminToken}` }
    const put = (path: string, body: object) =>
      fetch(`${broker.adminUrl}/api/v1/${path}`, { method: "PUT", headers, body: JSON.stringify(body) })
    await put("tenants/acme", {})
    await put("users/boss?tenant=acme", { password: "secret", role: "administrator" })
    const own = await newPage()
    await own.goto(`${broker.adminUrl}/#/access`)
    const asUser = own.getByRole("region", { name: "Sign in as a user" })
    await asUser.getByLabel("User").fill("acme:boss")
    await asUser.getByLabel("Password").fill("secret")
    await asUser.getByRole("button", { name: "Sign in" }).click()
    await own.getByRole("cell", { name: "boss" }).waitFor()
    await own.getByText("Add a user").waitFor()
    expect(await own.getByRole("alert").count()).toBe(0)
    expect(await own.getByRole("link", { name: "Nodes" }).count()).toBe(0)
    await own.getByRole("link", { name: "Usage" }).click()
    const totals = own.getByRole("region", { name: "Totals" })
    await totals.getByRole("row", { name: /^acme/ }).waitFor()
    expect(await totals.getByRole("row").count()).toBe(2)
  })
})
