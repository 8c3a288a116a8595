/**
 * The synchronous calls of the `Disk` port that change a directory, run off the main thread. They block while a file system is frozen or
 * its journal is busy, and so does opening an existing file for writing.
 *
 * The background variant belongs to the function and not to the disk. So a disk that wraps `NodeDisk` and replaces a call still gets that call.
 */
const variantsByCall = new WeakMap<object, unknown>()

/** Returns `call`, for which `variant` is used wherever the caller can wait. */
export const withBackground = <Arguments extends Array<unknown>, Result>(
  call: (...values: Arguments) => Result,
  variant: (...values: Arguments) => Promise<Result>
): ((...values: Arguments) => Result) => {
  variantsByCall.set(call, variant)
  return call
}

export const backgroundOf = <Arguments extends Array<unknown>, Result>(
  call: (...values: Arguments) => Result
): ((...values: Arguments) => Promise<Result>) | undefined =>
  variantsByCall.get(call) as ((...values: Arguments) => Promise<Result>) | undefined

type Mode = "read" | "write"

export const openLater = async <File>(disk: { open(path: string, mode: Mode): File }, path: string, mode: Mode): Promise<File> =>
  backgroundOf(disk.open)?.(path, mode) ?? disk.open(path, mode)

export const renameLater = async (disk: { rename(from: string, to: string): void }, from: string, to: string): Promise<void> =>
  backgroundOf(disk.rename)?.(from, to) ?? disk.rename(from, to)

export const unlinkLater = async (disk: { unlink(path: string): void }, path: string): Promise<void> =>
  backgroundOf(disk.unlink)?.(path) ?? disk.unlink(path)

export const makeDirectoryLater = async (disk: { makeDirectory(path: string): void }, path: string): Promise<void> =>
  backgroundOf(disk.makeDirectory)?.(path) ?? disk.makeDirectory(path)
