/**
 * Where Kafka listens, from the settings.
 */
import { defaultConnectionOptions } from "@effectmq/network/ConnectionOptions"
import type { ListenerLimits } from "@effectmq/network/ListenOptions"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"
import { connectionRate } from "./ListenerSettings.js"
import { type NamedProtocolListener, protocolListeners } from "./ProtocolListeners.js"

export type NamedKafkaListener = NamedProtocolListener<"kafka">

/** What may change while they listen. */
export const kafkaLimits = (settings: Settings): ListenerLimits => ({
  connectTimeoutMs: defaultConnectionOptions.connectTimeoutMs,
  rate: connectionRate(settings),
  // Room for two of the largest answers, so that a reader of normal speed is never ended for them.
  outputBytesMax: 2 * settings["kafka.fetchBytesMax"] + 64 * 1024 * 1024,
  messageBytesMax: Number.POSITIVE_INFINITY
})

/** `open`: nobody has configured any authentication. */
export const kafkaListeners = (resolved: Resolved, open: boolean) =>
  protocolListeners("kafka", resolved, open, kafkaLimits(resolved.settings))
