/**
 * The ready messages of one priority, in order: some that came back, then a window in memory, then what is only in the store.
 *
 * Invariants
 * - `returned` and `window` are ordered by `order`, and all of `returned` comes before all of `window`.
 * - What is only in the store is a range of offsets, from `loadOffset` on: it costs no memory, however long it is. While there is
 *   any, a new message joins it there. The offsets in `takenOffsets` are left out of that range.
 * - If the queue can move, no message is stored before the ready messages ahead of it. The next owner thus finds them in their order.
 */
import type { QueueMessage } from "../messages/QueueMessage.js"
import { Entry, entryState } from "../delivery/Entry.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { Returned } from "../core/Returned.js"
import type { LaneStore, LaneStoreOwner, StoredMessage } from "../LaneStore.js"
import type { QueueMemory } from "../scheduling/QueueMemory.js"
import { MessageSlab } from "../messages/MessageSlab.js"
import type { Publisher } from "../Queue.js"
import type { QueueSettings } from "../QueueSettings.js"
import { work, workUnits } from "../scheduling/Work.js"

/** Bytes of one read. */
const readBytesMax = 192 * 1024
/** Messages that the window has when the next read begins. */
const windowLow = 1024

/** A read for one entry also serves the others within so many offsets of it. */
const nearOffsetsMax = 512
/** An estimate of a stored message's size without its body. */
const recordBytes = 128

/** What a waiting message costs beside its bytes. */
const entryBytes = 256

/** Makes the order of a message from `takeStored` negative, and keeps it a small integer. */
const takenOrderShift = 2 ** 29

const orderOf = ({ order }: Entry): number => order

/** The read for the first entry and those near it. Messages that were published one at a time have a batch each. */
const readAround = (entries: ReadonlyArray<Entry>): { readonly from: number; readonly bytesMax: number } => {
  const [{ bodySize, offset: first }] = entries
  const bytesEach = bodySize + recordBytes
  const distanceMax = Math.min(nearOffsetsMax, readBytesMax / 2 / bytesEach)
  const near = entries.map(({ offset }) => offset).filter((offset) => offset >= 0 && Math.abs(offset - first) < distanceMax)
  const [from, last] = [Math.min(first, ...near), Math.max(first, ...near)]
  return { from, bytesMax: from === last ? 1 : (last - from + 1) * bytesEach }
}

/** What a lane needs of its queue. */
export interface LaneOwner {
  readonly declaration: { readonly durable: boolean }
  readonly settings: Pick<QueueSettings, "lengthMax" | "deadLetterExchange">
  /** False while the queue searches the store for the deliveries of an earlier owner, which must not become ready. */
  readonly mayLoad: boolean
  /** When a message that came then is void; Infinity: never. */
  expiresAtMs(message: QueueMessage, arrivedAtMs: number): number
  /** There may be something to give out that was not there. */
  wake(): void
  /** So many ready messages are gone that nobody took. */
  lost(count: number, bytes: number): void
}

export class Lane implements LaneStoreOwner {
  private readonly returned = new Returned(orderOf)
  private readonly window = new Fifo<Entry>()
  /** The bytes of the waiting messages that are in memory. */
  windowBytes = 0
  private nextOrder = 0
  private isLoading = false
  private loadOffset = 0
  /** Unsettled messages that are only in the store, and the bytes of their bodies. */
  private storedCount = 0
  private storedBytes = 0
  /** The offsets from `loadOffset` on that `takeStored` has taken. Each stays here until loading has passed it. */
  private takenOffsets: Set<number> | undefined
  /** What came in this turn may be given out although it expires at once: from this order on, or from this offset. */
  private freshFrom = 0
  /** One past the highest order that was taken and not recalled. */
  private takenEnd = 0
  private givenOutEnd = 0
  private toldGivenOut = 0
  /** Entries of the window that have bytes of their own. */
  private keptCount = 0
  /** Whether the lane is among the `UnstoredLanes` of its group. */
  private hasUnstored = false
  /** Messages that are only in memory, and wait for their dead letters to be stored. */
  private dying: Set<Entry> | undefined
  private readonly slab = new MessageSlab()
  store: LaneStore | undefined

