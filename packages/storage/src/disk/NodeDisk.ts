/**
 * The disk of this machine, over `node:fs`.
 *
 * A directory's lock is an exclusive SQLite transaction on its file `lock`: a lock of the system, so it ends with the process, holds
 * between containers that share a volume, and is no file that a crash leaves behind. `lock.owner` only says whom to ask.
 */
import * as fs from "node:fs"
import { dirname, join } from "node:path"
import { getBuiltinModule, pid } from "node:process"
import * as Layer from "effect/Layer"
import { Disk, DiskError, type DiskService } from "./Disk.js"
import { withBackground } from "./backgroundCalls.js"
import {
  attempt,
  descriptorOf,
  type OpenFile,
  oldestCall,
  read,
  settle,
  settlePromise,
  sync,
  toDiskError,
  write,
  writev
} from "./nodeCalls.js"
import { isWindows, renamePausesMs, retryWhileBusy, syncDirectory, unlinkPausesMs } from "./systemFiles.js"
import { SqliteError, sqliteCodeOf } from "../sqlite/SqliteError.js"

/** `readdir` would convert all names in one turn of the event loop, which takes 100 ms for 200,000. */
const listLater = async (directory: string): Promise<ReadonlyArray<string>> => {
  const names: Array<string> = []
  try {
    for await (const { name } of await fs.promises.opendir(directory, { bufferSize: 1024 })) names.push(name)
  } catch (cause) {
    throw toDiskError("list", directory, cause)
  }
  return names
}

const lockDirectory = (directory: string): (() => void) => {
  const ownerPath = join(directory, "lock.owner")
  // An import would load SQLite into every broker, also one that keeps everything in memory.
  const { DatabaseSync } = getBuiltinModule("node:sqlite")
  const database = attempt("open the lock of", directory, () => new DatabaseSync(join(directory, "lock")))
  try {
    // A journal file could not be written on a full disk.
    database.exec("PRAGMA journal_mode = MEMORY; PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE")
  } catch (cause) {
    database.close()
    if (sqliteCodeOf(SqliteError.from(cause)) !== "SQLITE_BUSY") throw toDiskError("lock", directory, cause)
    let owner = "another process"
    try {
      const name = fs.readFileSync(ownerPath, "utf8").trim()
      if (name !== "") owner = `process ${name}`
    } catch {
      // The holder is just writing its name; the lock counts, not the name.
    }
    throw new DiskError("ELOCKED", `the directory ${directory} is in use by ${owner}`)
  }
  try {
    attempt("write", ownerPath, () => fs.writeFileSync(ownerPath, `${pid}\n`))
  } catch (error) {
    // A node must start on a full disk, so that an operator can free space.
    if ((error as DiskError).code !== "ENOSPC") throw error
  }
  return () => database.close()
}

const isDirectory = (path: string): boolean => fs.existsSync(path) && fs.statSync(path).isDirectory()

/** Not with `recursive`: that tries for ever where the system says ENOENT though the folder above is there, as below /proc. */
const makeDirectories = (path: string): void => {
  try {
    fs.mkdirSync(path)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    // For the root of a drive, Windows answers EPERM and macOS answers EISDIR.
    if (isDirectory(path)) return
    const above = dirname(path)
    if (code !== "ENOENT" || above === path || fs.existsSync(above)) throw cause
    makeDirectories(above)
    makeDirectories(path)
  }
}

const space: NonNullable<DiskService["space"]> = (directory) => {
  try {
    const { bavail, blocks, bsize } = fs.statfsSync(directory)
    // Some network and FUSE file systems report no size.
    return blocks === 0 ? undefined : { freeBytes: bavail * bsize, totalBytes: blocks * bsize }
  } catch {
    return undefined
  }
}

const flagsOf = (mode: "read" | "write"): number =>
  mode === "read" ? fs.constants.O_RDONLY : fs.constants.O_RDWR | fs.constants.O_CREAT

const fileMode = 0o640

const makeDirectory = (path: string): void => attempt("make the directory", path, () => makeDirectories(path))

const rename = (from: string, to: string): void =>
  attempt("rename", from, () => retryWhileBusy(() => fs.renameSync(from, to), renamePausesMs))

const unlink = (path: string): void => attempt("remove", path, () => retryWhileBusy(() => fs.unlinkSync(path), unlinkPausesMs))

export const make: DiskService = {
  makeDirectory: withBackground(makeDirectory, (path) =>
    settlePromise("make the directory", path, () => fs.promises.mkdir(path)).catch(() => {
      if (!isDirectory(path)) makeDirectory(path)
    })
  ),
  list: (directory) => attempt("list", directory, () => fs.readdirSync(directory)),
  listLater,
  open: withBackground(
    (path, mode): OpenFile => ({ path, descriptor: attempt("open", path, () => fs.openSync(path, flagsOf(mode), fileMode)) }),
    async (path, mode) => ({
      path,
      descriptor: await settle("open", path, (done) => fs.open(path, flagsOf(mode), fileMode, done))
    })
  ),
  close: (file) => attempt("close", file.path, () => fs.closeSync(descriptorOf(file))),
  sizeBytes: (file) => attempt("look at", file.path, () => fs.fstatSync(descriptorOf(file)).size),
  writev,
  write,
  read,
  sync,
  // Windows may hold a file for a moment, and it refuses a rename over a file that a read opens meanwhile.
  rename: isWindows ? rename : withBackground(rename, (from, to) => settle("rename", from, (done) => fs.rename(from, to, done))),
  unlink: isWindows ? unlink : withBackground(unlink, (path) => settle("remove", path, (done) => fs.unlink(path, done))),
  syncDirectory: (path) => settlePromise("sync", path, () => syncDirectory(path)),
  oldestCall,
  lock: lockDirectory,
  freeBytes: (directory) => space(directory)?.freeBytes,
  space,
  truncate: (file, sizeBytes) => attempt("truncate", file.path, () => fs.ftruncateSync(descriptorOf(file), sizeBytes)),
  inodeOf: (path) => attempt("look at", path, () => fs.statSync(path, { bigint: true }).ino),
  isThere: (file) => {
    try {
      const named = fs.statSync(file.path, { bigint: true, throwIfNoEntry: false })
      const open = fs.fstatSync(descriptorOf(file), { bigint: true })
      // On Windows, `stat` and `fstat` can report different devices for one file.
      return named?.ino === open.ino && (isWindows || named.dev === open.dev)
    } catch {
      // It cannot be told now.
      return true
    }
  }
}

export const layer: Layer.Layer<Disk> = Layer.succeed(Disk, make)
