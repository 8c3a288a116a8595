/**
 * How the nodes of a cluster name their Kafka listeners to each other, and the address that each listener is configured to advertise.
 */
import { kafkaListener } from "@effectmq/metadata/core/placement/Placement"
import type { AdvertisedAddress, KafkaOptions } from "../options/KafkaOptions.js"

export interface ListenerId {
  /** Undefined for the default listeners. */
  readonly name?: string | undefined
  readonly kind: string
}

/** The name in the metadata, such as `kafka.tcp` or `kafka.outside.tls`. It has the transport, so a client is never sent to a port with another one. */
export const listenerKeyOf = ({ kind, name }: ListenerId): string =>
  name === undefined ? `${kafkaListener}${kind}` : `${kafkaListener}${name}.${kind}`

/** Undefined for the listener of another protocol. */
export const listenerIdOf = (key: string): ListenerId | undefined => {
  if (!key.startsWith(kafkaListener)) return undefined
  const at = key.lastIndexOf(".")
  return { name: at < kafkaListener.length ? undefined : key.slice(kafkaListener.length, at), kind: key.slice(at + 1) }
}

export const configuredAddressOf = (
  { advertised, advertisedByListener }: KafkaOptions,
  { kind, name }: ListenerId
): Omit<AdvertisedAddress, "tlsPort"> => {
  if (name !== undefined) return advertisedByListener?.find((one) => one.name === name) ?? {}
  return { host: advertised.host, port: kind === "tls" ? advertised.tlsPort : advertised.port }
}
