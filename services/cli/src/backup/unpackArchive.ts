/**
 * Unpacks the tar archive of a backup.
 */
import { dirname, join } from "node:path"
import { TarReader } from "@effectmq/bytes/Tar"
import { backupNames } from "@effectmq/schemas/admin/Backup"
import type { PlatformError } from "effect/PlatformError"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { type CliFailure, failed } from "../CliFailure.js"

export const unwritable = (path: string) => (error: PlatformError) => failed(`${path} cannot be written: ${error.message}`)

/** Writes the files of an archive below a folder. Answers how many, and their bytes; fails where the archive ends before its end. */
export const unpack = (content: Stream.Stream<Uint8Array, CliFailure>, folder: string, cutOff: CliFailure) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    const reader = new TarReader()
    const unpacked = { files: 0, bytes: 0 }
    let open: { readonly file: FileSystem.File; readonly scope: Scope.Closeable } | undefined
    let last = ""
    let isOver = false
    const closeFile = Effect.suspend(() => {
      const closed = open
      open = undefined
      return closed === undefined ? Effect.void : Effect.ensuring(closed.file.sync, Scope.close(closed.scope, Exit.void))
    })
    const begin = (name: string) =>
      Effect.gen(function* () {
        yield* closeFile
        if (name.startsWith("/") || name.split(/[/\\]/).includes(".."))
          return yield* Effect.fail(failed(`the archive has a file outside its folder: ${name}`))
        const path = join(folder, name)
        yield* files.makeDirectory(dirname(path), { recursive: true, mode: 0o700 })
        const scope = yield* Scope.make()
        open = { file: yield* Scope.provide(files.open(path, { flag: "w", mode: 0o600 }), scope), scope }
        last = name
        unpacked.files++
      })
    const take = (chunk: Uint8Array) =>
      Effect.gen(function* () {
        const parts = yield* Effect.try({ try: () => reader.push(chunk), catch: (error) => failed((error as Error).message) })
        for (const part of parts) {
          if (part.kind === "file") yield* begin(part.entry.path)
          else if (part.kind === "end") isOver = true
          else if (open !== undefined) {
            yield* open.file.writeAll(part.bytes)
            unpacked.bytes += part.bytes.length
          }
        }
      })
    yield* content.pipe(Stream.runForEach(take), Effect.andThen(closeFile), Effect.ensuring(Effect.ignore(closeFile)))
    // Its last file says what the others are.
    if (!isOver || last !== backupNames.contents) yield* Effect.fail(cutOff)
    return unpacked
  }).pipe(Effect.catchTag("PlatformError", (error) => Effect.fail(unwritable(folder)(error))))
