/**
 * Makes the files that a command writes, and their names, survive a power loss.
 */
import { dirname, join, resolve } from "node:path"
import process from "node:process"
import type { PlatformError } from "effect/PlatformError"
import * as FileSystem from "effect/FileSystem"
import type { DiskError } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"

/** Network shares often cannot sync a directory, and a user may have the right to write a directory without the right to open it. */
const unsupportedCodes: ReadonlySet<string | undefined> = new Set(["EINVAL", "ENOTSUP", "ENOSYS", "EACCES"])
/** A rename cannot replace a mounted file, or another user's file in a folder such as `/tmp`. */
const irreplaceableCodes: ReadonlySet<string | undefined> = new Set(["EBUSY", "EPERM"])

const codeOf = ({ cause }: DiskError): string | undefined => (cause as NodeJS.ErrnoException | undefined)?.code

export const syncFolder = (folder: string): Effect.Effect<void, DiskError> =>
  Effect.catchIf(
    Effect.tryPromise({ try: () => NodeDisk.make.syncDirectory(folder), catch: (error) => error as DiskError }),
    (error) => unsupportedCodes.has(codeOf(error)),
    () => Effect.void
  )

/** Syncs `root` and every folder between it and the files, whose paths are relative to it. */
export const syncFoldersOf = (root: string, paths: ReadonlyArray<string>): Effect.Effect<void, DiskError> => {
  const folders = new Set(["."])
  for (const path of paths) for (let folder = dirname(path); !folders.has(folder); folder = dirname(folder)) folders.add(folder)
  return Effect.forEach(folders, (folder) => syncFolder(join(root, folder)), { discard: true })
}

/** On Windows, the rename waits briefly for a program that has one of the files open. */
export const renameDurably = (from: string, to: string): Effect.Effect<void, DiskError> =>
  Effect.andThen(
    Effect.try({ try: () => NodeDisk.make.rename(from, to), catch: (error) => error as DiskError }),
    syncFolder(dirname(to))
  )

/** Creates the folder and its missing parents, and syncs the name of each new one. */
export const makeFolderDurably = (folder: string): Effect.Effect<void, DiskError | PlatformError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const parent = dirname(resolve(folder))
    if (parent === resolve(folder) || (yield* files.exists(folder))) return
    yield* makeFolderDurably(parent)
    yield* files.makeDirectory(folder, { recursive: true, mode: 0o700 })
    yield* syncFolder(parent)
  })

const writeTo = <E>(file: FileSystem.File, content: Stream.Stream<Uint8Array, E>) =>
  Stream.runForEach(content, (bytes) => (bytes.length === 0 ? Effect.void : file.writeAll(bytes)))

/**
 * Writes a file that must survive. An earlier file of that name stays whole until the new one is complete, and passes on its mode and owner.
 * A new file gets `mode`.
 *
 * A target that cannot be replaced is written in place: a pipe, a device, a mounted file, or a file in a read-only folder.
 */
export const writeDurably = <E = never>(
  path: string,
  given: string | Uint8Array | Stream.Stream<Uint8Array, E>,
  mode = 0o600
): Effect.Effect<void, E | DiskError | PlatformError, FileSystem.FileSystem> =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const content = typeof given === "string" || given instanceof Uint8Array ? Stream.make(Buffer.from(given)) : given
    const writeInPlace = <F>(bytes: Stream.Stream<Uint8Array, F>) =>
      Effect.gen(function* () {
        // Effect writes at explicit positions, which a pipe refuses, unless the file was opened for appending.
        const file = yield* files.open(path, { flag: "a", mode })
        const isRegular = (yield* file.stat).type === "File"
        if (isRegular) yield* file.truncate()
        yield* writeTo(file, bytes)
        if (isRegular) yield* file.sync
      }).pipe(Effect.scoped)

    const earlier = Option.getOrUndefined(yield* Effect.option(files.stat(path)))
    const isLink = yield* Effect.isSuccess(files.readLink(path))
    const target = isLink ? Option.getOrUndefined(yield* Effect.option(files.realPath(path))) : path
    if (target === undefined || (earlier !== undefined && earlier.type !== "File")) return yield* writeInPlace(content)

    const draft = `${target}.${process.pid}.partial`
    const removeDraft = Effect.ignore(files.remove(draft))
    yield* Effect.acquireRelease(removeDraft, () => removeDraft)
    const isDrafted = yield* Effect.gen(function* () {
      const opened = yield* Effect.result(files.open(draft, { flag: "wx", mode: earlier === undefined ? mode : 0o600 }))
      if (opened._tag === "Failure") {
        const isFolderReadOnly =
          earlier !== undefined && !(yield* Effect.isSuccess(files.access(dirname(target), { writable: true })))
        return isFolderReadOnly ? false : yield* opened.failure
      }
      if (earlier !== undefined) {
        const [uid, gid] = [earlier.uid, earlier.gid].map(Option.getOrElse(() => -1))
        // Only root may give a file away, and some file systems have neither owners nor modes.
        yield* Effect.ignore(files.chown(draft, uid, gid))
        yield* Effect.ignore(files.chmod(draft, earlier.mode & 0o777))
      }
      yield* writeTo(opened.success, content)
      yield* opened.success.sync
      return true
    }).pipe(Effect.scoped)
    if (!isDrafted) return yield* writeInPlace(content)
    yield* Effect.catchIf(
      renameDurably(draft, target),
      (error) => earlier !== undefined && irreplaceableCodes.has(codeOf(error)),
      () => writeInPlace(files.stream(draft))
    )
  }).pipe(Effect.scoped)
