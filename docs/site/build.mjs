/**
 * `npm run docs:site` builds the manual as a static site in dist/html, and fails on a dead link or a wrong first hit of its search.
 * `--serve` then serves it on loopback, and `--check-layout` looks in Chromium for content that is out of sight.
 * The generator is installed in this folder on first use, so that the broker's own installation does not pay for it.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { npm, run } from "../../.ci/dependencies.mjs"
import { deadLinksIn } from "./deadLinks.mjs"
import { generatedPages } from "./generatedPages.mjs"
import { hiddenContentIn } from "./hiddenContent.mjs"
import { wrongHitsIn } from "./search.mjs"
import { stagePages } from "./stagePages.mjs"

const here = fileURLToPath(new URL(".", import.meta.url))
const [dist, html] = [join(here, "dist"), join(here, "dist", "html")]

const fail = (message) => {
  console.error(message)
  process.exit(1)
}

const refuse = (title, problems) => {
  if (problems.length > 0) fail(`${title}:\n${problems.join("\n")}`)
}

const install = () => {
  const [lock, stamp] = [readFileSync(join(here, "package-lock.json"), "utf8"), join(here, "node_modules", ".installed")]
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === lock) return
  const command = npm("install", "--ignore-scripts", "--no-save", "--no-audit", "--no-fund")
  if (run(...command, { cwd: here }).status !== 0) fail("The generator could not be installed.")
  writeFileSync(stamp, lock)
}

const flags = process.argv.slice(2)
if (flags.some((flag) => flag !== "--serve" && flag !== "--check-layout"))
  fail("Usage: npm run docs:site [-- --serve | --check-layout]")

rmSync(dist, { recursive: true, force: true })
refuse("Dead links", stagePages(join(dist, "pages"), await generatedPages()))
install()
await (await import("vitepress")).build(here)
refuse("Dead links", deadLinksIn(html))
refuse("Wrong first hits", await wrongHitsIn(html))
console.log(`The site is in ${html}.`)

if (flags.length > 0) {
  // VitePress's own server listens on all interfaces.
  const { preview } = await import("vite")
  const server = await preview({ root: here, appType: "mpa", build: { outDir: html }, preview: { host: "127.0.0.1" } })
  if (flags.includes("--check-layout")) refuse("Out of sight", await hiddenContentIn(html, server.resolvedUrls.local[0]))
  if (flags.includes("--serve")) server.printUrls()
  else await server.close()
}
