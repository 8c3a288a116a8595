/**
 * First in, first out, in a ring that grows by doubling: neither end moves what is between.
 */
export class Fifo<T> {
  private ring: Array<T | undefined> = []
  private head = 0
  length = 0

  get size(): number {
    return this.length
  }

  push(item: T): void {
    if (this.length === this.ring.length) this.resize(Math.max(2, this.length * 2))
    this.ring[(this.head + this.length) & (this.ring.length - 1)] = item
    this.length++
  }

  /** Puts it before the first. */
  unshift(item: T): void {
    if (this.length === this.ring.length) this.resize(Math.max(2, this.length * 2))
    this.head = (this.head - 1) & (this.ring.length - 1)
    this.ring[this.head] = item
    this.length++
  }

  /** The one at `index`, 0 being the first. */
  at(index: number): T | undefined {
    return index < this.length ? this.ring[(this.head + index) & (this.ring.length - 1)] : undefined
  }

  /** Replaces the item at `index`, which must exist. */
  set(index: number, item: T): void {
    this.ring[(this.head + index) & (this.ring.length - 1)] = item
  }

  peek(): T | undefined {
    return this.at(0)
  }

  shift(): T | undefined {
    if (this.length === 0) return undefined
    const item = this.ring[this.head]
    this.ring[this.head] = undefined
    this.head = (this.head + 1) & (this.ring.length - 1)
    this.length--
    // A ring that once was large does not stay so.
    if (this.length === 0 && this.ring.length > 4096) this.clear()
    return item
  }

  clear(): void {
    this.ring = []
    this.head = 0
    this.length = 0
  }

  *values(): IterableIterator<T> {
    for (let index = 0; index < this.length; index++) yield this.at(index) as T
  }

  /** Puts it at `index`; what is behind moves on by one. */
  insert(index: number, item: T): void {
    if (index === 0) {
      this.unshift(item)
      return
    }
    this.push(item)
    const mask = this.ring.length - 1
    for (let at = this.length - 1; at > index; at--) {
      this.ring[(this.head + at) & mask] = this.ring[(this.head + at - 1) & mask]
    }
    this.ring[(this.head + index) & mask] = item
  }

  /** Keeps those that pass, in their order. */
  filter(passes: (item: T) => boolean): void {
    for (let left = this.length; left > 0; left--) {
      const item = this.shift() as T
      if (passes(item)) this.push(item)
    }
  }

  private resize(size: number): void {
    const ring = new Array<T | undefined>(size)
    for (let index = 0; index < this.length; index++) ring[index] = this.at(index)
    this.ring = ring
    this.head = 0
  }
}
