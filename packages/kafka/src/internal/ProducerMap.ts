/**
 * The producers of one partition, in the order in which they last wrote. The most recent ones are objects. All others are packed: each is its
 * encoding as Latin-1 text, which takes about 100 bytes with its entry, and a snapshot only has to join them.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { finishAtOnce } from "@effectmq/schemas/Ticks"
import { LazyMap } from "./LazyCollections.js"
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

const textsPerJoin = 1024
const mergesPerStep = 64

/**
 * Joins as many of the last texts as fit the limit. The texts are scattered over the heap, so each group of them is measured and joined
 * while it is in the processor's cache.
 */
const joinLast = (texts: ReadonlyArray<string>, bytesMax: number): EncodedProducers => {
  const groups: Array<string> = []
  let [from, until, sizeBytes] = [texts.length, texts.length, 0]
  while (from > 0 && sizeBytes + texts[from - 1].length <= bytesMax) {
    sizeBytes += texts[--from].length
    if (until - from < textsPerJoin) continue
    groups.push(texts.slice(from, until).join(""))
    until = from
  }
  groups.push(texts.slice(from, until).join(""))
  const bytes = Buffer.allocUnsafe(sizeBytes)
  let at = 0
  for (const group of groups.reverse()) at += bytes.write(group, at, "latin1")
  return new EncodedProducers(texts.length - from, bytes)
}

export class ProducerMap {
  private readonly recentById = new LazyMap<number, ProducerState>()
  private packedById: Map<number, string> | undefined
  /** No batch of a packed producer is behind this offset. */
  private packedOffsetMax = -1
  private packedBytes = 0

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
    if (this.recentById.delete(producerId)) return
    this.packedBytes -= this.packedById?.get(producerId)?.length ?? 0
    this.packedById?.delete(producerId)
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
    const [packed, recent] = [[...(this.packedById?.values() ?? [])], [...this.recentById.values()]]
    for (const text of packed) yield unpack(text)
    yield* recent
  }

  /**
   * Merges the batches of the longest silent producers until the packed ones take at most `bytesMax`. A producer with one entry takes up
   * to about 44 bytes. The batches before `offset` must be committed. The job yields where its caller may pause.
   */
  *mergeInSteps(offset: number, bytesMax: number): Generator<void> {
    let left = this.packedById?.size ?? 0
    for (const text of this.packedById?.values() ?? []) {
      if (this.packedBytes <= bytesMax || left-- === 0) return
      if (batchCountOf(text) > 1) {
        const producer = unpack(text)
        producer.batches = mergeBatches(producer.batches, offset)
        this.setPacked(producer)
      }
      if (left % mergesPerStep === 0) yield
    }
  }

  /** The producers with their batches before `offset`. The longest silent are left out if merging their batches is not enough or not allowed. */
  encoded(
    offset: number,
    { bytesMax, mayMerge = true }: { readonly bytesMax: number; readonly mayMerge?: boolean }
  ): EncodedProducers {
    const recent = Array.from(this.recentById.values(), (producer) => pack(before(producer, offset)))
    if (mayMerge) finishAtOnce(this.mergeInSteps(offset, bytesMax - recent.reduce((sum, { length }) => sum + length, 0)))
    const packed = [...(this.packedById?.values() ?? [])]
    const settle = (text: string) => (lastOffsetOf(text) < offset ? text : pack(before(unpack(text), offset)))
    const texts = this.packedOffsetMax < offset ? packed : packed.map(settle)
    texts.push(...recent)
    return joinLast(texts, bytesMax)
  }

  private setPacked(producer: ProducerState): void {
    this.packedOffsetMax = Math.max(this.packedOffsetMax, producer.batches.at(-1)?.lastOffset ?? -1)
    this.packedById ??= new Map()
    const text = pack(producer)
    this.packedBytes += text.length - (this.packedById.get(producer.producerId)?.length ?? 0)
    this.packedById.set(producer.producerId, text)
  }
}
