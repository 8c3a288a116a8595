/**
 * Where AMQP listens, from the settings. Every listener serves both versions.
 */
import { type OpenBeyondLoopback, protocolListeners, transportListeners } from "@effectmq/admin/protocols/ProtocolListeners"
import type { IfUnavailable } from "@effectmq/network/clients/ListenWhereFree"
import type { ListenerLimits, ListenOptions } from "@effectmq/network/listeners/ListenOptions"
import type { Resolved } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"

/** `ifUnavailable` says whether an address that cannot be bound stops the start, causes a warning, or is skipped silently. */
export type AmqpListener = ListenOptions & { readonly ifUnavailable?: IfUnavailable }

export const amqpListeners = (
  atStart: Resolved,
  open: boolean,
  limits: ListenerLimits
): Result.Result<ReadonlyArray<AmqpListener>, OpenBeyondLoopback> =>
  Result.gen(function* () {
    const ws = { path: atStart.settings["amqp.ws.path"], protocols: ["amqp", "AMQPWSB10", "binary"] }
    const listeners: Array<AmqpListener> = [...(yield* protocolListeners("amqp", atStart, open, limits))]
    for (const name of ["amqp.ws", "amqp.wss"] as const) {
      for (const one of yield* transportListeners("amqp", name, atStart, open, limits))
        listeners.push(one.kind === "tcp" ? { ...one, kind: "ws", ws } : { ...one, kind: "wss", ws })
    }
    return listeners
  })
