/**
 * The retained messages of a tenant [MQTT5 3.3.1.3]: one per topic, in memory and in the compacted topic `__retained`.
 *
 * Invariants
 * - What memory holds is what a replay of the shard gives, save for what is still on its way into the log and for `$SYS/`.
 * - An empty payload removes [MQTT-3.3.1-6]. So does one that a bound refuses, unless its publisher is told (`refuses`): an old value would pass
 *   for the newest.
 * - A message that is too large for the storage engine is taken back, and its topic keeps what it had before.
 * - A value may replace another up to an eighth past the bound in bytes: topics that are there stay up to date when no more come in.
 *   A value that is no larger than the one it replaces passes that bound in any case.
 * - Below `$SYS/` stand figures that the broker publishes again and again: they are kept in memory alone, and do not count
 *   against the bounds.
 */
import type { StateCodec } from "@effectmq/eventsource/tables/StateCodec"
import { StateTable } from "@effectmq/eventsource/tables/StateTable"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Effect from "effect/Effect"
import type { Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { isNodeFigure } from "../topics/core/TopicFilter.js"
import { type TopicCursor, TopicIndex } from "../topics/core/TopicIndex.js"
import { Removals } from "./Removals.js"
import { KeptMessage } from "./KeptMessage.js"
import type { Message } from "../messages/Message.js"
import type { RetainedCursor, RetainedEntry } from "./RetainedEntry.js"
import type { RetainedLimits } from "./RetainedLimits.js"
import { type RetainedLookup, type RetainedRange, RetainedReplay } from "./RetainedReplay.js"
import { appendMessage, messageAt, readMessages } from "../messages/MessageRecord.js"
import type { Time } from "@effectmq/runtime/clock/Time"

const replacedShare = 1.125
const quietMs = 60_000
/** Nodes looked at by one `sweep`: it goes on where the last one stopped. */
const sweepVisitsMax = 20_000
/** How far `matchesAny` looks before it says that there may be a match. */
const anyVisitsMax = 32

const measuring = new RecordBatchBuilder()

const codec: StateCodec<KeptMessage> = {
  append: (builder, _topic, { message }) => appendMessage(builder, message),
  read: (record, topic) => new KeptMessage(messageAt(record, topic), record.offset)
}

export class Retained {
  private readonly entries = new TopicIndex<KeptMessage>()
  private readonly table: StateTable<KeptMessage>
  private sizeBytes = 0
  /** Of those below `$SYS/`. */
  private volatileBytes = 0
  /** The memory overhead of the entries that count against the limits. */
  private overheadBytes = 0
  /** The part of the index that the entries below `$SYS/` have added. */
  private volatileIndexBytes = 0
  /** Entries below `$SYS/`. */
  private volatileCount = 0
  /** Entries that expire. */
  private expiringCount = 0
  /** No entry expires before this time, apart from those that the current pass of `sweep` has yet to visit. */
  private expiresAtMsMin = Number.POSITIVE_INFINITY
  private lastSequence = 0
  /** The topics whose time `replace` has advanced in one millisecond. */
  private advanced: { readonly atMs: number; readonly topics: Set<string> } | undefined
  /** For each message that was too large to store, what its topic had before. */
  private readonly replacedByOversized = new WeakMap<KeptMessage, KeptMessage | number>()
  private swept: TopicCursor<KeptMessage> | undefined
  /** Messages refused because a bound was reached. */
  refusedCount = 0
  /** While this is true, a message for a topic that has none is refused as at a limit. */
  isHeapFull: () => boolean = () => false
  private refusedTopic = ""
  private toldCount = 0
  private toldAtMs = 0
  /** Only among other nodes. */
  readonly removals: Removals | undefined

  private constructor(
    private readonly shard: Shard,
    private readonly time: Time,
    /** May be replaced; what is over a bound that was lowered stays. */
    public limits: RetainedLimits,
    hasPeers: boolean
  ) {
    const writeTombstone = (key: string, atMs: number) => this.table.write({ key, value: undefined, atMs })
    this.removals = hasPeers ? new Removals(() => this.limits, writeTombstone) : undefined
    this.table = new StateTable(shard, time, codec, {
      get: (topic) => this.entries.get(topic),
      set: (_topic, entry) => this.put(entry),
      delete: (topic, atMs) => {
        this.removals?.noteReplayed(topic, atMs)
        this.remove(topic, atMs)
      },
      appended: (entry, offset) => {
        entry.offset = offset
      }
    })
  }

  /** Replays the shard. `outageSinceMs` says since when another shard group has been offline, if one was at the last stop. */
  static open(
    shard: Shard,
    time: Time,
    limits: RetainedLimits,
    hasPeers = false,
    outageSinceMs?: number
  ): Effect.Effect<Retained, StorageError | OffsetOutOfRange> {
    return Effect.gen(function* () {
      const retained = new Retained(shard, time, limits, hasPeers)
      if (outageSinceMs !== undefined) retained.removals?.expectOutage(outageSinceMs)
      yield* retained.table.replay()
      return retained
    })
  }

  /** Without those below `$SYS/`. */
  get count(): number {
    return this.entries.size - this.volatileCount
  }

  /** It has no messages and no pending writes. */
  get isIdle(): boolean {
    return this.count === 0 && this.table.isIdle
  }

  /** That of the newest entry. */
  get sequence(): number {
    return this.lastSequence
  }

  /** The memory that it takes to keep and index them. */
  get bytes(): number {
    const contentBytes = this.sizeBytes - this.volatileBytes
    return contentBytes + this.overheadBytes + this.entries.memoryBytes - this.volatileIndexBytes
  }

  get(topic: string): RetainedEntry | undefined {
    const entry = this.entries.get(topic)
    return entry === undefined || entry.isExpired(this.time.nowMs()) ? undefined : entry
  }

  /** Whether a bound has no room for the message: who can tell its publisher asks before, and does not publish it then. */
  refuses(message: Message): boolean {
    const size = message.payloadEnd - message.payloadStart
    if (size === 0 || isNodeFigure(message.topic)) return false
    const lacksMemory = this.isHeapFull() && this.entries.get(message.topic) === undefined
    if (size <= this.limits.payloadBytesMax && this.hasRoom(message) && !lacksMemory) return false
    this.refusedCount++
    this.refusedTopic = message.topic
    return true
  }

  /** What was refused since the last call that told of it, for a line in the log: one in a minute. */
  takeRefusals(): { readonly count: number; readonly topic: string } | undefined {
    const nowMs = this.time.nowMs()
    const count = this.refusedCount - this.toldCount
    if (count === 0 || Math.abs(nowMs - this.toldAtMs) < quietMs) return undefined
    this.toldCount = this.refusedCount
    this.toldAtMs = nowMs
    return { count, topic: this.refusedTopic }
  }

  /**
   * Keeps or removes the topic's message; `done` when that is durable. False where a bound refuses it and there was none (`done` is then
   * not called).
   */
  publish(message: Message, done: ((error: StorageError | undefined) => void) | undefined): boolean {
    const size = message.payloadEnd - message.payloadStart
    const { publishedAtMs: atMs } = message
    if (isNodeFigure(message.topic)) {
      if (size === 0) this.remove(message.topic)
      else this.put(new KeptMessage(message))
      done?.(undefined)
      return true
    }
    if (size === 0) {
      if (!this.remove(message.topic, atMs) && done === undefined) return true
      this.table.write({ key: message.topic, value: undefined, atMs, done })
      return true
    }
    if (this.refuses(message)) {
      if (!this.remove(message.topic)) return false
      this.table.write({ key: message.topic, value: undefined, atMs, done })
      return true
    }
    const replaced = this.entries.get(message.topic) ?? this.removals?.atMs(message.topic) ?? 0
    const entry = this.put(new KeptMessage(message))
    const written = (error: StorageError | undefined) => {
      if (error?.reason === "too-large") this.takeBack(entry, replaced)
      done?.(error)
    }
    this.table.write({ key: message.topic, value: entry, atMs, done: written })
    return true
  }

  /** Removes a topic's message by hand; answers whether there was one. */
  delete(topic: string): boolean {
    if (this.entries.get(topic) !== undefined && !isNodeFigure(topic)) this.removals?.noteBackdated(this.time.nowMs())
    return this.removeCurrent(topic)
  }

  // --- in a cluster

  /** Stores a publish as the owner of its topic, whatever the publisher's clock says. `done` is always called. False if a limit refuses it. */
  replace(message: Message, done: (error: StorageError | undefined) => void): boolean {
    if (this.refusesRemoval(message)) {
      done(undefined)
      return false
    }
    const { refusedCount } = this
    if (!this.publish(this.asOwnersNewest(message), done)) done(undefined)
    return refusedCount === this.refusedCount
  }

  /** Whether the message is a removal that its owner has no room to remember. */
  refusesRemoval({ payloadEnd, payloadStart, topic }: Message): boolean {
    return payloadEnd === payloadStart && this.removals?.isFull === true && this.removals.atMs(topic) === undefined
  }

  /** Whether the storage engine would refuse the message, so that its topic keeps what it has. */
  isTooLarge(message: Message): boolean {
    const bytesMax = this.shard.appendBytesMax?.()
    const size = message.payloadEnd - message.payloadStart
    // A removal is stored in place of a message that a limit refuses.
    if (bytesMax === undefined || size === 0 || size > this.limits.payloadBytesMax || !this.hasRoom(message)) return false
    appendMessage(measuring, message)
    const { sizeBytes } = measuring
    measuring.clear()
    return sizeBytes > bytesMax
  }

  /** Drops a message that other groups hold. The removal has the time 0, so that it replaces no copy of theirs. */
  discard(topic: string): void {
    if (this.remove(topic)) this.table.write({ key: topic, value: undefined, atMs: 0 })
  }

  /** All messages, and the times of recent removals. */
  *contents(): Generator<readonly [topic: string, content: Message | number]> {
    for (const cursor = this.entries.all(); !cursor.done;) {
      const message = cursor.next(Number.POSITIVE_INFINITY)?.message
      if (message !== undefined) yield [message.topic, message]
    }
    yield* this.removals?.entries() ?? []
  }

  /** Whether the entry is still its topic's, and has not expired. */
  isCurrent(entry: RetainedEntry): boolean {
    return entry instanceof KeptMessage && this.get(entry.topic) === entry
  }

  whenDurable(done: (error: StorageError | undefined) => void): void {
    this.table.whenDurable(done)
  }

  /** Whether what there is of the topic is newer than a message of another node. */
  hasNewer({ topic, publishedAtMs, publisher }: Pick<Message, "topic" | "publishedAtMs" | "publisher">): boolean {
    const before = this.entries.get(topic)
    if (isNodeFigure(topic)) return false
    if (before === undefined) return (this.removals?.atMs(topic) ?? -1) >= publishedAtMs
    return before.publishedAtMs === publishedAtMs ? before.publisher > publisher : before.publishedAtMs > publishedAtMs
  }

  /** A message of this node's clients is newer than what there is, whatever the clocks of the nodes say. */
  asNewest(message: Message): Message {
    const beforeMs = this.entries.get(message.topic)?.publishedAtMs ?? this.removals?.atMs(message.topic)
    return beforeMs === undefined || beforeMs < message.publishedAtMs ? message : message.with({ publishedAtMs: beforeMs + 1 })
  }

  /** Takes in another group's changes that are newer. That group drops its copies, so no limit may refuse them. */
  merge(batch: Uint8Array): void {
    readMessages(
      batch,
      undefined,
      (message) => {
        if (this.hasNewer(message) || this.has(message)) return
        this.table.write({ key: message.topic, value: this.put(new KeptMessage(message)) })
      },
      (topic, atMs) => {
        const before = this.entries.get(topic)
        if (before !== undefined && before.publishedAtMs > atMs) return
        const isNews = (this.removals?.atMs(topic) ?? 0) < atMs
        if (this.remove(topic, atMs) || isNews) this.table.write({ key: topic, value: undefined, atMs, done: undefined })
      }
    )
  }

  /** Finds the entries whose topics the filter matches and which have not expired: by default, only those stored until now. */
  find(filter: string, upTo = this.lastSequence): RetainedCursor {
    const cursor = this.entries.find(filter)
    return {
      get done() {
        return cursor.done
      },
      next: (stepsMax) => {
        const entry = cursor.next(stepsMax)
        return entry === undefined || entry.sequence > upTo || entry.isExpired(this.time.nowMs()) ? undefined : entry
      }
    }
  }

  /** The same in the order of their offsets; `range` where it goes on after a restart. */
  replay(filter: string, range?: RetainedRange): RetainedReplay {
    // What is on its way has an offset from now on.
    this.table.flush()
    const lookup: RetainedLookup = {
      find: () => this.entries.find(filter),
      isCurrent: (entry) => this.isCurrent(entry)
    }
    return new RetainedReplay(lookup, range ?? { position: 0, until: this.shard.endOffset() }, this.lastSequence)
  }

  /** False where nothing matches; true where something does, or where that takes longer to find out. */
  matchesAny(filter: string): boolean {
    const cursor = this.entries.find(filter)
    return cursor.next(anyVisitsMax) !== undefined || !cursor.done
  }

  /** The entries that `find` finds, at most `max`. */
  match(filter: string, max: number = Number.POSITIVE_INFINITY): Array<RetainedEntry> {
    const found: Array<RetainedEntry> = []
    const cursor = this.find(filter)
    while (!cursor.done && found.length < max) {
      const entry = cursor.next(Number.POSITIVE_INFINITY)
      if (entry !== undefined) found.push(entry)
    }
    return found
  }

  /** Removes what has expired, a part of them at a time. */
  sweep(): number {
    this.removals?.trim()
    if (!this.table.isRetrying) this.removals?.renew(this.time.nowMs())
    // An expired message is not served, and takes the place of its removal until there is room for that.
    if (this.expiringCount === 0 || this.removals?.isFull === true) return 0
    const nowMs = this.time.nowMs()
    if (this.swept === undefined || this.swept.done) {
      if (nowMs < this.expiresAtMsMin) return 0
      this.expiresAtMsMin = Number.POSITIVE_INFINITY
      this.swept = this.entries.all()
    }
    let removed = 0
    // An entry is found in no fewer visits than one.
    for (let visits = 0; visits < sweepVisitsMax && !this.swept.done; visits++) {
      const entry = this.swept.next(1)
      if (entry === undefined) continue
      if (!entry.isExpired(nowMs)) this.noteExpiry(entry)
      else if (this.removeCurrent(entry.topic)) removed++
    }
    return removed
  }

  /**
   * The message at an offset of the shard: from memory where it is still its topic's, else from the shard as long as compaction
   * leaves it there. undefined where it is gone.
   */
  fetch(topic: string, offset: number): Effect.Effect<Message | undefined, StorageError> {
    const entry = this.entries.get(topic)
    if (offset < 0) return Effect.succeed(undefined)
    if (entry?.offset === offset) return Effect.succeed(entry.message)
    return Effect.gen({ self: this }, function* () {
      if (offset < this.shard.startOffset() || offset >= this.shard.committedOffset()) return undefined
      const { batches } = yield* this.shard.read(offset, { bytesMax: 1 })
      let found: Message | undefined
      for (const batch of batches) {
        readMessages(batch, undefined, (message, at) => {
          if (at === offset && message.topic === topic) found = new KeptMessage(message).message
        })
      }
      return found
    }).pipe(Effect.catchTag("OffsetOutOfRange", () => Effect.succeed(undefined)))
  }

  /** Appends what has gathered in this tick: every entry has its offset then. */
  flush(): void {
    this.table.flush()
  }

  /** Like `asNewest`, but a topic's time gains at most one millisecond per millisecond. A time in the future would win a later handover. */
  private asOwnersNewest(message: Message): Message {
    const newest = this.asNewest(message)
    if (newest === message) return message
    const nowMs = this.time.nowMs()
    if (this.advanced?.atMs !== nowMs) this.advanced = { atMs: nowMs, topics: new Set() }
    if (this.advanced.topics.has(message.topic)) return message.with({ publishedAtMs: newest.publishedAtMs - 1 })
    this.advanced.topics.add(message.topic)
    return newest
  }

  /** `replaced` is the topic's previous message, or the time of its removal. */
  private takeBack(oversized: KeptMessage, replaced: KeptMessage | number): void {
    const { topic } = oversized
    const restored = typeof replaced === "number" ? replaced : (this.replacedByOversized.get(replaced) ?? replaced)
    this.replacedByOversized.set(oversized, restored)
    if (this.entries.get(topic) !== oversized) return
    // The previous content is written again, because the refused change may have taken the place of its retry.
    if (typeof restored === "number") {
      this.remove(topic, restored)
      this.table.write({ key: topic, value: undefined, atMs: restored })
    } else this.table.write({ key: topic, value: this.put(new KeptMessage(restored.message)) })
  }

  private has({ payload, publishedAtMs, publisher, topic }: Message): boolean {
    const own = this.entries.get(topic)?.message
    return own?.publishedAtMs === publishedAtMs && own.publisher === publisher && Buffer.compare(own.payload, payload) === 0
  }

  private hasRoom(message: Message): boolean {
    const { bytesMax, messagesMax } = this.limits
    const before = this.entries.get(message.topic)
    if (before === undefined && this.count >= messagesMax) return false
    if (before !== undefined && message.sizeBytes <= before.sizeBytes) return true
    const bytes = this.bytes - (before?.sizeBytes ?? 0)
    return bytes + message.sizeBytes <= (before === undefined ? bytesMax : bytesMax * replacedShare)
  }

  private put(entry: KeptMessage): KeptMessage {
    entry.sequence = ++this.lastSequence
    const indexBytes = this.entries.memoryBytes
    const before = this.entries.set(entry.topic, entry)
    if (isNodeFigure(entry.topic)) this.volatileIndexBytes += this.entries.memoryBytes - indexBytes
    this.removals?.forget(entry.topic)
    if (before !== undefined) this.countIn(before, -1)
    this.countIn(entry, 1)
    this.noteExpiry(entry)
    return entry
  }

  private noteExpiry({ expiresAtMs }: KeptMessage): void {
    if (expiresAtMs !== 0 && expiresAtMs < this.expiresAtMsMin) this.expiresAtMsMin = expiresAtMs
  }

  /** The removal gets the time of the message, because another group may have a newer one that must stay. */
  private removeCurrent(topic: string): boolean {
    const atMs = this.entries.get(topic)?.publishedAtMs
    if (!this.remove(topic, atMs)) return false
    if (!isNodeFigure(topic)) this.table.write({ key: topic, value: undefined, atMs })
    return true
  }

  /** `atMs`: copies that are no newer stay out from now on. */
  private remove(topic: string, atMs?: number): boolean {
    if (atMs !== undefined && atMs > 0 && !isNodeFigure(topic)) this.removals?.add(topic, atMs)
    const indexBytes = this.entries.memoryBytes
    const before = this.entries.delete(topic)
    if (isNodeFigure(topic)) this.volatileIndexBytes += this.entries.memoryBytes - indexBytes
    if (before === undefined) return false
    this.countIn(before, -1)
    return true
  }

  private countIn({ expiresAtMs, overheadBytes, sizeBytes, topic }: KeptMessage, by: 1 | -1): void {
    this.sizeBytes += by * sizeBytes
    if (expiresAtMs !== 0) this.expiringCount += by
    if (isNodeFigure(topic)) {
      this.volatileCount += by
      this.volatileBytes += by * sizeBytes
    } else this.overheadBytes += by * overheadBytes
  }
}
