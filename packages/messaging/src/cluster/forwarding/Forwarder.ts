/**
 * Forwards one tenant's messages to one other shard group.
 *
 * A QoS 1 message for stored subscriptions normally goes straight to that group, and commits only there. While the group is offline, starting
 * or unable to store, a copy waits in this group's log instead. QoS 2 messages for stored subscriptions always go by way of the log.
 *
 * Invariants
 * - The other group gets logged messages in offset order per source. Those that it has not acknowledged are read again for a new link.
 * - Only the log's retention removes a message that the other group has not acknowledged.
 * - A direct message does not overtake a logged copy: it is parked until the other group has acknowledged all copies.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { type FeedLimits, type FeedReader, LogFeed } from "../../log/LogFeed.js"
import { copyFor } from "../../messages/Destinations.js"
import { emptyRoute } from "../../routing/core/RouteTable.js"
import { topicHash } from "../../topics/core/topicHash.js"
import { PendingPublish } from "../../routing/Publish.js"
import type { Message } from "../../messages/Message.js"
import type { LogHolder, MessageLog } from "../../log/MessageLog.js"
import { appendMessage } from "../../messages/MessageRecord.js"
import type { LogEntry, OpenPublish } from "../../subscribers/Subscriber.js"
import type { ReachedLimits } from "../../limits/ReachedLimits.js"
import { hasTransferOrigin } from "../../routing/Transfer.js"
import { encodeOffsets } from "../links/PeerMessages.js"
import type { PeerGroup, TenantMessages } from "../PeerGroup.js"

interface Source {
  readonly builder: RecordBatchBuilder
  /** Of the records in the builder. */
  offsets: Array<number>
  /** On their way, oldest first. */
  readonly unacknowledged: Array<number>
  /** The sizes of those messages. */
  readonly sizesBytes: Array<number>
  /** Their publishers wait for the other group; in offset order. */
  readonly waiting: Array<OpenPublish>
  /** One past the last offset that may hold a copy. */
  copiesEnd: number
}

/** Stored messages on their way to one group. */
const unacknowledgedMax = 8192
const batchBytesMax = 256 * 1024
/** A frame holds no more. */
export const messageBytesMax = 15 * 1024 * 1024

const feedLimits: FeedLimits = { queueMax: 10_000, queueBytesMax: 16 * 1024 * 1024, offlineMax: Number.POSITIVE_INFINITY }

const tooLargeToForward = definiteError({ reason: "too-large", message: "the message is too large for another node" })

const noRoom = definiteError({
  reason: "full",
  message: "too many messages are waiting for another node: see mqtt.forwarding.bytesMax"
})

export class Forwarder implements FeedReader<undefined>, LogHolder, TenantMessages {
  private readonly sources: ReadonlyArray<Source>
  private feed: LogFeed<undefined>
  private unacknowledgedCount = 0
  /** The other group keeps these messages in memory until their subscribers have them. */
  private unacknowledgedBytes = 0
  /** How QoS 1 messages for stored subscriptions travel. `parking` leads from `log` to `direct`. */
  private mode: "log" | "parking" | "direct" = "log"
  private parked: Array<OpenPublish> = []
  private uncommittedCopies = 0

  constructor(
    readonly group: PeerGroup,
    readonly tenant: string,
    /** The tenant's index among those that this group has named. */
    private readonly index: number,
    private readonly log: MessageLog,
    positions: ReadonlyArray<number>,
    private readonly reachedLimits: ReachedLimits,
    private readonly shared?: { takeBack(message: Message, lostGroupId: number): void }
  ) {
    this.sources = positions.map((_, source) => ({
      builder: new RecordBatchBuilder(),
      offsets: [],
      unacknowledged: [],
      sizesBytes: [],
      waiting: [],
      copiesEnd: log.dispatched(source)
    }))
    this.feed = new LogFeed(log, this, positions, feedLimits)
    log.hold(this)
  }

