/**
 * `/topics`, their partitions and what is stored in them.
 */
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { retentionMsOfSetting, settingsForOwnRetention } from "@effectmq/schemas/metadata/defaultRetention"
import { expectationOf } from "@effectmq/metadata/core/deciders/expectationOf"
import { storageOfTopic, type TopicStorage } from "@effectmq/cluster/partitions/storageOfTopic"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { streamOfTopic, type Topic, topicSettingName } from "@effectmq/schemas/metadata/Topic"
import { identityOf, topicOf } from "@effectmq/metadata/core/image/Image"
import { isInternalTopic } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { holdsCopies, isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { engineProblemOf } from "@effectmq/storage/topics/TopicShard"
import { deniesTopic } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import {
  audited,
  badRequest,
  checkIfMatch,
  created,
  done,
  knownTenant,
  notFound,
  ofMetadata,
  ok,
  okList,
  okWithTag,
  readThenWrite,
  tenant
} from "../http/AdminRequest.js"
import { checkMayRead, checkMayReadTopic, checkNotDenied, deniesWriting } from "../callers/CallerRights.js"
import { allLosses, checkConsent, lossBeyond } from "../callers/checkConsent.js"
import { recordCountOf } from "@effectmq/schemas/admin/topicLoss"
import { countRecords } from "./countRecords.js"
import { lossByBufferChange, lossByDeletion, placeOfTopic } from "./jobLoss.js"
import { handle } from "../http/handle.js"
import { checkMayConfigure, checkMayCreate } from "./checkTopicRetention.js"
import { isForwarded } from "./isForwarded.js"
import { listTopicDetails } from "./listTopicDetails.js"
import { ServerSettings } from "../ServerSettings.js"
import { namesOf } from "../http/NamePages.js"
import * as TopicShards from "./TopicShards.js"

export const show = (tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) => {
    const topic = topicOf(metadata.image(), tenantId, name)
    return topic === undefined || isInternalTopic(name)
      ? Effect.fail(notFound(`there is no topic ${name} in tenant ${tenantId}`))
      : Effect.succeed(topic)
  })

const listTopics = handle(coreRoutes, "GET /topics", function* (request) {
  const wished = yield* request.query()
  const tenantId = yield* knownTenant(wished.tenant)
  const topics = (yield* Metadata).image().topicsByName.values()
  const isWanted = (topic: Topic) => topic.tenant === tenantId && !isInternalTopic(topic.name)
  return yield* okList(yield* namesOf(topics, (topic) => topic.name, wished, isWanted))
})

const showTopic = handle(coreRoutes, "GET /topics/:name", function* (request) {
  const topic = yield* show(yield* tenant, request.params.name)
  return okWithTag(topic, expectationOf(topic))
})

interface Promises {
  readonly cleanup?: Topic["cleanup"] | undefined
  readonly durability?: Topic["durability"] | undefined
  readonly settings?: Topic["settings"]
}

/**
 * The engine that a topic is to have must be here, and able to promise the rest. `isSaid`: somebody asks for it; else engine file may be
 * missing, because a deployment without files has topics of it that nothing is stored in.
 */
const checkEngine = (engine: string, isSaid: boolean, { cleanup = "delete", durability = "fsync", settings }: Promises) =>
  Effect.flatMap(ShardEngines.ShardEngines, (engines) => {
    const isTiered = settings?.find(({ key }) => key === topicSettingName.tier)?.value === "true"
    if (!isSaid && engine === "file" && !isTiered) return Effect.void
    const problem = engineProblemOf(engines, engine, { cleanup, durability, settings })
    return problem === undefined ? Effect.void : Effect.fail(badRequest(problem.message))
  })

const storageOf = (wish: TopicStorage, before?: Topic) =>
  Effect.gen(function* () {
    const stored = storageOfTopic((yield* Metadata).image(), yield* ShardEngines.ShardEngines, wish, before)
    const storage = yield* Effect.mapError(stored, ofMetadata)
    if ((wish.replicas ?? 1) === 1 || storage.replicas !== undefined) return storage
    return yield* Effect.fail(badRequest(`engine ${storage.engine} has no replicas on the nodes: its store keeps the copies`))
  })

/** A rule or a connector that reads the topic would pass on all that the filter matches. */
const checkMayBind = (tenantId: string, name: string, filter: string, stream?: string) =>
  Effect.gen(function* () {
    if (!isForwarded((yield* Metadata).image(), tenantId, name, stream)) return
    const what = `${filter}, which a rule or connector on the topic ${name} would forward`
    yield* checkMayRead(tenantId, what, (permissions) => permissions.subscribe(filter))
  })

/** The settings that keep a retention which the caller has chosen from following the default. It is empty if none are needed. */
const ownRetentionMark = (retentionMs: number | null | undefined, settings: Topic["settings"]) =>
  Effect.gen(function* () {
    if (retentionMs === undefined) return {}
    const defaultMs = retentionMsOfSetting((yield* ServerSettings).live.current["kafka.topic.retentionSeconds"])
    const topic = { retentionMs: retentionMs ?? undefined, settings }
    const marked = settingsForOwnRetention(topic, defaultMs, isFinalized((yield* Metadata).image()))
    return marked === settings ? {} : { settings: marked }
  })

