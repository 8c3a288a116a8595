/**
 * The usage and the quotas of each tenant as metrics. Every node exports the figures of the whole cluster.
 */
import type { MetersService } from "@effectmq/metrics/Meters"
import type { TenantUsage } from "@effectmq/schemas/admin/Tenants"

type Metric = readonly [name: string, help: string, read: (usage: TenantUsage) => number | undefined]

const metrics: ReadonlyArray<Metric> = [
  ["connections", "Connections of all protocols", (usage) => usage.connections],
  ["subscriptions", "MQTT subscriptions", (usage) => usage.subscriptions],
  ["stored_bytes", "Bytes of stored messages", (usage) => usage.storedBytes],
  ["messages_in_total", "Messages published", (usage) => usage.messagesIn],
  ["bytes_in_total", "Bytes published", (usage) => usage.bytesIn],
  ["messages_out_total", "Messages delivered to clients", (usage) => usage.messagesOut],
  ["bytes_out_total", "Bytes delivered to clients", (usage) => usage.bytesOut],
  ["throttled_publishes_total", "Publishes that a rate has slowed", (usage) => usage.throttledPublishes],
  ["refused_publishes_total", "Publishes that a quota has refused", (usage) => usage.refusedPublishes],
  ["refused_connections_total", "Connections that a quota has refused", (usage) => usage.refusedConnections],
  ["refused_subscriptions_total", "Subscriptions that a quota has refused", (usage) => usage.refusedSubscriptions],
  ["connections_max", "Quota of connections", ({ limits }) => limits.connectionsMax],
  ["subscriptions_max", "Quota of MQTT subscriptions", ({ limits }) => limits.subscriptionsMax],
  ["stored_bytes_max", "Quota of stored bytes", ({ limits }) => limits.storedBytesMax],
  ["message_bytes_max", "Quota for the size of a message", ({ limits }) => limits.messageBytesMax],
  ["messages_per_second_max", "Quota of messages published in a second", ({ limits }) => limits.publishMessagesPerSecondMax],
  ["bytes_per_second_max", "Quota of bytes published in a second", ({ limits }) => limits.publishBytesPerSecondMax]
]

/** If there are more tenants than a metric may have series, the busiest are exported. */
const busiestFirst = (left: TenantUsage, right: TenantUsage): number =>
  right.publishMessagesPerSecond - left.publishMessagesPerSecond || right.messagesIn - left.messagesIn

export const registerUsageMeters = (meters: MetersService, readAll: () => ReadonlyArray<TenantUsage>): void => {
  // The metrics of one scrape share a reading.
  let reading: ReadonlyArray<TenantUsage> | undefined
  const all = (): ReadonlyArray<TenantUsage> => {
    if (reading === undefined) queueMicrotask(() => (reading = undefined))
    return (reading ??= readAll().toSorted(busiestFirst))
  }
  for (const [name, help, read] of metrics) {
    const values = () =>
      all().flatMap((usage) => {
        const value = read(usage)
        return value === undefined ? [] : [{ labels: { tenant: usage.tenant }, value }]
      })
    meters.gauges(`effectmq_tenant_${name}`, `${help}, by tenant and for the whole cluster`, values, {
      isCounter: name.endsWith("_total"),
      isOnlyExported: true
    })
  }
}
