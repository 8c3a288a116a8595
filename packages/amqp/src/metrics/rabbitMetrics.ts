/**
 * One process's metrics under the names and labels of RabbitMQ's Prometheus plugin, in the text format. Only what the broker measures is
 * reported. Each node reports the queues that it stores, so a sum over the nodes counts every queue once.
 */
import { processStep } from "@effectmq/admin/ProcessLayout"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { MetersService } from "@effectmq/metrics/Meters"
import type { Queue, QueueCounts } from "@effectmq/queues/Queue"
import type { AmqpNodeSummary } from "@effectmq/schemas/admin/AmqpCluster"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { hostOfTenant } from "@effectmq/schemas/VirtualHostName"
import * as Effect from "effect/Effect"
import type { VirtualHosts } from "../hosts/VirtualHosts.js"
import type { AmqpCounters } from "../connections/ConnectionContext.js"
import { ownRabbitNodeName } from "../server/rabbitNodeName.js"
import { clusterNameOf } from "../metadata/storedLimits.js"
import { isLoading } from "@effectmq/metrics/StoredGauges"
import { knownCounts, unknownCounts } from "../queue/knownCounts.js"

export interface MetricSources {
  readonly server: { readonly hosts: VirtualHosts; readonly meters: MetersService }
  readonly node: AmqpNodeSummary
  readonly counters: AmqpCounters
  readonly image: Image
  readonly settings: Settings
}

export interface MetricsWanted {
  readonly form: "aggregated" | "per-object" | "detailed"
  /** These two are for `detailed`. Without `vhosts`, all are reported. */
  readonly families: ReadonlyArray<string>
  readonly vhosts: ReadonlyArray<string> | undefined
}

type Labels = Readonly<Record<string, string>>
type QueueFigures = QueueCounts & Partial<ReturnType<NonNullable<Queue["totals"]>>>

/** Name without its prefix, the family of `/metrics/detailed` that has it, help, and value. */
const queueMetrics: ReadonlyArray<readonly [string, string, string, (queue: QueueFigures) => number | undefined]> = [
  ["queue_messages_ready", "queue_coarse_metrics", "Messages that wait for a consumer", ({ ready }) => ready],
  [
    "queue_messages_unacked",
    "queue_coarse_metrics",
    "Delivered messages without an acknowledgement",
    (one) => one.unacknowledged
  ],
  ["queue_messages", "queue_coarse_metrics", "Ready and unacknowledged messages", (one) => one.ready + one.unacknowledged],
  ["queue_consumers", "queue_consumer_count", "Consumers", ({ consumers }) => consumers],
  ["queue_messages_ready_bytes", "queue_metrics", "Body bytes of ready messages", ({ readyBytes }) => readyBytes],
  ["queue_messages_published_total", "channel_queue_exchange_metrics", "Messages that entered queues", (one) => one.published],
  ["queue_messages_delivered_ack_total", "queue_delivery_metrics", "Deliveries", ({ delivered }) => delivered],
  ["queue_messages_redelivered_total", "queue_delivery_metrics", "Repeated deliveries", ({ redelivered }) => redelivered],
  ["queue_messages_acked_total", "queue_delivery_metrics", "Acknowledged deliveries", ({ acknowledged }) => acknowledged]
]

const queuesPerTurn = 1000

const escaped = (value: string): string => value.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n")

const labelText = (labels: Labels): string => {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`)
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`
}

/** The lines of one name must be adjacent, in whichever order they are added. */
class Exposition {
  private readonly linesByName = new Map<string, Array<string>>()

