/**
 * The stream on which a shard group uses the queues of another. Each of its messages is a run of operations: one byte, then varlongs.
 *
 * | operation | from   | fields                                                                     |
 * | --------- | ------ | -------------------------------------------------------------------------- |
 * | control   | both   | size, JSON of a `QueueRequest` or `QueueNotice`, 1 and a message or 0      |
 * | sourced   | user   | 16 bytes of a source id, handle, message. Publishes are numbered from 0    |
 * | copy      | user   | source id, handle: the last message again. Only after `releasesSourceIds`  |
 * | settle    | user   | `QueueSettlement`, delivery                                                |
 * | credit    | user   | consumer, deliveries taken, most deliveries, most bytes: all since it began |
 * | receipts  | server | first publish, count, `QueueReceipt`                                       |
 * | deliver   | server | consumer, delivery, delivery count, failures, offset or -1, message        |
 * | repeat    | user   | nothing: the next publish may have reached an earlier owner                |
 * | claim     | user   | handle, consumer or 0, delivery, `QueueSettlement` or -1, delivery count, failures, place |
 *
 * For a consumer that acknowledges nothing, taking a delivery settles it.
 *
 * A link whose `hello` has a `linkId` is resumable if the server answers with `welcome`. Only then are `claim` and the requests
 * of a resumption sent, and `deliver` has the priority and the arrival time after the offset. These three are the *place* of a message.
 * The user answers `welcome` with one `resume` for each queue in use, a `claim` for each open delivery, and `resumed`.
 *
 * A message is u8 `messageFlag`s plus 16 times its format; unless `sameHead`, its priority, expiration, exchange and key, the last two
 * with their size; the sizes of its properties and body; and both, with their frames if it is `framed`.
 */
import * as Schema from "effect/Schema"
import { kind, orLaterKinds, SentNumber } from "../json/CheckedJson.js"

export const queueLinkChannel = "queues/1"
/** Between nodes. The new owner of a shard group asks each node whether it has consumers or deliveries of the group's queues. */
export const consumersChannel = "queue-consumers/1"

export const ConsumersRequest = kind("ask", { group: Schema.Number, epoch: Schema.Number })
export type ConsumersRequest = typeof ConsumersRequest.Type
export const ConsumersAnswer = kind("answer", { willResume: Schema.Boolean })
export type ConsumersAnswer = typeof ConsumersAnswer.Type

/** The number 1 is retired. */
export const QueueOperation = {
  control: 0,
  settle: 2,
  credit: 3,
  receipts: 4,
  deliver: 5,
  sourced: 6,
  copy: 7,
  repeat: 8,
  claim: 9
} as const
export const QueueSettlement = { ack: 0, reject: 1, release: 2, fail: 3, countedRelease: 4 } as const
export const QueueReceipt = { accepted: 0, refusedByRule: 1, failed: 2 } as const
export const messageFlag = { persistent: 1, hasDied: 2, sameHead: 4, framed: 8 } as const

const Texts = Schema.Array(Schema.String)
const OptionalText = Schema.optional(Schema.String)
const OptionalFlag = Schema.optional(Schema.Boolean)
const Limit = Schema.optional(SentNumber)
/** The numbers that the user of the link gives its calls, queues and consumers. */
const [call, handle, consumer] = [Schema.Number, Schema.Number, Schema.Number]

/** Where a queue is. No other queue has its `id`, not even a later one of its name. */
export const QueuePlacement = Schema.Struct({ group: Schema.Number, id: Schema.String })
export type QueuePlacement = typeof QueuePlacement.Type

const LinkedQueueState = Schema.Struct({
  /** `readyBytes` counts the bodies of ready messages. */
  counts: Schema.Struct({ ready: SentNumber, unacknowledged: SentNumber, consumers: SentNumber, readyBytes: SentNumber }),
  totals: Schema.optional(
    Schema.Struct({ published: SentNumber, delivered: SentNumber, acknowledged: SentNumber, redelivered: SentNumber })
  ),
  fault: OptionalText,
  /** Of a stream: its topic, unless that was created for it. */
  foreignTopic: OptionalText
})
export type LinkedQueueState = typeof LinkedQueueState.Type

/** The offset of a stored message, the priority of its shard, and its arrival time. */
const Place = Schema.Tuple([Schema.Number, Schema.Number, Schema.Number])
const Ids = Schema.Array(Schema.Number)

const LinkedDelivery = Schema.Struct({
  id: Schema.Number,
  deliveryCount: Schema.Number,
  failures: Schema.Number,
  place: Schema.optional(Place)
})
export type LinkedDelivery = typeof LinkedDelivery.Type

