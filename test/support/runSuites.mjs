/**
 * Runs test files with Vitest and keeps the result of each, so that `--resume` can continue an interrupted or failed run.
 * `npm run test:full` and `npm run test:peers` use it.
 */
import { createHash } from "node:crypto"
import { readdirSync, readFileSync } from "node:fs"
import { join, relative } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { RunResults } from "./RunResults.mjs"

const root = fileURLToPath(new URL("../..", import.meta.url))

const filesBelow = (folder) =>
  readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    if (["node_modules", "dist", "__pycache__"].includes(entry.name)) return []
    const path = `${folder}/${entry.name}`
    return entry.isDirectory() ? filesBelow(path) : entry.isFile() ? [path] : []
  })

/** The manual counts as code, because tests run its examples. */
const hashOfCode = () => {
  const hash = createHash("sha256").update(process.version)
  const folders = [".ci", "docs", "packages", "schemas", "services", "test"]
  const files = ["README.md", "package.json", "package-lock.json", "vitest.workspace.ts"]
  for (const path of [...files, ...folders.flatMap(filesBelow).sort()]) {
    hash.update(path).update(readFileSync(join(root, path)))
  }
  return hash.digest("hex")
}

const causeOf = (errors) => (errors?.[0]?.message ?? "a hook failed").replace(/\s+/g, " ").slice(0, 300)

/** One line for each failure of a test file. A file that cannot be loaded, or whose hook fails, may have no failed test. */
export const failuresOf = (module) => {
  const failures = Array.from(module.children.allTests("failed"), (test) => `${test.fullName}: ${causeOf(test.result().errors)}`)
  if (failures.length > 0 || module.ok()) return failures
  return [causeOf([module, ...module.children.allSuites()].flatMap((suite) => suite.errors()))]
}

/** Whether the command line chose single tests of a file by line. Vitest gives an empty list to a file that is named by its whole path. */
export const namesLines = ({ testLines = [] }) => testLines.length > 0

const pathOf = ({ moduleId }) => relative(root, moduleId)

/** A Vitest reporter that records each file as it ends. Vitest marks the tests that a filter or `--bail` leaves out as skipped. */
const recorder = (results, isPartial, strayErrors) => ({
  onTestModuleEnd(module) {
    const tests = [...module.children.allTests()]
    const named = (state) => tests.filter((test) => test.result().state === state).map((test) => test.fullName)
    results.record(pathOf(module), {
      failures: failuresOf(module),
      skipped: isPartial() ? [] : named("skipped"),
      isComplete: !isPartial() && named("pending").length === 0
    })
  },
  onTestRunEnd(_modules, unhandledErrors) {
    for (const error of unhandledErrors) {
      const moduleId = error.VITEST_TEST_PATH
      if (moduleId === undefined) strayErrors.push(`FAILED outside any test file: ${causeOf([error])}\n`)
      else results.record(pathOf({ moduleId }), { failures: [`unhandled: ${causeOf([error])}`] })
    }
  }
})

/**
 * `words` are those of `vitest run`, and `--resume`. A word that is no option names a part: the files whose path contains it.
 * Files for which `canRun` is false are reported as not run, and fail the run. Ends the process.
 */
export const runSuites = async ({ name, words, canRun = () => true }) => {
  process.chdir(root)
  Object.assign(process.env, { TEST: "true", VITEST: "true", NODE_ENV: process.env.NODE_ENV ?? "test" })
  const { createVitest, parseCLI } = await import("vitest/node")
  const { filter, options } = parseCLI(["vitest", "run", ...words.filter((word) => word !== "--resume")])
  const vitest = await createVitest({ ...options, config: "vitest.workspace.ts", watch: false })
  for (const part of filter) {
    if ((await vitest.globTestSpecifications([part])).length > 0) continue
    process.stderr.write(`no test file has ${part} in its path\n`)
    process.exit(2)
  }
  const chosen = await vitest.globTestSpecifications(filter)
  const results = new RunResults({
    folder: join(root, "node_modules", ".cache", "effectmq-results", name),
    code: hashOfCode(),
    items: chosen.map(pathOf).sort(),
    isResumed: words.includes("--resume")
  })
  const strayErrors = []
  // Vitest ends the process on a signal. This listener comes first, so an interrupted run has its summary too.
  process.prependOnceListener("exit", () => process.stdout.write(`\n${strayErrors.join("")}${results.summary()}\n`))
  const isFiltered = options.testNamePattern !== undefined || chosen.some(namesLines)
  vitest.reporters.push(recorder(results, () => isFiltered || vitest.isCancelling, strayErrors))

  const pending = chosen.filter((file) => results.isPending(pathOf(file)))
  const runnable = pending.filter((file) => canRun(pathOf(file)))
  if (runnable.length > 0) {
    await vitest.standalone()
    await vitest.runTestSpecifications(runnable, true)
  }
  if (runnable.length < pending.length) process.exitCode = 1
  await vitest.exit(true)
}
