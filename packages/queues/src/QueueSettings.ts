/**
 * How a queue behaves: its arguments and its policy, checked and merged (`QueueArguments`). A policy may change them while the queue
 * lives.
 */
export type QueueKind = "classic" | "quorum" | "stream"

/** What happens when a queue is full: the oldest go, or the new one is refused, and in the last case dead-lettered as well. */
export type Overflow = "drop-head" | "reject-publish" | "reject-publish-dlx"

export interface QueueSettings {
  /** How long a message stays at most; undefined: for ever. */
  readonly messageTtlMs?: number | undefined
  /** How long the queue stays without being used. */
  readonly expiresMs?: number | undefined
  /** Counts ready messages only. */
  readonly lengthMax?: number | undefined
  /** Counts the bodies of ready messages only. */
  readonly lengthBytesMax?: number | undefined
  readonly overflow: Overflow
  readonly deadLetterExchange?: string | undefined
  /** Undefined: the keys that the message came with. */
  readonly deadLetterRoutingKey?: string | undefined
  /** A dead letter is given up only when every queue that takes it has it. */
  readonly deadLetterAtLeastOnce: boolean
  /** The highest priority told apart; 0: none is. */
  readonly priorityMax: number
  readonly singleActiveConsumer: boolean
  /** How often a message may come back before it is dead-lettered; undefined: always. */
  readonly deliveryLimit?: number | undefined
  /** How long a message rests that came back: `minMs` for each failure, up to `maxMs`. */
  readonly retryDelay?:
    | { readonly after: "all" | "failed" | "returned"; readonly minMs: number; readonly maxMs: number }
    | undefined
  /** How long a consumer may keep a message; undefined: as long as it likes. */
  readonly consumerTimeoutMs?: number | undefined
  /** Streams: how long records are kept. */
  readonly ageMaxMs?: number | undefined
  /** Streams: size at which a segment is ended. */
  readonly segmentBytes?: number | undefined
  /** The storage engine of a queue that is made; undefined: the one of all. One that has messages stays where they are. */
  readonly engine?: string | undefined
  /** When it opens, it takes the messages that an earlier queue of its name has left. */
  readonly recoversLeftovers?: boolean | undefined
}

export const plainSettings: QueueSettings = {
  overflow: "drop-head",
  deadLetterAtLeastOnce: false,
  priorityMax: 0,
  singleActiveConsumer: false
}
