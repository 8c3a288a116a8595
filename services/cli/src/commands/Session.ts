/**
 * `effectmq session`: MQTT sessions, connected or not.
 */
import type { BanMatch } from "@effectmq/schemas/admin/Bans"
import { disconnectText } from "@effectmq/schemas/admin/disconnectText"
import type { WaitingSummary } from "@effectmq/schemas/admin/Messages"
import type { ClientError } from "@effectmq/schemas/admin/Sessions"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { type AdminTarget, adminOptions, call } from "../adminClient/AdminClient.js"
import { failed } from "../CliFailure.js"
import { yes } from "../options/confirmation.js"
import * as Flags from "../options/Flags.js"
import { perform, performConfirmed } from "../adminClient/perform.js"
import { nameOptions, namesQuery } from "../options/NameOptions.js"
import { date, done, json, line, list, payloadOf, record, table } from "../output/Output.js"

const clientId = Flags.argument("client-id", "MQTT client id")

const neverExpires = 0xffffffff

const expiryToString = (seconds: number): string => (seconds === neverExpires ? "never" : `${seconds} s`)

const listSessions = Command.make(
  "list",
  {
    limit: Flags.integer("limit", "maximum number to list").pipe(Flag.withDefault(100)),
    prefix: Flags.optionalText("prefix", "only client ids with this prefix"),
    ...nameOptions,
    after: Flags.optionalText("after", "only client ids after this one, for the next page"),
    connected: Flags.flag("connected", "only connected sessions"),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const query = {
        limit: options.limit,
        prefix: Option.getOrUndefined(options.prefix),
        ...namesQuery(options),
        after: Option.getOrUndefined(options.after),
        connected: options.connected ? ("true" as const) : undefined
      }
      const answer = yield* call(options, "GET /sessions", { query })
      const heads = [
        "client id",
        "user",
        "connected",
        "address",
        "version",
        "expiry",
        "subscriptions",
        "in flight",
        "queued",
        "dropped",
        "refused",
        "since"
      ]
      yield* list(options.json, answer.sessions, heads, (session) => [
        session.clientId,
        session.user,
        session.connected,
        session.address,
        session.protocolVersion,
        expiryToString(session.expirySeconds),
        session.subscriptions,
        session.inflight,
        session.queued,
        session.dropped,
        session.refused,
        date(session.sinceMs)
      ])
      if (answer.more && !options.json) yield* line(`There are more: see --limit, --contains and --after.`)
    })
).pipe(Command.withDescription("list sessions"))

/** It is undefined also if the broker's release does not record it. */
const lastDisconnectOf = (target: AdminTarget, clientId: string) =>
  call(target, "GET /disconnects", { query: { clientId } }).pipe(
    Effect.map(({ disconnects }) => disconnects.at(0)),
    Effect.orElseSucceed(() => undefined)
  )

const showSession = Command.make("show", { clientId, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const stored = yield* call(options, "GET /sessions/:clientId", { params: { clientId: options.clientId } }).pipe(
      Effect.catchIf(
        ({ status }) => status === 404,
        (failure) =>
          Effect.flatMap(lastDisconnectOf(options, options.clientId), (last) =>
            Effect.fail(
              last === undefined
                ? failure
                : failed(`${failure.message}. It left at ${date(last.atMs)} from ${last.address}: ${disconnectText(last)}`)
            )
          )
      )
    )
    const last = stored.lastDisconnect ?? (yield* lastDisconnectOf(options, options.clientId))
    const session = { ...stored, lastDisconnect: last }
    if (options.json) return yield* json(session)
    const client = { clientId: session.clientId, user: session.user ?? undefined, address: session.address ?? last?.address }
    const { ban } = yield* Effect.orElseSucceed(call(options, "GET /bans/match", { query: client }), (): BanMatch => ({}))
    yield* record(false, session, [
      ["client id", session.clientId],
      ["user", session.user],
      ["connected", session.connected],
      ["address", session.address],
      ["MQTT version", session.protocolVersion],
      ["expiry", expiryToString(session.expirySeconds)],
      ["in flight", session.inflight],
      ["queued", session.queued],
      ["dropped", session.dropped],
      ["refused", session.refused],
      ["since", date(session.sinceMs)],
      ["last left", date(last?.atMs)],
      ["left from", last?.address],
      ["left because", last && disconnectText(last)],
      [
        "banned",
        ban === undefined
          ? false
          : `${ban.kind} ${ban.value}, ${ban.untilMs === undefined ? "for ever" : `until ${date(ban.untilMs)}`}`
      ]
    ])
    const rows = session.subscriptionList.map((each) => [
      each.filter,
      each.qos,
      each.noLocal,
      each.retainAsPublished,
      each.subscriptionId
    ])
    yield* line(`\n${table(["subscription", "qos", "no local", "retain as published", "id"], rows)}`)
    const inflight = session.inflightList.map((each) => [each.packetId, each.qos, each.topic, each.payloadBytes, each.state])
    if (inflight.length > 0) yield* line(`\n${table(["in flight", "qos", "topic", "bytes", "state"], inflight)}`)
    if (session.errors.length > 0) yield* line(`\n${table(errorHeads, session.errors.map(errorCells))}`)
  })
).pipe(Command.withDescription("show one session: subscriptions, messages in flight, why it last left, the last errors"))

const errorHeads = ["last", "error", "detail", "address", "times"]
const errorCells = ({ address, atMs, count, detail, what }: ClientError) => [date(atMs), what, detail, address, count]

