/**
 * With `--processes` no process listens for MQTT clients until all have started. Else the first would get all clients, and keep their sessions.
 */
import * as Network from "@effectmq/network/Network"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NodeState } from "@effectmq/admin/NodeState"

export interface OtherProcessesService {
  /** Says that this process has started, and waits until all have. */
  readonly restored: Effect.Effect<void>
}

export class OtherProcesses extends Context.Reference<OtherProcesses>()("@effectmq/server/OtherProcesses", {
  defaultValue: (): OtherProcessesService => ({ restored: Effect.void })
}) {}

/** The network below, whose first listener waits for the other processes. */
export const layerNetwork = Layer.effect(
  Network.Network,
  Effect.gen(function* () {
    const network = yield* Network.Network
    const state = yield* NodeState
    const { restored } = yield* OtherProcesses
    const wait = yield* Effect.gen(function* () {
      const { waitsFor } = state
      state.waitsFor = () => "its other processes"
      yield* Effect.interruptible(restored)
      state.waitsFor = waitsFor
    }).pipe(Effect.once)
    return Network.Network.of({
      listen: (options, acceptor) => Effect.zipRight(wait, network.listen(options, acceptor)),
      listenQuic: (options, acceptor) => Effect.zipRight(wait, Network.listenOn(network, options, acceptor))
    })
  })
)
