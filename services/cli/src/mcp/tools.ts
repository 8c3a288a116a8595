/**
 * The tools of the MCP server. Each calls fixed routes of the admin API, and the broker checks the rights of the login.
 */
import { TryAclBody } from "@effectmq/schemas/admin/Acl"
import type { AmqpMessageView } from "@effectmq/schemas/admin/AmqpDetails"
import type { MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { problemsOfMirror, remedyFor } from "@effectmq/schemas/admin/problemAdvice"
import { RecordPage } from "@effectmq/schemas/admin/Records"
import { TryRouteBody } from "@effectmq/schemas/admin/Routing"
import { Status } from "@effectmq/schemas/admin/Status"
import { stringifyExact } from "@effectmq/schemas/json/ExactJson"
import { isLagKnown } from "@effectmq/schemas/admin/isLagKnown"
import { largestBacklogs } from "@effectmq/schemas/admin/largestBacklogs"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Struct from "effect/Struct"
import { type AdminTarget, call, callAs } from "../adminClient/AdminClient.js"
import { type CliFailure, usage } from "../CliFailure.js"
import { examine } from "../doctor/examine.js"
import { makeTool, type Tool } from "./Tool.js"

const limitDefault = 20
const payloadCharactersMax = 1024 * 1024

const required = <A>(schema: Schema.Codec<A>, description: string) => schema.annotateKey({ description })

const optional = <A>(schema: Schema.Codec<A>, description: string) => Schema.optionalKey(schema).annotateKey({ description })

const integer = (min: number, max = Number.MAX_SAFE_INTEGER) =>
  Schema.Number.check(Schema.isInt(), Schema.isBetween({ minimum: min, maximum: max }))

/** UTF-8 cannot encode half of a surrogate pair. */
const text = (charactersMax: number) =>
  Schema.String.check(
    Schema.isMaxLength(charactersMax, { message: `expected at most ${charactersMax} characters` }),
    Schema.makeFilter((value) => !/\p{Surrogate}/u.test(value) || "expected valid Unicode")
  )

const shortText = text(1024)
const noArguments = Schema.Record(Schema.String, Schema.Never)
const limitField = optional(integer(1, 100), `The most items to return. Default: ${limitDefault}.`)

type Page = { readonly contains?: string; readonly after?: string; readonly limit: number }
type List = (target: AdminTarget, page: Page) => Effect.Effect<ReadonlyArray<unknown>, CliFailure>

/** For a route that returns all its objects, in the order of their names. */
const wholeList =
  <A extends { readonly name: string }>(
    listAll: (target: AdminTarget) => Effect.Effect<ReadonlyArray<A>, CliFailure>,
    summaryOf: (item: A) => object
  ): List =>
  (target, { after = "", contains = "", limit }) =>
    Effect.map(listAll(target), (all) =>
      all
        .filter(({ name }) => name > after && name.toLowerCase().includes(contains.toLowerCase()))
        .slice(0, limit)
        .map(summaryOf)
    )

/** A tool that lists objects page by page, or shows one object in detail. */
const catalogTool = (definition: {
  readonly name: string
  readonly description: string
  readonly list: List
  readonly show: (target: AdminTarget, name: string) => Effect.Effect<object, CliFailure>
}): Tool =>
  makeTool({
    name: definition.name,
    description: definition.description,
    input: Schema.Struct({
      name: optional(shortText, "Show this one in detail. It cannot be combined with other arguments."),
      contains: optional(shortText, "List only names that contain this text."),
      after: optional(shortText, "The last name of the previous page."),
      limit: limitField
    }),
    run: (target, { name, ...page }) => {
      if (name !== undefined) {
        return Object.keys(page).length > 0
          ? usage("name cannot be combined with other arguments")
          : definition.show(target, name)
      }
      const { limit = limitDefault } = page
      return Effect.map(definition.list(target, { ...page, limit: limit + 1 }), (all) => ({
        [definition.name]: all.slice(0, limit),
        more: all.length > limit
      }))
    }
  })

/** The admin API returns only the beginning of a long payload, which may end inside a character. */
const payloadView = (base64: string | null, payloadBytes: number) => {
  if (base64 === null) return { payload: null }
  const bytes = Buffer.from(base64, "base64")
  const isPartial = bytes.length < payloadBytes
  const size = { payloadBytes, ...(isPartial && { isPartial }) }
  try {
    return { ...size, payload: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isPartial }) }
  } catch {
    return { ...size, payloadBase64: base64 }
  }
}

