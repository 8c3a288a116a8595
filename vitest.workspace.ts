/**
 * Every suite of the repository. Run all with `vitest run --config vitest.workspace.ts`, those of one workspace or one ring of `test/` with
 * `--project <name>`. Imports between packages resolve to their TypeScript sources (the condition `@effectmq/source`), so unit tests need no build; the
 * suites that start the real process do. `npm test` builds first and sets TEST_COMPILED. Node then loads the compiled files itself, which
 * saves transforming two thousand sources for each project. The exports of a compiled module cannot be replaced, so tests spy on objects.
 *
 * Vitest runs one project after the other, each in new processes that import `effect` anew. So without `--project` the suites are joined
 * into a few projects. Files of a project share processes and modules: a test leaves no global, variable of the environment, server or timer.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { basename, dirname, relative, resolve } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { defineConfig, type Plugin } from "vitest/config"
import { isExtendedRun, isExtendedSuite, isFull, isQuickSuite, isSafetyRun, safety } from "./test/support/Full.js"

const root = fileURLToPath(new URL(".", import.meta.url))
const isCompiled = process.env.TEST_COMPILED === "1"
const conditions = [...(isCompiled ? [] : ["@effectmq/source"]), "node", "development|production"]

/** Resolves a test's relative import of a source file to the compiled file, so that each module is loaded once. */
const compiledFiles: Plugin = {
  name: "compiled-files",
  enforce: "pre",
  resolveId: (specifier, importer) => {
    if (importer === undefined || !specifier.startsWith(".")) return undefined
    const path = relative(root, resolve(dirname(importer), specifier))
    const compiled = path.replace(/^(schemas|(?:packages|services)\/[^/]+)\/src\/(.*\.js)$/, "$1/dist/$2")
    return compiled === path ? undefined : `${root}${compiled}`
  }
}

interface Group {
  readonly name: string
  readonly folders: ReadonlyArray<string>
  readonly testMs: number
  /** One file at a time: its brokers have deadlines for each other, or need the whole machine. */
  readonly alone?: boolean
  /** Chooses among the test files of the folders. By default, the group has all of them. */
  readonly hasFile?: (path: string) => boolean
}

const below = (folder: string) =>
  readdirSync(`${root}${folder}`)
    .map((name) => `${folder}/${name}`)
    .filter((path) => existsSync(`${root}${path}/package.json`))

const workspaces = ["schemas", ...below("packages"), ...below("services")]

/**
 * At full size, the tests of installation and scale need the whole machine. Simulations run side by side, because their results depend only
 * on virtual time. Their time limit only ends a hang, and allows for the low priority that they have in `.ci/run`.
 */
const load: ReadonlyArray<Group> = [
  { name: "sim", folders: ["test/sim"], testMs: 900_000 },
  { name: "load", folders: ["test/install", "test/scale"], testMs: 300_000, alone: isFull }
]

const behaviour: Group = {
  name: "behaviour",
  folders: [...workspaces, "test/tidy", "test/conformance", "test/clients"],
  testMs: 60_000
}

const chaos: Group = { name: "chaos", folders: ["test/chaos"], testMs: 300_000, alone: true }

const fakesTimers = (path: string): boolean => readFileSync(`${root}${path}`, "utf8").includes("vi.useFakeTimers(")

/** A few shares of the memory budget belong to the thread, so a broker of an earlier file that is still stopping would reset them. */
const setsBudget = (path: string): boolean => readFileSync(`${root}${path}`, "utf8").includes("memory/threadShares")

/**
 * Fake timers apply to the whole process, so they would capture the retries and last steps of a broker from an earlier file. The files that
 * use them therefore share processes only with each other, unless `--project` chooses a single folder.
 */
const groups: ReadonlyArray<Group> = [
  { ...behaviour, hasFile: (path) => !fakesTimers(path) && !setsBudget(path) },
  { ...behaviour, name: "memory-budget", hasFile: (path) => !fakesTimers(path) && setsBudget(path) },
  { ...behaviour, name: "fake-timers", hasFile: fakesTimers },
  ...load,
  chaos
]

