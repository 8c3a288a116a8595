/**
 * What leaves a queue for its exchange for dead letters, in order.
 *
 * At most once: a letter is handed over and forgotten. At least once: it stays in the queue, and counts in its length, until every queue
 * that it came to has it; what is refused is tried again. Between shard groups a letter of the first kind stays too, and is tried again after a failure.
 * A letter that can be sent again has a source id, so a queue stores it once. After a failure no later letter is sent before the failed one.
 */
import { randomUUID } from "node:crypto"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { type SourceId, sourceIdOf } from "@effectmq/eventsource/deduplication/SourceId"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { QueueMessage } from "../messages/QueueMessage.js"
import { type DeathReason, mayEnter } from "../messages/Death.js"
import type { MessageFormats } from "../MessageFormats.js"
import { type Entry, entryState } from "../delivery/Entry.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { noProgress } from "./Progress.js"
import type { Progress, Publisher, QueueHost } from "../Queue.js"
import type { QueueSettings } from "../QueueSettings.js"
import { work, workUnits } from "../scheduling/Work.js"
import type { WritePressure } from "../scheduling/WritePressure.js"

/** Letters on their way at a time, at least once. */
const sentMax = 512
/** Letters that wait to be sent before no more messages expire. */
const waitingMax = 1024
/** Refused letters, which are held in memory, before no others are tried. */
const refusedMax = 1024
/** Letters that may wait for a later turn's work budget. */
const postponedMax = 100_000
const retryMs = 1000

/** What dead letters need of their queue. */
export interface DeadLetterOwner {
  readonly name: string
  readonly settings: QueueSettings
  readonly formats: MessageFormats
  wake(): void
  settle(entry: Entry): void
  /** Reads the message of the first entry, and perhaps those of the others, which are of the same lane. */
  fetch(entries: ReadonlyArray<Entry>, callback: (messagesByOffset: ReadonlyMap<number, QueueMessage>) => void): void
}

interface Letter {
  /** Undefined for a message that never entered the queue. */
  readonly entry: Entry | undefined
  message: QueueMessage | undefined
  readonly reason: DeathReason
  /** Of the store that has the entry. */
  readonly storeName?: string | undefined
  /** The same for every attempt. */
  sourceId?: SourceId | undefined
  progress?: Progress
  /** The tag of its first attempt, which orders the retries. */
  firstTag?: number
  /** Of a message that never entered: its publisher, who keeps it until it hears of the letter. */
  readonly refusal?: Publisher | undefined
}

export class DeadLetters implements Publisher {
  private readonly waiting = new Fifo<Letter>()
  /** Made for the first letter, because most queues never have one. */
  private sentByTag: Map<number, Letter> | undefined
  private refused: Array<Letter> = []
  private nextTag = 0
  private isFetching = false
  /** A letter in `refused` has failed, and was not merely turned away by a full or missing queue. */
  private hasFailure = false
  /** The last turn ended before all letters were sent: its work budget was spent, or storage is behind. */
  isBehind = false
  private waitsForStorage = false
  /** Letters in `waiting` with a refusal. */
  private refusalCount = 0
  /** Letters in `waiting` without an entry. */
  private unqueuedCount = 0

  constructor(
    private readonly owner: DeadLetterOwner,
    private readonly host: QueueHost,
    private readonly time: Time,
    private readonly pressure?: WritePressure
  ) {}

  private get sentCount(): number {
    return this.sentByTag?.size ?? 0
  }

  private get waitingCount(): number {
    return this.waiting.length + this.sentCount + this.refused.length
  }

  /** Those that count in the queue's length: at most once nothing waits for longer than a turn. */
  get keptCount(): number {
    return this.owner.settings.deadLetterAtLeastOnce ? this.waitingCount : 0
  }

  hasRoom(): boolean {
    return this.waitingCount < waitingMax
  }