  constructor(
    readonly priority: number,
    private readonly owner: LaneOwner,
    private readonly budget: QueueMemory,
    /** Nobody gets a message before it is durable. */
    private readonly isQuorum: boolean
  ) {}

  private get isStoredFirst(): boolean {
    return this.isQuorum && this.store !== undefined
  }

  get length(): number {
    return this.returned.length + this.window.length + this.storedCount
  }

  /** What the store holds from before. */
  restore(fromOffset: number, count: number, bytes: number): void {
    this.loadOffset = fromOffset
    this.storedCount = count
    this.storedBytes = bytes
  }

  /**
   * Takes a message; `mustStore` false: it may be in memory alone while there is room. Answers whether the store tells its publisher.
   */
  publish(
    message: QueueMessage,
    mustStore: boolean,
    arrivedAtMs: number,
    publisher: Publisher | undefined,
    tag: number
  ): boolean {
    const { store } = this
    const { deadLetterExchange, lengthMax } = this.owner.settings
    // The message causes a dead letter. Its connection pays for that, and so publishes less in this tick.
    if (deadLetterExchange !== undefined && lengthMax !== undefined && this.length >= lengthMax) work.units += workUnits.rewrite
    const fits = this.storedCount === 0 && (store === undefined || this.budget.allows(this.windowBytes))
    const staysInMemory = fits && !mustStore && this.budget.allowsUnstored
    if (staysInMemory) this.setUnstored(true)
    else if (this.hasUnstored && this.storedCount === 0) this.storeUnstored()
    // A quorum queue delivers only stored messages, and recognises their repeats.
    const wasGivenOut = message.mayBeRepeat && !this.isQuorum && store?.followsCrash === true
    let entry: Entry | undefined
    if (fits) {
      const expiresAtMs = this.owner.expiresAtMs(message, arrivedAtMs)
      entry = new Entry(message, this.priority, this.nextOrder++, message.bodySize, expiresAtMs, arrivedAtMs)
      if (wasGivenOut) entry.deliveryCount = 1
      this.enter(entry, message)
    }
    if (store === undefined || staysInMemory) {
      if (message.sourceId !== undefined) store?.sources()?.remember(message.sourceId)
      return false
    }
    const offset = store.append(message, arrivedAtMs, entry, publisher, tag)
    if (wasGivenOut) store.wasGivenOut(offset + 1)
    if (!fits) {
      work.units += workUnits.spill
      if (this.storedCount === 0) this.loadOffset = offset
      this.storedCount++
      this.storedBytes += message.bodySize
    }
    return true
  }

  /** Writes the ready messages that are only in memory. If some are only in the store, this is allowed only before the lane closes. */
  storeUnstored(): void {
    const { returned, window } = this
    this.setUnstored(false)
    for (const entry of this.dying ?? []) this.storeEntry(entry)
    this.dying = undefined
    for (let index = 0; index < returned.length; index++) this.storeEntry(returned.at(index) as Entry)
    let first = window.length
    while (first > 0 && window.at(first - 1)?.offset === -1) first--
    for (let index = first; index < window.length; index++) this.storeEntry(window.at(index) as Entry)
  }

  /** A move must also keep a message whose dead letter is not stored yet. */
  beginDying(entry: Entry): void {
    if (entry.offset !== -1 || this.budget.unstored === undefined) return
    this.dying = (this.dying ?? new Set()).add(entry)
    this.setUnstored(true)
  }

  endDying(entry: Entry): void {
    this.dying?.delete(entry)
  }