  /** For clients without a stored session. `publish` is given if the publisher waits. Messages wait while the group moves. */
  send(message: Message, publish: OpenPublish | undefined): void {
    const { group } = this
    if (!group.hasLiveSubscribers) return this.takeBack(message)
    const isDroppable = publish === undefined && !message.retain
    const hasRoom = isDroppable ? group.hasRoomForQos0 : group.hasRoom
    if (hasRoom && message.sizeBytes <= messageBytesMax) {
      group.queue.append(this.index, message, publish)
      group.counters.sent++
      group.mark()
      return
    }
    group.counters.dropped++
    if (isDroppable && !group.hasRoomForQos0) this.reachedLimits.note("mqtt.forwarding.qos0BytesMax")
    else if (!isDroppable && !hasRoom) this.reachedLimits.note("mqtt.forwarding.bytesMax")
    if (publish === undefined) return
    publish.waiting++
    publish.done(noRoom)
  }

  /** A QoS 1 message for stored subscriptions. */
  sendStored(publish: OpenPublish): void {
    const { group } = this
    const { message } = publish
    if (message.sizeBytes > messageBytesMax) return this.refuseOversized(publish)
    if (this.mode !== "log" && !(group.hasRoom && group.isAwaited)) group.useLog()
    if (this.mode === "direct") {
      group.queue.append(this.index, message, publish, true)
      group.counters.sent++
      group.mark()
    } else if (this.mode === "parking") {
      publish.waiting++
      group.parkedBytes += message.sizeBytes
      this.parked.push(publish)
    } else this.appendCopy(publish)
  }

  appendCopy(publish: OpenPublish): void {
    const { message } = publish
    const acknowledged = (_token: number, error: StorageError | undefined, _matched: number, source: number) => {
      if (source < 0) this.uncommittedCopies--
      publish.done(error)
    }
    const copy = new PendingPublish(
      hasTransferOrigin(message) ? message : message.withoutOrigin(),
      emptyRoute,
      1,
      { acknowledged },
      0
    )
    copy.destinations = copyFor(this.group.groupId)
    copy.waiting = 1
    publish.waiting++
    this.uncommittedCopies++
    this.log.append(topicHash(message.topic) % this.sources.length, copy)
  }

  takeBack(message: Message): void {
    this.shared?.takeBack(message, this.group.groupId)
  }

  useLog(): void {
    this.mode = "log"
    this.unpark()
  }

  private unpark(): void {
    const { parked } = this
    this.parked = []
    for (const { message } of parked) this.group.parkedBytes -= message.sizeBytes
    for (const publish of parked) {
      this.sendStored(publish)
      publish.done(undefined)
    }
  }

  /** Goes back to direct messages once the other group has caught up. */
  private leaveLog(): void {
    if (this.mode === "direct" || !this.group.takesDirect) return
    if (this.mode === "log" && !this.feed.isCurrent) return
    this.mode = "parking"
    if (this.uncommittedCopies > 0 || this.sources.some(({ copiesEnd }, source) => this.lowestHeld(source) < copiesEnd)) return
    this.mode = "direct"
    this.unpark()
  }

  /** A message that names the other group as a destination has committed here. */
  committed(publish: PendingPublish): void {
    if (publish.destinations?.isCopy === true) {
      this.uncommittedCopies--
      ;(this.sources[publish.source] as Source).copiesEnd = publish.offset + 1
    }
    if (publish.message.sizeBytes > messageBytesMax) return this.refuseOversized(publish)
    if (this.group.isAwaited) {
      publish.waiting++
      ;(this.sources[publish.source] as Source).waiting.push(publish)
    }
    this.feed.offer(publish, undefined)
  }

  /** The publisher must not be acknowledged for a message that cannot reach its subscribers. */
  private refuseOversized(publish: OpenPublish): void {
    this.group.counters.dropped++
    publish.waiting++
    publish.done(tooLargeToForward)
  }

  /** The log is read again. */
  readAgain(entry: LogEntry): void {
    if (entry.message.sizeBytes <= messageBytesMax) this.feed.offer(entry, undefined)
  }

  get readsAgain(): boolean {
    return this.feed.isAboard
  }

