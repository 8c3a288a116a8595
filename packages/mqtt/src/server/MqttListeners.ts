/**
 * Where MQTT listens, from the settings: up to five listeners with the same limits.
 *
 * Invariant: while nobody has configured any authentication, nothing listens beyond this machine. A host that was not set is
 * then 127.0.0.1; one that was set to more is refused.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"
import { defaultConnectionOptions } from "@effectmq/network/connections/ConnectionOptions"
import type { AnyListenOptions, ListenerLimits } from "@effectmq/network/listeners/ListenOptions"
import { defaultWebSocketOptions } from "@effectmq/network/listeners/websocket/WebSocketOptions"
import { OpenBeyondLoopback } from "@effectmq/admin/protocols/ProtocolListeners"
import * as Result from "effect/Result"
import { connectionRate, proxyOptions, tlsOptions } from "@effectmq/admin/protocols/ListenerSettings"
import { isLoopback } from "@effectmq/network/sockets/Loopback"

export interface NamedListener {
  /** For instance `mqtt.tcp`. */
  readonly name: string
  readonly options: AnyListenOptions
}

const anyAddress = "0.0.0.0"
const thisMachine = "127.0.0.1"

/** What may change while they listen. */
export const listenerLimits = (settings: Settings): ListenerLimits => {
  // Room for two of the largest packets, so that a reader of normal speed is never ended for them.
  const outputBytesMax = Math.max(defaultConnectionOptions.outputBytesMax, 2 * settings["mqtt.maxPacketSizeBytes"])
  return {
    connectTimeoutMs: settings["mqtt.connectTimeoutSeconds"] * 1000,
    outputBytesMax,
    rate: connectionRate(settings),
    // It may hold any number of packets, and each is judged by itself.
    messageBytesMax: Number.POSITIVE_INFINITY
  }
}

/** The listeners that the settings ask for. `open`: nobody has configured any authentication. */
export const mqttListeners = (
  settings: Settings,
  open: boolean
): Result.Result<ReadonlyArray<NamedListener>, OpenBeyondLoopback> =>
  Result.gen(function* () {
    const { messageBytesMax, ...limits } = listenerLimits(settings)
    const common = { ...limits, proxyProtocol: proxyOptions("mqtt", settings) }
    const tls = tlsOptions("mqtt", settings)
    const webSocket = { ...defaultWebSocketOptions, path: settings["mqtt.ws.path"], messageBytesMax }
    const listeners: Array<NamedListener> = []
    const at = function* (transport: "tcp" | "ws" | "tls" | "wss" | "quic") {
      const key = `mqtt.${transport}.host` as const
      const host = settings[key]
      if (open && host !== undefined && !isLoopback(host)) return yield* Result.fail(new OpenBeyondLoopback({ key, host }))
      return {
        host: host ?? (open ? thisMachine : anyAddress),
        port: settings[`mqtt.${transport}.port`],
        portSetting: `mqtt.${transport}.port`
      }
    }
    if (settings["mqtt.tcp.enabled"]) {
      listeners.push({ name: "mqtt.tcp", options: { kind: "tcp", ...common, ...(yield* at("tcp")) } })
    }
    if (settings["mqtt.ws.enabled"]) {
      listeners.push({ name: "mqtt.ws", options: { kind: "ws", ...common, ...(yield* at("ws")), ws: webSocket } })
    }
    if (settings["mqtt.tls.enabled"] && tls !== undefined) {
      listeners.push({ name: "mqtt.tls", options: { kind: "tls", ...common, ...(yield* at("tls")), tls } })
    }
    if (settings["mqtt.wss.enabled"] && tls !== undefined) {
      listeners.push({ name: "mqtt.wss", options: { kind: "wss", ...common, ...(yield* at("wss")), tls, ws: webSocket } })
    }
    if (settings["mqtt.quic.enabled"] && tls !== undefined) {
      const options = { kind: "quic", ...limits, ...(yield* at("quic")), tls, applicationProtocol: "mqtt" } as const
      listeners.push({ name: "mqtt.quic", options })
    }
    return listeners
  })
