/**
 * A binary heap of things by the time they are due. Things that are due at the same time come in the order in which they were added.
 * To cancel one, the owner leaves its entry here and ignores it when it comes.
 *
 * The entries are kept in pages. V8 copies a whole array when it grows, which would stall the process with a million entries.
 */
const pageBits = 12
const slotMask = 2 ** pageBits - 1

interface Page<V> {
  readonly times: Array<number>
  readonly serials: Array<number>
  readonly values: Array<V>
}

export class DueQueue<V> {
  /** No page is empty, and all but the last are full. */
  private readonly pages: Array<Page<V>> = []
  private count = 0
  private nextSerial = 0
  private prunedIndex = 0

  get size(): number {
    return this.count
  }

  /** When the first is due; undefined where there is none. */
  nextMs(): number | undefined {
    return this.pages[0]?.times[0]
  }

  push(dueMs: number, value: V): void {
    this.add(dueMs, this.nextSerial++, value)
  }

  /** Looks at the next few entries, and takes out those that the owner would ignore. Repeated calls go round the whole heap. */
  prune(isWanted: (value: V) => boolean, count: number): void {
    for (let left = count; left > 0 && this.size > 0; left--) {
      if (--this.prunedIndex < 0 || this.prunedIndex >= this.size) this.prunedIndex = this.size - 1
      if (!isWanted(this.pageOf(this.prunedIndex).values[this.prunedIndex & slotMask])) this.removeAt(this.prunedIndex)
    }
  }

  /** Takes out all entries, in their order. */
  *drain(): Generator<readonly [dueMs: number, value: V]> {
    for (let dueMs = this.nextMs(); dueMs !== undefined; dueMs = this.nextMs()) yield [dueMs, this.pop(dueMs) as V]
  }

  /** Takes out all that the owner would ignore. */
  retain(isWanted: (value: V) => boolean): void {
    this.count = 0
    for (const { serials, times, values } of this.pages.splice(0)) {
      for (const [slot, value] of values.entries()) if (isWanted(value)) this.add(times[slot], serials[slot], value)
    }
  }

  /** Takes out the first that is due at `nowMs`. */
  pop(nowMs: number): V | undefined {
    if (this.count === 0 || this.pages[0].times[0] > nowMs) return undefined
    const first = this.pages[0].values[0]
    this.removeAt(0)
    return first
  }

  private add(dueMs: number, serial: number, value: V): void {
    if ((this.count & slotMask) === 0) this.pages.push({ times: [], serials: [], values: [] })
    this.siftUp(this.count++, dueMs, serial, value)
  }

  private removeAt(from: number): void {
    const count = --this.count
    const last = this.pageOf(count)
    const dueMs = last.times.pop() as number
    const serial = last.serials.pop() as number
    const value = last.values.pop() as V
    if (last.values.length === 0) this.pages.pop()
    if (from === count) return
    let index = from
    for (let child = 2 * index + 1; child < count; child = 2 * index + 1) {
      const { serials, times } = this.pageOf(child)
      if (child + 1 < count && this.isBefore(child + 1, times[child & slotMask], serials[child & slotMask])) child++
      if (!this.isBefore(child, dueMs, serial)) break
      this.move(child, index)
      index = child
    }
    this.siftUp(index, dueMs, serial, value)
  }

  private siftUp(from: number, dueMs: number, serial: number, value: V): void {
    let index = from
    while (index > 0) {
      const parent = (index - 1) >> 1
      if (this.isBefore(parent, dueMs, serial)) break
      this.move(parent, index)
      index = parent
    }
    this.put(index, dueMs, serial, value)
  }

  private pageOf(index: number): Page<V> {
    return this.pages[index >> pageBits]
  }

  private isBefore(index: number, dueMs: number, serial: number): boolean {
    const { serials, times } = this.pageOf(index)
    const ownMs = times[index & slotMask]
    return ownMs < dueMs || (ownMs === dueMs && serials[index & slotMask] < serial)
  }

  private move(from: number, to: number): void {
    const { serials, times, values } = this.pageOf(from)
    const slot = from & slotMask
    this.put(to, times[slot], serials[slot], values[slot])
  }

  private put(index: number, dueMs: number, serial: number, value: V): void {
    const { serials, times, values } = this.pageOf(index)
    const slot = index & slotMask
    times[slot] = dueMs
    serials[slot] = serial
    values[slot] = value
  }
}
