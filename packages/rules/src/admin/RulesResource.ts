/**
 * `/rules`.
 */
import { AdminError, audited, badRequest, done, ok, tenant } from "@effectmq/admin/http/AdminRequest"
import { callerMay } from "@effectmq/admin/callers/CallerRights"
import { handle } from "@effectmq/admin/http/handle"
import { readFromAllNodes } from "@effectmq/admin/http/readFromAllNodes"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { RuleView } from "@effectmq/schemas/admin/Rules"
import { ruleRoutes } from "@effectmq/schemas/admin/routes/ruleRoutes"
import { connectors, ownTopicOf, sentTopicOf } from "@effectmq/schemas/metadata/Connector"
import { type Rule, type RuleAction, rules } from "@effectmq/schemas/metadata/Rule"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { NodeRules } from "../engine/NodeRules.js"
import { ownDeadLettersOfRule } from "../jobs/deadLetterTopics.js"
import { checkUser, found, named, target, write } from "./jobs.js"
import { createTopic, existingTopic, isConnectors, runOf } from "./topics.js"

const signingKeyBytes = 16

const viewOf = ({ name, tenant, value: { run: _, startOffsets: __, ...rule } }: Definitions.Defined<Rule>) =>
  Effect.zipWith(
    NodeRules,
    callerMay(tenant),
    ({ tallies }, may): RuleView => ({ name, ...rule, status: tallies.of("rule", tenant, name).status(may) })
  )

const compiled = (rule: Pick<Rule, "sql" | "actions" | "user">) =>
  Effect.gen(function* () {
    const engine = yield* (yield* NodeRules).load
    return { engine, rule: yield* Effect.fromResult(Result.mapError(engine.compile({ ...rule, run: "" }), badRequest)) }
  })

/** Answers what must stay as it is. */
const checkAction = (tenantId: string, action: RuleAction, hasSubject: (subject: string) => boolean) =>
  Effect.gen(function* () {
    if (action.schema !== undefined && !hasSubject(action.schema)) {
      return yield* Effect.fail(badRequest(`the registry has no subject ${action.schema}`))
    }
    if (action.to !== "connector") return []
    const { name, revision, value } = yield* Effect.mapError(found(connectors, tenantId, action.connector), ({ message }) =>
      badRequest(message)
    )
    if (sentTopicOf(name, value.options) === ownTopicOf(name) && value.options.filter === undefined) {
      return [Definitions.unchanged(connectors, name, revision)]
    }
    return yield* Effect.fail(badRequest(`the connector ${name} has a source of its own`))
  })

/** The first dead letter would take over a user's topic of that name, and close it to its clients. */
const checkOwnDeadLetters = (tenantId: string, name: string) =>
  Effect.flatMap(Metadata, (metadata) => {
    const topic = topicOf(metadata.image(), tenantId, ownDeadLettersOfRule(metadata.image(), tenantId, name).name)
    if (topic === undefined || isConnectors(topic)) return Effect.void
    const message = `the topic ${topic.name} exists and is not a rule's: name it or another topic for the dead letters`
    return Effect.fail(new AdminError({ status: 409, error: "Conflict", message }))
  })

/** A node answers for a rule only once it has the current definition and has loaded the engine. */
const showRule = handle(ruleRoutes, "GET /rules/:name", function* () {
  const rule = yield* named(rules)
  yield* (yield* NodeRules).load
  return ok(yield* viewOf(rule))
})

/** A rule on an MQTT filter would miss the messages that another node acknowledges before it runs the rule. */
const untilAllNodesRun = (tenantId: string, name: string) => readFromAllNodes("rules", tenantId, name)

const putRule = handle(ruleRoutes, "PUT /rules/:name", function* (request) {
  const { before, keepsPause, name, tenantId } = yield* target(rules)
  const { start, ...given } = yield* request.body()
  const wished = keepsPause && before !== undefined ? { ...given, isPaused: before.value.isPaused } : given
  const { engine, rule } = yield* compiled(wished)
  yield* checkUser(tenantId, wished.user)
  if (before === undefined && wished.deadLetterTopic === undefined) yield* checkOwnDeadLetters(tenantId, name)
  const hasSubject = (subject: string) => engine.hasSubject(tenantId, subject)
  const conditions = yield* Effect.forEach(wished.actions, (action) => checkAction(tenantId, action, hasSubject))
  const read = rule.query.sources.flatMap((source) => (source.is === "topic" ? [source.name] : []))
  const topics = yield* Effect.forEach(read, (topic) => existingTopic(tenantId, topic))
  const run = yield* runOf(topics, start, "latest", before?.value, signingKeyBytes)
  for (const action of wished.actions)
    if (action.to === "topic" && !action.topic.includes("${")) yield* createTopic(tenantId, action.topic)
  if (wished.deadLetterTopic !== undefined) yield* createTopic(tenantId, wished.deadLetterTopic)
  const unchanged = new Map(conditions.flat().map((step) => [step.name, step])).values()
  yield* write(tenantId, Definitions.put(rules, name, { ...wished, ...run }, before?.revision ?? 0), ...unchanged)
  yield* audited(tenantId, "rule-put", name)
  if (rule.query.sources.some(({ is }) => is !== "topic" && is !== "queue")) yield* untilAllNodesRun(tenantId, name)
  return ok(yield* viewOf(yield* found(rules, tenantId, name)))
})

const pause = (isPaused: boolean) =>
  Effect.gen(function* () {
    const { name, revision, tenant: tenantId, value } = yield* named(rules)
    yield* write(tenantId, Definitions.put(rules, name, { ...value, isPaused }, revision))
    yield* audited(tenantId, isPaused ? "rule-pause" : "rule-resume", name)
    if (!isPaused) yield* untilAllNodesRun(tenantId, name)
    return done
  })

const deleteRule = handle(ruleRoutes, "DELETE /rules/:name", function* () {
  const { name, revision, tenant: tenantId } = yield* named(rules)
  yield* write(tenantId, Definitions.remove(rules, name, revision))
  yield* audited(tenantId, "rule-delete", name)
  return done
})

const tryRule = handle(ruleRoutes, "POST /rules/try", function* (request) {
  const tenantId = yield* tenant
  const sample = yield* request.body()
  const { actions = [], rule: name, sql } = sample
  if ((name === undefined) === (sql === undefined)) return yield* Effect.fail(badRequest("give either a rule's name or SQL"))
  const { engine, rule } = yield* compiled(
    sql === undefined ? (yield* found(rules, tenantId, name ?? "")).value : { sql, actions, user: "" }
  )
  return ok(yield* engine.tryRule(tenantId, rule, sample))
})

const listRules = handle(ruleRoutes, "GET /rules", function* () {
  return ok(yield* Effect.forEach(Definitions.list((yield* Metadata).image(), rules, yield* tenant), viewOf))
})

export const handlers = [
  listRules,
  showRule,
  putRule,
  deleteRule,
  tryRule,
  handle(ruleRoutes, "POST /rules/:name/pause", () => pause(true)),
  handle(ruleRoutes, "POST /rules/:name/resume", () => pause(false))
]
