/**
 * Gets V8's function for garbage collections in the current thread, without a flag on the command line.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"

export type Collector = (options?: { readonly type: "minor" | "major"; readonly flavor?: "last-resort" }) => void

/** Returns undefined if another thread has changed the flag at the same moment. */
export const exposeCollector = (): Collector | undefined => {
  // The process may have been started with the flag, which must then stay set.
  const { gc: given } = globalThis as { gc?: Collector }
  if (given !== undefined) return given
  setFlagsFromString("--expose-gc")
  const exposed = runInNewContext("globalThis.gc") as Collector | undefined
  setFlagsFromString("--no-expose-gc")
  return exposed
}
