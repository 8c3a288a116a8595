/**
 * What requests may ask for behind the `?`: one schema per shape, shared by the routes that check it and the document that tells of it.
 */
import * as Effect from "effect/Effect"
import { NumberText } from "../json/fields.js"
import { ConnectionProtocol } from "./Connections.js"
import { watchesMax } from "./Events.js"
import { recordFormats } from "./recordFormats.js"
import { traceSecondsMax } from "./Trace.js"
import { defaultTenant } from "../Ids.js"
import * as Schema from "effect/Schema"

/** How many at most. */
const limit = (fallback: number, max: number) =>
  NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 1, maximum: max })).pipe(
    Schema.withDecodingDefaultType(Effect.succeed(fallback))
  )

const namesMax = 10_000

/** Of everything that lives in a tenant. */
const tenant = Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed(defaultTenant as string)))

export const TenantQuery = Schema.Struct({ tenant })

/** `loss=accept` is the caller's consent to the loss that the refusal `ConsentRequired` has described. */
export const ConsentQuery = Schema.Struct({ tenant, loss: Schema.optional(Schema.Literal("accept")) })

/** `confirmed` is the number of messages whose loss the caller's user has agreed to. If there are more, the request needs `loss=accept`. */
export const CountedLossQuery = Schema.Struct({
  ...ConsentQuery.fields,
  confirmed: Schema.optional(NumberText.check(Schema.isInt(), Schema.isGreaterThanOrEqualTo(0)))
})

/** What a client adds to a query: nothing at first, and the consent when it repeats the request. */
export type Consent = { readonly loss?: "accept" }

export const PartitionsQuery = Schema.Struct({ tenant, count: Schema.optional(Schema.Literal("records")) })

export const RemovalQuery = Schema.Struct({
  /** Has no effect. Clients may add it to every request. */
  tenant: Schema.optional(Schema.String),
  /** `accept`: removes the node at once, whatever is lost. `refuse` is the default. */
  loss: Schema.optional(Schema.Literals(["accept", "refuse"]))
})

export const TraceQuery = Schema.Struct({ client: Schema.NonEmptyString, seconds: limit(60, traceSecondsMax) })

const page = {
  /** A part of the name, in small or capital letters; the list is then in the order of names. */
  contains: Schema.optional(Schema.String),
  /** The last name of the page before. */
  after: Schema.optional(Schema.String)
}

/** Of lists that are whole where nobody asks for a page. */
export const NamesQuery = Schema.Struct({
  tenant,
  ...page,
  limit: Schema.optional(NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 1, maximum: namesMax })))
})

export const TopicGroupsQuery = Schema.Struct({
  ...NamesQuery.fields,
  /** Only the groups that have offsets in this topic. */
  topic: Schema.optional(Schema.String)
})

export const TopicDetailsQuery = Schema.Struct({
  tenant,
  ...page,
  limit: limit(100, 1000),
  /** `size` and `rate` put the highest first, and have no further pages. */
  order: Schema.optional(Schema.Literals(["name", "size", "rate"]))
})

export const SessionsQuery = Schema.Struct({
  tenant,
  ...page,
  limit: limit(100, namesMax),
  prefix: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed(""))),
  connected: Schema.optional(Schema.Literals(["true", "false"])),
  /** `traffic`: connected clients with the most messages first, and no further pages. */
  order: Schema.optional(Schema.Literal("traffic"))
})

export const SubscriptionsQuery = Schema.Struct({
  tenant,
  limit: limit(100, namesMax),
  clientId: Schema.optional(Schema.String),
  /** Exactly this filter. */
  filter: Schema.optional(Schema.String),
  /** A part of the filter or of the client id. */
  contains: page.contains
})

export const ClientErrorsQuery = Schema.Struct({ tenant, contains: page.contains, limit: limit(100, 1000) })

export const RetainedQuery = Schema.Struct({
  tenant,
  filter: Schema.String.pipe(Schema.withDecodingDefaultType(Effect.succeed("#"))),
  limit: limit(100, namesMax)
})

export const ConnectionsQuery = Schema.Struct({
  tenant,
  protocol: Schema.optional(ConnectionProtocol),
  contains: page.contains,
  limit: limit(100, namesMax)
})

export const BacklogQuery = Schema.Struct({ tenant, limit: limit(10, 1000) })

