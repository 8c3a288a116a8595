/**
 * How many connections there may be, over all listeners of a node; and the count of those that were refused.
 *
 * A place is taken at accept, before any byte of the client is read, and given back when its socket is gone. Refusal reasons
 * are a bounded set, so that they can be labels of `effectmq_connections_refused_total`.
 */
import { type Counter, Meters, type MetersService } from "@effectmq/metrics/Meters"
import { type Live, liveOf, type Options } from "@effectmq/schemas/config/Live"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { defaultMemoryBytesMax, AccountPool } from "./budgets/AccountPool.js"

export const refusalReasons = [
  "total-limit",
  "address-limit",
  "rate-limit",
  "shutting-down",
  "proxy-untrusted",
  "proxy-header",
  "tls-handshake",
  "client-certificate",
  "revocation-list",
  "websocket-request",
  "handshake-timeout",
  "handshakes-limit",
  "accept-error"
] as const

export type RefusalReason = (typeof refusalReasons)[number]

export interface ConnectionLimitsOptions {
  readonly connectionsMax: number
  readonly connectionsPerAddressMax: number
  /** The memory that all connections may hold together. Default 256 MiB, or less in a small process. A given size is lowered only while memory is short. */
  readonly memoryBytesMax?: number
}

export const defaultConnectionLimits: ConnectionLimitsOptions = {
  connectionsMax: 1_000_000,
  connectionsPerAddressMax: 1_000_000
}

export interface ConnectionLimitsService {
  /** Takes a place among all connections; false when there is none. */
  acquire(): boolean
  release(): void
  /** Takes a place among those of one client address; false when there is none. */
  acquireAddress(address: string): boolean
  releaseAddress(address: string): void
  /** Counts a refused connection. */
  refused(reason: RefusalReason): void
  /** How many places are taken. */
  connections(): number
  readonly memory?: AccountPool
  /** Absent together with `memory`. */
  readonly memoryBudget?: Budget
}

export class ConnectionLimits extends Context.Service<ConnectionLimits, ConnectionLimitsService>()(
  "@effectmq/network/ConnectionLimits"
) {}

/** All listeners that use this Layer share its limits. */
export const layer = (
  options: Options<ConnectionLimitsOptions> = defaultConnectionLimits
): Layer.Layer<ConnectionLimits, never, Meters> =>
  Layer.effect(
    ConnectionLimits,
    Effect.gen(function* () {
      const [meters, memoryBudget] = [yield* Meters, yield* MemoryBudget]
      const memory = makeMemory(liveOf(options), meters, memoryBudget)
      yield* memoryBudget.tenants.count(memory.countTenants)
      return { ...makeLimits(liveOf(options), meters), memory, memoryBudget }
    })
  )

/** Without a memory budget: for links between nodes, which have their own flow control. */
export const layerCountsOnly = (
  options: Options<ConnectionLimitsOptions> = defaultConnectionLimits
): Layer.Layer<ConnectionLimits, never, Meters> =>
  Layer.effect(
    ConnectionLimits,
    Effect.map(Meters, (meters) => makeLimits(liveOf(options), meters))
  )

const makeMemory = (options: Live<ConnectionLimitsOptions>, meters: MetersService, budget: Budget): AccountPool => {
  const { answers, configuredConnections, connections } = budget.of
  const bytesMax = () => {
    const { memoryBytesMax: given } = options.current
    return given === undefined ? connections.capped(defaultMemoryBytesMax) : configuredConnections.capped(given)
  }
  const memory = new AccountPool(bytesMax, connections, answers)
  meters.gauge(
    "effectmq_connections_memory_bytes",
    "Memory used by incomplete requests, decompression and unsent responses",
    () => memory.bytes
  )
  meters.observableCounter(
    "effectmq_connections_memory_shortages_total",
    "Requests refused and connections evicted by the connections' budget",
    () => memory.shortages
  )
  return memory
}

/** Connections over a limit that was lowered stay. */
const makeLimits = (options: Live<ConnectionLimitsOptions>, meters: MetersService): ConnectionLimitsService => {
  const refusedByReason = new Map<RefusalReason, Counter>()
  for (const reason of refusalReasons) {
    const help = "Connections refused before the protocol handshake"
    refusedByReason.set(reason, meters.counter("effectmq_connections_refused_total", help, { reason }))
  }
  const countsByAddress = new Map<string, number>()
  let total = 0
  meters.gauge("effectmq_connections", "Open connections of all listeners", () => total)
  return {
    acquire: () => {
      if (total >= options.current.connectionsMax) return false
      total += 1
      return true
    },
    release: () => {
      total -= 1
    },
    acquireAddress: (address) => {
      const count = countsByAddress.get(address) ?? 0
      if (count >= options.current.connectionsPerAddressMax) return false
      countsByAddress.set(address, count + 1)
      return true
    },
    releaseAddress: (address) => {
      const count = countsByAddress.get(address) ?? 0
      if (count > 1) countsByAddress.set(address, count - 1)
      else countsByAddress.delete(address)
    },
    refused: (reason) => {
      const counter = refusedByReason.get(reason)
      if (counter !== undefined) counter.value += 1
    },
    connections: () => total
  }
}
