/**
 * `npm run test:peers -- [--install] [FOLDER[/FILE]...] [--resume] [options of vitest]`: installs the peers, then runs their suites.
 * If the peers of one folder cannot be installed, the other folders still run.
 */
import { runSuites } from "../support/runSuites.mjs"
import { install, suites } from "./installs.mjs"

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
