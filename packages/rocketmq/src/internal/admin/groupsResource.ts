/**
 * `/rocketmq-groups`.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import {
  AdminError,
  audited,
  badRequest,
  body,
  done,
  knownTenant,
  notFound,
  ofMetadata,
  ok,
  pathPart,
  query,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { NamesQuery } from "@effectmq/admin/http/Queries"
import { topicOf } from "@effectmq/metadata/core/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import { PutRocketMqGroupBody } from "@effectmq/schemas/admin/RocketMq"
import { defaultGroupSettings, rocketMqGroups } from "@effectmq/schemas/metadata/RocketMqGroup"
import type { ConsumerRefused } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { Broker } from "../Broker.js"
import { checkGroup } from "../core/names.js"
import { localPage, reset, viewOf } from "./Groups.js"

export const GroupsQuery = Schema.Struct({ ...NamesQuery.fields, topic: Schema.optional(Schema.String) })

const ofConsumers = ({ message, reason }: ConsumerRefused) =>
  new AdminError(
    reason === "inUse" ? { status: 409, error: "GroupInUse", message } : { status: 503, error: "Unavailable", message }
  )

const named = Effect.gen(function* () {
  const name = yield* pathPart("group")
  const group = yield* Effect.try({ try: () => checkGroup(name), catch: (error) => badRequest((error as Error).message) })
  return [yield* tenant, group] as const
})

export const groupsResource = (broker: Broker) => {
  const view = (tenantId: string, group: string) => Effect.mapError(viewOf(broker, tenantId, group), ofConsumers)

  const existing = Effect.gen(function* () {
    const [tenantId, group] = yield* named
    const found = yield* view(tenantId, group)
    const isDefined = Definitions.get((yield* Metadata).image(), rocketMqGroups, tenantId, group) !== undefined
    if (isDefined || found.members.length + found.queues.length > 0) return found
    return yield* Effect.fail(notFound(`RocketMQ group ${group} not found`))
  })

  const list = Effect.gen(function* () {
    const wanted = yield* query(GroupsQuery)
    const topic = wanted.topic?.replaceAll("%", ".")
    return ok(yield* localPage(broker, yield* knownTenant(wanted.tenant), { ...wanted, topic }))
  })

  const put = Effect.gen(function* () {
    const [tenantId, group] = yield* named
    const wished = yield* body(PutRocketMqGroupBody)
    const change = Definitions.update(tenantId, (image) => {
      const before = Definitions.get(image, rocketMqGroups, tenantId, group)
      const { ordered, retriesMax } = before?.value ?? defaultGroupSettings
      const result = { ordered: wished.ordered ?? ordered, retriesMax: wished.retriesMax ?? retriesMax }
      return Effect.succeed({ steps: [Definitions.put(rocketMqGroups, group, result, before?.revision ?? 0)], result })
    })
    const settings = yield* Effect.mapError(change, ofMetadata)
    yield* audited(tenantId, "rocketmq-group-put", group, JSON.stringify(settings))
    return ok(yield* view(tenantId, group))
  })

  const resetGroup = Effect.gen(function* () {
    const [tenantId, group] = yield* named
    const wished = yield* body(ResetGroupBody)
    if ((wished.to === undefined) === (wished.timeMs === undefined))
      return yield* Effect.fail(badRequest("give one of to and timeMs"))
    const names =
      wished.topic === undefined ? (yield* existing).queues.map(({ topic }) => topic) : [wished.topic.replaceAll("%", ".")]
    const image = (yield* Metadata).image()
    const topics = [...new Set(names)].flatMap((name) => topicOf(image, tenantId, name) ?? [])
    if (wished.topic !== undefined && topics.length === 0) return yield* Effect.fail(notFound(`topic ${wished.topic} not found`))
    yield* Effect.mapError(reset(broker, tenantId, group, topics, wished), ofConsumers)
    yield* audited(tenantId, "rocketmq-group-reset", group)
    return ok(yield* view(tenantId, group))
  })

  const remove = Effect.gen(function* () {
    const { group, tenant: tenantId } = yield* existing
    yield* Effect.mapError(broker.consumers.Reset({ tenant: tenantId, group }), ofConsumers)
    yield* Effect.mapError(Definitions.change(tenantId, [Definitions.remove(rocketMqGroups, group)]), ofMetadata)
    yield* audited(tenantId, "rocketmq-group-delete", group)
    return done
  })

  return HttpRouter.empty.pipe(
    HttpRouter.get("/rocketmq-groups", list),
    HttpRouter.get("/rocketmq-groups/:group", Effect.map(existing, ok)),
    HttpRouter.put("/rocketmq-groups/:group", put),
    HttpRouter.post("/rocketmq-groups/:group/reset", resetGroup),
    HttpRouter.del("/rocketmq-groups/:group", remove)
  )
}