  add(entry: Entry, reason: DeathReason, storeName?: string): void {
    entry.state = entryState.dying
    this.waiting.push({ entry, message: entry.message, reason, storeName })
    this.owner.wake()
  }

  /** True: the letter may fail on its way, so `publisher` is refused from here, and by a rule only if it did not. */
  addMessage(message: QueueMessage, reason: DeathReason, publisher?: Publisher, tag = 0): boolean {
    this.unqueuedCount++
    if (publisher === undefined || this.host.confirmsDeadLetters !== true) {
      this.waiting.push({ entry: undefined, message, reason })
      return false
    }
    const progress = noProgress()
    const refusal: Publisher = { settled: (_, accepted) => publisher.settled(tag, false, accepted || !progress.hasFailed) }
    this.refusalCount++
    this.waiting.push({ entry: undefined, message, reason, progress, refusal })
    return true
  }

  /** The queue is deleted. */
  abandon(): void {
    while (this.waiting.length > 0) this.waiting.shift()?.refusal?.settled(0, true)
    this.refusalCount = this.unqueuedCount = 0
  }

  /** Sends what waits, in order. */
  send(nowMs: number): void {
    const { deadLetterAtLeastOnce } = this.owner.settings
    this.isBehind = false
    if (this.hasFailure) return this.sendRefusals(nowMs)
    while (
      !this.hasFailure &&
      !this.isFetching &&
      this.waiting.length > 0 &&
      this.sentCount < sentMax &&
      this.refused.length < refusedMax
    ) {
      const letter = this.waiting.at(0) as Letter
      if (letter.message === undefined) {
        this.fetch(letter)
        return
      }
      this.waiting.shift()
      if (letter.refusal !== undefined) this.refusalCount--
      if (letter.entry === undefined) this.unqueuedCount--
      // The host can stop confirming, and a letter without an answer could then overtake those that are under way.
      const confirms = deadLetterAtLeastOnce || this.host.confirmsDeadLetters === true || this.sentCount > 0
      const isAwaited = confirms && letter.entry !== undefined
      if (isAwaited) {
        letter.progress ??= noProgress()
        letter.progress.hasFailed = false
        this.sentByTag ??= new Map()
        this.sentByTag.set(++this.nextTag, letter)
        letter.firstTag ??= this.nextTag
      }
      letter.sourceId ??= this.sourceIdOf(letter, letter.message, isAwaited)
      this.hand(letter.message, letter, nowMs, isAwaited ? this.nextTag : 0)
      if (!isAwaited && letter.entry !== undefined) this.owner.settle(letter.entry)
      work.units += workUnits.rewrite
      if (this.waiting.length > 0 && this.waiting.length < postponedMax && this.postpones()) return
    }
  }

  /** Messages that never entered the queue are not tried again, and their publishers wait, so they do not stay behind a failed letter. */
  private sendRefusals(nowMs: number): void {
    if (this.unqueuedCount === 0) return
    const letters: Array<Letter> = []
    this.waiting.filter((letter) => letter.entry !== undefined || letters.push(letter) === 0)
    this.refusalCount = this.unqueuedCount = 0
    for (const letter of letters) {
      letter.sourceId ??= this.sourceIdOf(letter, letter.message as QueueMessage, false)
      this.hand(letter.message as QueueMessage, letter, nowMs, 0)
    }
  }

  /** A stored message dies again if a crash loses its settlement. An offset is used again if its message was lost, but not at the same time. */
  private sourceIdOf({ entry, storeName }: Letter, message: QueueMessage, isRetried: boolean): SourceId | undefined {
    if (entry === undefined) return message.sourceId && sourceIdOf("refused", this.owner.name, message.sourceId)
    if (entry.offset === -1 || storeName === undefined) return isRetried ? sourceIdOf("dead-letter", randomUUID()) : undefined
    const checksum = crc32c(message.bytes, message.bodyStart, message.bodyEnd)
    return sourceIdOf("dead-letter", storeName, entry.offset, entry.arrivedAtMs, checksum)
  }

