/**
 * Writes a file that must survive a power loss, for a command.
 */
import type * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import { CliFailure, failed } from "../CliFailure.js"

/** It is loaded on demand, because most commands need nothing of the storage package. */
export const durableNames = Effect.promise(() => import("@effectmq/server/backup/DurableNames"))

export const saveFile = (
  path: string,
  content: string | Uint8Array | Stream.Stream<Uint8Array, CliFailure>,
  mode?: number
): Effect.Effect<void, CliFailure, FileSystem.FileSystem> =>
  Effect.mapError(
    Effect.flatMap(durableNames, ({ writeDurably }) => writeDurably(path, content, mode)),
    (error) => (error instanceof CliFailure ? error : failed(`${path} cannot be written: ${error.message}`))
  )
