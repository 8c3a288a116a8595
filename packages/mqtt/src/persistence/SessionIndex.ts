/**
 * Finds the records of a stored session by its client id, in the batches as they were read. Adding a record creates no object and no string,
 * which is several times faster than decoding it. Sessions are numbered in the order of their first record.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decodeHeader, decodeSessionKey, type StoredHeader } from "../sessions/core/SessionRecords.js"
import { Int32Rows } from "./Int32Rows.js"
import { isUrgentHeader, isUrgentProgress, isUrgentSubscription } from "./isUrgentRecord.js"
import { applyRecord, emptySession, type LoadedSession } from "./LoadedSession.js"

/** The columns of a record. `earlier` is the session's previous record of a subscription. Row 0 stands for no record. */
const Place = { batch: 0, keyStart: 1, keyEnd: 2, valueStart: 3, valueEnd: 4, earlier: 5 } as const
/** The columns of a session. Its client id is a range of a batch, and the last three are its latest records. */
const Slot = { hash: 0, batch: 1, idStart: 2, idEnd: 3, flags: 4, header: 5, progress: 6, subscription: 7 } as const
const Flag = { urgentHeader: 1, urgentProgress: 2, urgentSubscription: 4, excluded: 8 } as const
const [headerKind, progressKind, subscriptionKind] = Buffer.from("hpf")

const recordsPerSessionMax = 16
const spareRecords = 500_000

export class SessionIndex {
  /** The number of sessions that exist and have not been taken. */
  size = 0
  incarnationMax = 0
  private readonly batches: Array<Buffer> = []
  private readonly places = new Int32Rows(6)
  private readonly slots = new Int32Rows(8)
  /** Open addressing, at most half full. A bucket holds the number of a session plus 1. */
  private buckets = new Int32Array(1024)
  /** Clients choose their ids, so they must not know the hash. */
  private readonly seed = (Math.random() * 2 ** 31) | 0
  private readonly reader = new ByteReader()

  /** `add` refuses the records of the excluded client ids. `logEnds` has the end of each source of the log. */
  constructor(
    excludedIds: Iterable<string>,
    private readonly logEnds: ReadonlyArray<number> = []
  ) {
    this.places.add()
    for (const clientId of excludedIds) {
      const bytes = Buffer.from(clientId)
      this.slots.set(this.slotFor(bytes, 0, bytes.length), Slot.flags, Flag.excluded)
    }
  }

  /** Returns false if the record is not part of a session, or if its client id is excluded. Its batch must not change afterwards. */
  add({ bytes, keyEnd, keyStart, valueEnd, valueStart }: RecordCursor): boolean {
    const { places, slots } = this
    const kind = keyEnd > keyStart ? bytes[keyStart] : 0
    if (kind !== headerKind && kind !== progressKind && kind !== subscriptionKind) return false
    let idEnd = kind === subscriptionKind ? keyStart + 1 : keyEnd
    while (idEnd < keyEnd && bytes[idEnd] !== 0) idEnd++
    const slot = this.slotFor(bytes, keyStart + 1, idEnd)
    let flags = slots.get(slot, Slot.flags)
    if (flags === Flag.excluded) return false

    const place = places.add()
    places.set(place, Place.batch, this.numberOf(bytes))
    places.set(place, Place.keyStart, keyStart)
    places.set(place, Place.keyEnd, keyEnd)
    places.set(place, Place.valueStart, valueStart)
    places.set(place, Place.valueEnd, valueEnd)
    const value = valueEnd < valueStart ? undefined : this.reader.reset(bytes, valueStart, valueEnd)
    if (kind === headerKind) {
      this.size += Number(value !== undefined) - Number(this.exists(slot))
      slots.set(slot, Slot.header, value === undefined ? 0 : place)
      flags = value && isUrgentHeader(value) ? flags | Flag.urgentHeader : flags & ~Flag.urgentHeader
      this.incarnationMax = Math.max(this.incarnationMax, value?.varlong() ?? 0)
    } else if (kind === progressKind) {
      slots.set(slot, Slot.progress, place)
      flags = value && isUrgentProgress(value, this.logEnds) ? flags | Flag.urgentProgress : flags & ~Flag.urgentProgress
    } else {
      places.set(place, Place.earlier, slots.get(slot, Slot.subscription))
      slots.set(slot, Slot.subscription, place)
      if (value && isUrgentSubscription(value, bytes[idEnd + 1], this.logEnds)) flags |= Flag.urgentSubscription
    }
    slots.set(slot, Slot.flags, flags)
    return true
  }