  /** No message is on its way to the other group. */
  get isIdle(): boolean {
    return this.unacknowledgedCount + this.uncommittedCopies + this.parked.length === 0 && this.group.queue.isIdle(this.index)
  }

  get capacity(): number {
    const { group } = this
    return group.takesMoreLogged && this.unacknowledgedBytes < group.limits().bytesMax
      ? unacknowledgedMax - this.unacknowledgedCount
      : 0
  }

  accept({ message, source, offset }: LogEntry): void {
    const into = this.sources[source] as Source
    appendMessage(into.builder, message)
    into.offsets.push(offset)
    into.unacknowledged.push(offset)
    into.sizesBytes.push(message.sizeBytes)
    this.unacknowledgedCount++
    this.unacknowledgedBytes += message.sizeBytes
    this.group.counters.sent++
    if (into.builder.sizeBytes >= batchBytesMax) this.flushSource(source, into)
    else this.group.markForwarder(this)
  }

  lost(count: number): void {
    this.group.counters.lost += count
  }

  lowestHeld(source: number): number {
    return Math.min(this.feed.safePosition(source), this.sources[source]?.unacknowledged[0] ?? Number.POSITIVE_INFINITY)
  }

  /** Where the other stands in every source of the log. */
  get positions(): ReadonlyArray<number> {
    return this.sources.map((_, source) => this.lowestHeld(source))
  }

  /** Sends what has gathered in this tick. */
  flush(): void {
    for (const [index, source] of this.sources.entries()) this.flushSource(index, source)
  }

  private flushSource(index: number, source: Source): void {
    const { builder, offsets } = source
    const { link } = this.group
    if (builder.count === 0 || link === undefined) return
    source.offsets = []
    const baseOffset = offsets[0] as number
    if ((offsets.at(-1) as number) - baseOffset !== offsets.length - 1) link.send(encodeOffsets(offsets))
    link.send(builder.finish({ baseOffset, producerId: this.index, baseSequence: index }))
  }

  /** The other has what stands before the position. */
  acknowledged(source: number, position: number): void {
    const from = this.sources[source]
    if (from === undefined) return
    const { sizesBytes, unacknowledged, waiting } = from
    let count = 0
    while (count < unacknowledged.length && (unacknowledged[count] as number) < position) count++
    unacknowledged.splice(0, count)
    this.unacknowledgedCount -= count
    for (const sizeBytes of sizesBytes.splice(0, count)) this.unacknowledgedBytes -= sizeBytes
    let told = 0
    while (told < waiting.length && (waiting[told] as OpenPublish).offset < position) told++
    for (const publish of waiting.splice(0, told)) publish.done(undefined)
    this.feed.pump()
    this.leaveLog()
  }

  /** Answers publishers whose messages will never be sent, because retention has removed them. */
  releasePassed(): void {
    for (const [source, position] of this.positions.entries()) this.acknowledged(source, position)
  }

  /** The other takes messages, and says where it stands; it may have forgotten that. */
  attach(theirs: ReadonlyArray<number> = []): void {
    const positions = this.positions.map((position, source) => Math.max(position, theirs[source] ?? 0))
    this.begin(positions)
    for (const [source, position] of positions.entries()) this.acknowledged(source, position)
    this.feed.attach()
    this.leaveLog()
  }

  /** The link has ended. */
  detach(): void {
    this.begin(this.positions)
  }

  /** There is room on the link again. */
  pump(): void {
    this.feed.pump()
  }

  /** Publishers no longer wait for the other group. Their messages wait in the log. */
  release(): void {
    for (const { waiting } of this.sources) for (const publish of waiting.splice(0)) publish.done(undefined)
  }

  /** One of the two groups ends. */
  end(): void {
    this.release()
    this.feed.close()
    this.log.release(this)
  }

  private begin(positions: ReadonlyArray<number>): void {
    this.feed.close()
    for (const source of this.sources) {
      source.builder.clear()
      source.offsets = []
      source.unacknowledged.length = 0
      source.sizesBytes.length = 0
    }
    this.unacknowledgedCount = 0
    this.unacknowledgedBytes = 0
    this.feed = new LogFeed(this.log, this, positions, feedLimits)
  }
}