const health = makeTool({
  name: "health",
  description: "Shows the state of the node, its active alarms, and the nodes of its cluster.",
  input: noArguments,
  run: (target) =>
    Effect.all({
      node: callAs(target, "GET /status", {}, Status.mapFields(Struct.omit(["meters"]))),
      alarms: Effect.map(call(target, "GET /alarms"), ({ active }) => active),
      cluster: call(target, "GET /cluster")
    })
})

const doctor = makeTool({
  name: "doctor",
  description: "Checks limits, disks, replicas, clocks, certificates, listeners and backups, and gives advice for each problem.",
  input: noArguments,
  run: (target) => examine(target)
})

const topics = catalogTool({
  name: "topics",
  description: "Lists stored topics, or shows one with the offsets and the size of each partition.",
  list: (target, query) => call(target, "GET /topics", { query }),
  show: (target, name) =>
    Effect.all({
      topic: call(target, "GET /topics/:name", { params: { name } }),
      partitions: call(target, "GET /topics/:name/partitions", { params: { name } })
    })
})

const queues = catalogTool({
  name: "queues",
  description: "Lists AMQP queues with their numbers of messages and consumers, or shows one with its policy and bindings.",
  list: (target, query) => call(target, "GET /amqp/queues", { query }),
  show: (target, name) =>
    Effect.all({
      queue: call(target, "GET /amqp/details/queues/:name", { params: { name } }),
      bindings: Effect.map(call(target, "GET /amqp/bindings", { query: { destination: name } }), (all) =>
        all.filter(({ destinationKind }) => destinationKind === "queue")
      )
    })
})

const groups = catalogTool({
  name: "groups",
  description: "Lists Kafka consumer groups with their lag, or shows one with its members and the lag of each partition.",
  list: (target, query) => call(target, "GET /groups", { query }),
  show: (target, name) => call(target, "GET /groups/:group", { params: { group: name } })
})

const exchanges = catalogTool({
  name: "exchanges",
  description: "Lists AMQP exchanges, or shows one with its policy and its first 1,000 bindings.",
  list: (target, query) => call(target, "GET /amqp/exchanges", { query }),
  show: (target, name) =>
    name === ""
      ? usage("the default exchange has no bindings: it routes a message to the queue that its routing key names")
      : Effect.all({
          exchange: call(target, "GET /amqp/details/exchanges/:name", { params: { name } }),
          bindings: call(target, "GET /amqp/bindings", { query: { source: name, limit: 1000 } })
        })
})

const unroutable = makeTool({
  name: "unroutable",
  description:
    "Shows which published AMQP messages have recently reached no queue, newest first: their exchange, routing key, number and last " +
    "publisher. Their payloads are not kept. Give the exchange and the key to the tool route to see why.",
  input: Schema.Struct({ limit: limitField }),
  run: (target, { limit = limitDefault }) =>
    Effect.map(call(target, "GET /amqp-unroutable"), (all) => ({
      unroutable: all.slice(0, limit),
      more: all.length > limit
    }))
})

const connectors = catalogTool({
  name: "connectors",
  description:
    "Lists connectors with their lag, their current problem and its remedy, or shows one with its options and last errors.",
  list: wholeList(
    (target) => call(target, "GET /connectors"),
    ({ options: { isPaused, type }, status: { errors: _, ...status }, ...named }) => ({
      ...named,
      type,
      isPaused,
      ...status,
      remedy: remedyFor(status.problem ?? "")
    })
  ),
  show: (target, name) =>
    Effect.map(call(target, "GET /connectors/:name", { params: { name } }), (connector) => ({
      ...connector,
      remedy: remedyFor(connector.status.problem ?? "")
    }))
})

