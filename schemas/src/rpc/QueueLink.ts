/**
 * The stream on which a shard group uses the queues of another. Each of its messages is a run of operations: one byte, then varlongs.
 *
 * | operation | from   | fields                                                                     |
 * | --------- | ------ | -------------------------------------------------------------------------- |
 * | control   | both   | size, JSON of a `QueueRequest` or `QueueNotice`, 1 and a message or 0      |
 * | publish   | user   | handle, message. Publishes are numbered from 0                             |
 * | settle    | user   | `QueueSettlement`, delivery                                                |
 * | credit    | user   | consumer, deliveries taken, most deliveries, most bytes: all since it began |
 * | receipts  | server | first publish, count, `QueueReceipt`                                       |
 * | deliver   | server | consumer, delivery, delivery count, failures, stream offset or -1, message |
 *
 * For a consumer that acknowledges nothing, taking a delivery settles it.
 *
 * A message is u8 `messageFlag`s plus 16 times its format; unless `sameHead`, its priority, expiration, exchange and key, the last two
 * with their size; the sizes of its properties and body; and both, with their frames if it is `framed`.
 */
export const queueLinkChannel = "queues/1"

export const QueueOperation = { control: 0, publish: 1, settle: 2, credit: 3, receipts: 4, deliver: 5 } as const
export const QueueSettlement = { ack: 0, reject: 1, release: 2, fail: 3 } as const
export const QueueReceipt = { accepted: 0, refusedByRule: 1, failed: 2 } as const
export const messageFlag = { persistent: 1, hasDied: 2, sameHead: 4, framed: 8 } as const

/** Where a queue is. No other queue has its `id`, not even a later one of its name. */
export interface QueuePlacement {
  readonly group: number
  readonly id: string
}

export interface LinkedQueueState {
  readonly counts: {
    readonly ready: number
    readonly unacknowledged: number
    readonly consumers: number
    readonly readyBytes: number
  }
  readonly totals?:
    | { readonly published: number; readonly delivered: number; readonly acknowledged: number; readonly redelivered: number }
    | undefined
  readonly fault?: string | undefined
  /** Of a stream: its topic, unless that was created for it. */
  readonly foreignTopic?: string | undefined
}

export interface LinkedDelivery {
  readonly id: number
  readonly deliveryCount: number
  readonly failures: number
}

/** What became of a dead letter. `reached` names those who have it, for the next try. */
export interface LetterOutcome {
  readonly isAccepted: boolean
  readonly hasFailed: boolean
  readonly reached: ReadonlyArray<string>
}

/** Each with a `call` gets one `answer`. The parameters are the queue engine's declaration, settings and consume options. */
export type QueueRequest<Declaration, Settings, Options> =
  /** First. It ends an older link of that name and group. */
  | { readonly is: "hello"; readonly name: number; readonly epoch: number }
  /** With `open`, which only the queue's virtual host sends, the queue is opened if it is not. No `state` in the answer: it is not open. */
  | {
      readonly is: "attach"
      readonly call: number
      readonly handle: number
      readonly id: string
      readonly open?: { readonly tenant: string; readonly declaration: Declaration } | undefined
    }
  | { readonly is: "detach" | "touch"; readonly handle: number }
  | { readonly is: "current" | "settled" | "purge" | "get"; readonly call: number; readonly handle: number }
  /** Answered once with each message and `hasMore`, then once without. */
  | { readonly is: "peek"; readonly call: number; readonly handle: number; readonly countMax: number }
  | { readonly is: "configure"; readonly handle: number; readonly settings: Settings }
  | {
      readonly is: "consume"
      readonly call: number
      readonly handle: number
      readonly consumer: number
      readonly options: Options
    }
  | { readonly is: "drain"; readonly call: number; readonly consumer: number }
  /** Deliveries after the first `taken` go back as if they had not been made. */
  | { readonly is: "cancel"; readonly consumer: number; readonly taken: number }
  | { readonly is: "prepare"; readonly call: number; readonly tenant: string; readonly name: string }
  | { readonly is: "remove"; readonly call: number; readonly id: string }
  /** Asks for the states that have changed. */
  | { readonly is: "states"; readonly call: number }
  | ({ readonly is: "letter-routed"; readonly letter: number } & LetterOutcome)

export interface QueueAnswer {
  readonly isDone: boolean
  readonly state?: LinkedQueueState | undefined
  readonly states?: ReadonlyArray<readonly [handle: number, state: LinkedQueueState]>
  /** Messages purged, or left behind a get; the position of a stream's consumer. */
  readonly count?: number | undefined
  readonly delivery?: LinkedDelivery | undefined
  /** Of a peek. */
  readonly hasMore?: boolean
  readonly isRedelivered?: boolean
}

export type QueueNotice =
  | ({ readonly is: "answer"; readonly call: number } & QueueAnswer)
  | { readonly is: "cancelled"; readonly consumer: number; readonly reason: "deleted" | "timeout" }
  | { readonly is: "ended"; readonly handle: number }
  /** The server's node is short of memory or disk; without `reason`, no longer. */
  | { readonly is: "alarm"; readonly reason?: string | undefined }
  /** With its message. */
  | {
      readonly is: "letter"
      readonly handle: number
      readonly letter: number
      readonly routingKeys: ReadonlyArray<string>
      readonly barred: ReadonlyArray<string>
      readonly reached: ReadonlyArray<string>
      readonly isAtMostOnce: boolean
    }
