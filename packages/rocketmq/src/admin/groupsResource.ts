/**
 * `/rocketmq-groups`.
 */
import {
  AdminError,
  audited,
  badRequest,
  done,
  knownTenant,
  notFound,
  ofMetadata,
  ok,
  pathPart,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { handle } from "@effectmq/admin/http/handle"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import { asConfirmed, resetStates, resetProblem } from "@effectmq/schemas/admin/offsetReset"
import { rocketMqRoutes } from "@effectmq/schemas/admin/routes/rocketMqRoutes"
import { defaultGroupSettings, rocketMqGroups } from "@effectmq/schemas/metadata/RocketMqGroup"
import type { ConsumerRefused } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"
import type { Broker } from "../broker/Broker.js"
import { checkGroup } from "../core/names.js"
import { localPage, planReset, viewOf } from "./Groups.js"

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

  const list = handle(rocketMqRoutes, "GET /rocketmq-groups", function* (request) {
    const wanted = yield* request.query()
    const topic = wanted.topic?.replaceAll("%", ".")
    return ok(yield* localPage(broker, yield* knownTenant(wanted.tenant), { ...wanted, topic }))
  })

  const put = handle(rocketMqRoutes, "PUT /rocketmq-groups/:group", function* (request) {
    const [tenantId, group] = yield* named
    const wished = yield* request.body()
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

  const planOf = Effect.fnUntraced(function* (wished: ResetGroupBody) {
    const [tenantId, group] = yield* named
    const problem = resetProblem(wished)
    if (problem !== undefined) return yield* badRequest(problem)
    const names =
      wished.topic === undefined ? (yield* existing).queues.map(({ topic }) => topic) : [wished.topic.replaceAll("%", ".")]
    const image = (yield* Metadata).image()
    const topics = [...new Set(names)].flatMap((name) => topicOf(image, tenantId, name) ?? [])
    if (wished.topic !== undefined && topics.length === 0) return yield* notFound(`topic ${wished.topic} not found`)
    const missing = wished.only?.partitions.find((partition) => partition >= topics[0].partitions)
    if (missing !== undefined) return yield* badRequest(`the topic ${wished.topic} has no queue ${missing}`)
    const plan = yield* Effect.mapError(planReset(broker, tenantId, group, topics, wished), ofConsumers)
    if (wished.shift !== undefined && plan.changes.length === 0)
      return yield* badRequest(`the group ${group} has no offset to shift there`)
    return plan
  })

  const resetGroup = handle(rocketMqRoutes, "POST /rocketmq-groups/:group/reset", function* (request) {
    const [tenantId, group] = yield* named
    const wished = yield* request.body()
    const plan = yield* planOf(wished)
    const changes = asConfirmed(plan.changes, wished.confirmed)
    if (typeof changes === "string") return yield* new AdminError({ status: 412, error: "PreviewOutdated", message: changes })
    const cursors = plan.cursors.map((cursor, at) => ({ ...cursor, offset: changes[at].newOffset }))
    yield* Effect.mapError(broker.consumers.Reset({ tenant: tenantId, group, cursors }), ofConsumers)
    yield* audited(tenantId, "rocketmq-group-reset", group, undefined, resetStates(changes))
    return ok(yield* view(tenantId, group))
  })

  const previewReset = handle(rocketMqRoutes, "POST /rocketmq-groups/:group/reset/preview", function* (request) {
    return ok((yield* planOf(yield* request.body())).changes)
  })

  const remove = handle(rocketMqRoutes, "DELETE /rocketmq-groups/:group", function* () {
    const { group, tenant: tenantId } = yield* existing
    yield* Effect.mapError(broker.consumers.Reset({ tenant: tenantId, group }), ofConsumers)
    yield* Effect.mapError(Definitions.change(tenantId, [Definitions.remove(rocketMqGroups, group)]), ofMetadata)
    yield* audited(tenantId, "rocketmq-group-delete", group)
    return done
  })

  return [
    list,
    handle(rocketMqRoutes, "GET /rocketmq-groups/:group", () => Effect.map(existing, ok)),
    put,
    resetGroup,
    previewReset,
    remove
  ]
}
