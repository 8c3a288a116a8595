/**
 * Calls the synchronous members of a part that a user has supplied, so that its failure is logged and cannot end the process.
 */
import * as Effect from "effect/Effect"

export type ReportFailure = (member: string, error: unknown) => void

const logIntervalMs = 10_000

/** Logs each member's failure at most once in an interval, because a broken part may fail for every message. */
export const failureReporter: Effect.Effect<ReportFailure> = Effect.map(Effect.context<never>(), (context) => {
  const loggedAtMsByMember = new Map<string, number>()
  return (member, error) => {
    const nowMs = performance.now()
    if (nowMs < (loggedAtMsByMember.get(member) ?? Number.NEGATIVE_INFINITY) + logIntervalMs) return
    loggedAtMsByMember.set(member, nowMs)
    Effect.runForkWith(context)(Effect.logError(`${member} failed, so the broker refuses what depends on it`, error))
  }
})

const builtIn = new WeakSet<object>()

/** Marks a part that needs no guard. A copy of it is not marked. */
export const asBuiltIn = <Part extends object>(part: Part): Part => {
  builtIn.add(part)
  return part
}

export const isBuiltIn = (part: object): boolean => builtIn.has(part)

/** A promise or an Effect is truthy, so it would count as a permission. */
export const synchronous = <A>(result: A): A => {
  if (typeof result !== "object" || result === null) return result
  if (result instanceof Promise) result.catch(() => undefined)
  if (result instanceof Promise || Effect.isEffect(result)) throw new TypeError("the function must be synchronous")
  return result
}

export class PartGuard {
  hasFailed = false

  constructor(
    private readonly name: string,
    private readonly report: ReportFailure
  ) {}

  /** Returns a function that gives the result of `fallback` where `call` fails. */
  around<Given extends ReadonlyArray<unknown>, A>(
    member: string,
    call: (...given: Given) => A,
    fallback: NoInfer<(...given: Given) => A>
  ): (...given: Given) => A {
    return (...given) => {
      try {
        return this.succeeded(call(...given))
      } catch (error) {
        return this.failed(member, error, fallback(...given))
      }
    }
  }

  succeeded<A>(result: A): A {
    this.hasFailed = false
    return synchronous(result)
  }

  failed<A>(member: string, error: unknown, result: A): A {
    this.hasFailed = true
    this.report(`${this.name}.${member}`, error)
    return result
  }
}

const guardsByPart = new WeakMap<object, PartGuard>()

export const guardedBy = <Part extends object>(guard: PartGuard, part: Part): Part => {
  guardsByPart.set(part, guard)
  return asBuiltIn(part)
}

/** For a wrapper that passes on the answers of `inner`. A second guard would see no failure, because the first one has caught it. */
export const guardedLike = <Part extends object>(inner: object, wrapper: Part): Part => {
  const guard = guardsByPart.get(inner)
  return guard === undefined ? wrapper : guardedBy(guard, wrapper)
}

/** Whether the latest answer of this part stands for a failure. Such a refusal is temporary, so nothing may be discarded because of it. */
export const hasFailed = (part: object): boolean => guardsByPart.get(part)?.hasFailed === true
