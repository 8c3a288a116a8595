/**
 * Listens where a server need not: on an address or a port beside the one that was asked for.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { ConnectionAcceptor } from "../connections/Connection.js"
import type { ListenError } from "../listeners/ListenError.js"
import type { BoundListener } from "../listeners/Listener.js"
import type { AnyListenOptions, ListenOptions } from "../listeners/ListenOptions.js"
import { listenOn, type NetworkService } from "../Network.js"

/** Where the address cannot be had: the server does not start, or it starts without it, with a warning in the log or without a word. */
export type IfUnavailable = "fail" | "warn" | "ignore"

export type FurtherListenOptions = ListenOptions & { readonly ifUnavailable?: IfUnavailable }

export type AnyFurtherListenOptions = AnyListenOptions & { readonly ifUnavailable?: IfUnavailable }

/** undefined where the address cannot be had and need not be; `protocol` is named to who reads the log. */
export const listenWhereFree = (
  network: NetworkService,
  options: AnyFurtherListenOptions,
  acceptor: ConnectionAcceptor,
  protocol = "MQTT"
): Effect.Effect<BoundListener | undefined, ListenError, Scope> =>
  Effect.catch(listenOn(network, options, acceptor), (error) => {
    if (options.ifUnavailable === "ignore") return Effect.as(Effect.logDebug(error.message), undefined)
    return options.ifUnavailable === "warn"
      ? Effect.as(Effect.logWarning(`${protocol} is not served here: ${error.message}`), undefined)
      : Effect.fail(error)
  })