  /** The index keeps superseded records too. With very many of them, it takes more memory than the decoded sessions would. */
  get isWasteful(): boolean {
    return this.places.count > spareRecords + recordsPerSessionMax * this.slots.count
  }

  /** The numbers of all sessions are below this one. That includes ended, taken and excluded sessions. */
  get slotCount(): number {
    return this.slots.count
  }

  /** Returns -1 for an unknown client id. */
  slotOf(clientId: string): number {
    const bytes = Buffer.from(clientId)
    return this.buckets[this.bucketOf(this.hashOf(bytes, 0, bytes.length), bytes, 0, bytes.length)] - 1
  }

  clientIdOf(slot: number): string {
    const { batches, slots } = this
    return batches[slots.get(slot, Slot.batch)].toString("utf8", slots.get(slot, Slot.idStart), slots.get(slot, Slot.idEnd))
  }

  isUrgent(slot: number): boolean {
    return this.slots.get(slot, Slot.flags) !== 0
  }

  headerOf(slot: number): StoredHeader | undefined {
    return this.exists(slot) ? decodeHeader(this.valueAt(this.slots.get(slot, Slot.header)) as Buffer) : undefined
  }

  /** Decodes the session, unless it has ended or has been taken before. */
  take(slot: number): LoadedSession | undefined {
    if (!this.exists(slot)) return undefined
    const { batches, places, slots } = this
    const newestFirst = [slots.get(slot, Slot.header), slots.get(slot, Slot.progress)].filter((place) => place !== 0)
    for (let place = slots.get(slot, Slot.subscription); place !== 0; place = places.get(place, Place.earlier))
      newestFirst.push(place)
    const session = emptySession()
    for (const place of newestFirst.reverse()) {
      const key = decodeSessionKey(
        batches[places.get(place, Place.batch)],
        places.get(place, Place.keyStart),
        places.get(place, Place.keyEnd)
      )
      applyRecord(session, key, this.valueAt(place))
    }
    slots.set(slot, Slot.header, 0)
    this.size--
    return session
  }

  private exists(slot: number): boolean {
    return slot >= 0 && this.slots.get(slot, Slot.header) !== 0
  }

  private valueAt(place: number): Buffer | undefined {
    const { batches, places } = this
    const [start, end] = [places.get(place, Place.valueStart), places.get(place, Place.valueEnd)]
    return end < start ? undefined : batches[places.get(place, Place.batch)].subarray(start, end)
  }

  private numberOf(batch: Buffer): number {
    const { batches } = this
    return (batches.at(-1) === batch ? batches.length : batches.push(batch)) - 1
  }

  private hashOf(bytes: Buffer, start: number, end: number): number {
    let hash = this.seed
    for (let at = start; at < end; at++) {
      hash = Math.imul(hash ^ bytes[at], 0x9e3779b1)
      hash ^= hash >>> 15
    }
    return hash
  }

  /** The bucket that has the client id, or the empty one where it belongs. */
  private bucketOf(hash: number, bytes: Buffer, start: number, end: number): number {
    const { batches, buckets, slots } = this
    const mask = buckets.length - 1
    for (let bucket = hash & mask; ; bucket = (bucket + 1) & mask) {
      const slot = buckets[bucket] - 1
      if (slot < 0) return bucket
      const shift = slots.get(slot, Slot.idStart) - start
      if (slots.get(slot, Slot.hash) !== hash || slots.get(slot, Slot.idEnd) !== end + shift) continue
      const known = batches[slots.get(slot, Slot.batch)]
      let at = start
      while (at < end && bytes[at] === known[at + shift]) at++
      if (at === end) return bucket
    }
  }

  private slotFor(bytes: Buffer, start: number, end: number): number {
    const { buckets, slots } = this
    const hash = this.hashOf(bytes, start, end)
    const bucket = this.bucketOf(hash, bytes, start, end)
    if (buckets[bucket] !== 0) return buckets[bucket] - 1
    const slot = slots.add()
    slots.set(slot, Slot.hash, hash)
    slots.set(slot, Slot.batch, this.numberOf(bytes))
    slots.set(slot, Slot.idStart, start)
    slots.set(slot, Slot.idEnd, end)
    buckets[bucket] = slot + 1
    if (2 * slots.count > buckets.length) this.grow()
    return slot
  }

  private grow(): void {
    const buckets = new Int32Array(4 * this.buckets.length)
    const mask = buckets.length - 1
    for (let slot = 0; slot < this.slots.count; slot++) {
      let bucket = this.slots.get(slot, Slot.hash) & mask
      while (buckets[bucket] !== 0) bucket = (bucket + 1) & mask
      buckets[bucket] = slot + 1
    }
    this.buckets = buckets
  }
}
