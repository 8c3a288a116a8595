/**
 * `effectmq rule`: SQL over messages.
 */
import * as Command from "effect/cli/Command"
import { actionInWords, type RuleView } from "@effectmq/schemas/admin/Rules"
import * as Effect from "effect/Effect"
import { adminOptions, call, unchecked } from "../adminClient/AdminClient.js"
import { createOnce } from "../adminClient/createOnce.js"
import { failed, usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { done, json, line, list, payloadOf, record } from "../output/Output.js"
import {
  controls,
  headersOf,
  integer,
  jobDifference,
  jobOptions,
  lagOf,
  name,
  startOf,
  stateOf,
  statusFields,
  text,
  texts
} from "../jobs/Jobs.js"

const add = Command.make(
  "add",
  {
    name,
    sql: Flags.argument("sql", 'SELECT ... FROM "filter" WHERE ...'),
    mqtt: texts("mqtt", "publish to this MQTT topic"),
    topics: texts("topic", "append to this stored topic, which is created if missing"),
    queues: texts("queue", "publish to this AMQP queue"),
    exchanges: texts("exchange", "publish to this AMQP exchange"),
    connectors: texts("connector", "send through this connector"),
    more: texts("action", "one more action, as JSON, with options of its own"),
    payload: text("payload", "template for the payload; default: the output as JSON"),
    schema: text("schema", "encode the payload by this subject of the registry; default: none"),
    key: text(
      "key",
      "a template for the record's key, or the routing key; default: for --topic, the message's key or MQTT topic"
    ),
    headers: texts("header", "header of the output, as NAME=TEMPLATE"),
    qos: integer("qos", "for --mqtt: 0 or 1; default: that of the message"),
    retain: Flags.flag("retain", "for --mqtt: retain the output"),
    ...jobOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { deadLetterTopic, key, payload, qos, retain, schema, sql, user } = options
      const content = { payload, schema, headers: yield* headersOf(options.headers) }
      const actions = [
        ...options.mqtt.map((topic) => ({ to: "mqtt", topic, qos, ...(retain && { retain }), ...content })),
        ...options.topics.map((topic) => ({ to: "topic", topic, key, ...content })),
        ...options.queues.map((queue) => ({ to: "queue", queue, ...content })),
        ...options.exchanges.map((exchange) => ({ to: "exchange", exchange, routingKey: key, ...content })),
        ...options.connectors.map((connector) => ({ to: "connector", connector, key, ...content })),
        ...(yield* Effect.try({
          try: () => options.more.map((one): unknown => JSON.parse(one)),
          catch: () => usage("--action: expected JSON")
        }))
      ]
      const body = { sql, actions: unchecked(actions), user, deadLetterTopic, start: yield* startOf(options.start) }
      const params = { name: options.name }
      const report = (rule: RuleView) => {
        const what =
          actions.length === 0 ? "has no action: it only counts" : `sends to ${rule.actions.map(actionInWords).join(", ")}`
        return done(options.json, `The rule ${rule.name} ${what}.`, rule)
      }
      yield* createOnce(options, {
        what: `rule ${options.name}`,
        create: Effect.flatMap(call(options, "PUT /rules/:name", { params, body, mustBeNew: !options.replace }), report),
        read: options.replace ? undefined : call(options, "GET /rules/:name", { params }),
        difference: () => jobDifference(options, "rule", body),
        changedBy: "--replace"
      })
    })
).pipe(Command.withDescription("create a rule"))

const tryRule = Command.make(
  "try",
  {
    rule: Flags.argument("name|sql", "name of a rule, or an SQL statement"),
    payload: Flags.argument("payload", "payload of the sample; for an event, its fields as JSON"),
    isBase64: Flags.flag("base64", "the payload is given in Base64"),
    topic: text("topic", "topic of the sample; default: one that FROM matches"),
    clientId: text("client-id", "client id of the sample; default: none"),
    username: text("username", "user name of the sample; default: none"),
    headers: texts("header", "header of the sample, as NAME=VALUE"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { clientId, isBase64, payload, rule, topic, username } = options
      const sample = {
        topic,
        clientId,
        username,
        headers: yield* headersOf(options.headers),
        [isBase64 ? "payloadBase64" : "payload"]: payload
      }
      const body = { [/\s/.test(rule) ? "sql" : "rule"]: rule, ...sample }
      const trial = yield* call(options, "POST /rules/try", { body })
      if (options.json) return yield* json(trial)
      if (trial.reason !== undefined) return yield* Effect.fail(failed(`no output: ${trial.reason}`))
      for (const output of trial.outputs) {
        yield* line(output.json)
        for (const { destination, payloadBase64 } of output.messages) {
          const { encoding, payload } = payloadOf(payloadBase64)
          yield* line(`  to ${destination}: ${payload}${encoding === "base64" ? " (Base64)" : ""}`)
        }
      }
    })
).pipe(Command.withDescription("show the output for a sample, or why there is none"))

const listRules = Command.make("list", adminOptions, (options) =>
  Effect.flatMap(call(options, "GET /rules"), (rules) =>
    list(
      options.json,
      rules,
      ["name", "state", "received", "filtered", "sent", "failed", "lag", "actions"],
      ({ status, ...rule }) => [
        rule.name,
        stateOf(rule.isPaused, status),
        status.received,
        status.filtered,
        status.sent,
        status.failed,
        lagOf(status),
        rule.actions.map(actionInWords).join(", ")
      ]
    )
  )
).pipe(Command.withDescription("list rules with their counters"))

const show = Command.make("show", { name, ...adminOptions }, (options) =>
  Effect.flatMap(call(options, "GET /rules/:name", { params: { name: options.name } }), (rule) =>
    record(options.json, rule, [
      ["sql", rule.sql],
      ...rule.actions.map((action) => ["action", JSON.stringify(action)] as const),
      ["user", rule.user],
      ["state", stateOf(rule.isPaused, rule.status)],
      ["filtered", rule.status.filtered],
      ...statusFields(rule.status)
    ])
  )
).pipe(Command.withDescription("show a rule with its last errors"))

export const rule = Command.make("rule").pipe(
  Command.withDescription("manage SQL rules that filter, change and forward messages"),
  Command.withSubcommands([add, tryRule, listRules, show, ...controls("rule")])
)
