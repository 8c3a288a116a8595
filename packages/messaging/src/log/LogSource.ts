/**
 * One shard of a tenant's MQTT log: appends what is published here, and gives out everything that has committed, whoever appended it.
 *
 * Messages published here come from memory as their batch commits. What lies between them was appended by somebody else, and is read.
 *
 * Invariant: everything is given out in offset order, once; `dispatched` is one past the last.
 */
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { withinReserve } from "@effectmq/storage/withinReserve"
import type * as Effect from "effect/Effect"
import { appendMessage, appendReceived, readMessages } from "../MessageRecord.js"
import type { PendingPublish } from "../Publish.js"
import { ShardFollower } from "@effectmq/topics/ShardFollower"
import { ShardWriter } from "@effectmq/topics/ShardWriter"
import type { LogEntry } from "../Subscriber.js"
import type { Time } from "../Time.js"

export interface LogSourceReader {
  /** A message that was published here. */
  published(publish: PendingPublish): void
  /** A message that somebody else has appended. */
  appendedElsewhere(entry: LogEntry): void
}

/** Counts the uncommitted messages that other shard groups will read from the log. While there are any, appends must be synced. */
export interface ForwardedAppends {
  pending: number
}

/** A batch of ours, from its append until it is given out. */
interface OwnBatch {
  readonly baseOffset: number
  readonly publishes: ReadonlyArray<PendingPublish>
  isCommitted: boolean
}

export class LogSource {
  private readonly writer: ShardWriter<PendingPublish>
  private readonly follower: ShardFollower
  /** In offset order. */
  private readonly own: Array<OwnBatch> = []

  constructor(
    readonly source: number,
    readonly shard: Shard,
    time: Time,
    run: (effect: Effect.Effect<void>) => void,
    private readonly reader: LogSourceReader,
    private readonly forwarded: ForwardedAppends = { pending: 0 }
  ) {
    this.writer = new ShardWriter<PendingPublish>(
      withinReserve(shard),
      time,
      encodePublish,
      (publishes, _baseOffset, error) => this.committed(publishes, error),
      (publishes, baseOffset) => {
        if (baseOffset >= 0) this.own.push({ baseOffset, publishes, isCommitted: false })
      }
    )
    this.follower = new ShardFollower(shard, time, run, shard.endOffset(), {
      limit: () => Math.min(this.own[0]?.baseOffset ?? Number.POSITIVE_INFINITY, shard.committedOffset()),
      take: (batches, from, until) => this.take(batches, from, until)
    })
  }

  get dispatched(): number {
    return this.follower.position
  }

  append(publish: PendingPublish): void {
    if (isForwarded(publish)) this.forwarded.pending++
    this.writer.append(publish)
  }

  /** Appends what has gathered in this tick. */
  flush(): void {
    this.writer.flush()
  }

  /** Nothing more is given out of what others append. */
  stop(): void {
    this.follower.stop()
  }

  private committed(publishes: ReadonlyArray<PendingPublish>, error: StorageError | undefined): void {
    if (this.forwarded.pending > 0) for (const publish of publishes) if (isForwarded(publish)) this.forwarded.pending--
    const index = this.own.findIndex((batch) => batch.publishes === publishes)
    if (error !== undefined) {
      if (index >= 0) this.own.splice(index, 1)
      for (const publish of publishes) publish.done(error)
      return
    }
    const batch = this.own[index]
    if (batch === undefined) {
      // The shard gave it no offsets and yet says that it is stored: its word is what publishers are told.
      for (const publish of publishes) publish.done(undefined)
      return
    }
    batch.isCommitted = true
    this.giveOut()
  }

  /** Gives out the batches of ours that follow what was given out. */
  private giveOut(): void {
    const { own, follower, source } = this
    for (let batch = own[0]; batch?.isCommitted === true && batch.baseOffset <= follower.position; batch = own[0]) {
      own.shift()
      const { baseOffset, publishes } = batch
      for (let index = 0; index < publishes.length; index++) {
        const publish = publishes[index] as PendingPublish
        publish.source = source
        publish.offset = baseOffset + index
        follower.position = Math.max(follower.position, baseOffset + index + 1)
        this.reader.published(publish)
      }
    }
    follower.wake()
  }

  private take(batches: ReadonlyArray<Uint8Array>, from: number, until: number): void {
    const { source } = this
    for (const batch of batches) {
      readMessages(batch, undefined, (message, offset) => {
        if (offset >= from && offset < until) this.reader.appendedElsewhere({ message, source, offset })
      })
    }
    this.giveOut()
  }
}

const isForwarded = ({ destinations }: PendingPublish): boolean => destinations !== undefined && destinations.groupIds.length > 0

const encodePublish = (builder: RecordBatchBuilder, { destinations, message, route }: PendingPublish): void =>
  route.isReceived
    ? appendReceived(builder, message)
    : appendMessage(builder, message, undefined, undefined, destinations?.headers)
