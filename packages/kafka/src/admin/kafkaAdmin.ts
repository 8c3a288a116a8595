/**
 * Kafka's part in the admin API.
 */
import { wrapHandlers } from "@effectmq/admin/http/dispatch"
import { by } from "@effectmq/admin/http/ListOrder"
import type { ProtocolAdmin } from "@effectmq/admin/Protocol"
import type * as Groups from "@effectmq/schemas/admin/Groups"
import { kafkaRoutes } from "@effectmq/schemas/admin/routes/kafkaRoutes"
import * as Effect from "effect/Effect"
import { ConsumerGroups, type ConsumerGroupsService } from "./ConsumerGroups.js"
import * as GroupsResource from "./GroupsResource.js"
import * as PartitionsResource from "./PartitionsResource.js"

const handlers = [...GroupsResource.handlers, ...PartitionsResource.handlers]

export const kafkaAdmin = (server: ConsumerGroupsService): ProtocolAdmin => ({
  resources: {
    routes: kafkaRoutes,
    handlers: wrapHandlers(handlers, Effect.provideService(ConsumerGroups, server)),
    lists: {
      groups: { order: () => by<Groups.GroupSummary>(({ group }) => group), limit: Number.POSITIVE_INFINITY, isOfGroups: true },
      partitions: { isOfGroups: true }
    }
  },
  clients: (tenant) => server.clients(tenant),
  backlog: (tenant, add) =>
    Effect.gen(function* () {
      const operations = yield* server.groups(tenant)
      const groups = [...operations.coordinator.groups()]
      yield* operations.lagReader().forEach(groups, ({ classic }, { lag }) => add("group", classic.groupId, lag))
      // What cannot be read now is reported by `/groups`.
    }).pipe(Effect.ignore),
  meters: { messagesIn: "effectmq_kafka_records_in_total", messagesOut: "effectmq_kafka_records_out_total" },
  waiting: (meters) =>
    Effect.sync(() => {
      let waiting = 0
      for (const [name, lag] of meters) if (name.startsWith("effectmq_kafka_group_lag{")) waiting += lag
      return waiting
    })
})