export const ChangesQuery = Schema.Struct({ limit: limit(100, 1000) })

export const DelayedQuery = Schema.Struct({
  tenant,
  /** An MQTT topic filter. */
  filter: Schema.optional(Schema.String),
  /** The last message of the page before, as `<dueMs>,<id>`. */
  after: Schema.optional(Schema.String.check(Schema.isPattern(/^[\d.]+,.+$/, { message: "expected <dueMs>,<id>" }))),
  limit: limit(100, namesMax)
})

export const BindingsQuery = Schema.Struct({
  tenant,
  source: Schema.optional(Schema.String),
  destination: Schema.optional(Schema.String),
  limit: Schema.optional(NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 1, maximum: namesMax })))
})

const offset = NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER }))

export const RecordsQuery = Schema.Struct({
  tenant,
  partition: offset.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  from: offset.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  /** The newest so many, in place of `from`. */
  last: Schema.optional(NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 1, maximum: 1000 }))),
  /** Only records whose key fits: `+` is any part of it, `#` all that follow. */
  key: Schema.optional(Schema.String),
  limit: limit(100, 1000)
})

/** An offset for each partition, as an earlier answer has them. */
const cursor = Schema.optional(Schema.String.check(Schema.isPattern(/^[\d,]*$/, { message: "expected offsets such as 10,0,7" })))

export const BrowseQuery = Schema.Struct({
  tenant,
  /** Absent: all. */
  partition: Schema.optional(offset),
  /** The range begins at the latest of these. */
  from: cursor,
  offset: Schema.optional(offset),
  sinceMs: Schema.optional(offset),
  to: cursor,
  /** The end of the range that is read. */
  end: Schema.Literals(["newest", "oldest"]).pipe(Schema.withDecodingDefaultType(Effect.succeed("newest" as const))),
  /** Text in the key, a header or the value, decoded or not. */
  contains: page.contains,
  /** How the caller shows keys and values. `contains` then also finds the text that it shows. */
  keysAs: Schema.optional(Schema.Literals(recordFormats)),
  valuesAs: Schema.optional(Schema.Literals(recordFormats)),
  /** Only records with exactly this key, as text or decoded to JSON. A record may match `keyHex` instead. */
  key: Schema.optional(Schema.String),
  /** Only records with exactly one of these keys, in hexadecimal and separated by commas. */
  keyHex: Schema.optional(
    Schema.String.check(
      Schema.isPattern(/^([0-9a-f]{2})+(,([0-9a-f]{2})+){0,7}$/i, { message: "expected up to 8 keys in hexadecimal" })
    )
  ),
  /** The page has one record, and nothing of it is cut. */
  whole: Schema.optional(Schema.Literal("true")),
  limit: limit(50, 100)
})

export const PeekQuery = Schema.Struct({
  tenant,
  limit: limit(20, 100),
  /** Only the message at the position `limit` is answered, with its whole payload. */
  whole: Schema.optional(Schema.Literal("true"))
})

export const SubscribersQuery = Schema.Struct({ tenant, topic: Schema.NonEmptyString })

const backupBytesPerSecondDefault = 50_000_000

export const BackupQuery = Schema.Struct({
  /** How the first process of a node asks another one for its part of the archive. */
  process: Schema.optional(NumberText.check(Schema.isInt(), Schema.isGreaterThan(1))),
  /** Concurrent requests to several nodes with the same id are captured together. */
  backupId: Schema.optional(Schema.String.check(Schema.isPattern(/^[\w-]{1,64}$/))),
  /** Exactly one of those requests lists all their nodes, such as `1,2,3`. Its node coordinates the capture. */
  nodeIds: Schema.optional(Schema.String.check(Schema.isPattern(/^\d{1,10}(,\d{1,10}){0,999}$/))),
  bytesPerSecond: NumberText.check(Schema.isInt(), Schema.isBetween({ minimum: 1, maximum: 1e12 })).pipe(
    Schema.withDecodingDefaultType(Effect.succeed(backupBytesPerSecondDefault))
  )
})

/** Below `/api/v1`, for instance `/alarms`. */
const WatchedPath = Schema.String.check(Schema.isStartingWith("/"))

export const EventsQuery = Schema.Struct({
  watch: Schema.Union([WatchedPath, Schema.Array(WatchedPath).check(Schema.isMaxLength(watchesMax))])
})
