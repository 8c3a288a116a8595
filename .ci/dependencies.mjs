/**
 * Installs a clone's npm packages, and compiles its sources.
 */
import { spawn, spawnSync } from "node:child_process"
import { createHash } from "node:crypto"
import { once } from "node:events"
import { existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { availableParallelism } from "node:os"
import { dirname, join, relative } from "node:path"
import { fileURLToPath } from "node:url"

export const root = dirname(dirname(fileURLToPath(import.meta.url)))
const modules = join(root, "node_modules")
const stampPath = join(modules, ".effectmq-setup")

export const say = (text) => process.stderr.write(`setup: ${text}\n`)

/** All output goes to stderr: scripts read the name of the tarball from the stdout of `npm pack`. */
export const run = (command, args, options = {}) => spawnSync(command, args, { cwd: root, stdio: ["ignore", 2, 2], ...options })

const isWindows = process.platform === "win32"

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
export const compile = async () =>
  (await start(process.execPath, [join(modules, "typescript", "bin", "tsc"), "-b", ...checkers])) === 0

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
  if (stamp === dependenciesHash()) return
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
