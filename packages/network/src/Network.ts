/**
 * The port of listening: who is given this can be served by sockets or by memory.
 */
import type { Meters } from "@effectmq/metrics/Meters"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import type { ConnectionAcceptor } from "./connections/Connection.js"
import type { ConnectionLimits } from "./ConnectionLimits.js"
import { type BoundListener, listen } from "./listeners/Listener.js"
import { ListenError, listenPlace } from "./listeners/ListenError.js"
import type { AnyListenOptions, ListenOptions, QuicListenOptions } from "./listeners/ListenOptions.js"
import * as SocketThreads from "./threads/SocketThreads.js"

export interface NetworkService {
  /** Listens until the scope closes; then takes no more connections, tells the handlers and waits for them, see `Listener`. */
  listen(options: ListenOptions, acceptor: ConnectionAcceptor): Effect.Effect<BoundListener, ListenError, Scope>
  /** The same for QUIC. Absent where the network has none. */
  listenQuic?(options: QuicListenOptions, acceptor: ConnectionAcceptor): Effect.Effect<BoundListener, ListenError, Scope>
}

export class Network extends Context.Service<Network, NetworkService>()("@effectmq/network/Network") {}

/** Listens by whichever method the kind needs. */
export const listenOn = (
  network: NetworkService,
  options: AnyListenOptions,
  acceptor: ConnectionAcceptor
): Effect.Effect<BoundListener, ListenError, Scope> =>
  options.kind !== "quic"
    ? network.listen(options, acceptor)
    : (network.listenQuic?.(options, acceptor) ??
      Effect.fail(
        new ListenError({ ...listenPlace(options), reason: "invalid-options", detail: "this Network has no listenQuic" })
      ))

/** Sockets of this host. */
export const layer: Layer.Layer<Network, never, ConnectionLimits | Meters> = Layer.effect(
  Network,
  Effect.gen(function* () {
    const context = yield* Effect.context<ConnectionLimits | Meters>()
    const listenAny = (options: AnyListenOptions, acceptor: ConnectionAcceptor) =>
      Effect.updateContext(listen(options, acceptor), (scope: Context.Context<Scope>) => Context.merge(context, scope))
    return { listen: listenAny, listenQuic: listenAny }
  })
).pipe(Layer.provide(SocketThreads.layer))
