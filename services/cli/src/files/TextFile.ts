/**
 * The text of a file that is an argument of a command. A file that is not UTF-8 is a usage error.
 */
import { decodeTextFile } from "@effectmq/schemas/decodeTextFile"
import * as Effect from "effect/Effect"
import { type CliFailure, usage } from "../CliFailure.js"

export const textOf = (path: string, bytes: Uint8Array): Effect.Effect<string, CliFailure> =>
  Effect.mapError(Effect.fromResult(decodeTextFile(path, bytes)), (message) => usage(message))
