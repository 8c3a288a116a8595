/**
 * A page of the dashboard as a user works with it. With EFFECTMQ_TEST_SCREENSHOTS set to a folder, `look` saves what it sees there.
 */
import type { Browser, Locator, Page } from "playwright-core"
import { expect, onTestFinished } from "vitest"
import { stumblingBlocks } from "./Browser.js"

const screenshots = process.env["EFFECTMQ_TEST_SCREENSHOTS"]
const viewport = { width: 1280, height: 800 }
const timeout = 20_000

/** The page is closed with the test, which fails if the page has thrown an error. */
export const dashboardPage = async (browser: Browser, adminUrl: string) => {
  const page = await browser.newPage({ viewport })
  page.setDefaultTimeout(timeout)
  const errors: Array<string> = []
  page.on("pageerror", (error) => errors.push(String(error)))
  onTestFinished(async () => {
    await page.close()
    expect(errors).toEqual([])
  })
  const region = (name: string) => page.getByRole("region", { name, exact: true })
  const button = (name: string, within: Page | Locator = page) => within.getByRole("button", { name, exact: true }).first()
  const field = (label: string) => page.getByRole("main").locator(`label:text-is(${JSON.stringify(label)}) > :visible`)
  const question = (text: string | RegExp) => page.getByRole("dialog").filter({ hasText: text })
  const textsOf = async (locator: Locator) => (await locator.allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim())
  return {
    page,
    region,
    button,
    field,
    question,
    open: (place: string) => page.goto(`${adminUrl}/#/${place}`),
    row: (name: string | RegExp) => page.getByRole("row", { name }),
    rows: (table: string) => expect.poll(() => textsOf(region(table).locator("tbody tr")), { timeout }),
    sees: (text: string | RegExp) => page.getByText(text).locator("visible=true").first().waitFor(),
    unfold: (summary: string) => page.locator("summary", { hasText: summary }).first().click(),
    fill: async (textsByLabel: Readonly<Record<string, string>>) => {
      for (const [label, text] of Object.entries(textsByLabel)) await field(label).fill(text)
    },
    answer: async (text: string | RegExp, label: string) => {
      await button(label, question(text)).click()
      await question(text).waitFor({ state: "hidden" })
    },
    /** Checks that the page also fits a telephone. */
    look: async (name: string) => {
      await page.locator("[aria-busy=false]").waitFor()
      if (screenshots !== undefined) await page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true })
      await page.setViewportSize({ width: 360, height: 700 })
      await expect.poll(() => page.evaluate(stumblingBlocks), { timeout }).toEqual({ tooWide: 0, unnamed: [], twice: [] })
      await page.setViewportSize(viewport)
    }
  }
}
