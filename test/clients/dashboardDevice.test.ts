/**
 * Support helps one device in the dashboard, in a real browser. With EFFECTMQ_TEST_SCREENSHOTS set to a folder, the test saves what it sees there.
 */
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { launchBrowser, stumblingBlocks } from "../support/Browser.js"
import { adminOf } from "../support/Pipelines.js"
import { needs } from "../support/Tool.js"

const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]
const window = { width: 1360, height: 1100 }

it.runIf(needs("helping one device in a browser", "chromium"))("helps one device", { timeout: 120_000 }, async () => {
  const broker = await BrokerProcess.start({ settings: { "node.warmUp": false } })
  onTestFinished(() => broker.remove())
  const browser = await launchBrowser()
  onTestFinished(() => browser.close())
  const page = await browser.newPage({ viewport: window })
  page.setDefaultTimeout(15_000)
  const problems: Array<string> = []
  page.on("pageerror", (error) => problems.push(String(error)))
  const click = (name: string) => page.getByRole("button", { name, exact: true }).first().click()
  const confirm = (name: string) => page.getByRole("dialog").getByRole("button", { name, exact: true }).click()
  const look = async (name: string) => {
    if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/${name}.png` })
    await page.setViewportSize({ width: 360, height: 700 })
    await expect.poll(() => page.evaluate(stumblingBlocks)).toEqual({ tooWide: 0, unnamed: [], twice: [] })
    await page.setViewportSize(window)
  }

  const admin = adminOf(broker)
  const [{ secret: password }] = (await admin.call("POST", "devices", { names: ["meter"] })).devices
  const login = { clientId: "meter", username: "meter", password, clean: false, reconnectPeriod: 0 }
  const device = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, login)
  await device.subscribeAsync("commands/meter", { qos: 1 })
  await device.endAsync()

  await page.goto(`${broker.adminUrl}/#/clients/meter`)
  await page.getByText("from 127.0.0.1: the client signed off").waitFor()
  await page.getByText("Publish a message").click()
  const rows = page.getByRole("region", { name: "Waiting messages" }).locator("tbody tr")
  for (const [at, payload] of ["open", "close"].entries()) {
    await page.getByLabel("Payload", { exact: true }).fill(payload)
    await click("Publish")
    await expect.poll(() => rows.count()).toBe(at + 1)
  }
  await click("Cancel message")
  await confirm("Cancel message")
  await expect.poll(() => rows.count()).toBe(1)
  await click("Show 5 B")
  await rows.getByText("close", { exact: true }).waitFor()

  await page.getByText("Ban for a time").click()
  await click("Ban for this time")
  await confirm("Ban")
  await page.getByText("Banned until").waitFor()
  expect(await admin.call("GET", "sessions/meter")).toMatchObject({ queued: 1 })
  await look("device")
  await click("Remove the ban")
  await confirm("Remove the ban")
  await page.getByText("Banned until").waitFor({ state: "hidden" })

  await page.goto(`${broker.adminUrl}/#/access`)
  await page.getByText("Rotate", { exact: true }).click()
  await click("Rotate the secret")
  await confirm("Rotate")
  await page.getByText("emqd_").waitFor()
  await page.getByText("The previous secret works until").waitFor()
  await look("device-secret")

  await admin.call("PUT", "config/mqtt.maximumQos", { value: 1 })
  await page.goto(`${broker.adminUrl}/#/changes`)
  await page.getByText("2 → 1").waitFor()
  await look("changes")
  expect(problems).toEqual([])
})