  private storeEntry(entry: Entry): void {
    const { store } = this
    if (store === undefined || entry.offset !== -1 || entry.message === undefined) return
    const offset = store.append(entry.message, entry.arrivedAtMs, entry, undefined, 0)
    if (entry.deliveryCount > 0) store.givenOut(offset + 1)
  }

  /**
   * Takes a message out of those that are only in the store. Returns undefined if it is not among them. Its order is negative, so it goes
   * before all loaded messages if it comes back.
   */
  takeStored({ message, offset, arrivedAtMs, failures }: StoredMessage): Entry | undefined {
    if (this.storedCount === 0 || offset < this.loadOffset || this.takenOffsets?.has(offset) === true) return undefined
    this.takenOffsets = (this.takenOffsets ?? new Set()).add(offset)
    this.storedCount--
    this.storedBytes -= message.bodySize
    const expiresAtMs = this.owner.expiresAtMs(message, arrivedAtMs)
    const order = offset - this.loadOffset - takenOrderShift
    const entry = new Entry(undefined, this.priority, order, message.bodySize, expiresAtMs, arrivedAtMs)
    entry.offset = offset
    entry.failures = failures
    return entry
  }

  /** Takes claimed messages out of the window. A queue may load them between its opening and the adoption of its consumers. */
  takeLoaded(isClaimed: (entry: Entry) => boolean): ReadonlyArray<Entry> {
    const claimed: Array<Entry> = []
    this.window.filter((entry) => {
      if (!isClaimed(entry)) return true
      claimed.push(entry)
      this.left(entry)
      return false
    })
    return claimed
  }

  private setUnstored(hasUnstored: boolean): void {
    const { unstored } = this.budget
    if (unstored === undefined || hasUnstored === this.hasUnstored) return
    this.hasUnstored = hasUnstored
    if (hasUnstored) unstored.lanes.add(this)
    else unstored.lanes.delete(this)
  }

  /** Whether `storeUnstored` has written the entry. Its publisher has a confirm, so it stays in memory if the store refuses it. */
  private wasConfirmedInMemory({ message }: Entry): boolean {
    if (this.budget.unstored?.isMoving !== false || message === undefined || this.isQuorum) return false
    return !message.persistent || !this.owner.declaration.durable
  }

  private enter(entry: Entry, message: QueueMessage): void {
    const size = message.sizeBytes
    this.windowBytes += size
    this.budget.ready.take(size + entryBytes)
    this.window.push(entry)
  }

  /** The next message; undefined where there is none, or where it is not there yet. */
  first(): Entry | undefined {
    for (let entry = this.returned.at(0); entry !== undefined; entry = this.returned.at(0)) {
      if (entry.message !== undefined) return entry
      if (entry.offset !== -1) {
        this.reload(entry)
        // A store may answer at once.
        if (entry.message === undefined && this.returned.at(0) === entry) return undefined
        continue
      }
      // It was given out before its store refused it, and its publisher knows.
      this.returned.shift()
      this.owner.lost(1, entry.bodySize)
    }
    if (this.storedCount > 0 && this.window.length < windowLow && this.budget.allows(this.windowBytes)) this.load()
    const entry = this.window.at(0)
    if (entry === undefined || !this.isStoredFirst) return entry
    return entry.offset < (this.store as LaneStore).committedOffset() ? entry : undefined
  }

  /** The first ready entries in memory, and the offset at which those that are only in the store begin. */
  head(countMax: number): { readonly entries: ReadonlyArray<Entry>; readonly storedFrom: number | undefined } {
    const { returned, window } = this
    const length = Math.min(countMax, returned.length + window.length)
    const at = (index: number) => (index < returned.length ? returned.at(index) : window.at(index - returned.length)) as Entry
    return {
      entries: Array.from({ length }, (_, index) => at(index)),
      storedFrom: this.storedCount > 0 ? this.loadOffset : undefined
    }
  }

