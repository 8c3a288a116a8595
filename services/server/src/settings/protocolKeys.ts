/**
 * The settings that have an effect on a node that serves only protocols, for the compiler and for checks at run time.
 */
import type { Settings } from "@effectmq/schemas/config/Settings"

const protocolPrefixes = ["mqtt.", "kafka.", "amqp."] as const
/** These keys belong to parts that only the whole server has. */
const serverPrefixes = ["mqtt.flapping.", "mqtt.tenantInUsername", "amqp.http", "amqp.prometheus"] as const
const otherKeys = [
  "limits.connectionsMax",
  "limits.connectionsPerAddressMax",
  "limits.memoryBytesMax",
  "storage.memory.bytesMax",
  "storage.segmentBytes",
  "storage.wal.syncIntervalMs"
] as const

type KeyWith<Prefixes extends ReadonlyArray<string>> = Extract<keyof Settings, `${Prefixes[number]}${string}`>

export type ProtocolKey = Exclude<KeyWith<typeof protocolPrefixes>, KeyWith<typeof serverPrefixes>> | (typeof otherKeys)[number]

/** Whether the key has an effect on such a node if it has only the default tenant. */
export const isSingleTenantKey = (key: string): boolean => {
  const hasPrefix = (prefix: string) => key.startsWith(prefix)
  if (serverPrefixes.some(hasPrefix) || key.endsWith(".tenant")) return false
  return protocolPrefixes.some(hasPrefix) || otherKeys.some((other) => other === key)
}