/** What became of a dead letter. `reached` names those who have it, for the next try. */
const LetterOutcome = Schema.Struct({ isAccepted: Schema.Boolean, hasFailed: Schema.Boolean, reached: Texts })
export type LetterOutcome = typeof LetterOutcome.Type

/** How a queue behaves. The queue engine uses this type too, as it does the next two. */
const Settings = Schema.Struct({
  /** How long a message stays at most; undefined: for ever. */
  messageTtlMs: Limit,
  /** How long the queue stays without being used. */
  expiresMs: Limit,
  /** Counts ready messages only. */
  lengthMax: Limit,
  /** Counts the bodies of ready messages only. */
  lengthBytesMax: Limit,
  overflow: Schema.Literals(["drop-head", "reject-publish", "reject-publish-dlx"]),
  deadLetterExchange: OptionalText,
  /** Undefined: the keys that the message came with. */
  deadLetterRoutingKey: OptionalText,
  /** A dead letter is given up only when every queue that takes it has it. */
  deadLetterAtLeastOnce: Schema.Boolean,
  /** The highest priority told apart; 0: none is. */
  priorityMax: SentNumber,
  singleActiveConsumer: Schema.Boolean,
  /** How often a message may come back before it is dead-lettered; undefined: always. */
  deliveryLimit: Limit,
  /** How long a message rests that came back: `minMs` for each failure, up to `maxMs`. */
  retryDelay: Schema.optional(
    Schema.Struct({ after: Schema.Literals(["all", "failed", "returned"]), minMs: SentNumber, maxMs: SentNumber })
  ),
  /** How long a consumer may keep a message; undefined: as long as it likes. */
  consumerTimeoutMs: Limit,
  /** Streams: how long records are kept. */
  ageMaxMs: Limit,
  /** Streams: size at which a segment is ended. */
  segmentBytes: Limit,
  /** The storage engine of a queue that is made; undefined: the one of all. One that has messages stays where they are. */
  engine: OptionalText,
  /** When it opens, it takes the messages that an earlier queue of its name has left. */
  recoversLeftovers: OptionalFlag,
  /** Set while a conditional deletion is under way: publishers are answered only when its outcome is known. */
  withholdsReceipts: OptionalFlag
})
export type QueueSettings = typeof Settings.Type

/** What a queue is created with. */
const Declaration = Schema.Struct({
  name: Schema.String,
  kind: Schema.Literals(["classic", "quorum", "stream"]),
  /** Stays after a restart, with its persistent messages. */
  durable: Schema.Boolean,
  autoDelete: Schema.Boolean,
  settings: Settings
})
export type QueueDeclaration = typeof Declaration.Type

/** The options of a consumer. The queue engine holds the values of the filter as a set. */
const ConsumeOptions = Schema.Struct({
  noAck: Schema.Boolean,
  exclusive: Schema.Boolean,
  /** Unsettled messages at most; 0: no limit. */
  prefetch: SentNumber,
  /** Higher ones get all while they have room. */
  priority: SentNumber,
  /** Overrides the queue's. */
  timeoutMs: Limit,
  /** Streams only; next where it is missing. */
  start: Schema.optional(
    Schema.Union([
      Schema.Struct({ at: Schema.Literals(["first", "last", "next"]) }),
      Schema.Struct({ at: Schema.Literal("offset"), offset: SentNumber }),
      Schema.Struct({ at: Schema.Literal("time"), timeMs: SentNumber })
    ])
  ),
  filter: Schema.optional(Schema.Struct({ values: Texts, matchesUnfiltered: Schema.Boolean }))
})
export type LinkedConsumeOptions = typeof ConsumeOptions.Type

/** A consumer that an owner of its queue has accepted. `rank` is its position among the consumers of all nodes. */
const ResumedConsumer = Schema.Struct({ consumer, options: ConsumeOptions, rank: Schema.Number, wasServed: Schema.Boolean })
export type ResumedConsumer = typeof ResumedConsumer.Type

