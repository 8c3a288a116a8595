/**
 * `npm run test:peers -- [--install] [FOLDER[/FILE]...] [options of vitest]`: installs the peers, then runs their suites.
 */
import { spawnSync } from "node:child_process"
import { fileURLToPath } from "node:url"
import { install, suites } from "./installs.mjs"

const words = process.argv.slice(2).filter((word) => word !== "--install")
const optionsAt = words.findIndex((word) => word.startsWith("-"))
const named = optionsAt < 0 ? words : words.slice(0, optionsAt)

try {
  for (const suite of named.length === 0 ? suites : named.map((path) => path.split("/")[0])) {
    if (!suites.includes(suite)) throw new Error(`there is no suite ${suite}; choose from ${suites.join(", ")}`)
    install(suite)
  }
} catch (error) {
  console.error(error.message)
  process.exit(1)
}

if (!process.argv.includes("--install")) {
  const vitest = ["node_modules/vitest/vitest.mjs", "run", "--config", "vitest.workspace.ts", "--project", "peers"]
  const args = [...vitest, "--passWithNoTests=false", ...named.map((path) => `test/peers/${path}`), ...words.slice(named.length)]
  const cwd = fileURLToPath(new URL("../..", import.meta.url))
  process.exit(spawnSync(process.execPath, args, { cwd, stdio: "inherit" }).status ?? 1)
}