const createTopic = handle(coreRoutes, "PUT /topics/:name", function* (request) {
  const tenantId = yield* tenant
  const { name } = request.params
  if (isReservedTopic(name)) return yield* Effect.fail(badRequest(`the name ${name} is reserved`))
  const { replicas, ...wished } = yield* request.body()
  if (typeof wished.mqttFilter === "string") {
    // The filter would decide who may read what the broker copies here.
    if (holdsCopies(name)) yield* checkMayRead(tenantId, `the topic ${name}`, (permissions) => permissions.subscribe(name))
    yield* checkNotDenied(tenantId, `bind the topic ${name}`, (permissions) => deniesTopic(permissions, "subscribe", name))
    yield* checkMayBind(tenantId, name, wished.mqttFilter)
  }
  yield* checkMayCreate(tenantId, name, wished)
  const usual = (yield* ServerSettings).live.current["storage.engine"]
  const storage = yield* storageOf({ engine: wished.engine ?? usual, replicas })
  yield* checkEngine(storage.engine, wished.engine !== undefined, wished)
  const controller = yield* Controller
  const mark = yield* ownRetentionMark(wished.retentionMs, wished.settings)
  const command = { _tag: "CreateTopic", ...(yield* stamp), tenant: tenantId, name, ...wished, ...mark, ...storage } as const
  yield* Effect.mapError(controller.submit(command), ofMetadata)
  yield* audited(tenantId, "topic-create", name)
  return created(yield* show(tenantId, name))
})

const configureTopic = handle(coreRoutes, "PATCH /topics/:name", function* (request) {
  const query = yield* request.query()
  const tenantId = yield* knownTenant(query.tenant)
  const { name } = request.params
  const { replicas: asked, ...wished } = yield* request.body()
  // The rights and the engine are checked against the topic as it is, so the change applies only to that state.
  const attempt = Effect.gen(function* () {
    const before = yield* show(tenantId, name)
    const expected = expectationOf(before)
    yield* checkIfMatch(`the topic ${name}`, expected)
    yield* checkMayConfigure(before, wished)
    if (wished.mqttFilter !== undefined && (wished.mqttFilter ?? undefined) !== before.mqttFilter) {
      // The filter decides who may read the records that are already stored.
      yield* checkMayReadTopic(before)
      if (wished.mqttFilter !== null) yield* checkMayBind(tenantId, name, wished.mqttFilter, streamOfTopic(before))
    }
    const { engine, ...replicas } = yield* storageOf({ engine: wished.engine ?? before.engine, replicas: asked }, before)
    const { cleanup = before.cleanup, durability = before.durability, settings = before.settings } = wished
    const isSame = engine === before.engine && cleanup === before.cleanup && durability === before.durability
    if (!isSame || wished.settings !== undefined) {
      yield* checkEngine(engine, wished.engine !== undefined, { cleanup, durability, settings })
    }
    const controller = yield* Controller
    yield* checkConsent(query, lossByBufferChange(before, { ...wished, replicas: asked }))
    const changed = {
      ...wished,
      ...(yield* ownRetentionMark(wished.retentionMs, settings)),
      ...replicas,
      ...(wished.engine === undefined ? {} : { engine })
    }
    yield* controller.submit({ _tag: "ConfigureTopic", ...(yield* stamp), tenant: tenantId, name, ...changed, expected })
  })
  yield* readThenWrite(attempt)
  yield* audited(tenantId, "topic-configure", name)
  return ok(yield* show(tenantId, name))
})

const partitionsOfTopic = handle(coreRoutes, "GET /topics/:name/partitions", function* (request) {
  const query = yield* request.query()
  const topic = yield* show(yield* knownTenant(query.tenant), request.params.name)
  const partitions = yield* TopicShards.partitions(topic)
  return ok(query.count === undefined ? partitions : yield* countRecords(topic, partitions))
})

const readTopic = handle(coreRoutes, "GET /topics/:name/records", function* (request) {
  const { from, limit, tenant: tenantId, ...rest } = yield* request.query()
  const topic = yield* show(tenantId, request.params.name)
  yield* checkMayReadTopic(topic)
  return ok(yield* TopicShards.read(topic, { ...rest, offset: from, limit }))
})

/** The offsets are an upper bound, so the records are counted only if that bound is too high. */
const unconfirmedRecords = (topic: Topic, confirmed: number | undefined) =>
  Effect.gen(function* () {
    if (confirmed === undefined) return undefined
    const partitions = yield* Effect.orElseSucceed(TopicShards.partitions(topic), () => undefined)
    if (partitions !== undefined && recordCountOf(partitions).count <= confirmed) return undefined
    const count = partitions && recordCountOf(yield* countRecords(topic, partitions)).count
    return lossBeyond(confirmed, count, `The topic ${topic.name}`, "record")
  })

const deleteTopic = handle(coreRoutes, "DELETE /topics/:name", function* (request) {
  const query = yield* request.query()
  const tenantId = yield* knownTenant(query.tenant)
  const { name } = request.params
  const topic = yield* show(tenantId, name)
  yield* checkNotDenied(tenantId, `delete the topic ${name}`, (permissions) => deniesWriting(permissions, topic))
  const losses = [
    unconfirmedRecords(topic, query.confirmed),
    lossByDeletion(tenantId, `The topic ${name}`, placeOfTopic(topic))
  ] as const
  yield* checkConsent(query, Effect.map(Effect.all(losses), allLosses))
  const controller = yield* Controller
  const command = { _tag: "DeleteTopic", ...(yield* stamp), ...identityOf(topic) } as const
  yield* Effect.mapError(controller.submit(command), ofMetadata)
  yield* audited(tenantId, "topic-delete", name)
  yield* TopicShards.remove(topic)
  return done
})

export const handlers = [
  listTopics,
  listTopicDetails,
  showTopic,
  partitionsOfTopic,
  readTopic,
  createTopic,
  configureTopic,
  deleteTopic
]
