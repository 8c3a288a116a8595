/**
 * RocketMQ's part in the admin API, and its gauges.
 */
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import { by } from "@effectmq/admin/http/ListOrder"
import type { ProtocolAdmin } from "@effectmq/admin/Protocol"
import { Meters } from "@effectmq/metrics/Meters"
import type * as RocketMq from "@effectmq/schemas/admin/RocketMq"
import { rocketMqRoutes } from "@effectmq/schemas/admin/routes/rocketMqRoutes"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { Broker } from "../broker/Broker.js"
import { storedName } from "../core/names.js"
import { localViews } from "./Groups.js"
import { groupsResource } from "./groupsResource.js"
import { keysResource } from "./keysResource.js"
import { storedGauge } from "@effectmq/metrics/StoredGauges"

/** Groups are named by clients, so the metrics have only those that lag most. */
const laggingMax = 100
const lagIntervalMs = 10_000

export const rocketMqAdmin = (broker: Broker) =>
  Effect.gen(function* () {
    const meters = yield* Meters
    let lags: ReadonlyArray<{ readonly labels: { readonly tenant: string; readonly group: string }; readonly value: number }> = []
    meters.gauge("effectmq_rocketmq_connections", "RocketMQ clients that are logged in now", () => broker.clients.all.size)
    storedGauge(
      meters,
      "effectmq_rocketmq_held_messages",
      "Pending delayed messages, retries and open transactions of RocketMQ",
      () => broker.consumers.homes().reduce((sum, { held }) => sum + held.delayed.count, 0)
    )
    storedGauge(meters, "effectmq_rocketmq_held_blocked", "Due RocketMQ messages that the ACL holds back", () =>
      broker.consumers.homes().reduce((sum, { held }) => sum + held.delayed.blockedCount, 0)
    )
    const help = "Consumer lag in messages, by tenant and consumer group, for the RocketMQ groups with the highest lag"
    meters.gauges("effectmq_rocketmq_group_lag", help, () => lags.slice(0, laggingMax))
    const measure = Effect.map(localViews(broker), (views) => {
      lags = views
        .filter(({ queues }) => queues.every(({ lag }) => lag !== null))
        .map(({ group, lag, tenant }) => ({ labels: { tenant, group }, value: lag }))
        .sort((one, other) => other.value - one.value)
    })
    yield* Effect.forkScoped(measure.pipe(repeatEvery(lagIntervalMs)))

    const admin: ProtocolAdmin = {
      resources: {
        routes: rocketMqRoutes,
        handlers: [...groupsResource(broker), ...keysResource],
        lists: {
          "rocketmq-groups": {
            isOfGroups: true,
            order: () => by<RocketMq.RocketMqGroupView>(({ group }) => group),
            limit: Number.POSITIVE_INFINITY
          }
        }
      },
      clients: (tenant) => broker.clients.connected(tenant),
      backlog: (tenant, add) =>
        Effect.sync(() => {
          for (const { labels, value } of lags) if (labels.tenant === tenant) add("rocketmq-group", labels.group, value)
        }),
      storedTopic: (name) =>
        Result.try({
          try: () => ({ name: storedName(name), isCreatedOnUse: broker.settings.current["rocketmq.autoCreateTopics"] }),
          catch: (error) => (error as Error).message
        }),
      meters: { messagesIn: "effectmq_rocketmq_messages_in_total", messagesOut: "effectmq_rocketmq_messages_out_total" },
      waiting: () => Effect.sync(() => lags.reduce((sum, { value }) => sum + value, 0))
    }
    return admin
  })
