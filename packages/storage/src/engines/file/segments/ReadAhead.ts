/**
 * Reads what a consumer will ask for next while it is busy with the last answer. Most have one request under way at a time, so the time
 * of the read and its checksums would else be added to every round trip.
 *
 * When the memory for it is taken nothing more is read ahead, so many readers do not push each other's batches out.
 *
 * Invariant: the results that wait for their readers take at most `heldBytesMax`. A read returns at least one whole batch, so its size is only
 * an estimate until it ends. A result that then does not fit is dropped.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { ReadOptions, ReadResult } from "../../../Shard.js"
import { ReadBuffers } from "./ReadBuffers.js"
import { RecentReads, sizeOf } from "./RecentReads.js"
import type { Segment } from "./Segment.js"
import type { SegmentReader } from "./SegmentReader.js"

/** Who asks for less is not in a hurry. */
const readBytesMin = 256 * 1024
const heldBytesMax = 32 * 1024 * 1024

interface Ahead {
  /** Its share of the held bytes. */
  sizeBytes: number
  /** undefined: it failed, and the reader will find out why. */
  readonly result: Promise<ReadResult | undefined>
  isOld: boolean
}

interface LargeRead {
  readonly bytesMax: number
  readonly borrows: boolean
}

const keyOf = (segment: Segment, offset: number, bytesMax: number): string => `${segment.name} ${offset} ${bytesMax}`

export class ReadAhead {
  readonly #aheadByKey = new Map<string, Ahead>()
  readonly #recent: RecentReads
  readonly #buffers: ReadBuffers
  readonly #held: Allowance
  #isClosed = false

  constructor(
    readonly reader: SegmentReader,
    { of }: Budget = noBudget
  ) {
    this.#recent = new RecentReads(of.recentReads)
    this.#buffers = new ReadBuffers(of.readBuffers)
    this.#held = of.readAhead.upTo(() => heldBytesMax)
  }

  /** Only a reader that `borrows` gets a result with `giveBack`. */
  async read(segment: Segment, offset: number, options: ReadOptions, borrows = false): Promise<ReadResult> {
    const { bytesMax } = options
    if (bytesMax < readBytesMin || options.keyFilter !== undefined) return this.reader.read(segment, offset, options)
    const request = { borrows, bytesMax }
    const result = this.#recent.get(segment, keyOf(segment, offset, bytesMax)) ?? (await this.#fetch(segment, offset, request))
    if (result.batches.length > 0 && result.nextOffset < segment.endOffset) {
      this.#begin(segment, result.nextOffset, request, Math.max(bytesMax, sizeOf(result)))
    }
    // The batches may have been read ahead for another reader, which borrows.
    return borrows || result.giveBack === undefined ? result : { batches: result.batches, nextOffset: result.nextOffset }
  }

  async #fetch(segment: Segment, offset: number, options: LargeRead): Promise<ReadResult> {
    const key = keyOf(segment, offset, options.bytesMax)
    const result = (await this.#take(key)?.result) ?? (await this.#readDisk(segment, offset, options))
    return this.#recent.note(segment, key, result)
  }

  async #readDisk(segment: Segment, offset: number, { borrows, bytesMax }: LargeRead): Promise<ReadResult> {
    if (!borrows) return this.reader.read(segment, offset, { bytesMax })
    let borrowed: Buffer | undefined
    const allocate = (sizeBytes: number) => (borrowed = this.#buffers.take(sizeBytes)).subarray(0, sizeBytes)
    const giveBack = () => {
      if (borrowed !== undefined) this.#buffers.giveBack(borrowed)
      borrowed = undefined
    }
    const { batches, nextOffset } = await this.reader.read(segment, offset, { bytesMax }, allocate)
    return { batches, nextOffset, giveBack }
  }

  #begin(segment: Segment, offset: number, options: LargeRead, expectedBytes: number): void {
    const key = keyOf(segment, offset, options.bytesMax)
    if (expectedBytes > this.#held.freeBytes || this.#aheadByKey.has(key)) return
    if (this.#recent.get(segment, key) !== undefined) return
    // The answer at hand is sent first.
    const result = new Promise((resolve) => setImmediate(resolve))
      .then(() => (segment.dropped || this.#isClosed ? undefined : this.#readDisk(segment, offset, options)))
      .catch(() => undefined)
    const ahead = { sizeBytes: expectedBytes, result, isOld: false }
    this.#aheadByKey.set(key, ahead)
    this.#held.take(expectedBytes)
    void result.then((read) => {
      if (this.#aheadByKey.get(key) !== ahead) return
      this.#held.change(sizeOf(read) - ahead.sizeBytes)
      ahead.sizeBytes = sizeOf(read)
      if (this.#held.freeBytes < 0) this.#take(key)
    })
  }

  #take(key: string): Ahead | undefined {
    const ahead = this.#aheadByKey.get(key)
    this.#aheadByKey.delete(key)
    this.#held.release(ahead?.sizeBytes ?? 0)
    return ahead
  }

  /** To be called every second or so: forgets what nobody has asked for since the last call. */
  expire(): void {
    this.#recent.expire()
    this.#buffers.expire()
    for (const [key, ahead] of this.#aheadByKey) {
      if (ahead.isOld) this.#take(key)
      else ahead.isOld = true
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#aheadByKey.keys()].map((key) => this.#take(key)?.result))
  }
}
