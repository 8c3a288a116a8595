/**
 * The producers of one partition, in the order in which they last wrote. The most recent ones are objects. All others are packed: each is its
 * encoding as Latin-1 text, which takes about 170 bytes with its entries, and a snapshot only has to join them.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { LazyMap } from "../LazyCollections.js"
import { type PackedBlock, PackedProducers } from "./PackedProducers.js"
import { EncodedProducers, mergeBatches, type ProducerState, readProducer, writeProducer } from "./ProducerState.js"

/** When twice as many are objects, the older half is packed. */
const recentMin = 512

const writer = new ByteWriter({ sizeBytes: 256 })

const pack = (producer: ProducerState): string => {
  writer.position = 0
  writeProducer(writer, producer)
  return writer.buffer.toString("latin1", 0, writer.position)
}

const unpack = (text: string): ProducerState => readProducer(new ByteReader(Buffer.from(text, "latin1")))

/** The last offset of a packed producer, or 0 if it has no batch. It is the last varlong of the text, which is read from its end. */
const lastOffsetOf = (text: string): number => {
  let at = text.length - 1
  let zigzag = text.charCodeAt(at)
  while (text.charCodeAt(--at) >= 0x80) zigzag = zigzag * 0x80 + (text.charCodeAt(at) & 0x7f)
  return zigzag / 2
}

/** The number of batches is the fifth varlong of the text. */
const batchCountOf = (text: string): number => {
  let at = 0
  for (let left = 4; left > 0; at++) if (text.charCodeAt(at) < 0x80) left--
  return text.charCodeAt(at) / 2
}

const before = (producer: ProducerState, offset: number): ProducerState => ({
  ...producer,
  batches: producer.batches.filter(({ lastOffset }) => lastOffset < offset)
})

const mergesPerStep = 64

/** Producers that follow each other in a snapshot. */
interface Run {
  readonly joined: string
  readonly count: number
  texts(): Iterable<string>
}

const runOf = (texts: ReadonlyArray<string>): Run => ({ joined: texts.join(""), count: texts.length, texts: () => texts })

/** Joins as many of the last producers as fit the limit. */
const joinLast = (runs: ReadonlyArray<Run>, bytesMax: number): EncodedProducers => {
  const parts: Array<string> = []
  let [count, sizeBytes] = [0, 0]
  const add = (text: string, producerCount: number): boolean => {
    if (sizeBytes + text.length > bytesMax) return false
    parts.push(text)
    count += producerCount
    sizeBytes += text.length
    return true
  }
  for (const run of runs.toReversed()) {
    if (add(run.joined, run.count)) continue
    for (const text of [...run.texts()].reverse()) if (!add(text, 1)) break
    break
  }
  const bytes = Buffer.allocUnsafe(sizeBytes)
  let at = 0
  for (const part of parts.reverse()) at += bytes.write(part, at, "latin1")
  return new EncodedProducers(count, bytes)
}

export class ProducerMap {
  private readonly recentById = new LazyMap<number, ProducerState>()
  private packedById: PackedProducers | undefined

  get size(): number {
    return this.recentById.size + (this.packedById?.size ?? 0)
  }

  /** The result may be a copy, so a change must be followed by `set` or `setNewest`. */
  get(producerId: number): ProducerState | undefined {
    const recent = this.recentById.get(producerId)
    const text = recent === undefined ? this.packedById?.get(producerId) : undefined
    return text === undefined ? recent : unpack(text)
  }

  /** A known producer keeps its place in the order. */
  set(producer: ProducerState): void {
    if (this.packedById?.has(producer.producerId) === true) this.setPacked(producer)
    else this.recentById.set(producer.producerId, producer)
    if (this.recentById.size < 2 * recentMin) return
    for (const oldest of this.recentById.values()) {
      if (this.recentById.size <= recentMin) return
      this.recentById.delete(oldest.producerId)
      this.setPacked(oldest)
    }
  }

  /** The producer remains an object for now, so the caller may still change it. */
  setNewest(producer: ProducerState): void {
    // The only producer of a partition is the newest already.
    if (this.recentById.size !== 1 || !this.recentById.has(producer.producerId)) this.delete(producer.producerId)
    this.set(producer)
  }

  delete(producerId: number): void {
    if (!this.recentById.delete(producerId)) this.packedById?.delete(producerId)
  }

  /** Deletes the longest silent producers until at most `countMax` remain, without unpacking them. */
  trim(countMax: number): void {
    for (const byId of [this.packedById, this.recentById]) {
      for (const producerId of byId?.keys() ?? []) {
        if (this.size <= countMax) return
        this.delete(producerId)
      }
    }
  }

  /** The longest silent first. */
  *values(): Generator<ProducerState> {
    for (const text of this.packedById?.values() ?? []) yield unpack(text)
    yield* this.recentById.values()
  }

  /** The producers that are known when the iteration begins, each once, however the map changes meanwhile. */
  *copiedValues(): Generator<ProducerState> {
    const packed = Array.from(this.packedById?.blocks ?? [], ({ textsById }) => [...textsById.values()])
    const recent = [...this.recentById.values()]
    for (const texts of packed) for (const text of texts) yield unpack(text)
    yield* recent
  }

  /**
   * Merges the batches of the longest silent producers until the packed ones take at most `bytesMax`. A producer with one entry takes up
   * to about 44 bytes. The batches before `offset` must be committed. The job yields where its caller may pause.
   */
  *mergeInSteps(offset: number, bytesMax: number): Generator<void> {
    let left = this.packedById?.size ?? 0
    for (const text of this.packedById?.values() ?? []) {
      if ((this.packedById?.sizeBytes ?? 0) <= bytesMax || left-- === 0) return
      if (batchCountOf(text) > 1) {
        const producer = unpack(text)
        producer.batches = mergeBatches(producer.batches, offset)
        this.setPacked(producer)
      }
      if (left % mergesPerStep === 0) yield
    }
  }

  /** Does most of the work of the next `encoded` ahead of it. */
  *joinInSteps(): Generator<void> {
    if (this.packedById !== undefined) yield* this.packedById.joinInSteps()
  }

  /** The producers with their batches before `offset`. The longest silent are left out if merging their batches is not enough. */
  encoded(offset: number, { bytesMax }: { readonly bytesMax: number }): EncodedProducers {
    const recent = Array.from(this.recentById.values(), (producer) => pack(before(producer, offset)))
    finishAtOnce(this.mergeInSteps(offset, bytesMax - recent.reduce((sum, { length }) => sum + length, 0)))
    const settle = (text: string) => (lastOffsetOf(text) < offset ? text : pack(before(unpack(text), offset)))
    const settledRunOf = (block: PackedBlock): Run =>
      block.offsetMax < offset
        ? { joined: block.join(), count: block.textsById.size, texts: () => block.textsById.values() }
        : runOf(Array.from(block.textsById.values(), settle))
    return joinLast([...Array.from(this.packedById?.blocks ?? [], settledRunOf), runOf(recent)], bytesMax)
  }

  private setPacked(producer: ProducerState): void {
    this.packedById ??= new PackedProducers()
    this.packedById.set(producer.producerId, pack(producer), producer.batches.at(-1)?.lastOffset ?? -1)
  }
}
