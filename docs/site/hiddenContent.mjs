/**
 * Opens every page of the served site in Chromium, and lists the tables and code blocks that would need sideways scrolling.
 */
import { readdirSync } from "node:fs"
import process from "node:process"

const widths = [390, 1024, 1280, 1920]

/** Runs in the page. */
const overflows = () =>
  [document.documentElement, ...document.querySelectorAll(".vp-doc :is(table, pre)")]
    .filter(({ clientWidth, scrollWidth }) => scrollWidth > clientWidth + 2)
    .map(
      ({ clientWidth, localName, scrollWidth, textContent }) =>
        `${localName} "${textContent.slice(0, 40)}" hides ${scrollWidth - clientWidth} pixels`
    )

export const hiddenContentIn = async (folder, url) => {
  const { chromium } = await import("playwright-core")
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" })
  const problems = []
  try {
    // The layout needs no scripts, and the pages load much faster without them.
    const page = await browser.newPage()
    await page.route("**/*.js", (route) => route.abort())
    for (const path of readdirSync(folder, { recursive: true }).filter((name) => name.endsWith(".html"))) {
      await page.goto(new URL(path, url).href)
      await page.evaluate("document.fonts.ready")
      for (const width of widths) {
        await page.setViewportSize({ width, height: 900 })
        problems.push(...(await page.evaluate(overflows)).map((problem) => `${path} at ${width} pixels: ${problem}`))
      }
    }
  } finally {
    await browser.close()
  }
  return problems
}
