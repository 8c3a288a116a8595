/**
 * A connection's share of the node: work per turn of the event loop, and memory. The README of this package shows how a protocol uses it.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { MemoryAccount, AccountPool } from "./AccountPool.js"

/** One unit is the cheapest step that a client can multiply, such as one delivery in memory: about a quarter of a microsecond. */
export const workUnitsPerTurn = 65_536

export { indirectWork } from "@effectmq/metrics/core/IndirectWork"

export interface ConnectionBudget {
  /** Counts work that the connection has caused. True if its turn is over: stop at the next safe point and `yield`. */
  charge(units: number): boolean
  /**
   * Calls `resume` in a later turn, with a new budget. Until then the handler gets no `onData`, and does not hear that the peer has ended.
   * `resume` is also called if the broker has closed the connection meanwhile.
   */
  yield(resume: () => void): void
  /** Holds back `onData` and the peer's end as `yield` does, until the returned function is called or the broker closes the connection. */
  holdInput(): () => void
  /**
   * Ends `holdInput` with a call of `resume`, which comes before the held input. The call is made at once if the turn has room, and otherwise
   * as by `yield`. No handler may be running.
   */
  resumeHeld(resume: () => void): void

  /** Memory is shared between tenants first. Set at login; empty before. */
  tenant: string
  /** The budget of the node, from which a protocol takes its allowances. */
  readonly node: Budget
  /** The connection's account with the node's memory budget. It closes with the connection. */
  readonly memory: MemoryAccount
  /** Opens a further account that also counts against a protocol's own limit. Call it once per connection. */
  memoryWithin(limit: AccountPool): MemoryAccount
  /** Gives back bytes that were taken from `memory` for an answer, as the peer reads it. Call it after writing the answer. */
  giveWhenSent(bytes: number): void
  /**
   * Calls `task` once the connection no longer looks at anything that was written to it, so that shared payloads can be reused.
   * The task is dropped if the connection closes first, or if another task is given first. It is also dropped if `writtenTo` only wraps the
   * connection of this budget, because a wrapper may still hold the payloads.
   */
  afterSent(writtenTo: object, task: () => void): void
}

/**
 * Like `budget.yield`, but resumes once the promise has resolved. That may be in the same turn, so requests that hardly wait still share
 * their writes. The promise must not reject.
 */
export const yieldUntil = <A>(budget: ConnectionBudget, promise: Promise<A>, resume: (value: A) => void): void => {
  budget.holdInput()
  void promise.then((value) => budget.resumeHeld(() => resume(value)))
}
