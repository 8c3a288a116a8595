/**
 * Every suite of the repository. Run all with `vitest run --config vitest.workspace.ts`, those of one workspace or one ring of `test/` with
 * `--project <name>`. Imports between packages resolve to their TypeScript sources (the condition `source`), so unit tests need no build; the
 * suites that start the real process do.
 *
 * Vitest runs one project after the other, each in new processes that import `effect` anew. So without `--project` the suites are joined
 * into a few projects. Files of a project share processes and modules: a test leaves no global, variable of the environment, server or timer.
 */
import { existsSync, readdirSync } from "node:fs"
import { basename } from "node:path"
import process from "node:process"
import { fileURLToPath } from "node:url"
import { defineConfig } from "vitest/config"
import { isFull, isSafetyRun, longest, safety } from "./test/support/Full.js"

const root = fileURLToPath(new URL(".", import.meta.url))
const conditions = ["source", "module", "node", "development|production"]

interface Group {
  readonly name: string
  readonly folders: ReadonlyArray<string>
  readonly testMs: number
  /** One file at a time: its brokers have deadlines for each other, or need the whole machine. */
  readonly alone?: boolean
}

const below = (folder: string) =>
  readdirSync(`${root}${folder}`)
    .map((name) => `${folder}/${name}`)
    .filter((path) => existsSync(`${root}${path}/package.json`))

const workspaces = ["schemas", ...below("packages"), ...below("services")]

/**
 * At full size, the tests of installation and scale need the whole machine. Simulations run side by side, because their results depend only
 * on virtual time.
 */
const load: ReadonlyArray<Group> = isFull
  ? [
      { name: "sim", folders: ["test/sim"], testMs: 300_000 },
      { name: "load", folders: ["test/install", "test/scale"], testMs: 300_000, alone: true }
    ]
  : [{ name: "load", folders: ["test/sim", "test/install", "test/scale"], testMs: 300_000 }]

const groups: ReadonlyArray<Group> = [
  { name: "behaviour", folders: [...workspaces, "test/tidy", "test/conformance", "test/clients"], testMs: 60_000 },
  ...load,
  { name: "chaos", folders: ["test/chaos"], testMs: 300_000, alone: true }
]

/** Needs real systems installed, so it runs only when chosen: `npm run test:peers`. */
const peers: Group = { name: "peers", folders: ["test/peers"], testMs: 300_000, alone: true }

const isChosen = process.argv.some((word) => word.startsWith("--project"))
const apart = (group: Group) => group.folders.map((folder) => ({ ...group, name: basename(folder), folders: [folder] }))

const project = ({ name, folders, testMs, alone = false }: Group) => ({
  resolve: { conditions },
  ssr: { resolve: { conditions, externalConditions: ["node"] } },
  test: {
    name,
    root,
    include: folders.flatMap((folder) =>
      isSafetyRun ? safety.filter((path) => path.startsWith(`${folder}/`)) : `${folder}/**/*.test.ts`
    ),
    exclude: ["**/node_modules/**", "**/dist/**", ...(isFull || isSafetyRun || isChosen ? [] : longest)],
    setupFiles: ["test/support/seedProperties.ts"],
    environment: "node" as const,
    pool: "forks" as const,
    poolOptions: { forks: { singleFork: alone, isolate: false } },
    testTimeout: testMs,
    hookTimeout: testMs,
    // The default of one second is too short for a busy machine.
    expect: { poll: { timeout: 30_000 } },
    teardownTimeout: 20_000,
    server: { deps: { inline: [/^@effectmq\//, /^effectmq/] } }
  }
})

export default defineConfig({
  test: {
    passWithNoTests: true,
    reporters: ["default", `${root}.ci/RingTimes.mjs`],
    pool: "forks",
    // More than there are cores on a small machine: most tests wait for sockets and timers. No fewer at any time: the pool fails
    // where it ends an idle process while it replaces all of them.
    poolOptions: { forks: { minForks: 3, maxForks: 3, isolate: false } },
    projects: (isChosen ? [...groups, peers].flatMap(apart) : groups).map(project)
  }
})
