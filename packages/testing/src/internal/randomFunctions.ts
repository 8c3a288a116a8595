/**
 * Replaces the random functions of `node:crypto`, once and for good, by functions that forward each call to the running simulation, or to
 * Node while there is none. A library such as uuid keeps these functions when it is imported, and would otherwise ignore the seed.
 *
 * This module must not import `node:crypto`, because Jest copies the named exports of a built-in module when it is first imported.
 */
import { createRequire, syncBuiltinESMExports } from "node:module"

const names = ["randomBytes", "randomUUID", "randomInt", "randomFillSync"] as const

export interface RandomForwarding {
  simulated: Readonly<Record<(typeof names)[number], (...values: Array<never>) => unknown>> | undefined
}

/** A process may load several copies of this module, as Jest does for each test file. */
const installed = Symbol.for("@effectmq/testing/randomFunctions")

export const forwardRandomFunctions = (): RandomForwarding => {
  const crypto = createRequire(import.meta.url)("node:crypto")
  if (installed in crypto) return crypto[installed]
  const forwarding: RandomForwarding = { simulated: undefined }
  for (const name of names) {
    crypto[name] = new Proxy(crypto[name], {
      apply: (original, self, values) => Reflect.apply(forwarding.simulated?.[name] ?? original, self, values)
    })
  }
  Object.defineProperty(crypto, installed, { value: forwarding })
  syncBuiltinESMExports()
  return forwarding
}
