/**
 * Opens a listener for the clients of a protocol. When the node steps down because it has lost its quorum, the listener ends all its connections
 * as it would at a shutdown, and closes new ones at once. Every client library treats that as a broker that is down, and tries the next one.
 */
import type { ConnectionAcceptor, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import { type AnyFurtherListenOptions, listenWhereFree } from "@effectmq/network/clients/ListenWhereFree"
import type { NetworkService } from "@effectmq/network/Network"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { ClusterContext } from "../ClusterContext.js"

const ignore = (): void => {}
const closed: ConnectionHandler = { onData: ignore, onDrain: ignore, onClose: ignore, onShutdown: ignore }

/** The parameters and the result are those of `listenWhereFree`. */
export const listenForClients = (
  network: NetworkService,
  options: AnyFurtherListenOptions,
  acceptor: ConnectionAcceptor,
  protocol: string
): Effect.Effect<BoundListener | undefined, ListenError, Scope> =>
  Effect.gen(function* () {
    const stepDown = (yield* ClusterContext).groups?.stepDown
    if (stepDown === undefined) return yield* listenWhereFree(network, options, acceptor, protocol)
    const acceptWithQuorum: ConnectionAcceptor = (connection) => {
      if (!stepDown.isActive()) return acceptor(connection)
      connection.close("drain")
      return closed
    }
    const listener = yield* listenWhereFree(network, options, acceptWithQuorum, protocol)
    const stop = stepDown.onBegin(() => listener?.dismissClients())
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    return listener
  })