const listErrors = Command.make("errors", { ...nameOptions, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const { clients } = yield* call(options, "GET /client-errors", { query: namesQuery(options) })
    const rows = clients.flatMap(({ clientId, errors }) => errors.map((error) => ({ clientId, ...error })))
    yield* list(options.json, rows, ["client id", ...errorHeads], (row) => [row.clientId, ...errorCells(row)])
  })
).pipe(Command.withDescription("list recent client errors, including refused logins"))

const messageId = Flags.argument("id", "id of a message, from effectmq session messages")

const waitingHeads = ["id", "published", "topic", "qos", "bytes", "publisher", "expires", "sent before"]
const waitingCells = (message: WaitingSummary) => [
  message.id,
  date(message.publishedAtMs),
  message.topic,
  message.qos,
  message.payloadBytes,
  message.publisher,
  date(message.expiresAtMs),
  message.wasSent
]

const pageSizeMax = 1000

const listWaiting = Command.make(
  "messages",
  {
    clientId,
    id: Argument.optional(Flags.argument("id", "shows only this message, with its payload")),
    limit: Flags.integer("limit", "maximum number to list").pipe(Flag.withDefault(100)),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { clientId, limit } = options
      if (Option.isSome(options.id)) {
        const message = yield* call(options, "GET /sessions/:clientId/messages/:id", {
          params: { clientId, id: options.id.value }
        })
        const { payload, encoding } = payloadOf(message.payloadBase64)
        return yield* record(options.json, message, [
          ...waitingCells(message).map((cell, at) => [waitingHeads[at] ?? "", cell] as const),
          ["payload", encoding === "base64" ? `base64:${payload}` : payload]
        ])
      }
      const messages: Array<WaitingSummary> = []
      let after: string | undefined
      do {
        const query = { limit: Math.min(pageSizeMax, limit - messages.length), after }
        const page = yield* call(options, "GET /sessions/:clientId/messages", { params: { clientId }, query })
        messages.push(...page.messages)
        after = page.next
      } while (after !== undefined && messages.length < limit)
      yield* list(options.json, messages, waitingHeads, waitingCells)
      if (after !== undefined && !options.json) yield* line("There are more: see --limit.")
    })
).pipe(Command.withDescription("list the messages that wait for a client, or show one"))

const cancelWaiting = Command.make("cancel", { clientId, id: messageId, yes, ...adminOptions }, (options) =>
  performConfirmed(
    options,
    "DELETE /sessions/:clientId/messages/:id",
    { params: { clientId: options.clientId, id: options.id } },
    {
      loss: `This deletes the message ${options.id} for ${options.clientId} before it is delivered.`,
      sentence: `Cancelled message ${options.id} for ${options.clientId}.`
    }
  )
).pipe(Command.withDescription("cancel one message that waits for an offline client"))

const clear = Command.make("clear", { clientId, ...adminOptions }, (options) =>
  Effect.gen(function* () {
    const cleared = yield* call(options, "POST /sessions/:clientId/clear", { params: { clientId: options.clientId } })
    yield* done(options.json, `Dropped ${cleared.messages} queued messages of ${options.clientId}.`, cleared)
  })
).pipe(Command.withDescription("drop a client's queued messages; keeps its session and subscriptions"))

const kick = Command.make("kick", { clientId, ...adminOptions }, (options) =>
  perform(
    options,
    "POST /sessions/:clientId/kick",
    { params: { clientId: options.clientId } },
    `Disconnected ${options.clientId}.`
  )
).pipe(Command.withDescription("disconnect a client; keeps its session"))

const deleteSession = Command.make("delete", { clientId, yes, ...adminOptions }, (options) =>
  performConfirmed(
    options,
    "DELETE /sessions/:clientId",
    { params: { clientId: options.clientId } },
    {
      loss: `This deletes the session of ${options.clientId} with its subscriptions and its undelivered messages.`,
      sentence: `Deleted the session of ${options.clientId}.`
    }
  )
).pipe(Command.withDescription("disconnect a client and delete its session"))

const listSubscriptions = Command.make(
  "subscriptions",
  {
    clientId: Flags.optionalText("client-id", "only the subscriptions of this client"),
    filter: Flags.optionalText("filter", "only this filter, as the client wrote it"),
    limit: Flags.integer("limit", "maximum number to list").pipe(Flag.withDefault(100)),
    ...adminOptions
  },
  (options) =>
    Effect.gen(function* () {
      const query = {
        limit: options.limit,
        clientId: Option.getOrUndefined(options.clientId),
        filter: Option.getOrUndefined(options.filter)
      }
      const answer = yield* call(options, "GET /subscriptions", { query })
      yield* list(options.json, answer.subscriptions, ["client id", "subscription", "qos", "no local", "id"], (each) => [
        each.clientId,
        each.filter,
        each.qos,
        each.noLocal,
        each.subscriptionId
      ])
      if (answer.more && !options.json) yield* line("There are more: see --limit.")
    })
).pipe(Command.withDescription("list subscriptions of all clients"))

const listSlow = Command.make("slow", adminOptions, (options) =>
  Effect.gen(function* () {
    const slow = yield* call(options, "GET /slow-subscribers")
    yield* list(options.json, slow, ["client id", "topic", "latency, ms", "slow deliveries", "last"], (each) => [
      each.clientId,
      each.topic,
      Math.round(each.latencyMs),
      each.deliveries,
      date(each.lastAtMs)
    ])
  })
).pipe(Command.withDescription("list recent slow subscribers"))

export const session = Command.make("session").pipe(
  Command.withDescription("manage MQTT sessions"),
  Command.withSubcommands([
    listSessions,
    showSession,
    listWaiting,
    cancelWaiting,
    kick,
    clear,
    deleteSession,
    listErrors,
    listSubscriptions,
    listSlow
  ])
)
