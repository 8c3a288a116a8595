/**
 * `effectmq retained` and `effectmq delayed`: messages that the broker keeps for later.
 */
import type { RetainedSummary } from "@effectmq/schemas/admin/Messages"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import { yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { performConfirmed } from "../adminClient/perform.js"
import { date, line, list, payloadOf, record } from "../output/Output.js"

const limit = Flags.integer("limit", "maximum number to list").pipe(Flag.withDefault(100))
const topic = Flags.argument("topic", "MQTT topic")
const heads = ["topic", "qos", "bytes", "publisher", "published", "expires"]

const cellsOf = (message: RetainedSummary) => [
  message.topic,
  message.qos,
  message.payloadBytes,
  message.publisher,
  date(message.publishedAtMs),
  date(message.expiresAtMs)
]

const more = (there: boolean, asJson: boolean) => (there && !asJson ? line("There are more: see --limit.") : Effect.void)

const listRetained = Command.make(
  "list",
  {
    filter: Flags.optionalText("filter", "only topics that match, with + and #"),
    limit,
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const query = { limit: options.limit, filter: Option.getOrUndefined(options.filter) }
      const answer = yield* call(options, "GET /retained", { query })
      yield* list(options.json, answer.messages, heads, cellsOf)
      yield* more(answer.more, options.json)
    })
).pipe(Command.withDescription("list retained messages"))

const showRetained = Command.make("show", { topic, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const message = yield* call(options, "GET /retained/:topic", { params: { topic: options.topic } })
    const { payload, encoding } = payloadOf(message.payloadBase64)
    yield* record(options.json, message, [
      ...cellsOf(message).map((cell, at) => [heads[at] ?? "", cell] as const),
      ["payload", encoding === "base64" ? `base64:${payload}` : payload]
    ])
  })
).pipe(Command.withDescription("show the retained message of a topic"))

const deleteRetained = Command.make("delete", { topic, yes, ...adminOptions }, (options) =>
  performConfirmed(
    options,
    "DELETE /retained/:topic",
    { params: { topic: options.topic } },
    {
      loss: `This deletes the retained message of ${options.topic}.`,
      sentence: `Deleted the retained message of ${options.topic}.`
    }
  )
).pipe(Command.withDescription("delete the retained message of a topic"))

export const retained = Command.make("retained").pipe(
  Command.withDescription("inspect and delete retained MQTT messages"),
  Command.withSubcommands([listRetained, showRetained, deleteRetained])
)

const listDelayed = Command.make("list", { limit, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const answer = yield* call(options, "GET /delayed", { query: { limit: options.limit } })
    yield* list(options.json, answer.messages, ["id", "due", "topic", "qos", "bytes", "publisher", "blocked"], (message) => [
      message.id,
      date(message.dueMs),
      message.topic,
      message.qos,
      message.payloadBytes,
      message.publisher,
      message.blockedBy
    ])
    yield* more(answer.more, options.json)
  })
).pipe(Command.withDescription("list delayed messages"))

const cancelDelayed = Command.make(
  "cancel",
  { id: Flags.argument("id", "id of the message, from effectmq delayed list"), yes, ...adminOptions },
  (options) =>
    performConfirmed(
      options,
      "DELETE /delayed/:id",
      { params: { id: options.id } },
      {
        loss: `This deletes the delayed message ${options.id} before it is delivered.`,
        sentence: `Cancelled message ${options.id}.`
      }
    )
).pipe(Command.withDescription("cancel a delayed message"))

export const delayed = Command.make("delayed").pipe(
  Command.withDescription("list and cancel delayed MQTT messages"),
  Command.withSubcommands([listDelayed, cancelDelayed])
)
