/**
 * Debian's Chromium for the tests of the dashboard.
 */
import { existsSync } from "node:fs"
import { chromium } from "playwright-core"

const executablePath = (process.env["PATH"] ?? "")
  .split(":")
  .map((folder) => `${folder}/chromium`)
  .find((path) => existsSync(path))

export const launchBrowser = () => chromium.launch(executablePath === undefined ? {} : { executablePath })

/** What somebody with a telephone, or who hears the page, would stumble over. Runs in the page. */
export const stumblingBlocks = `(() => {
  const nameOf = (control) => control.getAttribute("aria-label") ?? control.labels?.[0]?.textContent ?? control.textContent
  const ids = Array.from(document.querySelectorAll("[id]"), ({ id }) => id)
  return {
    tooWide: Math.max(0, document.documentElement.scrollWidth - innerWidth, ...Array.from(document.querySelectorAll(".scroll"), (table) => table.scrollWidth - table.clientWidth)),
    unnamed: Array.from(document.querySelectorAll("input, textarea, select, button, a, summary"))
      .filter((control) => !nameOf(control))
      .map(({ outerHTML }) => outerHTML),
    twice: ids.filter((id, at) => ids.indexOf(id) !== at)
  }
})()`
