/**
 * The disk of this machine, over `node:fs`.
 *
 * A directory's lock is an exclusive SQLite transaction on its file `lock`: a lock of the system, so it ends with the process, holds
 * between containers that share a volume, and is no file that a crash leaves behind. `lock.owner` only says whom to ask.
 */
import * as fs from "node:fs"
import { dirname, join } from "node:path"
import { pid } from "node:process"
import * as Layer from "effect/Layer"
import { Disk, DiskError, type DiskErrorCode, type DiskFile, type DiskService } from "./disk/Disk.js"
import { hasBetterSqlite, openBetterSqlite, openPrebuilt } from "./sqlite/internal/SqliteLibraries.js"
import { isWindows, renamePausesMs, retryWhileBusy, syncDirectory, unlinkPausesMs } from "./disk/internal/systemFiles.js"
import { SqliteFile } from "./sqlite/SqliteClient.js"

interface OpenFile extends DiskFile {
  readonly descriptor: number
}

/** What is over once somebody makes room, or closes files. */
const passing: ReadonlySet<string | undefined> = new Set(["ENOSPC", "EDQUOT", "EMFILE", "ENFILE"])

const toDiskError = (action: string, path: string, cause: unknown): DiskError => {
  const code = (cause as NodeJS.ErrnoException).code
  const known: DiskErrorCode = code === "ENOENT" ? "ENOENT" : passing.has(code) ? "ENOSPC" : "EIO"
  return new DiskError(known, `cannot ${action} ${path}: ${(cause as Error).message}`, cause)
}

const attempt = <A>(action: string, path: string, run: () => A): A => {
  try {
    return run()
  } catch (cause) {
    throw toDiskError(action, path, cause)
  }
}

const settle = <A>(action: string, path: string, run: (done: (error: Error | null, value?: A) => void) => void): Promise<A> =>
  new Promise<A>((resolve, reject) =>
    run((error, value) => (error === null ? resolve(value as A) : reject(toDiskError(action, path, error))))
  )

const descriptorOf = (file: DiskFile): number => (file as OpenFile).descriptor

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
  const database = attempt(
    "open the lock of",
    directory,
    () => new SqliteFile(join(directory, "lock"), hasBetterSqlite() ? openBetterSqlite : openPrebuilt)
  )
  try {
    // A journal file could not be written on a full disk.
    database.run("PRAGMA journal_mode = MEMORY; PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE")
  } catch (cause) {
    database.close()
    if (!String((cause as { code?: unknown }).code).startsWith("SQLITE_BUSY")) throw toDiskError("lock", directory, cause)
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

/** Not with `recursive`: that tries for ever where the system says ENOENT though the folder above is there, as below /proc. */
const makeDirectories = (path: string): void => {
  try {
    fs.mkdirSync(path)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    // For the root of a drive, Windows answers EPERM and macOS answers EISDIR.
    if (fs.existsSync(path) && fs.statSync(path).isDirectory()) return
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

export const make: DiskService = {
  makeDirectory: (path) => attempt("make the directory", path, () => makeDirectories(path)),
  list: (directory) => attempt("list", directory, () => fs.readdirSync(directory)),
  listLater,
  open: (path, mode) => {
    const flags = mode === "read" ? fs.constants.O_RDONLY : fs.constants.O_RDWR | fs.constants.O_CREAT
    const file: OpenFile = { path, descriptor: attempt("open", path, () => fs.openSync(path, flags, 0o640)) }
    return file
  },
  close: (file) => attempt("close", file.path, () => fs.closeSync(descriptorOf(file))),
  sizeBytes: (file) => attempt("look at", file.path, () => fs.fstatSync(descriptorOf(file)).size),
  writev: (file, buffers, position) =>
    attempt("write to", file.path, () => fs.writevSync(descriptorOf(file), buffers as Array<Uint8Array>, position)),
  write: (file, buffer, position) =>
    settle("write to", file.path, (done) => fs.write(descriptorOf(file), buffer, 0, buffer.length, position, done)),
  read: (file, target, position) =>
    settle("read", file.path, (done) => fs.read(descriptorOf(file), target, 0, target.length, position, done)),
  sync: (file) => settle("sync", file.path, (done) => fs.fdatasync(descriptorOf(file), done)),
  rename: (from, to) => attempt("rename", from, () => retryWhileBusy(() => fs.renameSync(from, to), renamePausesMs)),
  unlink: (path) => attempt("remove", path, () => retryWhileBusy(() => fs.unlinkSync(path), unlinkPausesMs)),
  syncDirectory: (path) => syncDirectory(path).catch((cause) => Promise.reject(toDiskError("sync", path, cause))),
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
