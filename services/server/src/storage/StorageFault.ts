/**
 * A node that cannot store is not ready, so that whoever balances load sends clients elsewhere.
 * A shared store does not count: its outage would take all nodes away, also from clients that do not need it.
 */
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NodeState } from "@effectmq/admin/NodeState"

export const layer: Layer.Layer<never, never, NodeState | ShardEngines> = Layer.effectDiscard(
  Effect.gen(function* () {
    const engines = yield* ShardEngines
    ;(yield* NodeState).faults.push(() => {
      const error = engines.all
        .filter(({ isShared }) => isShared !== true)
        .map((engine) => engine.fenced())
        .find((each) => each !== undefined)
      return error === undefined ? undefined : `storage rejects writes (${error.reason}): ${error.message}`
    })
  })
)
