/**
 * Why a node did not start, in words for the one who started it.
 */
import { StorageError } from "@effectmq/storage/StorageError"
import * as Data from "effect/Data"

export class StartError extends Data.TaggedError("StartError")<{
  readonly message: string
  readonly cause?: unknown
}> {}

/** What to type, where the failure names a setting or nothing at all. */
const advice = (error: { readonly message: string }): string => {
  if (error instanceof StorageError && error.reason === "locked") {
    return ". Stop that broker first, or start this one with a --data-dir and ports of its own."
  }
  const setting = / (\S+\.port) chooses another$/.exec(error.message)?.[1]
  if (setting === undefined) return ""
  return `: effectmq start ${setting === "mqtt.tcp.port" ? "--port " : `--set ${setting}=`}NUMBER`
}

/** Whatever a part failed with, as a sentence with what can be done about it. */
export const startErrorOf = (error: { readonly message: string }): StartError =>
  new StartError({ message: `${error.message}${advice(error)}`, cause: error })
