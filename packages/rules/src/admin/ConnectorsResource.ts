/**
 * `/connectors`. A connector that names no topic gets `connector.<name>`, which is deleted with it.
 */
import { differingFields } from "@effectmq/schemas/admin/Comparison"
import { issuesOf } from "@effectmq/schemas/json/issuesOf"
import {
  AdminError,
  audited,
  badRequest,
  body,
  done,
  knownTenant,
  ofMetadata,
  ok,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { callerMay } from "@effectmq/admin/callers/CallerRights"
import { checkConsent } from "@effectmq/admin/callers/checkConsent"
import { handle } from "@effectmq/admin/http/handle"
import * as TopicShards from "@effectmq/admin/topics/TopicShards"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { identityOf, topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { activeMirrorOf } from "@effectmq/metadata/core/image/MirroredTopics"
import { type ConnectorView, PutConnectorBody } from "@effectmq/schemas/admin/Rules"
import { ruleRoutes } from "@effectmq/schemas/admin/routes/ruleRoutes"
import {
  type Connector,
  type ConnectorOptions,
  connectors,
  ownDeadLetterTopicOf,
  ownTopicOf,
  sentTopicOf,
  waitsAfterRestore
} from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { rules } from "@effectmq/schemas/metadata/Rule"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { unmarkedCopyStateOf } from "@effectmq/security/acl/core/connectorTopics"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { connectorInWords } from "../definitions/core/connectorInWords.js"
import { copyMarksOf } from "../definitions/core/copyMarks.js"
import { divertsSecrets, secretsIn, withKeptSecrets, withoutSecrets } from "../definitions/core/secrets.js"
import { NodeRules } from "../engine/NodeRules.js"
import { checkUser, found, named, target, write } from "./jobs.js"
import { createOwnTopic, createTopic, existingTopic, isConnectors, runOf } from "./topics.js"
import { endOf, unsentMessages } from "./unsentMessages.js"

/** The run is part of a bridge's client id. */
const runBytes = 6

const viewOf = ({ name, tenant, value }: Definitions.Defined<Connector>) =>
  Effect.zipWith(NodeRules, callerMay(tenant), ({ tallies }, may): ConnectorView => {
    const options = withoutSecrets(value.options)
    const status = tallies.of("connector", tenant, name).status(may)
    return { name, ...connectorInWords(options), options, ...(waitsAfterRestore(value) && { isPausedByRestore: true }), status }
  })

/** For the record of a change. */
const statesOf = (before: ConnectorOptions | undefined, after: ConnectorOptions | undefined) => {
  // The record masks a field of this name, so it only tells that a secret has changed.
  const stateOf = (options?: ConnectorOptions) => options && { ...withoutSecrets(options), secrets: secretsIn(options) }
  return { before: stateOf(before), after: stateOf(after) }
}

const conflict = (message: string) => Effect.fail(new AdminError({ status: 409, error: "Conflict", message }))
const hasOwnTopic = (name: string, options: ConnectorOptions) => sentTopicOf(name, options) === ownTopicOf(name)

const refuseIfUsed = (tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) => {
    const user = Definitions.list(metadata.image(), rules, tenantId).find(({ value }) =>
      value.actions.some((action) => action.to === "connector" && action.connector === name)
    )
    return user === undefined ? Effect.void : conflict(`the rule ${user.name} sends to the connector ${name}`)
  })

const refuseIfTaken = (tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) => {
    const topic = topicOf(metadata.image(), tenantId, name)
    if (topic === undefined || isConnectors(topic)) return Effect.void
    // A mirror of an earlier release has copied the topics of the other site's connector without their mark. A promoted copy may be a user's.
    return unmarkedCopyStateOf(metadata.image(), topic) === "suspect" && activeMirrorOf(metadata.image(), topic) !== undefined
      ? Effect.void
      : conflict(`the topic ${name} exists and is not a connector's`)
  })

/** Schema's own messages repeat the values, which may be secrets. */
const decodeBody = (given: unknown) =>
  Effect.mapError(
    Schema.decodeUnknownEffect(PutConnectorBody, { onExcessProperty: "error", reportInput: true })(given),
    (error) => {
      const paths = new Set(issuesOf(error).map(({ path }) => path.join(".") || "the body"))
      return badRequest(`missing, unknown or not valid: ${[...paths].join(", ")}`)
    }
  )

