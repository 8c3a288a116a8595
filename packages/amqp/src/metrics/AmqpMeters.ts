/** What AMQP counts, as meters: read at scrape time. */
import type { MetersService } from "@effectmq/metrics/Meters"
import type { AmqpCounters } from "../connections/ConnectionContext.js"
import { QueueSums } from "./QueueSums.js"
import type { VirtualHosts } from "../hosts/VirtualHosts.js"
import { storedGauge } from "@effectmq/metrics/StoredGauges"

export const registerMeters = (meters: MetersService, counters: AmqpCounters, hosts: VirtualHosts): void => {
  const gauge = (name: string, help: string, read: () => number) => meters.gauge(`effectmq_amqp_${name}`, help, read)
  const counter = (name: string, help: string, read: () => number) =>
    meters.observableCounter(`effectmq_amqp_${name}_total`, help, read)
  const sums = new QueueSums((visit) => hosts.visitStoredQueues(visit))
  /** A snapshot reads all gauges in one synchronous call, so they share one reading of the sums. */
  let current: ReturnType<QueueSums["read"]> | undefined
  const totals = () => {
    if (current === undefined) queueMicrotask(() => (current = undefined))
    return (current ??= sums.read())
  }
  gauge("connections", "Open AMQP connections", () => counters.connections)
  gauge("channels", "Open channels", () => counters.channels)
  storedGauge(meters, "effectmq_amqp_queues", "Current queues", () => totals().queues)
  storedGauge(meters, "effectmq_amqp_consumers", "Current consumers", () => totals().consumers)
  storedGauge(meters, "effectmq_amqp_messages_ready", "Ready messages in queues", () => totals().ready)
  storedGauge(meters, "effectmq_amqp_messages_unacknowledged", "Unacknowledged messages", () => totals().unacknowledged)
  counter("connections_opened", "Accepted connections", () => counters.connectionsOpened)
  counter("logins_refused", "Refused clients", () => counters.loginsRefused)
  counter("published", "Messages from clients", () => counters.published)
  counter("published_bytes", "Body bytes published by clients", () => counters.publishedBytes)
  counter("unroutable", "Unroutable messages", () => counters.unroutable)
  counter(
    "forwards_refused",
    "Forwarded messages that a sealed or schema-bound destination refused",
    () => counters.forwardsRefused
  )
  counter("confirmed", "Confirms sent to publishers; one confirm can cover several messages", () => counters.confirmed)
  counter("delivered", "Messages to clients", () => counters.delivered)
  counter("acknowledged", "Deliveries that clients settled", () => counters.acknowledged)
  counter("protocol_errors", "Channels and connections closed for an error", () => counters.protocolErrors)
  counter("missed_heartbeats", "Connections closed for missed heartbeats", () => counters.missedHeartbeats)
}
