/**
 * Judges an invariant or a goal by its result.
 */
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import type { Condition } from "../Application.js"
import { isEffect3 } from "./effect3.js"
import { isError, isFailedAssertion, messageOf } from "./errors.js"

/**
 * The start of a call of `node:assert` whose name could also be that of a lookup. Vitest rewrites `assert(x)` to
 * `(0,__vi_import_0__.default)(x)`, in which no name is left.
 */
const ambiguousCall =
  /^\(\)\s*=>\s*(\(0,\s*)?(__vi\w+\.default|\w*[aA]ssert\w*\.default|(_\w+\.(default\.)?)?(strict(\.\w+)?|match|throws|doesNot\w+|ifError))\)?\(/

/** Whether the text after an opening parenthesis ends with the parenthesis that closes it. */
const endsWithCall = (rest: string): boolean => {
  const code = rest.replace(/\\.|"(\\.|[^"\\])*"|'(\\.|[^'\\])*'/g, "").trimEnd()
  let depth = 1
  for (let at = 0; at < code.length; at++) {
    if (code[at] === "(") depth++
    else if (code[at] === ")" && --depth === 0) return at === code.length - 1
  }
  return false
}

/**
 * An assertion that holds and a lookup that finds nothing, such as `rows.get(id)?.isPaid`, both give `undefined`. Only the source tells them
 * apart: a function is an assertion if its body is a block that returns no value, or a call of `assert` or `expect`.
 */
const isAssertion = (condition: Condition): boolean => {
  const source = String(condition)
  // Vitest rewrites `assert.equal` to `__vi_import_0__.default.equal`, and Babel rewrites `expect` to `(0, _globals.expect)`.
  if (/^\(\)\s*=>\s*(\(0,\s*)?(_\w+\.(default\.)?)?(assert|expect|ok|equal|\w+Equal)\b[\w.]*\)?\(/.test(source)) return true
  const call = ambiguousCall.exec(source)
  if (call !== null) return endsWithCall(source.slice(call[0].length))
  return /^(\(\)\s*=>|[^(=]*\(\))\s*\{/.test(source) && !/\breturn\b[ \t]*[^;\s}]|\[native code\]/.test(source)
}

/** Why a condition does not hold; undefined if it does. */
export const failureOf = (name: string, condition: Condition): string | undefined => {
  let result: unknown
  try {
    result = condition()
  } catch (error) {
    return isError(error) && isFailedAssertion(error) ? error.message : messageOf(error)
  }
  // Vitest's `resolves` and `rejects` return an object with `then` that is not a Promise.
  if (Predicate.isPromiseLike(result) || Effect.isEffect(result) || isEffect3(result)) {
    if (result instanceof Promise) result.catch(() => {})
    throw new TypeError(`"${name}" is asynchronous. Invariants and goals must return at once; they can read the rows of a table`)
  }
  if (result !== undefined) return result ? undefined : `it returned ${result}`
  return isAssertion(condition) ? undefined : "it returned undefined. If it only asserts, let it end with `return true`"
}
