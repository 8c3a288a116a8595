/**
 * The meters of a shard group's spaces. They are sums over all tenants, because a label for each would not be bounded.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import type { Meters } from "@effectmq/metrics/Meters"
import type { TenantSpace } from "./TenantSpace.js"
import { storedGauge } from "@effectmq/metrics/StoredGauges"

/** Returns the function that keeps the counts of a closed space in the totals, so that no counter falls. */
export const registerSpaceMeters = (
  meters: typeof Meters.Service,
  spaces: ReadonlyMap<string, TenantSpace>,
  group: ActiveGroup
): ((closed: TenantSpace) => void) => {
  const keepers: Array<(closed: TenantSpace) => void> = []
  const sum = (of: (space: TenantSpace) => number) => () => {
    let sum = 0
    for (const space of spaces.values()) sum += of(space)
    return sum
  }
  const counter = (name: string, help: string, of: (space: TenantSpace) => number) => {
    const ofOpen = sum(of)
    let ofClosed = 0
    keepers.push((closed) => (ofClosed += of(closed)))
    meters.observableCounter(`effectmq_messaging_${name}_total`, help, () => ofClosed + ofOpen())
  }
  const gauge = (name: string, help: string, of: (space: TenantSpace) => number) =>
    storedGauge(meters, `effectmq_messaging_${name}`, help, sum(of))
  counter("messages_in", "Messages published", ({ counters }) => counters.messagesIn)
  counter("payload_bytes_in", "Payload bytes published", ({ counters }) => counters.bytesIn)
  counter("deliveries", "Messages delivered from memory, without the MQTT log", ({ counters }) => counters.deliveries)
  counter("logged", "Messages appended to the MQTT log", ({ counters }) => counters.logged)
  counter("unmatched", "Messages that no subscription matched", ({ counters }) => counters.unmatched)
  counter(
    "shared_dropped",
    "Messages that no member of a shared subscription could take",
    ({ counters }) => counters.sharedDropped
  )
  counter("broadcast_dropped", "QoS 0 messages dropped at a full broadcast queue", ({ counters }) => counters.broadcastDropped)
  gauge("subscriptions", "Current subscriptions", ({ log, routes }) => (log.lacksReaders ? Number.NaN : routes.subscriptionCount))
  gauge("subscription_filter_bytes", "Length of the filters of all subscriptions", ({ routes }) => routes.filterBytes)
  // Without owners, every group has all of them.
  const counts = ({ peers }: TenantSpace) => peers?.retained !== undefined || group.isFirst()
  gauge("retained_messages", "Retained messages that this node stores", (space) => (counts(space) ? space.retained.count : 0))
  gauge("retained_bytes", "Bytes of the retained messages that this node stores, with topics and properties", (space) =>
    counts(space) ? space.retained.bytes : 0
  )
  counter("retained_refused", "Retained messages refused at a limit", ({ retained }) => retained.refusedCount)
  gauge("delayed_messages", "Pending delayed messages", ({ delayed }) => delayed.count)
  gauge(
    "delayed_blocked",
    "Due messages that the ACL or a limit of retained messages holds back",
    ({ delayed }) => delayed.blockedCount
  )
  counter(
    "delayed_dropped",
    "Due messages dropped: their exchange is gone, or they are blocked and expired or of QoS 0",
    ({ delayed }) => delayed.droppedCount
  )
  gauge("delayed_bytes", "Size of pending delayed messages, with topics and properties", ({ delayed }) => delayed.bytes)
  return (closed) => {
    for (const keep of keepers) keep(closed)
  }
}