  add(name: string, help: string, value: number | undefined, labels = ""): void {
    if (value === undefined) return
    const type = name.endsWith("_total") ? "counter" : "gauge"
    const lines = this.linesByName.get(name) ?? [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`]
    this.linesByName.set(name, lines)
    lines.push(`${name}${labels} ${value}`)
  }

  text(): string {
    return Array.from(this.linesByName.values(), (lines) => `${lines.join("\n")}\n`).join("")
  }
}

/** The processes of a node are added up, so only the first reports what they share. */
const addIdentity = (out: Exposition, { image, node, settings }: MetricSources, { form }: MetricsWanted): void => {
  if (node.nodeId >= processStep) return
  const identity = {
    rabbitmq_node: ownRabbitNodeName(settings),
    rabbitmq_cluster: clusterNameOf(image),
    rabbitmq_cluster_permanent_id: image.cluster?.clusterId ?? "",
    rabbitmq_endpoint: form
  }
  out.add("rabbitmq_identity_info", "The names of the node and its cluster", 1, labelText(identity))
  out.add(
    "rabbitmq_build_info",
    "The version that is reported to clients",
    1,
    labelText({ rabbitmq_version: settings["amqp.version"] })
  )
  if (form === "detailed") return
  const fenced = [...image.nodesById.values()].filter(
    ({ fencedAtMs, nodeId }) => nodeId < processStep && fencedAtMs !== undefined
  )
  out.add("rabbitmq_unreachable_cluster_peers_count", "Fenced nodes", fenced.length)
  out.add("rabbitmq_disk_space_available_bytes", "Free space for the data directory", node.diskFreeBytes)
  out.add("rabbitmq_resident_memory_limit_bytes", "Resident memory at which publishers are blocked", node.memoryAlarmBytes)
}

const addNode = (out: Exposition, { counters, node: { totals }, server: { meters } }: MetricSources): void => {
  const add = (name: string, help: string, value: number | undefined) => out.add(`rabbitmq_${name}`, help, value)
  const isRaised = (alarm: string) => meters.value("effectmq_alarm_active", { name: alarm }) ?? 0
  add("alarms_memory_used_watermark", "1 while the alarm memory-high is raised", isRaised("memory-high"))
  add(
    "alarms_free_disk_space_watermark",
    "1 while the disk is at its reserve, or the storage takes no writes",
    Math.max(isRaised("storage-takes-no-writes"), isRaised("storage-reserve-reached"))
  )
  add("process_resident_memory_bytes", "Resident memory", meters.value("effectmq_process_resident_memory_bytes"))
  add("erlang_uptime_seconds", "Time since the start", meters.value("effectmq_process_uptime_seconds"))
  add("connections", "Open AMQP connections", totals.connectionsOpened - totals.connectionsClosed)
  add("connections_opened_total", "Opened connections", totals.connectionsOpened)
  add("connections_closed_total", "Closed connections", totals.connectionsClosed)
  add("channels", "Open channels and sessions", counters.channels)
  add("channels_opened_total", "Opened channels and sessions", totals.channelsOpened)
  add("channels_closed_total", "Closed channels and sessions", totals.channelsClosed)
  add("queues_declared_total", "Declarations of queues by clients", totals.queuesDeclared)
  add("queues_created_total", "Created queues", totals.queuesCreated)
  add("queues_deleted_total", "Deleted queues", totals.queuesDeleted)
  add("auth_attempts_succeeded_total", "Accepted logins", totals.connectionsOpened)
  add("auth_attempts_failed_total", "Refused logins", counters.loginsRefused)
  add("auth_attempts_total", "Accepted and refused logins", totals.connectionsOpened + counters.loginsRefused)
  // Dashboards for RabbitMQ before 3.9 read the second name of each.
  for (const [global, older, help, value] of [
    ["received", "published", "Messages from clients", counters.published],
    ["confirmed", "confirmed", "Messages confirmed to publishers", totals.confirmed],
    ["unroutable_dropped", "unroutable_dropped", "Unroutable messages that were dropped", totals.unroutableDropped],
    ["unroutable_returned", "unroutable_returned", "Unroutable messages that were returned", totals.unroutableReturned],
    ["delivered", "delivered_ack", "Messages to clients", counters.delivered],
    ["acknowledged", "acked", "Deliveries that clients settled", counters.acknowledged]
  ] as const) {
    add(`global_messages_${global}_total`, help, value)
    add(`channel_messages_${older}_total`, help, value)
  }
}

export const rabbitMetrics = (sources: MetricSources, wanted: MetricsWanted): Effect.Effect<string> =>
  Effect.gen(function* () {
    const out = new Exposition()
    const isDetailed = wanted.form === "detailed"
    const prefix = isDetailed ? "rabbitmq_detailed_" : "rabbitmq_"
    const metrics = queueMetrics.filter(([, family]) => !isDetailed || wanted.families.includes(family))
    const vhosts = isDetailed && wanted.vhosts !== undefined ? new Set(wanted.vhosts) : undefined
    const queues: Array<{ readonly queue: Queue; readonly tenant: string }> = []
    if (metrics.length > 0)
      yield* inSteps("amqp.rabbit-metrics", () =>
        sources.server.hosts.visitStoredQueues((queue, tenant) => queues.push({ queue, tenant }))
      )
    const isPartial = isLoading(sources.server.meters)
    const sums = new Map(metrics.map(([name, , , read]) => [name, isPartial ? (read(unknownCounts) ?? 0) : 0]))
    for (const [at, { queue, tenant }] of queues.entries()) {
      if (at % queuesPerTurn === queuesPerTurn - 1) yield* nextTurnOf("amqp.rabbit-metrics")
      const names = { vhost: hostOfTenant(tenant, sources.settings["amqp.tenant"]), queue: queue.name }
      if (vhosts?.has(names.vhost) === false) continue
      const counts = knownCounts(queue)
      const figures = { ...(counts ?? unknownCounts), ...queue.totals?.() }
      for (const [name, , , read] of metrics) sums.set(name, (sums.get(name) ?? 0) + (read(figures) ?? 0))
      if (wanted.form === "aggregated") continue
      const labels = labelText(names)
      if (counts !== undefined) for (const [name, , help, read] of metrics) out.add(prefix + name, help, read(figures), labels)
      const info = labelText({ ...names, queue_type: `rabbit_${queue.kind}_queue`, membership: "leader" })
      out.add(`${prefix}queue_info`, "The type of a queue", 1, info)
    }
    if (wanted.form === "aggregated") for (const [name, , help] of metrics) out.add(prefix + name, help, sums.get(name))
    addIdentity(out, sources, wanted)
    if (isDetailed) return out.text()
    addNode(out, sources)
    out.add("rabbitmq_queues", "Queues that this node stores", isPartial ? Number.NaN : queues.length)
    for (const name of ["rabbitmq_consumers", "rabbitmq_global_consumers"])
      out.add(name, "Consumers of those queues", sums.get("queue_consumers"))
    out.add(
      "rabbitmq_global_messages_routed_total",
      "Messages that entered those queues",
      sums.get("queue_messages_published_total")
    )
    out.add("rabbitmq_global_messages_redelivered_total", "Repeated deliveries", sums.get("queue_messages_redelivered_total"))
    return out.text()
  })
