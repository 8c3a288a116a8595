/**
 * Leader election: runs an effect while this operator holds the namespace's Lease, and interrupts it before another may take that.
 */
import * as Clock from "effect/Clock"
import * as DateTime from "effect/DateTime"
import * as Effect from "effect/Effect"
import { type Lease, leaseSeconds, mayTake, type Sighting, sighted } from "./core/Lease.js"
import { Kubernetes } from "./clients/Kubernetes.js"

const name = "effectmq-operator"
const renewMs = 2000
/** With `renewMs` well below `leaseSeconds`. */
const renewDeadlineMs = 8000

const steadyMs = Effect.map(Clock.currentTimeNanos, (nanos) => Number(nanos / 1_000_000n))

export const whileLeading = <R>(
  identity: string,
  work: Effect.Effect<unknown, never, R>
): Effect.Effect<never, never, R | Kubernetes> =>
  Effect.gen(function* () {
    const kubernetes = yield* Kubernetes
    const read = kubernetes.get<Lease>("Lease", name)
    const write = (lease: Lease | undefined, holderIdentity: string) =>
      Effect.flatMap(DateTime.now, (now) => {
        const spec = {
          holderIdentity,
          leaseDurationSeconds: leaseSeconds,
          renewTime: DateTime.formatIso(now).replace("Z", "000Z")
        }
        return kubernetes.save({ kind: "Lease", metadata: { name, resourceVersion: lease?.metadata.resourceVersion }, spec })
      })

    let sighting: Sighting | undefined
    /** undefined: it is not known. */
    const attempt = Effect.gen(function* () {
      const lease = yield* read
      const nowMs = yield* steadyMs
      sighting = sighted(sighting, lease, nowMs)
      return mayTake(lease, sighting, identity, nowMs) && (yield* Effect.as(write(lease, identity), true))
    }).pipe(
      Effect.catch(({ message, status }) => Effect.as(status === 409 ? Effect.void : Effect.logWarning(message), undefined))
    )
    const attemptUntil = (isEnough: (isHeld: boolean | undefined) => boolean): Effect.Effect<boolean | undefined> =>
      Effect.gen(function* () {
        for (;;) {
          const isHeld = yield* attempt
          if (isEnough(isHeld)) return isHeld
          yield* Effect.sleep(renewMs)
        }
      })

    const renew = Effect.timeoutOrElse(
      attemptUntil((isHeld) => isHeld !== undefined),
      { duration: renewDeadlineMs, orElse: () => Effect.succeed(false) }
    )
    const untilLost = Effect.repeat(Effect.delay(renew, renewMs), { while: (isHeld) => isHeld === true })
    const release = read.pipe(
      Effect.flatMap((lease) => (lease?.spec.holderIdentity === identity ? write(lease, "") : Effect.void)),
      // An interrupted renewal may still be applied between the read and the write.
      Effect.retry({ while: ({ status }) => status === 409, times: 1 }),
      Effect.catch(({ message }) => Effect.logWarning(`the lease was not released: ${message}`))
    )

    return yield* attemptUntil((isHeld) => isHeld === true).pipe(
      Effect.andThen(Effect.logInfo("this operator is the leader")),
      Effect.andThen(Effect.raceFirst(work, untilLost)),
      Effect.andThen(Effect.logWarning("this operator has lost its lease, and waits")),
      Effect.forever,
      Effect.onInterrupt(() => release)
    )
  })
