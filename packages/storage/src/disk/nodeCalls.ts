/**
 * How `NodeDisk` calls `node:fs`: it translates errors, and it remembers the calls that have not returned yet.
 */
import * as fs from "node:fs"
import { resolve, sep } from "node:path"
import { inThreadPool } from "@effectmq/runtime/scheduler/ThreadPool"
import { type DiskCall, DiskError, type DiskErrorCode, type DiskFile } from "./Disk.js"
import { withBackground } from "./backgroundCalls.js"

export interface OpenFile extends DiskFile {
  readonly descriptor: number
}

export const descriptorOf = (file: DiskFile): number => (file as OpenFile).descriptor

/** These errors end when somebody frees space or closes files. */
const passing: ReadonlySet<string | undefined> = new Set(["ENOSPC", "EDQUOT", "EMFILE", "ENFILE"])

export const toDiskError = (action: string, path: string, cause: unknown): DiskError => {
  const code = (cause as NodeJS.ErrnoException).code
  const known: DiskErrorCode = code === "ENOENT" ? "ENOENT" : passing.has(code) ? "ENOSPC" : "EIO"
  return new DiskError(known, `cannot ${action} ${path}: ${(cause as Error).message}`, cause)
}

export const attempt = <A>(action: string, path: string, run: () => A): A => {
  try {
    return run()
  } catch (cause) {
    throw toDiskError(action, path, cause)
  }
}

/** In the order in which the calls began. */
export const pendingCalls = new Set<DiskCall>()

export const oldestCall = (directory: string): DiskCall | undefined => {
  if (pendingCalls.size === 0) return undefined
  const prefix = `${resolve(directory)}${sep}`
  for (const call of pendingCalls) if (`${resolve(call.path)}${sep}`.startsWith(prefix)) return call
  return undefined
}

export const settle = <A>(
  action: string,
  path: string,
  run: (done: (error: Error | null, value?: A) => void) => void
): Promise<A> =>
  new Promise<A>((resolve, reject) => {
    const call = { action, path }
    pendingCalls.add(call)
    try {
      run((error, value) => {
        pendingCalls.delete(call)
        if (error === null) resolve(value as A)
        else reject(toDiskError(action, path, error))
      })
    } catch (error) {
      pendingCalls.delete(call)
      throw error
    }
  })

export const settlePromise = (action: string, path: string, run: () => Promise<unknown>): Promise<void> =>
  settle(action, path, (done) => void run().then(() => done(null), done))

export const writev = withBackground(
  (file: DiskFile, buffers: ReadonlyArray<Uint8Array>, position: number): number =>
    attempt("write to", file.path, () => fs.writevSync(descriptorOf(file), buffers as Array<Uint8Array>, position)),
  (file, buffers, position) =>
    settle("write to", file.path, (done) => fs.writev(descriptorOf(file), buffers as Array<Uint8Array>, position, done))
)

export const write = (file: DiskFile, buffer: Uint8Array, position: number): Promise<number> =>
  settle("write to", file.path, (done) => fs.write(descriptorOf(file), buffer, 0, buffer.length, position, done))

export const sync = (file: DiskFile): Promise<void> => settle("sync", file.path, (done) => fs.fdatasync(descriptorOf(file), done))

export const read = (file: DiskFile, target: Uint8Array, position: number): Promise<number> =>
  inThreadPool("read", () =>
    settle<number>("read", file.path, (done) => fs.read(descriptorOf(file), target, 0, target.length, position, done))
  )
