/**
 * The newest offset of each key, outside the heap. Keys are compared by their bytes, so no key is ever taken for another.
 *
 * Entries are appended to chunks: the offset as a float64, the length of the key as one byte, and the key. A slot of a hash table holds the
 * hash of a key and the address of its entry. The hash selects one of many tables, so that no single growth stalls the event loop.
 */
const tableBits = 6
const slotsMin = 16
/** The tables fill at the same rate. Each grows at another load between these two, so that they do not all grow in one turn. */
const loadMin = 0.65
const loadMax = 0.8
const chunkBits = 20
const chunkBytesMin = 1024
const chunkBytesMax = 2 ** chunkBits
const lengthAt = 8
const keyAt = 9

interface Chunk {
  readonly bytes: Uint8Array
  readonly view: DataView
}

interface Table {
  /** Pairs of a hash and an address. An empty slot has the address 0. */
  slots: Int32Array
  count: number
  readonly growthLoad: number
}

const withTwiceTheSlots = (slots: Int32Array): Int32Array => {
  const grown = new Int32Array(2 * slots.length)
  const mask = grown.length - 1
  for (let from = 0; from < slots.length; from += 2) {
    if (slots[from + 1] === 0) continue
    let to = (slots[from] << 1) & mask
    while (grown[to + 1] !== 0) to = (to + 2) & mask
    grown[to] = slots[from]
    grown[to + 1] = slots[from + 1]
  }
  return grown
}

/** It holds keys of up to 255 bytes, and up to 2 GiB of entries. */
export class KeyOffsets {
  size = 0
  /** The memory that is allocated. */
  sizeBytes = 0
  private readonly tables: Array<Table | undefined> = Array.from({ length: 2 ** tableBits })
  private readonly chunks: Array<Chunk> = []
  private usedBytes = 0
  /** It is random, so that a producer cannot know which keys collide. */
  private readonly seed = (Math.random() * 2 ** 32) | 0

  /** -1 for an unknown key. */
  get(key: Uint8Array, start: number, end: number): number {
    const hash = this.hashOf(key, start, end)
    const slots = this.tables[hash >>> (32 - tableBits)]?.slots
    const address = slots === undefined ? 0 : slots[this.find(slots, hash, key, start, end) + 1]
    return address === 0 ? -1 : this.chunks[address >>> chunkBits].view.getFloat64(address % chunkBytesMax)
  }

  /** A key that has a higher offset keeps it. */
  raise(key: Uint8Array, start: number, end: number, offset: number): void {
    const hash = this.hashOf(key, start, end)
    const table = this.tables[hash >>> (32 - tableBits)] ?? this.addTable(hash >>> (32 - tableBits))
    const { slots } = table
    const slot = this.find(slots, hash, key, start, end)
    const address = slots[slot + 1]
    if (address !== 0) {
      const { view } = this.chunks[address >>> chunkBits]
      if (offset > view.getFloat64(address % chunkBytesMax)) view.setFloat64(address % chunkBytesMax, offset)
      return
    }
    slots[slot] = hash
    slots[slot + 1] = this.append(key, start, end, offset)
    this.size++
    if (++table.count <= (slots.length / 2) * table.growthLoad) return
    table.slots = withTwiceTheSlots(slots)
    this.sizeBytes += slots.byteLength
  }

  private addTable(index: number): Table {
    const growthLoad = loadMin + ((loadMax - loadMin) * index) / this.tables.length
    const table = { slots: new Int32Array(2 * slotsMin), count: 0, growthLoad }
    this.tables[index] = table
    this.sizeBytes += table.slots.byteLength
    return table
  }

  private hashOf(key: Uint8Array, start: number, end: number): number {
    let hash = this.seed
    for (let at = start; at < end; at++) {
      hash = Math.imul(hash ^ key[at], 0x9e3779b1)
      hash ^= hash >>> 15
    }
    return Math.imul(hash ^ (end - start), 0x85ebca6b)
  }

  /** The index of the key's slot, or of the empty slot in which it belongs. */
  private find(slots: Int32Array, hash: number, key: Uint8Array, start: number, end: number): number {
    const mask = slots.length - 1
    for (let slot = (hash << 1) & mask; ; slot = (slot + 2) & mask) {
      const address = slots[slot + 1]
      if (address === 0 || (slots[slot] === hash && this.isAt(address, key, start, end))) return slot
    }
  }

  private isAt(address: number, key: Uint8Array, start: number, end: number): boolean {
    const { bytes } = this.chunks[address >>> chunkBits]
    const entry = address % chunkBytesMax
    if (bytes[entry + lengthAt] !== end - start) return false
    for (let at = start, own = entry + keyAt; at < end; at++, own++) if (bytes[own] !== key[at]) return false
    return true
  }

  /** Returns the address of the new entry. */
  private append(key: Uint8Array, start: number, end: number, offset: number): number {
    const { chunks } = this
    const entryBytes = keyAt + end - start
    if (chunks.length === 0 || this.usedBytes + entryBytes > chunks[chunks.length - 1].bytes.length) {
      const bytes = new Uint8Array(Math.min(chunkBytesMin * 2 ** chunks.length, chunkBytesMax))
      chunks.push({ bytes, view: new DataView(bytes.buffer) })
      this.sizeBytes += bytes.length
      // No entry has the address 0.
      this.usedBytes = 1
    }
    const { bytes, view } = chunks[chunks.length - 1]
    const entry = this.usedBytes
    view.setFloat64(entry, offset)
    bytes[entry + lengthAt] = end - start
    for (let at = start, own = entry + keyAt; at < end; at++, own++) bytes[own] = key[at]
    this.usedBytes += entryBytes
    return (chunks.length - 1) * chunkBytesMax + entry
  }
}
