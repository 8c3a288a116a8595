/**
 * What MQTT counts, as meters and as the figures under `$SYS`.
 */
import type { MetersService } from "@effectmq/metrics/Meters"
import type { PacketLimits } from "../codec/PacketLimits.js"
import type { ConnectionCounters } from "../connections/core/ConnectionContext.js"
import type { SysFigures } from "../sys/core/SysFigures.js"
import type { OpenTenant, TenantTable } from "../shardGroups/TenantTable.js"
import { storedGauge } from "@effectmq/metrics/StoredGauges"

const sum = (tenants: Pick<TenantTable, "values">, of: (tenant: OpenTenant) => number): number => {
  let total = 0
  for (const tenant of tenants.values()) total += of(tenant)
  return total
}

const tenantCounts = {
  wills: ({ registry }) => registry.wills.publishedCount,
  slow: ({ slow }) => slow.slowDeliveries,
  resent: ({ counters }) => counters.resent,
  saturated: ({ counters }) => counters.droppedQos0Saturated,
  "queue-full": ({ counters }) => counters.droppedQueueFull,
  expired: ({ counters }) => counters.droppedExpired,
  "too-large": ({ counters }) => counters.droppedTooLarge,
  retention: ({ counters }) => counters.droppedLost,
  "offline-max": ({ counters }) => counters.droppedOffline
} satisfies Record<string, (tenant: OpenTenant) => number>

export type TenantCount = keyof typeof tenantCounts

/** Adds the counts of a retired tenant to `totals`, so that no counter falls. */
export const keepCounts = (totals: Map<TenantCount, number>, tenant: OpenTenant): void => {
  for (const count of Object.keys(tenantCounts) as Array<TenantCount>)
    totals.set(count, (totals.get(count) ?? 0) + tenantCounts[count](tenant))
}

/** Read at scrape time; per message only plain numbers are counted. */
export const registerMeters = (
  meters: MetersService,
  counters: ConnectionCounters,
  packetLimits: PacketLimits,
  tenants: Pick<TenantTable, "values">,
  retiredCounts?: ReadonlyMap<TenantCount, number>
): void => {
  const total = (count: TenantCount) => () => (retiredCounts?.get(count) ?? 0) + sum(tenants, tenantCounts[count])
  const gauge = (name: string, help: string, read: () => number, labels?: Readonly<Record<string, string>>) =>
    meters.gauge(`effectmq_mqtt_${name}`, help, read, labels)
  const counter = (name: string, help: string, read: () => number, labels?: Readonly<Record<string, string>>) =>
    meters.observableCounter(`effectmq_mqtt_${name}_total`, help, read, labels)
  const received = (type: string, read: () => number) =>
    counter("packets_received", "Packets from clients by type", read, { type })
  gauge("connections", "Open MQTT connections", () => counters.connections)
  counter("connects_accepted", "Accepted clients", () => counters.connectsAccepted)
  counter("connects_refused", "Refused clients", () => counters.connectsRefused)
  counter("received_bytes", "Bytes from clients", () => counters.bytesReceived)
  received("connect", () => counters.connectsAccepted + counters.connectsRefused)
  received("publish", () => counters.publishesReceived)
  received("acknowledgement", () => counters.acknowledgementsReceived)
  received("subscribe", () => counters.subscribes)
  received("unsubscribe", () => counters.unsubscribes)
  received("pingreq", () => counters.pings)
  const sent = (type: string, read: () => number) => counter("packets_sent", "Packets to clients by type", read, { type })
  sent("publish", () => counters.publishesSent)
  sent("acknowledgement", () => counters.acknowledgementsSent)
  sent("connack", () => counters.connectsAccepted + counters.connectsRefused)
  sent("suback", () => counters.subscribes)
  sent("unsuback", () => counters.unsubscribes)
  sent("pingresp", () => counters.pings)
  counter("sent_payload_bytes", "Payload bytes of PUBLISH packets to clients", () => counters.publishBytesSent)
  counter("publishes_refused", "Refused PUBLISH packets", () => counters.publishesRefused)
  counter("protocol_errors", "Connections closed for a protocol error", () => counters.protocolErrors)
  gauge("unfinished_packets_bytes", "Memory of incomplete packets", () => packetLimits.unfinishedBytes)
  counter(
    "unfinished_packets_refused",
    "Connections closed because the memory for incomplete packets was exhausted",
    () => packetLimits.unfinishedRefused
  )
  counter("keep_alive_timeouts", "Connections closed by a keep-alive timeout", () => counters.keepAliveTimeouts)
  counter("takeovers", "Connections taken over by another connection of the same client", () => counters.takeovers)
  counter("rate_limited", "Times a connection was paused by a rate limit", () => counters.rateLimited)
  storedGauge(meters, "effectmq_mqtt_sessions", "Sessions, connected or not", () => sum(tenants, ({ registry }) => registry.size))
  gauge("sessions_connected", "Sessions whose client is connected", () => sum(tenants, ({ registry }) => registry.connectedCount))
  storedGauge(meters, "effectmq_mqtt_sessions_persistent", "Persistent sessions", () =>
    sum(tenants, ({ registry }) => registry.persistentCount)
  )
  counter("wills_published", "Wills published", total("wills"))
  counter("slow_deliveries", "Deliveries slower than the threshold", total("slow"))
  gauge("slow_subscribers", "Entries in the list of slow subscribers", () => sum(tenants, ({ slow }) => slow.size))
  const dropped = (reason: TenantCount) =>
    counter("dropped_messages", "Messages dropped for a subscriber, by reason", total(reason), { reason })
  for (const reason of ["saturated", "queue-full", "expired", "too-large", "retention", "offline-max"] as const) dropped(reason)
  counter("resent_messages", "Messages sent again on a new connection", total("resent"))
}

