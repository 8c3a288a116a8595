/**
 * Where AMQP listens, from the settings.
 */
import { defaultConnectionOptions } from "@effectmq/network/ConnectionOptions"
import type { ListenerLimits } from "@effectmq/network/ListenOptions"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { connectionRate } from "./ListenerSettings.js"
import { type NamedProtocolListener, protocolListeners } from "./ProtocolListeners.js"

export type NamedAmqpListener = NamedProtocolListener<"amqp">

/** What may change while they listen. */
export const amqpLimits = (settings: Settings): ListenerLimits => ({
  connectTimeoutMs: defaultConnectionOptions.connectTimeoutMs,
  rate: connectionRate(settings),
  // Room for two of the largest messages, so that a reader of normal speed is never ended for them.
  outputBytesMax: 2 * settings["amqp.maxMessageBytes"] + 64 * 1024 * 1024,
  messageBytesMax: Number.POSITIVE_INFINITY
})

/** `open`: nobody has configured any authentication. */
export const amqpListeners = (resolved: Resolved, open: boolean) =>
  protocolListeners("amqp", resolved, open, amqpLimits(resolved.settings))