const mirrorSummaryOf = (mirror: MirrorView) => {
  const copying = mirror.topics.filter(({ state }) => state === "copying")
  const isKnown = copying.length > 0 && copying.every(isLagKnown)
  return {
    name: mirror.name,
    state: mirror.state,
    brokers: mirror.options.brokers,
    topicCount: mirror.topics.length,
    lag: isKnown ? copying.reduce((sum, { lag }) => sum + lag, 0) : undefined,
    lagSeconds: copying.length > 0 ? copying.reduce((most, { lagSeconds }) => Math.max(most, lagSeconds), 0) : undefined,
    problemCount: problemsOfMirror(mirror).length
  }
}

const mirrors = catalogTool({
  name: "mirrors",
  description:
    "Lists the mirrors of other clusters with their lag, or shows one with its problems and their remedies, its topics, and the " +
    "differences from its source that applications would find after a switch.",
  list: wholeList((target) => call(target, "GET /mirrors"), mirrorSummaryOf),
  show: (target, name) =>
    Effect.map(call(target, "GET /mirrors/:name", { params: { name } }), (mirror) => ({
      ...mirror,
      warnings: undefined,
      problems: problemsOfMirror(mirror),
      // A long list is cut at its end.
      topics: mirror.topics.toSorted((left, right) => right.lag - left.lag)
    }))
})

/** A broker can be composed without rules or mirrors. */
const ifServed = <A>(list: Effect.Effect<A, CliFailure>) =>
  Effect.catchIf(
    list,
    ({ status }) => status === 404,
    () => Effect.undefined
  )

const backlog = makeTool({
  name: "backlog",
  description:
    "Lists the MQTT sessions, AMQP queues, Kafka and RocketMQ consumer groups, rules, connectors and mirrors with the most waiting " +
    "messages. With isPartial, there may be more messages than are counted.",
  input: Schema.Struct({ limit: limitField }),
  run: (target, { limit = limitDefault }) =>
    Effect.map(
      Effect.all({
        backlog: call(target, "GET /backlog", { query: { limit } }),
        rules: ifServed(call(target, "GET /rules")),
        connectors: ifServed(call(target, "GET /connectors")),
        mirrors: ifServed(call(target, "GET /mirrors"))
      }),
      (lists) => ({ backlog: largestBacklogs(lists, limit) })
    )
})

const readRecords = makeTool({
  name: "read_records",
  description:
    "Reads the newest records of a stored topic, newest first. With offset or sinceMs, reads forward from there, oldest first. " +
    "It moves no consumer's position. A search reads a limited number of records, which the answer gives as scanned. " +
    "Keys and decoded JSON are cut at 16 KiB, and headers at 32 items of 512 characters, without a mark.",
  input: Schema.Struct({
    topic: required(shortText, "The name of the stored topic."),
    partition: optional(integer(0), "Default: all partitions."),
    offset: optional(integer(0), "The first offset to read."),
    sinceMs: optional(integer(0), "The earliest time to read, in milliseconds since 1970."),
    contains: optional(shortText, "Return only records with this text in the key, a header or the payload."),
    limit: limitField
  }),
  run: (target, { topic, ...range }) =>
    Effect.gen(function* () {
      const isForward = range.offset !== undefined || range.sinceMs !== undefined
      const query = { limit: limitDefault, ...range, end: isForward ? "oldest" : "newest" } as const
      const { records, ...page } = yield* callAs(
        target,
        "GET /records/:name",
        { params: { name: topic }, query },
        RecordPage.mapFields(Struct.omit(["from", "to"]))
      )
      const views = records.map(({ valueBase64, valueBytes, ...record }) => ({
        ...record,
        ...payloadView(valueBase64, valueBytes)
      }))
      // A long list is cut at its end, which must be the end that is furthest from the requested position.
      return { ...page, records: isForward ? views.reverse() : views }
    })
})

