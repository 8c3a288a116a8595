/**
 * RocketMQ in the dashboard, in a real browser. With EFFECTMQ_TEST_SCREENSHOTS set to a folder, it saves what it sees there.
 */
import type { Browser, Page } from "playwright-core"
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { adminOf } from "../support/Pipelines.js"
import { needs } from "../support/Tool.js"
import { RemotingClient } from "./rocketmq/RemotingClient.js"

const canRun = needs("the dashboard's RocketMQ pages in a browser", "chromium")
const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]

describe.runIf(canRun)("RocketMQ in the dashboard", () => {
  let broker: BrokerProcess
  let browser: Browser
  let page: Page
  let client: RemotingClient
  const problems: Array<string> = []

  beforeAll(async () => {
    const port = await freePort()
    const settings = { "auth.allowAnonymous": true, "rocketmq.enabled": true, "rocketmq.tcp.port": port }
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings })
    await adminOf(broker).put("topics/orders", { partitions: 2 })
    client = await RemotingClient.open(port)
    await client.heartbeat("10.0.0.7@billing-1", "billing")
    for (let count = 0; count < 12; count++) await client.send("orders", `order ${count}`)
    for (const [consumerGroup, commitOffset] of Object.entries({ billing: 5, shipping: 9 }))
      await client.call(15, { consumerGroup, topic: "orders", queueId: 0, commitOffset })
    browser = await launchBrowser()
    page = await browser.newPage({ viewport: { width: 1280, height: 1000 } })
    page.setDefaultTimeout(15_000)
    page.on("pageerror", (error) => problems.push(String(error)))
  })
  afterEach(() => expect(problems.splice(0)).toEqual([]))
  afterAll(async () => {
    client?.socket.destroy()
    await browser?.close()
    await broker?.remove()
  })

  const open = (path: string, at = broker) => page.goto(`${at.adminUrl}/#/${path}`)
  const region = (name: string) => page.getByRole("region", { name, exact: true })
  const click = (name: string) => page.getByRole("button", { name, exact: true }).click()
  const rows = (table: string) =>
    expect.poll(
      async () => (await region(table).locator("tbody tr").allInnerTexts()).map((row) => row.replace(/\s+/g, " ").trim()),
      { timeout: 15_000 }
    )

  /** What is shown must also fit a telephone. */
  const look = async (name: string) => {
    await page.locator("[aria-busy=false]").waitFor()
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/rocketmq-${name}.png`, fullPage: true })
    await page.setViewportSize({ width: 360, height: 700 })
    await expect.poll(() => page.evaluate(stumblingBlocks), { timeout: 5000 }).toEqual({ tooWide: 0, unnamed: [], twice: [] })
    await page.setViewportSize({ width: 1280, height: 1000 })
  }

  it("has its clients and its backlog in the overview", async () => {
    await open("")
    await region("Clients")
      .getByText(/RocketMQ\s*1 client/)
      .waitFor()
    await region("Backlog")
      .getByText(/billing\s*RocketMQ group\s*7/)
      .waitFor({ timeout: 40_000 })
    await look("overview")
    await region("Backlog").getByRole("link", { name: "billing" }).click()
    await rows("Queues").toEqual(["orders 0 5 7"])
    await rows("Members").toEqual([expect.stringContaining("10.0.0.7@billing-1")])
    await look("group")
  })

  it("finds its clients and groups", async () => {
    await open("find/BILL")
    await region("RocketMQ groups").getByRole("link", { name: "billing" }).waitFor()
    expect(await region("RocketMQ groups").getByRole("link").count()).toBe(1)
    await look("search")
    await region("RocketMQ clients").getByRole("link", { name: "10.0.0.7@billing-1" }).click()
    await rows("Connections").toEqual([expect.stringContaining("10.0.0.7@billing-1")])
    await look("clients")
  })

  it("explores the route to its groups, and names a ban", async () => {
    await open("routes")
    await page.getByLabel("Protocol").selectOption("rocketmq")
    await page.getByLabel("Topic", { exact: true }).fill("orders")
    await click("Explore")
    await region("Route").getByText("Reaches 3 receivers").waitFor()
    await region("Route").getByRole("link", { name: "shipping" }).waitFor()
    await look("route")
    await adminOf(broker).put("bans/address/192.0.2.7", { reason: "floods" })
    await page.getByLabel("Address").fill("192.0.2.7")
    await click("Explore")
    await region("Route").getByText("Stopped by ban of address 192.0.2.7").waitFor()
    await look("ban")
  })

  it("lists, searches, resets and deletes groups", async () => {
    await open("rocketmq-groups")
    await rows("Consumer groups").toEqual(["billing no 16 1 7 Delete", "shipping no 16 0 3 Delete"])
    await look("groups")
    await page.getByRole("link", { name: "shipping" }).click()
    await page.getByLabel("earliest, latest").fill("-2")
    await click("Preview")
    await rows("New offsets").toEqual(["orders 0 9 7 repeats 2"])
    await click("Cancel")
    await page.getByLabel("earliest, latest").fill("earliest")
    await click("Preview")
    await click("Reset offsets")
    await rows("Queues").toEqual(["orders 0 0 12", "orders 1 0 0"])
    await look("reset")
    await open("rocketmq-groups")
    await page.getByLabel("Name contains").fill("ship")
    await rows("Consumer groups").toEqual(["shipping no 16 0 12 Delete"])
    await click("Delete")
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click()
    await page.getByText("No groups found.").waitFor()
  })

  it("says so where it is turned off, and stays out of the search and the overview", async () => {
    const plain = await BrokerProcess.start({ hasAllProtocols: true })
    onTestFinished(() => plain.remove())
    for (const path of ["rocketmq-groups", "rocketmq-clients"]) {
      await open(path, plain)
      await page.getByText("RocketMQ is turned off").waitFor()
    }
    for (const [path, shown] of Object.entries({ "find/x": "AMQP clients", "": "Clients" })) {
      await open(path, plain)
      await region(shown).waitFor()
      await expect.poll(() => page.locator("main").textContent(), { timeout: 5000 }).not.toMatch(/RocketMQ|Loading/)
    }
    const trial = await adminOf(plain).call("POST", "routing/try", { protocol: "rocketmq", destination: "orders" })
    expect(trial.stoppedBy.detail).toBe("this broker does not serve RocketMQ")
  })
})
