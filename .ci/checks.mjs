/**
 * Runs what must hold before a change is taken: set up, `npm test` (which includes the tidy rules), `npm run test:extended`, types and lint.
 *
 * A run of Vitest leaves a core idle while it starts and while its last files end, so most suites run in two lanes side by side.
 * The scale and chaos suites have deadlines in real time. They run after both lanes, and they wait a lot. Lint, types and the simulations
 * have no deadlines, and use the idle time: lint and types beside the build, and the simulations from the end of the shorter lane.
 *
 * The last line is `N passed, N failed`: every test counts, and each other check counts as one. Exits 1 when anything
 * failed or a test file could not run. Each step has a time limit; the limits end a run that hangs, and leave room for a busy machine.
 */
import { spawn } from "node:child_process"
import { closeSync, existsSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { fileURLToPath } from "node:url"

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const reports = mkdtempSync(join(tmpdir(), "effectmq-checks-"))
const countsPathOf = (title) => join(reports, `${title}.json`)

/**
 * Each step is a session, and Linux may share the processor among sessions first. So both the session and the process get a low priority.
 * It leaves them about a seventh of a busy machine. With less, a worker of Vitest could miss the deadline of its own messages.
 */
const atLowPriority = ["sh", "-c", '{ echo 8 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 8 "$@"', "sh"]

/** The compiler and esbuild are Go programs that keep most of what they allocate, so frequent collections only cost time. */
const rareCollections = { GOGC: "400", GOMEMLIMIT: "4GiB" }

const groupIds = new Set()
const endGroup = (groupId) => {
  try {
    process.kill(-groupId, "SIGKILL")
  } catch {
    // The group has no process left.
  }
}
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => {
    for (const groupId of groupIds) endGroup(groupId)
    rmSync(reports, { recursive: true, force: true })
    process.exit(130)
  })
}

/**
 * Runs one command in a process group of its own, until the given minute of this run at most; resolves with success.
 * A step in the background has a low priority. Its output is printed when it ends, and so is that of a step with `isBuffered`.
 * A step with `onMessage` gets an IPC channel.
 */
const step = (title, words, { untilMinute, isBackground = false, isBuffered = isBackground, env, onMessage }) =>
  new Promise((resolve) => {
    const startedAt = Date.now()
    const minutesMax = Math.max(1, untilMinute - Math.ceil(performance.now() / 60_000))
    const outputPath = join(reports, `${title}.log`)
    const output = isBuffered ? openSync(outputPath, "w") : "inherit"
    process.stdout.write(`\n== ${title}${isBackground ? ", in the background" : ""}: ${words.join(" ")}\n`)
    const [command, ...args] = isBackground ? [...atLowPriority, ...words] : words
    const child = spawn(command, args, {
      cwd: root,
      stdio: ["ignore", output, output, ...(onMessage === undefined ? [] : ["ipc"])],
      env: { ...process.env, ...rareCollections, ...env, CI: "true", CHECKS_COUNTS: countsPathOf(title) },
      detached: true
    })
    if (isBuffered) closeSync(output)
    if (onMessage !== undefined) child.on("message", onMessage)
    groupIds.add(child.pid)
    const timer = setTimeout(() => {
      process.stdout.write(`== ${title}: not done after ${minutesMax} minutes, ended\n`)
      endGroup(child.pid)
    }, minutesMax * 60_000)
    const done = (ok) => {
      clearTimeout(timer)
      groupIds.delete(child.pid)
      if (isBuffered) process.stdout.write(`\n== output of ${title}\n${readFileSync(outputPath, "utf8")}`)
      const seconds = Math.round((Date.now() - startedAt) / 1000)
      process.stdout.write(`== ${title}: ${ok ? "passed" : "FAILED"} after ${seconds} s\n`)
      resolve(ok)
    }
    child.on("error", () => done(false))
    child.on("exit", (code) => done(code === 0))
  })

