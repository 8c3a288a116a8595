/**
 * What a process of `--processes` arranges with the others before it listens.
 *
 * No process listens for MQTT clients until all have started. Else the first would get all clients, and keep their sessions.
 */
import * as Network from "@effectmq/network/Network"
import * as Context from "effect/Context"
import type * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NodeState } from "@effectmq/admin/NodeState"

/** The steps of a surplus process, which its server completes. */
export interface Retirement {
  /** The number of the process, from 2 on. */
  readonly index: number
  /** The process stores nothing any more, so its server may be stopped. */
  readonly isEmpty: Deferred.Deferred<void>
  /** The stopping server has left the cluster, so its folder may be deleted. */
  readonly hasLeft: Deferred.Deferred<void>
}

export interface OtherProcessesService {
  /** The number of processes that share the memory of the node now, including this one. Default 1. */
  readonly count?: () => number
  /** Present if this process retires. */
  readonly retirement?: Retirement | undefined
  /** Says that this process has started, and waits until all have. */
  readonly restored: Effect.Effect<void>
  /** Whether no other program listens at the address. Absent if Node cannot share a port with `SO_REUSEPORT`. */
  readonly claimPort?: ((host: string, port: number) => Effect.Effect<boolean>) | undefined
}

export class OtherProcesses extends Context.Reference("@effectmq/server/processes/OtherProcesses", {
  defaultValue: (): OtherProcessesService => ({ restored: Effect.void })
}) {}

/** The network below, whose listeners wait for the other processes. */
export const layerNetwork: Layer.Layer<Network.Network, never, Network.Network | NodeState> = Layer.effect(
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
    }).pipe(Effect.cached)
    return Network.Network.of({
      listen: (options, acceptor) => Effect.andThen(wait, network.listen(options, acceptor)),
      listenQuic: (options, acceptor) => Effect.andThen(wait, Network.listenOn(network, options, acceptor))
    })
  })
)

/** The network below, on which this process accepts for itself where it can. Otherwise the parent accepts, and hands connections over. */
export const layerSharedPorts: Layer.Layer<Network.Network, never, Network.Network> = Layer.effect(
  Network.Network,
  Effect.gen(function* () {
    const network = yield* Network.Network
    const { claimPort } = yield* OtherProcesses
    if (claimPort === undefined) return network
    return Network.Network.of({
      ...network,
      // Only the parent can give all processes the same free port. It also reports why an address that was refused cannot be used.
      listen: (options, acceptor) =>
        Effect.flatMap(options.port === 0 ? Effect.succeed(false) : claimPort(options.host, options.port), (reusePort) =>
          network.listen({ ...options, reusePort }, acceptor)
        )
    })
  })
)
