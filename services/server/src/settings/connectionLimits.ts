/**
 * The limits of a node's connections, from its settings.
 */
import * as Protocols from "@effectmq/admin/Protocols"
import { defaultMemoryBytesMax } from "@effectmq/network/budgets/AccountPool"
import type { Settings } from "@effectmq/schemas/config/Settings"

/** The size is left to the process's memory budget, unless the operator has set it or has raised a protocol's limits above it. */
const memoryOf = (protocols: ReadonlyArray<Protocols.AnyProtocol>, settings: Settings) => {
  const memoryBytesMax = Protocols.memoryBytesMax(protocols, settings)
  return settings["limits.memoryBytesMax"] === 0 && memoryBytesMax === defaultMemoryBytesMax ? {} : { memoryBytesMax }
}

/** 0 is no limit. */
export const connectionLimits = (protocols: ReadonlyArray<Protocols.AnyProtocol>) => (settings: Settings) => ({
  ...memoryOf(protocols, settings),
  connectionsMax: settings["limits.connectionsMax"],
  connectionsPerAddressMax: settings["limits.connectionsPerAddressMax"] || Number.MAX_SAFE_INTEGER
})
