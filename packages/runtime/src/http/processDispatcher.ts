/**
 * Finds the HTTP connections that the whole process shares, without loading the package `undici`.
 */
import { runInThisContext } from "node:vm"
import type { Dispatcher } from "undici"

/** All copies of undici 8 in a process share their global dispatcher under this key. */
const key = Symbol.for("undici.globalDispatcher.2")

let host: typeof globalThis | undefined

/**
 * The global dispatcher of Node's own undici. Node makes it a proxy agent under `NODE_USE_ENV_PROXY`, a program may replace it, and the
 * simulator confines it.
 */
export const processDispatcher = (): Dispatcher | undefined => {
  // Jest runs a test in a context with another global object.
  const found: typeof globalThis = (host ??= runInThisContext("globalThis"))
  // Node creates the dispatcher when one of the classes of fetch is first used.
  void found.Response
  return Reflect.get(found, key)
}
