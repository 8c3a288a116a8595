/**
 * Mirrors, connectors and the list of topics in the dashboard, in a real browser.
 * With EFFECTMQ_TEST_SCREENSHOTS set to a folder, it saves what it sees there.
 */
import { fileURLToPath } from "node:url"
import { Client } from "@modelcontextprotocol/client"
import { StdioClientTransport } from "@modelcontextprotocol/client/stdio"
import type { Browser, Page } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { freePort } from "../support/BrokerProcess.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { Broker, caughtUp } from "../support/MirrorSites.js"
import { batchAt, first, startSource } from "../support/ScriptedSource.js"
import { needs } from "../support/Tool.js"

const canRun = needs("the dashboard's page of mirrors in a browser", "chromium")
const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]
const markup = "<img src=x onerror=alert(1)>\u202e"
const shownMarkup = "<img src=x onerror=alert(1)>\\u202e"

describe.runIf(canRun)("mirrors in the dashboard", { timeout: 90_000 }, () => {
  let source: Broker
  let target: Broker
  let browser: Browser
  let page: Page
  const problems: Array<string> = []

  beforeAll(async () => {
    ;[source, target, browser] = await Promise.all([
      Broker.start({ "auth.allowAnonymous": true }),
      Broker.start(),
      launchBrowser()
    ])
    page = await browser.newPage({ viewport: { width: 1280, height: 1000 } })
    page.setDefaultTimeout(30_000)
    page.on("pageerror", (error) => problems.push(String(error)))
  }, 60_000)
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(() => Promise.all([browser?.close(), source?.remove(), target?.remove()]))

  const open = (path: string) => page.goto(`${target.process.adminUrl}/#/${path}`)
  const region = (name: string) => page.getByRole("region", { name, exact: true })
  const rows = (table: string) =>
    expect.poll(
      async () => (await region(table).locator("tbody tr").allInnerTexts()).map((row) => row.replace(/\s+/g, " ").trim()),
      { timeout: 15_000 }
    )
  const confirm = async (name: string) => {
    await page.getByRole("region").getByRole("button", { name, exact: true }).click()
    await page.getByRole("dialog").getByRole("button", { name, exact: true }).click()
  }
  const mirror = async (name: string, options: object) => {
    await target.admin("PUT", `mirrors/${name}`, { brokers: [source.address], topics: [name], ...options })
    onTestFinished(async () => void (await target.api("DELETE", `mirrors/${name}?loss=accept`)))
  }

  const add = async (noun: string, fields: Readonly<Record<string, string>>) => {
    await page.getByText(`Add a ${noun}`).click()
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text)
    await page.getByRole("button", { name: "Add", exact: true }).click()
  }

  /** The page must show other people's text as text, and must fit a telephone. */
  const look = async (name: string) => {
    await page.locator("[aria-busy=false]").waitFor()
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/mirrors-${name}.png`, fullPage: true })
    expect(await page.locator("main img").count()).toBe(0)
    expect(await page.locator("main").textContent()).not.toContain("\u202e")
    await page.setViewportSize({ width: 360, height: 700 })
    await expect.poll(() => page.evaluate(stumblingBlocks), { timeout: 5000 }).toEqual({ tooWide: 0, unnamed: [], twice: [] })
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/mirrors-${name}-phone.png`, fullPage: true })
    await page.setViewportSize({ width: 1280, height: 1000 })
  }

  it("lists a mirror without its secret, promotes it with its warnings, and deletes it", async () => {
    await open("mirrors")
    await page.getByText("No mirrors.").waitFor()
    await source.createTopic("sales")
    await source.produce("sales", 0, ["a", "b"])
    await source.commit("billing", "sales", 0, 1)
    const member = await RawKafkaClient.open(source.port)
    onTestFinished(() => void member.socket.destroy())
    expect(await member.joined("billing", 60_000)).toBe(0)
    await source.admin("PUT", "users/copier", { password: "very secret" })
    await add("mirror", {
      Name: "sales",
      "Source brokers": source.address,
      "Topics to copy": "sales",
      User: "copier",
      Password: "wrong"
    })
    await page.getByText("the source has refused the login").waitFor()
    await page.getByLabel("Password").fill("very secret")
    await page.getByRole("button", { name: "Add", exact: true }).click()
    await rows("Mirrors").toEqual([`sales copying ${source.address} 1 0 0 s 0 Promote Fail over Delete`])
    await look("list")
    await region("Mirrors").getByRole("link", { name: "sales" }).click()
    await rows("Mirrored topics").toEqual(["sales copying 1 0 0 s"])
    expect(await region("Options").textContent()).toContain("Login password***")
    await rows("Differences from the source").toContainEqual(expect.stringMatching(/^rights .*does not show its ACLs/))
    await region("Lag").getByText("0 records").waitFor()
    await look("one")
    await confirm("Promote")
    await page.getByRole("note").getByText("Mirror sales: the group billing has members at the source").waitFor()
    await rows("Mirrored topics").toEqual(["sales promoted 1 – –"])
    await confirm("Delete")
    await page.getByText("Mirror not found.").waitFor()
  })

  it("counts a mistyped topic as a problem, and refuses to promote a mirror without topics", async () => {
    await mirror("typo", {})
    await open("mirrors")
    await rows("Mirrors").toEqual([`typo copying ${source.address} 0 – – 1 Promote Fail over Delete`])
    await confirm("Promote")
    await page
      .getByRole("dialog", { name: /ends for good.*topic typo: the source does not show it/ })
      .getByText("it has copied no topic")
      .waitFor()
    await page.getByRole("button", { name: "Cancel" }).click()
  })

  it("sorts the topics by size and rate, and marks a mirrored one, which an agent sees too", async () => {
    await source.createTopic("top-mirrored")
    await source.produce("top-mirrored", 0, [], { records: [["k", 500_000, Date.now()]] })
    await mirror("top-mirrored", {})
    for (const name of ["top-idle", "top-quick"]) await target.createTopic(name)
    await open("topics")
    await page.getByLabel("Name contains").fill("top-")
    await page.getByLabel("Sort by").selectOption("size")
    await rows("Topics").toEqual(
      [/^top-mirrored mirrored 1 [\d.]+ KiB/, /^top-idle 1/, /^top-quick 1/].map((row) => expect.stringMatching(row))
    )
    await page.getByLabel("Sort by").selectOption("rate")
    const firstRow = () =>
      target.produce("top-quick", 0, ["a", "b"]).then(() => region("Topics").locator("tbody tr").first().textContent())
    await expect.poll(firstRow, { timeout: 15_000, interval: 200 }).toContain("top-quick")
    await look("topics")

    const agent = new Client({ name: "test", version: "1" })
    onTestFinished(() => agent.close())
    const bin = fileURLToPath(new URL("../../services/cli/bin/effectmq.js", import.meta.url))
    await agent.connect(
      new StdioClientTransport({ command: process.execPath, args: [bin, "mcp", "--admin", target.process.adminUrl] })
    )
    const ask = async (given: Record<string, string>) => (await agent.callTool({ name: "mirrors", arguments: given })).content
    expect(await ask({})).toMatchObject([{ text: expect.stringMatching(/"name":"top-mirrored".*"topicCount":1,"lag":0/) }])
    expect(await ask({ name: "top-mirrored" })).toMatchObject([{ text: expect.stringContaining('"differences":[') }])
  })

  it("shows a connector's lag over time, and its problem with the remedy", async () => {
    await target.createTopic("exported")
    await open("connectors")
    await add("connector", { Name: "hook", URL: `http://127.0.0.1:${await freePort()}/`, "Stored topic": "exported" })
    await page.getByRole("link", { name: "hook" }).click()
    await target.produce("exported", 0, ["a", "b", "c"])
    await region("Problems").getByText("Remedy: Start the other system").waitFor()
    await region("Lag").getByText("3 records").waitFor()
    await look("connector")
    await open("connectors")
    await page.getByText("Add a connector").click()
    await page.getByLabel("Type").selectOption("parquet in Iceberg")
    await page.getByText("Add a connector").click()
    const url = `http://127.0.0.1:${await freePort()}`
    await add("connector", {
      Name: "lake",
      "Catalog URL": url,
      Table: "a.b",
      "S3 endpoint": url,
      "Access key": "id",
      "Secret key": "key"
    })
    await rows("Connectors").toContainEqual(expect.stringMatching(/^lake parquet .*table a.b/))
  })

  it("says why a promotion is refused, and what a failover has lost", async () => {
    await source.createTopic("payments")
    const producer = await source.insist(() => source.initProducer("open"))
    await source.produceWithin(producer, "payments", 0, { records: [["k", 10, Date.now()]] })
    await mirror("payments", {})
    await caughtUp(source, target, "payments")
    await open("mirrors/payments")
    await confirm("Promote")
    await page.getByRole("dialog").getByText("the source has an open transaction").waitFor()
    await page.getByRole("button", { name: "Cancel" }).click()
    await confirm("Fail over")
    await rows("Mirrored topics").toEqual([expect.stringMatching(/^payments promoted .*partition 0: 1 open transaction aborted/)])
    await look("failover")
  })

  it("resumes an undecided topic, and shows the text of users and of the source as text", async () => {
    const { disconnect, log, port } = await startSource()
    log.batches.push(batchAt(first + 3, { records: [[null, 10, Date.now()]] }))
    await mirror("old", { brokers: [`127.0.0.1:${port}`], topics: ["orders", markup], groups: [markup] })
    await expect.poll(() => target.offset("orders", 0, -1).catch(String), { timeout: 15_000 }).toBe(first + 4)
    disconnect()
    log.batches[1] = batchAt(first + 9)
    await open("mirrors/old")
    await rows("Mirrored topics").toEqual([
      expect.stringMatching(/^orders stopped 1 – – partition 0: it cannot be decided.*Resume$/)
    ])
    await page.getByText(`topic ${shownMarkup}: the source does not show it`).waitFor()
    await region("Problems")
      .getByText(/Remedy: If you know that the source/)
      .waitFor()
    await look("undecided")
    await confirm("Resume")
    await rows("Mirrored topics").toEqual(["orders copying 1 0 0 s"])
    log.clusterId = markup
    await rows("Mirrored topics").toEqual([expect.stringContaining(`the source is now the cluster ${shownMarkup}`)])
    await look("stopped")
  })

  it("marks the lag as unknown while the source is down, and links the alarm to the mirror", async () => {
    await source.createTopic("lost")
    await mirror("lost", { lagAlarmSeconds: 1 })
    await caughtUp(source, target, "lost")
    await source.process.stop()
    await open("")
    await region("Backlog")
      .getByRole("listitem")
      .filter({ hasText: /lost.*unknown/ })
      .waitFor()
    await page.getByRole("link", { name: "Mirror lost" }).click()
    await rows("Mirrors").toEqual([expect.stringMatching(/^lost copying \S+ 1 unknown /)])
    await page.getByRole("button", { name: "Fail over" }).click()
    await page
      .getByRole("dialog", { name: /newest records may be missing/ })
      .getByRole("button", { name: "Cancel" })
      .click()
  })
})
