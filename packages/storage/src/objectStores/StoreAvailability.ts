/**
 * A circuit breaker for the reads of an object store. Opening, listing and reading a shard all begin with one, and their callers hold
 * locks and requests that shards of other engines need too. Writes are not guarded: they wait for the store.
 *
 * While the store is down a read starts a probe, one at a time, and fails unless that succeeds at once.
 */
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { ObjectStoreError, type ObjectStoreService } from "../ObjectStore.js"

/** A read that takes longer makes a probe tell a large object from a store that hangs. */
const suspectAfterMs = 1000
/** A store that has not answered a probe by then is down. */
const answerMsMax = 5000
/** How long reads wait for the probe of a store that is down. */
const graceMs = 500

interface Probe {
  readonly startedAtMs: number
  readonly outcome: Deferred.Deferred<void, ObjectStoreError>
}

export const isOutage = ({ reason }: ObjectStoreError): boolean => reason === "unreachable" || reason === "throttled"

export class StoreAvailability {
  readonly store: ObjectStoreService
  private fault: ObjectStoreError | undefined
  private probe: Probe | undefined

  constructor(
    private readonly inner: ObjectStoreService,
    private readonly scope: Scope,
    /** Serves as the probe until it has succeeded once. */
    private firstCheck?: Effect.Effect<void, ObjectStoreError> | undefined
  ) {
    this.store = {
      put: (key, bytes, condition) => inner.put(key, bytes, condition),
      putLarge: (key, source) => inner.putLarge(key, source),
      deleteMany: (keys) => inner.deleteMany(keys),
      get: (key, range) => this.guarded(inner.get(key, range)),
      head: (key) => this.guarded(inner.head(key)),
      list: (prefix, options) => this.guarded(inner.list(prefix, options))
    }
  }

  /** Waits until `waitMs` after the probe's start. The probe goes on after that, so that a slow store is found too. */
  check(waitMs = answerMsMax): Effect.Effect<void, ObjectStoreError> {
    const late = () => (this.fault ??= new ObjectStoreError({ reason: "unreachable", message: `no answer within ${waitMs} ms` }))
    return Effect.gen({ self: this }, function* () {
      const nowMs = yield* Clock.currentTimeMillis
      const { outcome, startedAtMs } = yield* Effect.uninterruptible(Effect.suspend(() => this.runningProbe(nowMs)))
      const duration = Math.min(waitMs, startedAtMs + waitMs - nowMs)
      yield* Effect.timeoutOrElse(Effect.interruptible(Deferred.await(outcome)), { duration, orElse: () => Effect.fail(late()) })
    })
  }

  private runningProbe(startedAtMs: number): Effect.Effect<Probe> {
    if (this.probe !== undefined) return Effect.succeed(this.probe)
    const probe: Probe = { startedAtMs, outcome: Deferred.makeUnsafe() }
    this.probe = probe
    const read = Effect.catchIf(
      this.inner.get("check/probe", { start: 0, end: 1 }),
      (error) => !isOutage(error),
      () => Effect.void
    )
    const settle = (fault: ObjectStoreError | undefined) => {
      this.fault = fault
      this.probe = undefined
      if (fault === undefined) this.firstCheck = undefined
      Deferred.doneUnsafe(probe.outcome, fault === undefined ? Effect.void : Effect.fail(fault))
    }
    return Effect.match(this.firstCheck ?? read, { onFailure: settle, onSuccess: () => settle(undefined) }).pipe(
      Effect.interruptible,
      Effect.forkIn(this.scope),
      Effect.as(probe)
    )
  }

  private guarded<A>(read: Effect.Effect<A, ObjectStoreError>): Effect.Effect<A, ObjectStoreError> {
    const watch = Effect.forever(Effect.delay(this.check(), suspectAfterMs))
    const watched = Effect.tapError(Effect.raceFirst(Effect.interruptible(read), Effect.interruptible(watch)), (error) =>
      Effect.sync(() => {
        if (isOutage(error)) this.fault = error
      })
    )
    return Effect.suspend(() => (this.fault === undefined ? watched : Effect.andThen(this.check(graceMs), watched)))
  }
}
