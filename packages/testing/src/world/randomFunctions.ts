/**
 * Replaces the random functions of `node:crypto` and Web Crypto, once and for good, by functions that forward each call to the running
 * simulation, or to Node while there is none. A library such as uuid keeps these functions when it is imported, and would otherwise
 * ignore the seed.
 *
 * This module must not import `node:crypto`, because Jest copies the named exports of a built-in module when it is first imported.
 */
import { createRequire, syncBuiltinESMExports } from "node:module"

const nodeNames = ["randomBytes", "randomUUID", "randomUUIDv7", "randomInt", "randomFillSync"] as const
const webNames = ["getRandomValues", "randomUUID"] as const

export const randomFunctionNames = [...new Set([...nodeNames, ...webNames])]
export type RandomFunctionName = (typeof randomFunctionNames)[number]

type RandomFunction = (...values: Array<never>) => unknown

export interface RandomForwarding {
  simulated: Readonly<Record<RandomFunctionName, RandomFunction>> | undefined
}

/** A process may load several copies of this module, as Jest does for each test file. */
const installed = Symbol.for("@effectmq/testing/randomFunctions")

const forward = (target: object, names: ReadonlyArray<RandomFunctionName>, forwarding: RandomForwarding): void => {
  if (installed in target) return
  for (const name of names) {
    const value = new Proxy<RandomFunction>(Reflect.get(target, name), {
      apply: (original, self, values) => Reflect.apply(forwarding.simulated?.[name] ?? original, self, values)
    })
    Object.defineProperty(target, name, { value, writable: true, configurable: true })
  }
  Object.defineProperty(target, installed, { value: forwarding })
}

export const forwardRandomFunctions = (): RandomForwarding => {
  const crypto = createRequire(import.meta.url)("node:crypto")
  const forwarding: RandomForwarding = crypto[installed] ?? { simulated: undefined }
  forward(crypto, nodeNames, forwarding)
  forward(globalThis.crypto, webNames, forwarding)
  syncBuiltinESMExports()
  return forwarding
}