/** All series of a meter together; undefined where nobody registered it. */
const sumOf = (meters: ReadonlyMap<string, number>, name: string): number | undefined => {
  let total: number | undefined
  for (const [key, value] of meters) if (key === name || key.startsWith(`${name}{`)) total = (total ?? 0) + value
  return total
}

const given = (name: keyof SysFigures, value: number | undefined): SysFigures =>
  value === undefined || Number.isNaN(value) ? {} : { [name]: value }

/** The figures of one tenant for `$SYS`; connections, packets and bytes are those of the node. `meters`: a snapshot. */
export const figuresOf = (
  counters: ConnectionCounters,
  { registry, space, counters: dropped }: OpenTenant,
  meters: ReadonlyMap<string, number>
): SysFigures => {
  const { connectsAccepted, subscribes, unsubscribes, pings } = counters
  const answered = connectsAccepted + subscribes + unsubscribes + pings
  return {
    clientsConnected: registry.connectedCount,
    sessions: registry.size,
    sessionsExpired: registry.sessionsExpired,
    ...(!space.log.lacksReaders && { subscriptions: space.routes.subscriptionCount }),
    retainedMessages: space.retained.count,
    delayedMessages: space.delayed.count,
    inflightMessages: dropped.totals.inflight,
    packetsReceived: answered + counters.publishesReceived + counters.acknowledgementsReceived,
    packetsSent: answered + counters.publishesSent + counters.acknowledgementsSent,
    publishesReceived: counters.publishesReceived,
    publishesSent: counters.publishesSent,
    publishesDropped:
      dropped.droppedQos0Saturated +
      dropped.droppedQueueFull +
      dropped.droppedExpired +
      dropped.droppedTooLarge +
      dropped.droppedLost +
      dropped.droppedOffline,
    bytesReceived: counters.bytesReceived,
    publishBytesReceived: space.counters.bytesIn,
    publishBytesSent: counters.publishBytesSent,
    connects: connectsAccepted,
    disconnects: connectsAccepted - registry.connectedCount,
    ...given("bytesSent", sumOf(meters, "effectmq_network_sent_bytes_total")),
    ...given("sockets", sumOf(meters, "effectmq_connections_accepted_total")),
    ...given("heapBytes", sumOf(meters, "effectmq_process_heap_used_bytes"))
  }
}