/** Each with a `call` gets one `answer`. */
export const QueueRequest = orLaterKinds(
  Schema.Union([
    /** With `needsProof`, `current` is answered after the group has confirmed its ownership. */
    kind(["current", "settled", "purge", "get"], { call, handle, needsProof: OptionalFlag }),
    /** First. It ends an older link of that name and group. `repeats` is always true. Without it, a leaving server of release 0.10.0 still takes publishes. */
    kind("hello", { name: Schema.Number, epoch: Schema.Number, repeats: Schema.Boolean, linkId: OptionalText }),
    /** The tenant and the name identify a queue that has no lasting id. */
    kind("resume", {
      handle,
      id: Schema.String,
      tenant: OptionalText,
      name: Schema.String,
      consumers: Schema.Array(ResumedConsumer)
    }),
    /** Later deliveries get ids above `lastId`. */
    kind("resumed", { lastId: Schema.Number }),
    /** Answered when the next owner would know all earlier settlements, except those of the deliveries in `unfinished`. */
    kind("confirm-settlements", { call }),
    /** With `open`, which only the queue's virtual host sends, the queue is opened if it is not. No `state` in the answer: it is not open. */
    kind("attach", {
      call,
      handle,
      id: Schema.String,
      open: Schema.optional(Schema.Struct({ tenant: Schema.String, declaration: Declaration }))
    }),
    /** With the `id` of a queue that was resumed. */
    kind("detach", { handle, id: OptionalText }),
    kind("touch", { handle, expectsConsumer: OptionalFlag, hadConsumer: OptionalFlag }),
    /** Answered once with each message and `hasMore`, then once without. */
    kind("peek", { call, handle, countMax: SentNumber }),
    kind("configure", { handle, settings: Settings }),
    kind("consume", { call, handle, consumer, options: ConsumeOptions }),
    kind("drain", { call, consumer }),
    /** Deliveries after the first `taken` go back as if they had not been made. */
    kind("cancel", { consumer, taken: Schema.Number, isLost: OptionalFlag }),
    kind("prepare", { call, tenant: Schema.String, name: Schema.String }),
    kind("remove", { call, id: Schema.String }),
    /** Asks for the states that have changed. */
    kind("states", { call }),
    /** The user will not repeat its publishes with lower numbered source ids. Only after `releasesSourceIds`. */
    kind("release-ids", { before: Schema.String }),
    kind("letter-routed", { letter: Schema.Number, ...LetterOutcome.fields })
  ])
)
export type QueueRequest = typeof QueueRequest.Type

/** The requests of a union that get an answer, before they are given their number. */
export type WithoutCall<A> = A extends { readonly call: number } ? Omit<A, "call"> : never

const QueueAnswer = Schema.Struct({
  isDone: Schema.Boolean,
  state: Schema.optional(LinkedQueueState),
  states: Schema.optional(Schema.Array(Schema.Tuple([handle, LinkedQueueState]))),
  /** The next call `states` continues with other queues. */
  hasMoreStates: OptionalFlag,
  /** Messages purged, or left behind a get; the position of a stream's consumer. */
  count: Limit,
  delivery: Schema.optional(LinkedDelivery),
  /** Of an attach: whether the server's queues keep source ids. Only then may the user send `release-ids` and `copy`. */
  releasesSourceIds: OptionalFlag,
  /** These two are true in the answer to every attach. A user of release 0.10.0 needs them to send `sourced` and `repeat`. */
  takesSourceIds: OptionalFlag,
  takesRepeats: OptionalFlag,
  /** Of a consume on a resumable link. */
  rank: Schema.optional(Schema.Number),
  unfinished: Schema.optional(Ids),
  /** Of a peek. */
  hasMore: OptionalFlag,
  isRedelivered: OptionalFlag
})
export type QueueAnswer = typeof QueueAnswer.Type

export const QueueNotice = orLaterKinds(
  Schema.Union([
    kind("answer", { call, ...QueueAnswer.fields }),
    kind("cancelled", { consumer, reason: Schema.Literals(["deleted", "timeout"]) }),
    kind("ended", { handle }),
    /** `epoch` is that of the server's shard group. */
    kind("welcome", { epoch: Schema.Number }),
    /** The server does not hold these claimed deliveries for the user, so their messages may be delivered again. */
    kind("lost", { ids: Ids }),
    /** These consumers were resumed too late, and have new ranks behind the others. */
    kind("demoted", { ranks: Schema.Array(Schema.Tuple([consumer, Schema.Number])) }),
    /** A planned move has stored these deliveries, which were only in memory. */
    kind("placed", { places: Schema.Array(Schema.Tuple([Schema.Number, Place])) }),
    /** The server's node is short of memory or disk; without `reason`, no longer. With `tenants`, only their publishers must wait. */
    kind("alarm", { reason: OptionalText, tenants: Schema.optional(Schema.Array(Schema.String)) }),
    /** With its message. */
    kind("letter", {
      handle,
      letter: Schema.Number,
      routingKeys: Texts,
      barred: Texts,
      reached: Texts,
      isAtMostOnce: Schema.Boolean,
      sourceId: OptionalText,
      /** A letter that follows unanswered ones must fail if one of those has failed. */
      follows: OptionalFlag,
      mayBeRepeat: OptionalFlag
    })
  ])
)
export type QueueNotice = typeof QueueNotice.Type