  /** Whether a message behind `storedFrom` is not ready, because a consumer has had it from an earlier owner. */
  isTaken(offset: number): boolean {
    return this.takenOffsets?.has(offset) === true
  }

  /** Its next message is being read: what comes after it has to wait too. */
  get isWaiting(): boolean {
    return this.returned.length > 0 || (this.isLoading && this.window.length === 0)
  }

  isFresh(entry: Entry): boolean {
    return (this.isStoredFirst ? entry.offset : entry.order) >= this.freshFrom
  }

  /** A message that somebody holds, without a store. */
  keep(message: QueueMessage): QueueMessage {
    return this.slab.keep(message)
  }

  /** What stays longer than the turn in which it came gets bytes of its own. Messages stay fresh until consumers were offered them. */
  endTurn(isOffered = true): void {
    for (; this.keptCount < this.window.length; this.keptCount++) {
      const entry = this.window.at(this.keptCount) as Entry
      entry.message = this.slab.keep(entry.message as QueueMessage, this.window.length - this.keptCount)
    }
    if (this.window.length === 0) this.slab.clear()
    if (isOffered) this.freshFrom = this.isStoredFirst ? (this.store as LaneStore).committedOffset() : this.nextOrder
    if (this.givenOutEnd > this.toldGivenOut) {
      this.toldGivenOut = this.givenOutEnd
      this.store?.givenOut(this.givenOutEnd)
    }
  }

  /** Takes out what `first` answered. */
  take(): Entry {
    const isReturned = this.returned.length > 0
    const entry = (isReturned ? this.returned : this.window).shift() as Entry
    if (entry.order >= this.takenEnd) this.takenEnd = entry.order + 1
    if (isReturned) return entry
    this.left(entry)
    if (entry.offset >= this.givenOutEnd) this.givenOutEnd = entry.offset + 1
    return entry
  }

  private left(entry: Entry): void {
    const size = (entry.message as QueueMessage).sizeBytes
    this.windowBytes -= size
    this.budget.ready.release(size + entryBytes)
    if (this.keptCount > 0) this.keptCount--
  }

  /** Undoes `take` for the newest entry. Returns false if a later entry has been taken, so that this one is now out of order. */
  untake(entry: Entry): boolean {
    if (entry.order + 1 !== this.takenEnd) return false
    this.takenEnd = entry.order
    return true
  }

  /** Puts it back where it was. */
  giveBack(entry: Entry): void {
    entry.state = entryState.ready
    this.returned.giveBack(entry)
    if (entry.offset === -1) this.setUnstored(true)
  }

  /** Drops all; `visit` sees those that are in memory. */
  clear(visit: (entry: Entry) => void): void {
    this.setUnstored(false)
    this.dying = undefined
    while (this.returned.length > 0) visit(this.returned.shift() as Entry)
    while (this.window.length > 0) {
      const entry = this.window.shift() as Entry
      this.left(entry)
      visit(entry)
    }
    const taken = [...(this.takenOffsets ?? [])].sort((left, right) => left - right)
    if (this.storedCount > 0) this.store?.settleFrom(this.loadOffset, this.storedBytes, taken)
    this.takenOffsets = undefined
    this.storedCount = 0
    this.storedBytes = 0
  }

  committed(): void {
    if (this.isStoredFirst || (this.storedCount > 0 && this.window.length === 0) || this.returned.length > 0) this.owner.wake()
  }

  refused(entries: ReadonlyArray<Entry>, otherCount: number, otherBytes: number): void {
    // Fewer where the queue was purged meanwhile.
    let count = Math.min(otherCount, this.storedCount)
    let bytes = Math.min(otherBytes, this.storedBytes)
    this.storedCount -= count
    this.storedBytes -= bytes
    const refused = new Set<Entry>()
    for (const entry of entries) {
      // Its offset will be another's: whoever holds it settles nothing.
      entry.offset = -1
      if (entry.state !== entryState.ready) continue
      if (this.wasConfirmedInMemory(entry)) {
        this.setUnstored(true)
        continue
      }
      refused.add(entry)
      entry.state = entryState.gone
      count++
      bytes += entry.bodySize
    }
    if (refused.size > 0) {
      this.window.filter((entry) => {
        if (!refused.has(entry)) return true
        this.left(entry)
        return false
      })
      this.returned.filter((entry) => !refused.has(entry))
    }
    this.owner.lost(count, bytes)
  }

