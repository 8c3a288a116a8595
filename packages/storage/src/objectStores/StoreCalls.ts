/**
 * Calls of the object store as promises, for code that is no effects. All of them end when the engine does.
 */
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import { ObjectStoreError, type ObjectStoreErrorReason, type ObjectStoreService } from "../ObjectStore.js"
import { OffsetOutOfRange, StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"

export const closedError = () => definiteError({ reason: "closed", message: "the storage engine was closed" })

const errorOf = (cause: Cause.Cause<unknown>): unknown => {
  const failure = Cause.findErrorOption(cause)
  if (Option.isSome(failure)) return failure.value
  return Cause.hasInterruptsOnly(cause) ? closedError() : Cause.squash(cause)
}

export class StoreCalls {
  private readonly fibers = new Set<Fiber.Fiber<unknown, unknown>>()
  private readonly fork: <A, E>(effect: Effect.Effect<A, E>) => Fiber.Fiber<A, E>
  /** The budget of the node that makes the calls. */
  readonly budget: Budget
  isStopped = false

  constructor(
    readonly store: ObjectStoreService,
    services: Context.Context<never>
  ) {
    this.fork = Effect.runForkWith(services)
    this.budget = Context.get(services, MemoryBudget)
  }

  /** Rejects with the error of the effect itself. */
  run<A, E>(effect: Effect.Effect<A, E>): Promise<A> {
    if (this.isStopped) return Promise.reject(closedError())
    return new Promise((resolve, reject) => {
      const fiber = this.fork(effect)
      this.fibers.add(fiber)
      fiber.addObserver((exit) => {
        this.fibers.delete(fiber)
        if (Exit.isSuccess(exit)) resolve(exit.value)
        else reject(errorOf(exit.cause))
      })
    })
  }

  sleep(ms: number): Promise<void> {
    return this.run(Effect.sleep(ms))
  }

  /** Says something in the log. */
  tell(effect: Effect.Effect<void>): void {
    this.fork(effect)
  }

  /** Whatever still runs rejects with `closed`. */
  stop(): void {
    this.isStopped = true
    for (const fiber of this.fibers) fiber.interruptUnsafe()
  }
}

export const hasReason = (error: unknown, reason: ObjectStoreErrorReason): boolean =>
  error instanceof ObjectStoreError && error.reason === reason

/** Whether an object is missing or corrupt. Trying again does not help then. */
export const isDamage = (error: unknown): boolean =>
  hasReason(error, "absent") || (error instanceof StorageError && error.reason === "corrupt")

/** Whether a request or an object has failed, which may concern only one shard. A bug and the closing of the engine concern all. */
export const isStoreFailure = (error: unknown): boolean =>
  error instanceof ObjectStoreError || (error instanceof StorageError && error.reason !== "closed")

/** Anything but an error of the object store or the port is a bug, and is thrown on. */
export const toStorageError = (action: string, cause: unknown): StorageError => {
  if (cause instanceof StorageError) return cause
  if (!(cause instanceof ObjectStoreError)) throw cause
  return definiteError({ reason: "io", message: `${action}: ${cause.message}`, cause })
}

/** The same for reads, which can also fail for the offset. */
export const toReadError = (cause: unknown): StorageError | OffsetOutOfRange =>
  cause instanceof OffsetOutOfRange ? cause : toStorageError("reading", cause)
