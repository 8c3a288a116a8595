/**
 * Tells people when the cluster takes this node for gone although it is alive, and when it takes it back.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { isAbsencePlanned } from "../core/cluster/admission.js"
import { fenceReasonOf } from "../core/cluster/probation.js"
import type { ImageView } from "../views/ImageView.js"

export const watchOwnFencing = (nodeId: number, view: ImageView): Effect.Effect<void, never, Scope.Scope> =>
  Effect.gen(function* () {
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const key = String(nodeId)
    const isFenced = () => view.image().nodesById.get(key)?.fencedAtMs !== undefined
    const tellFenced = Effect.flatMap(Clock.currentTimeMillis, (nowMs) =>
      isAbsencePlanned(view.image(), nodeId, nowMs)
        ? Effect.logInfo("this node was fenced while it was stopped")
        : Effect.logWarning(
            `the cluster has fenced this node, because ${fenceReasonOf(view.image(), nodeId)}; other nodes take over its work`
          )
    )
    const tell = (fenced: boolean) => (fenced ? tellFenced : Effect.logInfo("this node is no longer fenced"))
    let told = false
    const look = () => {
      if (isFenced() === told) return
      told = !told
      runFork(tell(told))
    }
    look()
    yield* Effect.acquireRelease(
      Effect.sync(() =>
        view.onChange((delta) => (delta.nodes.changed.has(key) || delta.nodes.added.has(key) ? look() : undefined))
      ),
      (stop) => Effect.sync(stop)
    )
  })