  private postpones(): boolean {
    const { pressure } = this
    // Publishes that wait for their refusal may be the pressure.
    const isHigh = pressure?.isHigh === true && this.refusalCount === 0
    this.isBehind = isHigh || work.isDeadLetterShareSpent
    if (pressure === undefined || !isHigh) {
      if (this.isBehind) this.owner.wake()
    } else if (!this.waitsForStorage) {
      this.waitsForStorage = true
      pressure.wait(() => {
        this.waitsForStorage = false
        this.owner.wake()
      })
    }
    return this.isBehind
  }

  private hand(
    message: QueueMessage,
    { firstTag = 0, progress, reason, refusal, sourceId }: Letter,
    timeMs: number,
    tag: number
  ): void {
    const { deadLetterExchange, deadLetterRoutingKey: routingKey } = this.owner.settings
    const publisher = tag === 0 ? refusal : this
    if (deadLetterExchange === undefined) {
      publisher?.settled(tag, true)
      return
    }
    const death = { queue: this.owner.name, reason, timeMs, routingKey, deadLetterExchange }
    const { message: buried, routingKeys, deaths } = this.owner.formats.bury(message, death)
    buried.sourceId = sourceId
    buried.mayBeRepeat = tag > firstTag
    const barred = deaths.map(({ queue }) => queue).filter((queue) => !mayEnter(deaths, queue))
    const isAtMostOnce = !this.owner.settings.deadLetterAtLeastOnce
    const letter = {
      message: buried,
      routingKeys,
      progress,
      isAtMostOnce,
      follows: tag === 0 ? undefined : this.sentCount > 1,
      barred,
      mayEnter: (queue: string) => !barred.includes(queue)
    }
    this.host.deadLetter(letter, publisher, tag)
  }

  /** Reads the message of the first waiting letter. The letters behind it take theirs from the same read, if it has them. */
  private fetch(first: Letter): void {
    const firstEntry = first.entry as Entry
    const letters: Array<Letter> = []
    const entries: Array<Entry> = []
    for (let index = 0; index < Math.min(this.waiting.length, sentMax); index++) {
      const letter = this.waiting.at(index) as Letter
      if (letter.message !== undefined || letter.entry?.lane !== firstEntry.lane) continue
      letters.push(letter)
      entries.push(letter.entry)
    }
    this.isFetching = true
    this.owner.fetch(entries, (messagesByOffset) => {
      this.isFetching = false
      for (const [index, letter] of letters.entries()) letter.message = messagesByOffset.get(entries[index].offset)
      if (first.message === undefined) {
        // A retry may have put other letters before it.
        if (this.waiting.peek() === first) this.waiting.shift()
        else this.waiting.filter((letter) => letter !== first)
        this.owner.settle(firstEntry)
      }
      this.owner.wake()
    })
  }

  /** A letter has arrived everywhere, or was refused. */
  settled(tag: number, accepted: boolean): void {
    const letter = this.sentByTag?.get(tag)
    if (letter === undefined) return
    this.sentByTag?.delete(tag)
    const isGivenUp = !this.owner.settings.deadLetterAtLeastOnce && letter.progress?.hasFailed !== true
    if (accepted || isGivenUp) this.owner.settle(letter.entry as Entry)
    else {
      if (this.refused.length === 0) this.time.after(retryMs, () => this.retry())
      this.refused.push(letter)
      this.hasFailure ||= letter.progress?.hasFailed === true
    }
    this.owner.wake()
  }

  private retry(): void {
    if (this.hasFailure && this.sentCount > 0) return void this.time.after(retryMs, () => this.retry())
    this.refused.sort((left, right) => (right.firstTag ?? 0) - (left.firstTag ?? 0))
    for (const letter of this.refused) this.waiting.unshift(letter)
    this.refused = []
    this.hasFailure = false
    this.owner.wake()
  }
}