  private load(): void {
    const store = this.store as LaneStore
    const from = this.loadOffset
    if (this.isLoading || from >= store.committedOffset()) return
    this.isLoading = true
    store.read(from, readBytesMax, (found, nextOffset) => {
      this.isLoading = false
      // What was purged meanwhile is not wanted.
      if (this.storedCount > 0 && this.loadOffset === from && this.owner.mayLoad) this.enterFound(found, nextOffset)
      this.owner.wake()
    })
  }

  /** Takes as many as there is room for. */
  private enterFound(found: ReadonlyArray<StoredMessage>, nextOffset: number): void {
    for (const one of found) {
      if (!this.budget.allows(this.windowBytes)) {
        this.loadOffset = one.offset
        return
      }
      if (this.takenOffsets?.delete(one.offset) !== true) this.enterStored(one)
    }
    this.loadOffset = nextOffset
    if (this.storedCount === 0) this.takenOffsets = undefined
    if (this.storedCount === 0 || nextOffset < (this.store as LaneStore).endOffset()) return
    // The store had fewer than it said.
    this.owner.lost(this.storedCount, this.storedBytes)
    this.storedCount = 0
    this.storedBytes = 0
  }

  /** Reads the message of the first entry, if the store still has it, and those of the other entries that are stored near it. */
  fetch(entries: ReadonlyArray<Entry>, callback: (messagesByOffset: ReadonlyMap<number, QueueMessage>) => void): void {
    const { bytesMax, from } = readAround(entries)
    const [first] = entries
    ;(this.store as LaneStore).read(from, bytesMax, (found, nextOffset) => {
      // The messages before the first entry were larger than estimated.
      if (from < first.offset && nextOffset <= first.offset) this.fetch([first], callback)
      else callback(new Map(found.map(({ offset, message }) => [offset, message])))
    })
  }

  private enterStored({ message, offset, arrivedAtMs, failures, wasGivenOut }: StoredMessage): void {
    const expiresAtMs = this.owner.expiresAtMs(message, arrivedAtMs)
    const entry = new Entry(message, this.priority, this.nextOrder++, message.bodySize, expiresAtMs, arrivedAtMs)
    entry.offset = offset
    entry.failures = failures
    if (wasGivenOut) entry.deliveryCount = Math.max(1, failures)
    // It has waited, so it may have expired.
    if (!this.isStoredFirst) this.freshFrom = this.nextOrder
    this.storedCount--
    this.storedBytes -= message.bodySize
    this.enter(entry, message)
  }

  /** Reads what was let go of while somebody held it, and others that came back with it. */
  private reload(first: Entry): void {
    const store = this.store as LaneStore
    if (this.isLoading || first.offset >= store.committedOffset()) return
    this.isLoading = true
    const length = Math.min(this.returned.length, nearOffsetsMax)
    const entries = Array.from({ length }, (_, index) => this.returned.at(index) as Entry)
    this.fetch(entries, (messagesByOffset) => {
      this.isLoading = false
      for (let index = 0; index < this.returned.length && index < messagesByOffset.size; index++) {
        const entry = this.returned.at(index) as Entry
        entry.message ??= messagesByOffset.get(entry.offset)
      }
      if (first.message === undefined && this.returned.at(0) === first) {
        this.returned.shift()
        first.state = entryState.gone
        this.owner.lost(1, first.bodySize)
      }
      this.owner.wake()
    })
  }
}
