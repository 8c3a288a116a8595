/**
 * Installs a clone's npm packages, and the binary of better-sqlite3 where it is needed.
 */
import { execFile, spawn, spawnSync } from "node:child_process"
import { createHash } from "node:crypto"
import { once } from "node:events"
import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { availableParallelism } from "node:os"
import { dirname, join, relative } from "node:path"
import { fileURLToPath } from "node:url"
import { writeForwarders } from "./releasedPaths.mjs"

export const root = dirname(dirname(fileURLToPath(import.meta.url)))
const modules = join(root, "node_modules")
const stampPath = join(modules, ".effectmq-setup")
const sqlite = join(modules, "better-sqlite3")

export const say = (text) => process.stderr.write(`setup: ${text}\n`)

/** All output goes to stderr: scripts read the name of the tarball from the stdout of `npm pack`. */
export const run = (command, args, options = {}) => spawnSync(command, args, { cwd: root, stdio: ["ignore", 2, 2], ...options })

export const isWindows = process.platform === "win32"

/** The program and the arguments that run npm. On Windows it is a batch file, which only the command interpreter starts. */
export const npm = (...args) => (isWindows ? [process.env.ComSpec ?? "cmd.exe", ["/d", "/c", "npm", ...args]] : ["npm", args])

/** Windows allows symbolic links only to administrators, and junctions to everybody. Other systems ignore the type. */
export const linkFolder = (target, link) => symlinkSync(relative(dirname(link), target), link, "junction")

/** Like `run`, but does not block. Resolves with the exit code. */
export const start = async (command, args) =>
  (await once(spawn(command, args, { cwd: root, stdio: ["ignore", 2, 2] }), "exit"))[0]

/** Each of the compiler's checkers instantiates Effect's types for itself. More than one saves time only where cores would be idle. */
const checkers = availableParallelism() <= 4 ? ["--checkers", "1"] : []

/** Resolves with whether the sources have compiled. */
export const compile = async () => {
  const code = await start(process.execPath, [join(modules, "typescript", "bin", "tsc"), "-b", ...checkers])
  if (code === 0) writeForwarders()
  return code === 0
}

/** One hash over everything that decides what npm installs. */
const dependenciesHash = () => {
  const hash = createHash("sha256").update(process.version)
  const below = (folder) =>
    existsSync(join(root, folder)) ? readdirSync(join(root, folder)).map((name) => `${folder}/${name}`) : []
  const folders = [".", "schemas", "test", ...below("packages"), ...below("services")]
  for (const file of ["package-lock.json", ...folders.map((folder) => `${folder}/package.json`)]) {
    const path = join(root, file)
    if (existsSync(path)) hash.update(file).update(readFileSync(path))
  }
  return hash.digest("hex")
}

export const installPackages = () => {
  const stamp = existsSync(stampPath) ? readFileSync(stampPath, "utf8") : ""
  // A plain `npm install` removes the SQLite driver where it cannot build it, and the bundle needs its code.
  if (stamp === dependenciesHash() && existsSync(sqlite)) return
  say("installing npm packages, which takes a minute the first time")
  // Not `npm ci`: it fails where optional packages of other platforms cannot be had. Nothing is saved: versions of npm differ in
  // what they write to a lock file, and who starts a broker wants a clean tree.
  const options = ["--ignore-scripts", "--no-save", "--no-audit", "--no-fund", "--loglevel=error"]
  // The npm that runs this script passes its own options on.
  const overrides = ["--include=dev", "--include=optional", "--no-dry-run", "--no-global"]
  if (run(...npm("install", ...options, ...overrides)).status !== 0) {
    say("npm install failed")
    process.exit(1)
  }
  writeFileSync(stampPath, dependenciesHash())
}

const succeeds = (script) => run(process.execPath, ["-e", script], { stdio: "ignore" }).status === 0

const sqliteLoads = () => succeeds('require("better-sqlite3")(":memory:")')

export const hasPrebuiltSqlite = () =>
  ["@photostructure/sqlite", "node:sqlite"].some((name) => succeeds(`new (require("${name}").DatabaseSync)(":memory:")`))

/** Downloads the binary of better-sqlite3, or compiles it. A failure is remembered, so that it does not delay every start. */
export const buildSqlite = async () => {
  const failurePath = join(modules, `.better-sqlite3-${process.version}.log`)
  if (existsSync(failurePath) || sqliteLoads()) return
  run(process.execPath, [join(modules, "prebuild-install", "bin.js")], { cwd: sqlite, stdio: "ignore", timeout: 15_000 })
  if (sqliteLoads()) return
  say("compiling SQLite, which takes a minute or two, once")
  // node-gyp downloads Node's headers unless it is shown those beside the program.
  const prefix = dirname(dirname(process.execPath))
  const headers = existsSync(join(prefix, "include", "node", "node.h")) ? { npm_config_nodedir: prefix } : {}
  // -O1 compiles much faster, and the stores wait for the disk, not for SQLite.
  const env = { JOBS: "2", CFLAGS: "-O1", ...headers, ...process.env }
  const error = await new Promise((resolve) =>
    execFile(...npm("run", "build-release"), { cwd: sqlite, env, timeout: 600_000 }, resolve)
  )
  if (sqliteLoads() || error?.signal === "SIGINT") return
  // The error's message includes the compiler's output.
  writeFileSync(failurePath, `${error ?? "the compiled binary does not load"}`)
  say("better-sqlite3 did not compile. It needs g++, make, python3 and Node's headers.")
  say(`the reason is in ${failurePath}; delete that file to try again`)
}