let passed = 0
/** What failed. The list is printed at the end, because the output of a step is long and often cut. */
const failures = []

/** Runs a script of tests, without repeating the set-up, and counts its tests. */
const runTests = async (title, [script, ...words], options) => {
  const reporters = ["default", "./.ci/CountReporter.mjs", "./.ci/FileTimes.mjs"].map((name) => `--reporter=${name}`)
  const isOk = await step(title, ["npm", "run", "--ignore-scripts", script, "--", ...words, ...reporters], options)
  const path = countsPathOf(title)
  const counts = existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : { passed: 0, failures: [] }
  passed += counts.passed
  failures.push(...counts.failures)
  if (counts.failures.length === 0 && !(isOk && counts.passed > 0)) failures.push(`${title}: the step failed outside any test`)
}

const runCheck = async (title, [script, ...words], options) => {
  if (await step(title, ["npm", "run", "--silent", script, "--", ...words], options)) passed += 1
  else failures.push(title)
}

const [chaos, installation, scale, simulations] = ["test/chaos/", "test/install/", "test/scale/", "test/sim/"]
const rings = readdirSync(join(root, "test"), { withFileTypes: true }).filter((entry) => entry.isDirectory())
const otherRings = rings
  .map(({ name }) => `test/${name}/`)
  .filter((ring) => ![chaos, installation, scale, simulations].includes(ring))
const workspaces = ["schemas/", "packages/", "services/"]

const twoWorkers = { TEST_WORKERS: "2" }

/** The compiler's default of four checkers takes almost twice the processor time. */
const oneChecker = ["--checkers", "1"]

const checkSources = async () => {
  await runCheck("types", ["check:sources", ...oneChecker], { untilMinute: 40, isBackground: true })
  await runCheck("lint", ["lint"], { untilMinute: 52, isBackground: true })
}
let sourceChecks
const startSourceChecks = () => (sourceChecks ??= checkSources())

const isSetUp = await step("set up", ["node", ".ci/setup.mjs", "--test-tools"], { untilMinute: 13, onMessage: startSourceChecks })
if (!isSetUp) failures.push("set up")
// After a failed installation, they have not started yet.
startSourceChecks()
// The dashboard's types come from the build.
const dashboardCheck = runCheck("types of the dashboard", ["check:dashboard", ...oneChecker], {
  untilMinute: 52,
  isBackground: true
})

const firstLane = async () => {
  const env = { ...twoWorkers, EFFECTMQ_TEST_PORTS: "23000-27500" }
  await runTests("tests", ["test"], { untilMinute: 48, env })
  await runTests("extended tests of the workspaces", ["test:extended", ...workspaces], { untilMinute: 62, env })
}
const secondLane = async () => {
  const options = { untilMinute: 62, isBuffered: true, env: { ...twoWorkers, EFFECTMQ_TEST_PORTS: "27500-32000" } }
  await runTests("extended tests of the rings", ["test:extended", ...otherRings], options)
  await runTests("installation", ["test:extended", installation], options)
}
const lanes = [firstLane(), secondLane()]

const withDeadlines = async () => {
  await Promise.all([...lanes, sourceChecks, dashboardCheck])
  await runTests("scale", ["test:extended", scale], { untilMinute: 66 })
  await runTests("chaos", ["test:extended", chaos], { untilMinute: 85 })
}
const inIdleTime = async () => {
  await Promise.race(lanes)
  await runTests("simulations", ["test:extended", simulations], {
    untilMinute: 85,
    isBackground: true,
    env: twoWorkers
  })
}
await Promise.all([withDeadlines(), inIdleTime()])

rmSync(reports, { recursive: true, force: true })
for (const failure of failures) process.stdout.write(`FAILED ${failure}\n`)
process.stdout.write(`\n${passed} passed, ${failures.length} failed\n`, () => process.exit(failures.length === 0 ? 0 : 1))
