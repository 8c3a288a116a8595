/**
 * Removes the operator's finalizers when the operator itself is about to be deleted, so that nothing waits for it for ever.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { apiGroup, type Kind, type KubeObject } from "./core/Objects.js"
import type { RequestFailed } from "./clients/Http.js"
import { Kubernetes } from "./clients/Kubernetes.js"

/** Kubernetes waits five seconds before it empties a deleted namespace. Until then the operator has its pod and its rights. */
const pollMs = 1000

export const releaseFinalizers = <A extends KubeObject>(
  kinds: ReadonlyArray<Kind>,
  isChosen: (resource: A) => boolean = () => true
): Effect.Effect<void, RequestFailed, Kubernetes> =>
  Effect.gen(function* () {
    const kubernetes = yield* Kubernetes
    const release = (resource: A) => {
      const { finalizers = [], resourceVersion } = resource.metadata
      const others = finalizers.filter((name) => !name.startsWith(`${apiGroup}/`))
      if (others.length === finalizers.length) return Effect.void
      return kubernetes.patch(resource, { metadata: { finalizers: others, resourceVersion } })
    }
    const lists = yield* Effect.forEach(kinds, (kind) => kubernetes.list<A>(kind), { concurrency: "unbounded" })
    const [, [failure]] = yield* Effect.partition(lists.flat().filter(isChosen), release, { concurrency: 32 })
    if (failure !== undefined) yield* Effect.fail(failure)
  }).pipe(Effect.retry({ while: ({ status }) => status === 409, times: 5 }))

/** Runs `work` until the namespace is deleted. Its volumes are deleted with it, so the finalizers have nothing left to do. */
export const untilNamespaceDeleted = <R>(work: Effect.Effect<never, never, R>): Effect.Effect<void, never, R | Kubernetes> =>
  Effect.gen(function* () {
    const kubernetes = yield* Kubernetes
    const warn = ({ message }: RequestFailed) => Effect.logWarning(message)
    const isDeleted = Effect.catch(kubernetes.isNamespaceDeleted, (error) => Effect.as(warn(error), false))
    const release = Effect.catch(releaseFinalizers(["EffectMQCluster", "Topic", "User"]), warn)
    const spaced = Schedule.spaced(pollMs)
    yield* Effect.raceFirst(work, Effect.repeat(isDeleted, { schedule: spaced, until: (deleted) => deleted })).pipe(
      Effect.andThen(Effect.logInfo("the namespace is being deleted: removing the operator's finalizers")),
      Effect.andThen(Effect.repeat(release, spaced)),
      Effect.onInterrupt(() => Effect.when(release, isDeleted))
    )
  })
