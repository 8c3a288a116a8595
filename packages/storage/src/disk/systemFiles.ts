/**
 * The file operations whose rules differ between Windows and the other systems.
 */
import * as fs from "node:fs"
import { emitWarning, platform } from "node:process"
import { promisify } from "node:util"

export const isWindows = platform === "win32"

const hasCode = (error: unknown, ...codes: ReadonlyArray<string>): boolean =>
  codes.includes(String((error as NodeJS.ErrnoException).code))

const syncAndClose = (descriptor: number): Promise<void> =>
  promisify(fs.fsync)(descriptor).finally(() => fs.closeSync(descriptor))

let hasWarned = false

/**
 * Windows flushes only a handle that may write, and answers EPERM for any other. A file system that refuses both kinds of handle cannot
 * sync a directory at all, and the call then succeeds with one warning. An error of the device is always reported.
 */
export const syncDirectory = async (path: string): Promise<void> => {
  const readable = fs.openSync(path, fs.constants.O_RDONLY)
  try {
    return await syncAndClose(readable)
  } catch (error) {
    if (!hasCode(error, "EPERM")) throw error
  }
  try {
    await syncAndClose(fs.openSync(path, fs.constants.O_RDWR))
  } catch (error) {
    if (!hasCode(error, "EPERM", "EISDIR", "EINVAL", "ENOTSUP")) throw error
    if (!hasWarned) emitWarning(`the file system of ${path} cannot sync directories, so a power loss can lose acknowledged data`)
    hasWarned = true
  }
}

/** The pauses block the event loop. Files are deleted in large numbers, so a deletion gives up sooner. */
export const renamePausesMs = isWindows ? [1, 4, 15, 30, 50, 100, 100, 200] : []
export const unlinkPausesMs = renamePausesMs.slice(0, 4)

/** Windows refuses to rename or delete a file while a virus scanner or an indexer has it open, which usually lasts milliseconds. */
export const retryWhileBusy = (change: () => void, pausesMs: ReadonlyArray<number>): void => {
  for (const pauseMs of pausesMs) {
    try {
      return change()
    } catch (error) {
      if (!hasCode(error, "EPERM", "EBUSY", "EACCES")) throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs)
    }
  }
  change()
}
