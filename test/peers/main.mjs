/**
 * `npm run test:peers` installs the peers, then runs their suites. The command line is checked first, because an installation takes minutes.
 * If the peers of one folder cannot be installed, the other folders still run.
 */
import { spawnSync } from "node:child_process"
import { fileURLToPath } from "node:url"
import { runSuites } from "../support/runSuites.mjs"
import { install, suites } from "./installs.mjs"

const usage = `Usage: npm run test:peers -- [--install] [FOLDER[/FILE]...] [--resume] [options of Vitest]

  FOLDER     ${suites.join(", ")}; the default is all of them
  --install  only install the peers
  --resume   run only the files that have not passed
  --help     print this text`

if (process.argv.some((word) => word === "--help" || word === "-h")) {
  console.log(usage)
  process.exit(0)
}

/** Vitest exports a parser that accepts any option, and only its command refuses unknown ones. Listing the files runs none of them. */
const unknownOptionIn = (options) => {
  const cwd = fileURLToPath(new URL("../..", import.meta.url))
  const list = ["node_modules/vitest/vitest.mjs", "list", "--config=vitest.workspace.ts", "--filesOnly", ...options]
  return /Unknown option `(.*)`/.exec(spawnSync(process.execPath, list, { cwd, encoding: "utf8" }).stderr)?.[1]
}

const flags = ["--install", "--resume"]
const words = process.argv.slice(2).filter((word) => !flags.includes(word))
const optionsAt = words.findIndex((word) => word.startsWith("-"))
const named = optionsAt < 0 ? words : words.slice(0, optionsAt)
const chosen = named.length === 0 ? suites : named.map((path) => path.split("/")[0])

const unknown = chosen.find((suite) => !suites.includes(suite))
if (unknown !== undefined) {
  console.error(`there is no suite ${unknown}; choose from ${suites.join(", ")}`)
  process.exit(1)
}

const unknownOption = optionsAt < 0 ? undefined : unknownOptionIn(words.slice(optionsAt))
if (unknownOption !== undefined) {
  console.error(`there is no option ${unknownOption}\n\n${usage}`)
  process.exit(2)
}

const notInstalled = chosen.filter((suite) => {
  try {
    install(suite)
    return false
  } catch (error) {
    console.error(`the peers of ${suite} could not be installed: ${error.message}`)
    return true
  }
})
if (process.argv.includes("--install")) process.exit(notInstalled.length === 0 ? 0 : 1)

// The configuration of Vitest offers this project only if the command line chooses one.
process.argv.push("--project=peers")
await runSuites({
  name: process.env.EFFECTMQ_TEST_FULL === "1" ? "peers-full" : "peers",
  words: [
    "--project=peers",
    // Without the slash, `amqp` would choose `amqp10` too.
    ...named.map((path) => `test/peers/${path.includes("/") ? path : `${path}/`}`),
    ...words.slice(named.length),
    ...process.argv.filter((word) => word === "--resume")
  ],
  canRun: (path) => !notInstalled.some((suite) => path.startsWith(`test/peers/${suite}/`))
})
