/**
 * The chart's hook before `helm uninstall`: deletes a cluster's resource, and waits until the operator has finalized it.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { Declaration } from "./core/Resources.js"
import { Kubernetes } from "./clients/Kubernetes.js"
import { releaseFinalizers } from "./releaseFinalizers.js"

export const deleteCluster = (name: string) =>
  Effect.gen(function* () {
    const kubernetes = yield* Kubernetes
    const read = kubernetes.get("EffectMQCluster", name)
    const cluster = yield* read
    if (cluster === undefined) return
    yield* kubernetes.remove(cluster)
    yield* Effect.logInfo(`waiting for the operator to finalize the cluster ${name}`)
    yield* Effect.repeat(read, { schedule: Schedule.spaced(500), while: (found) => found?.metadata.uid === cluster.metadata.uid })
    yield* releaseFinalizers<Declaration>(["Topic", "User"], ({ spec }) => spec.cluster === name)
  })
