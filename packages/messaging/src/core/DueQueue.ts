/**
 * A binary heap of things by the time they are due. Things that are due at the same time come in the order in which they were added.
 * To cancel one, the owner leaves its entry here and ignores it when it comes.
 */
export class DueQueue<V> {
  private readonly times: Array<number> = []
  private readonly values: Array<V> = []
  private readonly serials: Array<number> = []
  private nextSerial = 0
  private prunedIndex = 0

  get size(): number {
    return this.times.length
  }

  /** When the first is due; undefined where there is none. */
  nextMs(): number | undefined {
    return this.times[0]
  }

  push(dueMs: number, value: V): void {
    this.siftUp(this.times.length, dueMs, this.nextSerial++, value)
  }

  /** Looks at the next few entries, and takes out those that the owner would ignore. Repeated calls go round the whole heap. */
  prune(isWanted: (value: V) => boolean, count: number): void {
    for (let left = count; left > 0 && this.size > 0; left--) {
      if (--this.prunedIndex < 0 || this.prunedIndex >= this.size) this.prunedIndex = this.size - 1
      if (!isWanted(this.values[this.prunedIndex] as V)) this.removeAt(this.prunedIndex)
    }
  }

  /** Takes out all entries, in their order. */
  *drain(): Generator<readonly [dueMs: number, value: V]> {
    for (let dueMs = this.nextMs(); dueMs !== undefined; dueMs = this.nextMs()) yield [dueMs, this.pop(dueMs) as V]
  }

  /** Takes out all that the owner would ignore. */
  retain(isWanted: (value: V) => boolean): void {
    const times = this.times.splice(0)
    const serials = this.serials.splice(0)
    this.values.splice(0).forEach((value, index) => {
      if (isWanted(value)) this.siftUp(this.size, times[index] as number, serials[index] as number, value)
    })
  }

  /** Takes out the first that is due at `nowMs`. */
  pop(nowMs: number): V | undefined {
    const { times, values } = this
    if (times.length === 0 || (times[0] as number) > nowMs) return undefined
    const first = values[0] as V
    this.removeAt(0)
    return first
  }

  private removeAt(from: number): void {
    const { serials, times, values } = this
    const dueMs = times[times.length - 1] as number
    const serial = serials[serials.length - 1] as number
    const value = values[values.length - 1] as V
    // Unlike `pop`, setting the length gives the memory of a shrinking array back.
    const length = --times.length
    values.length = serials.length = length
    if (from === length) return
    let index = from
    for (let child = 2 * index + 1; child < length; child = 2 * index + 1) {
      if (child + 1 < length && this.isBefore(child + 1, times[child] as number, serials[child] as number)) child++
      if (!this.isBefore(child, dueMs, serial)) break
      this.put(index, times[child] as number, serials[child] as number, values[child] as V)
      index = child
    }
    this.siftUp(index, dueMs, serial, value)
  }

  private siftUp(from: number, dueMs: number, serial: number, value: V): void {
    const { serials, times, values } = this
    let index = from
    while (index > 0) {
      const parent = (index - 1) >> 1
      if (this.isBefore(parent, dueMs, serial)) break
      this.put(index, times[parent] as number, serials[parent] as number, values[parent] as V)
      index = parent
    }
    this.put(index, dueMs, serial, value)
  }

  private isBefore(index: number, dueMs: number, serial: number): boolean {
    const ownMs = this.times[index] as number
    return ownMs < dueMs || (ownMs === dueMs && (this.serials[index] as number) < serial)
  }

  private put(index: number, dueMs: number, serial: number, value: V): void {
    this.times[index] = dueMs
    this.serials[index] = serial
    this.values[index] = value
  }
}
