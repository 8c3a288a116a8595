/**
 * Recognizes the values of Effect 3, which an application may bring as a library of its own. Effect 4 takes them for plain objects.
 */
import * as Predicate from "effect/Predicate"

const effectKey = Symbol.for("effect/Effect")
const causeKey = Symbol.for("effect/Runtime/FiberFailure/Cause")

/** The property of the global object through which all copies of Effect 3 share their scheduler, their `Random` and other state. */
export const effect3StoreKey = "effect/GlobalValue"

/** `Option`, `Either` and tagged errors of Effect 3 are effects too. */
export const isEffect3 = (value: unknown): boolean => Predicate.hasProperty(value, effectKey)

export const cannotRunEffect3 = "an Effect of Effect 3, which the simulator cannot run. Use () => Effect.runPromise(program)"

const errorsOf = (cause: unknown): ReadonlyArray<unknown> => {
  if (!Predicate.isObject(cause)) return []
  const { _tag, defect, error, left, right } = cause
  return _tag === "Fail" ? [error] : _tag === "Die" ? [defect] : [...errorsOf(left), ...errorsOf(right)]
}

/** The failures and defects inside the error with which Effect 3's `runPromise` rejects. Empty for any other error. */
export const errorsInFiberFailure = (error: Error): ReadonlyArray<unknown> => errorsOf(Reflect.get(error, causeKey))