/** Needs real systems installed, so it runs only when chosen: `npm run test:peers`. */
const peers: Group = { name: "peers", folders: ["test/peers"], testMs: 300_000, alone: true }

const isChosen = process.argv.some((word) => word.startsWith("--project"))
const apart = (group: Group) => group.folders.map((folder) => ({ ...group, name: basename(folder), folders: [folder] }))

const suitesBelow = (folder: string): ReadonlyArray<string> =>
  readdirSync(`${root}${folder}`, { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory()) return ["node_modules", "dist"].includes(entry.name) ? [] : suitesBelow(path)
    return path.endsWith(".test.ts") ? [path] : []
  })

/** A project or a test file that the command line names is run whatever its tier. */
const isNamed = isChosen || process.argv.some((word) => word.endsWith(".test.ts"))

const isInTier = (path: string): boolean => {
  if (isSafetyRun) return safety.includes(path)
  return isExtendedRun ? isExtendedSuite(path) : isFull || isNamed || isQuickSuite(path)
}

/**
 * Most code of a test run is hot only for seconds, and V8 would spend a quarter of the processor time on optimising it and on helper threads.
 * With these flags it inlines less, and collects garbage on the main thread.
 */
const frugalFlags = ["--max-inlined-bytecode-size-cumulative=100", "--single-threaded-gc"]

/** For the brokers that tests start. The flags slow the main thread down, so the suites that run alone and the full size do without them. */
const shortLivedFlags = [...frugalFlags, "--min-semi-space-size=16", "--initial-old-space-size=128"]

/** A larger young generation lets most of Effect's short-lived objects die before a collection copies them. */
const workerFlags = [
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  ...(isFull ? [] : [...frugalFlags, "--initial-old-space-size=512"])
]

/** The default is more than the cores of a small machine, because most tests wait for sockets and timers. */
const workers = Number(process.env.TEST_WORKERS ?? 3)

const project = ({ name, folders, testMs, alone = false, hasFile = () => true }: Group, index: number) => ({
  plugins: isCompiled ? [compiledFiles] : [],
  resolve: { conditions },
  ssr: { resolve: { conditions, externalConditions: ["node"] } },
  test: {
    name,
    root,
    include: folders.map((folder) => `${folder}/**/*.test.ts`),
    exclude: [
      "**/node_modules/**",
      "**/dist/**",
      ...folders.flatMap(suitesBelow).filter((path) => !isInTier(path) || !hasFile(path))
    ],
    setupFiles: [
      "test/support/measureFile.ts",
      "test/support/patientWaits.ts",
      "test/support/seedProperties.ts",
      ...(process.env.TEST_WINDOWS_DISK === "1" ? ["test/support/windowsDisk.ts"] : [])
    ],
    env: isFull || alone ? {} : { TEST_NODE_FLAGS: shortLivedFlags.join(" "), TEST_SHARES_MACHINE: "1" },
    environment: "node" as const,
    pool: "forks" as const,
    isolate: false,
    execArgv: workerFlags,
    maxWorkers: alone ? 1 : workers,
    sequence: { groupOrder: index },
    testTimeout: testMs,
    hookTimeout: testMs,
    // The default of one second is too short for a busy machine.
    expect: { poll: { timeout: 30_000 } },
    teardownTimeout: 20_000,
    server: { deps: isCompiled ? { external: [/\/dist\/.*\.js$/] } : { inline: [/^@effectmq\//, /^effectmq/] } }
  }
})

export default defineConfig({
  test: {
    passWithNoTests: true,
    reporters: ["default", `${root}.ci/FileTimes.mjs`],
    projects: (isChosen ? [behaviour, ...load, chaos, peers].flatMap(apart) : groups).map(project)
  }
})
