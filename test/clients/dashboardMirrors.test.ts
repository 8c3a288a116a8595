/**
 * Mirrors in the dashboard, in a real browser. With EFFECTMQ_TEST_SCREENSHOTS set to a folder, it saves what it sees there.
 */
import type { Browser, Page } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { Broker, caughtUp } from "../support/MirrorSites.js"
import { batchAt, first, startSource } from "../support/ScriptedSource.js"
import { needs } from "../support/Tool.js"

const canRun = needs("the dashboard's page of mirrors in a browser", "chromium")
const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]
const markup = "<img src=x onerror=alert(1)>\u202e"
const shownMarkup = "<img src=x onerror=alert(1)>\\u202e"

describe.runIf(canRun)("mirrors in the dashboard", { timeout: 40_000 }, () => {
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
    page.setDefaultTimeout(15_000)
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
    onTestFinished(async () => void (await target.api("DELETE", `mirrors/${name}`)))
  }

  /** The page must show other people's text as text, and must fit a telephone. */
  const look = async (name: string) => {
    await page.locator("[aria-busy=false]").waitFor()
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/mirrors-${name}.png`, fullPage: true })
    expect(await page.locator("main img").count()).toBe(0)
    expect(await page.locator("main").textContent()).not.toContain("\u202e")
    await page.setViewportSize({ width: 360, height: 700 })
    await expect.poll(() => page.evaluate(stumblingBlocks), { timeout: 5000 }).toEqual({ tooWide: 0, unnamed: [], twice: [] })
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
    await mirror("sales", { sasl: { mechanism: "PLAIN", username: "copier", password: "very secret" } })
    await rows("Mirrors").toEqual([`sales copying ${source.address} 1 0 0 s 0 Promote Fail over Delete`])
    await look("list")
    await region("Mirrors").getByRole("link", { name: "sales" }).click()
    await rows("Mirrored topics").toEqual(["sales copying 1 0 0 s"])
    expect(await page.locator("main").textContent()).toMatch(/"password": "\*\*\*"/)
    await look("one")
    await confirm("Promote")
    await page.getByText("Mirror sales: the group billing has members at the source").waitFor()
    await rows("Mirrored topics").toEqual(["sales promoted 1 – –"])
    await confirm("Delete")
    await page.getByText("Mirror not found.").waitFor()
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
    await look("undecided")
    await confirm("Resume")
    await rows("Mirrored topics").toEqual(["orders copying 1 0 0 s"])
    log.clusterId = markup
    await rows("Mirrored topics").toEqual([expect.stringContaining(`the source is now the cluster ${shownMarkup}`)])
    await look("stopped")
  })
})