const queueMessageView = ({
  payload,
  payloadBytes,
  properties: { headers = {}, ...properties },
  ...message
}: AmqpMessageView) => ({
  ...message,
  properties,
  // A publisher can nest tables to any size. As a list of strings, they can be cut to fit into an answer.
  headers: Object.entries(headers).map(([name, value]) => ({
    name,
    value: typeof value === "string" ? value : stringifyExact(value)
  })),
  ...payloadView(payload, payloadBytes)
})

const peekQueue = makeTool({
  name: "peek_queue",
  description: "Reads the next messages of an AMQP queue without changing the queue.",
  input: Schema.Struct({ queue: required(shortText, "The name of the queue."), limit: limitField }),
  run: (target, { limit = limitDefault, queue }) =>
    Effect.map(call(target, "GET /amqp/queues/:name/messages", { params: { name: queue }, query: { limit } }), (messages) => ({
      messages: messages.map(queueMessageView)
    }))
})

const route = makeTool({
  name: "route",
  description:
    "Shows where a message would go and what would stop it. It publishes nothing. destination is a topic, or for amqp an exchange " +
    '("" is the default exchange). key is the record key or routing key. user, groups, clientId and address describe the publisher, ' +
    "which is anonymous by default. Schemas and SQL rules are checked only if there is a payload.",
  input: TryRouteBody,
  run: (target, body) => call(target, "POST /routing/try", { body })
})

const clientErrors = makeTool({
  name: "client_errors",
  description: "Shows why clients were recently refused, denied an action or disconnected, newest first.",
  input: Schema.Struct({ contains: optional(shortText, "List only client ids that contain this text."), limit: limitField }),
  run: (target, query) => call(target, "GET /client-errors", { query: { limit: limitDefault, ...query } })
})

const checkAccess = makeTool({
  name: "check_access",
  description:
    "Shows whether the ACL allows an action, and which rule decides. target is a topic or a topic filter, or with isName the name of " +
    "an AMQP exchange or queue. Without user, it checks an anonymous client.",
  input: TryAclBody,
  run: (target, body) => call(target, "POST /acl/try", { body })
})

export const readingTools: ReadonlyArray<Tool> = [
  health,
  doctor,
  topics,
  queues,
  exchanges,
  groups,
  connectors,
  mirrors,
  backlog,
  readRecords,
  peekQueue,
  route,
  unroutable,
  clientErrors,
  checkAccess
]

const base64 = text(payloadCharactersMax).check(
  Schema.makeFilter((value) => Buffer.from(value, "base64").toString("base64") === value || "expected Base64 with padding")
)

export const publishTool: Tool = makeTool({
  name: "publish_record",
  description:
    "Publishes one record to a stored topic. Consumers act on it, and it cannot be withdrawn. " +
    "After a timeout or a lost connection the record may have been stored, so read the topic before you retry.",
  isReadOnly: false,
  input: Schema.Struct({
    topic: required(shortText, "The name of the stored topic."),
    key: optional(shortText, "The key, which chooses the partition."),
    payload: optional(text(payloadCharactersMax), "The payload as text."),
    payloadBase64: optional(base64, "A binary payload, in place of payload."),
    headers: optional(Schema.Record(Schema.String, shortText), "Header values by name."),
    subject: optional(shortText, "Encode the payload, which must be JSON, with the latest schema of this subject.")
  }),
  run: (target, { topic, ...body }) =>
    // The admin API takes a record without a payload for a tombstone, which would delete the key from a compacted topic.
    body.payload === undefined && body.payloadBase64 === undefined
      ? usage("give either payload or payloadBase64")
      : Effect.as(call(target, "POST /records/:name", { params: { name: topic }, body }), { published: true })
})
