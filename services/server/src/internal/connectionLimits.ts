/**
 * The limits of a node's connections, from its settings.
 */
import * as Protocols from "@effectmq/admin/Protocols"
import type { Settings } from "@effectmq/schemas/config/Settings"

/** 0 is no limit. */
export const connectionLimits = (protocols: ReadonlyArray<Protocols.AnyProtocol>) => (settings: Settings) => ({
  memoryBytesMax: Protocols.memoryBytesMax(protocols, settings),
  connectionsMax: settings["limits.connectionsMax"],
  connectionsPerAddressMax: settings["limits.connectionsPerAddressMax"] || Number.MAX_SAFE_INTEGER
})