const putConnector = handle(ruleRoutes, "PUT /connectors/:name", function* () {
  const { before, keepsPause, keepsSecrets, name, tenantId } = yield* target(connectors)
  const sent = yield* body(Schema.Unknown)
  // A placeholder must not be stored as the secret of a connector that was deleted meanwhile.
  const kept = keepsSecrets ? (before ?? (yield* found(connectors, tenantId, name))).value.options : undefined
  const { start, ...given } = yield* decodeBody(kept === undefined ? sent : withKeptSecrets(sent, kept))
  if (kept !== undefined && divertsSecrets(sent, given, kept))
    return yield* badRequest("a stored secret is not sent to a new address: enter each secret again, in place of its ***")
  const options = keepsPause && before !== undefined ? { ...given, isPaused: before.value.options.isPaused } : given
  const engine = yield* (yield* NodeRules).load
  yield* Effect.mapError(engine.checkConnector(options), ({ message }) => badRequest(message))
  yield* checkUser(tenantId, options.user)
  if (options.type === "parquet" && options.schema !== undefined && !engine.hasSubject(tenantId, options.schema)) {
    return yield* Effect.fail(badRequest(`the registry has no subject ${options.schema}`))
  }
  const { deadLetterTopic = ownDeadLetterTopicOf(name), topic } = options
  if (topic === ownTopicOf(name) || deadLetterTopic === sentTopicOf(name, options)) {
    return yield* Effect.fail(badRequest("the topic that is sent cannot be the connector's own, or that of its dead letters"))
  }
  const hadOwnTopic = before !== undefined && hasOwnTopic(name, before.value.options)
  if (hadOwnTopic && !hasOwnTopic(name, options)) {
    return yield* conflict(`messages may wait in ${ownTopicOf(name)}: to give the connector another source, delete it first`)
  }
  const topics = topic === undefined ? [] : [yield* existingTopic(tenantId, topic)]
  const run = yield* runOf(topics, start, options.type === "parquet" ? "earliest" : "latest", before?.value, runBytes)
  if (before === undefined && options.deadLetterTopic === undefined) yield* refuseIfTaken(tenantId, deadLetterTopic)
  if (options.deadLetterTopic !== undefined) yield* createTopic(tenantId, options.deadLetterTopic)
  if (options.type === "kafka" && options.intoTopic !== undefined) {
    yield* createTopic(tenantId, options.intoTopic, { settings: copyMarksOf(name) })
  }
  if (hasOwnTopic(name, options)) {
    if (!hadOwnTopic) yield* refuseIfTaken(tenantId, ownTopicOf(name))
    if (options.filter !== undefined) yield* refuseIfUsed(tenantId, name)
    yield* createOwnTopic(tenantId, ownTopicOf(name), name, options.filter)
  }
  const isPausedByRestore = options.isPaused === true ? before?.value.isPausedByRestore : undefined
  yield* write(tenantId, Definitions.put(connectors, name, { options, ...run, isPausedByRestore }, before?.revision ?? 0))
  const view = yield* viewOf(yield* found(connectors, tenantId, name))
  yield* audited(tenantId, "connector-put", name, options.type, statesOf(before?.value.options, options))
  return ok(view)
})

const compareConnector = handle(ruleRoutes, "POST /connectors/:name/compare", function* () {
  const { start: _, ...given } = yield* decodeBody(yield* body(Schema.Unknown))
  const { options } = (yield* named(connectors)).value
  const comparable = (one: ConnectorOptions) => ({ ...one, isPaused: one.isPaused === true })
  return ok({ differences: differingFields(comparable(options), comparable(given)) })
})

const pause = (isPaused: boolean) =>
  Effect.gen(function* () {
    const { name, revision, tenant: tenantId, value } = yield* named(connectors)
    const changed = { ...value, options: { ...value.options, isPaused }, isPausedByRestore: undefined }
    yield* write(tenantId, Definitions.put(connectors, name, changed, revision))
    yield* audited(
      tenantId,
      isPaused ? "connector-pause" : "connector-resume",
      name,
      undefined,
      statesOf(value.options, changed.options)
    )
    return done
  })

const lossByDeletion = (name: string, own: Topic) =>
  Effect.gen(function* () {
    const count = yield* unsentMessages(own, (yield* NodeRules).tallies.of("connector", own.tenant, name))
    if (count === 0) return undefined
    const unsent =
      count === undefined ? "may have unsent messages" : `has ${count} unsent ${count === 1 ? "message" : "messages"}`
    return `The connector ${name} ${unsent}, which are deleted with it. To keep them, replace the connector instead.`
  })

const deleteConnector = handle(ruleRoutes, "DELETE /connectors/:name", function* (request) {
  const query = yield* request.query()
  const {
    name,
    revision,
    tenant: tenantId,
    value
  } = yield* found(connectors, yield* knownTenant(query.tenant), request.params.name)
  const own = hasOwnTopic(name, value.options) ? topicOf((yield* Metadata).image(), tenantId, ownTopicOf(name)) : undefined
  yield* refuseIfUsed(tenantId, name)
  const endBefore = own && (yield* endOf(own))
  if (own !== undefined) yield* checkConsent(query, lossByDeletion(name, own))
  yield* write(tenantId, Definitions.remove(connectors, name, revision))
  yield* audited(tenantId, "connector-delete", name, undefined, statesOf(value.options, undefined))
  if (own === undefined) return done
  if (query.loss === undefined) {
    // Nobody has consented to the loss of messages that arrive during the deletion.
    yield* createOwnTopic(tenantId, own.name, name)
    if ((yield* endOf(own)) !== endBefore) {
      const warning = Effect.logWarning("the topic of a deleted connector is kept, because it got messages during the deletion")
      return yield* Effect.as(Effect.annotateLogs(warning, { tenant: tenantId, topic: own.name }), done)
    }
  }
  const command = { _tag: "DeleteTopic", ...(yield* stamp), ...identityOf(own) } as const
  const deletion = Effect.catchTag((yield* Controller).submit(command), "UnknownTopic", () => Effect.void)
  yield* Effect.mapError(deletion, ofMetadata)
  yield* TopicShards.remove(own)
  return done
})

const listConnectors = handle(ruleRoutes, "GET /connectors", function* () {
  return ok(yield* Effect.forEach(Definitions.list((yield* Metadata).image(), connectors, yield* tenant), viewOf))
})

const showHistory = Effect.zipWith(NodeRules, named(connectors), ({ tallies }, connector) =>
  ok(tallies.connectorHistories.of(connector.tenant, connector.name, agreedNowMs()))
)

export const handlers = [
  listConnectors,
  handle(ruleRoutes, "GET /connectors/:name", () => Effect.map(Effect.flatMap(named(connectors), viewOf), ok)),
  handle(ruleRoutes, "GET /connectors/:name/history", () => showHistory),
  putConnector,
  compareConnector,
  deleteConnector,
  handle(ruleRoutes, "POST /connectors/:name/pause", () => pause(true)),
  handle(ruleRoutes, "POST /connectors/:name/resume", () => pause(false))
]
