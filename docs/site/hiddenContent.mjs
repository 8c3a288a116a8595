/**
 * Lays out every page of the served site in Chromium, and lists the tables and code blocks that would need sideways scrolling.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import process from "node:process"

const widths = [390, 1024, 1280, 1920]

/** Runs in the browser. It puts each page's content into the open page, which is much faster than loading the pages. */
const overflows = (contents) =>
  contents.flatMap(([path, html]) => {
    const main = document.querySelector("main")
    main.innerHTML = html
    return [document.documentElement, ...main.querySelectorAll("table, pre")]
      .filter(({ clientWidth, scrollWidth }) => scrollWidth > clientWidth + 2)
      .map(
        (box) =>
          `${path} at ${innerWidth} pixels: ${box.localName} "${box.textContent.slice(0, 40)}" hides ${box.scrollWidth - box.clientWidth}`
      )
  })

export const hiddenContentIn = async (folder, url) => {
  const contents = readdirSync(folder, { recursive: true })
    .filter((path) => path.endsWith(".html"))
    .map((path) => [path, /<main\b[^>]*>(.*)<\/main>/s.exec(readFileSync(join(folder, path), "utf8"))?.[1] ?? ""])
  const { chromium } = await import("playwright-core")
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium" })
  try {
    const page = await browser.newPage()
    await page.route("**/*.js", (route) => route.abort())
    await page.goto(url)
    await page.evaluate("document.fonts.ready")
    const problems = []
    for (const width of widths) {
      await page.setViewportSize({ width, height: 900 })
      problems.push(...(await page.evaluate(overflows, contents)))
    }
    return problems
  } finally {
    await browser.close()
  }
}
