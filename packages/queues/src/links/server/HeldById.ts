/**
 * Values under rising ids, most of which are removed soon and in order. A ring holds the newest ones, which saves three operations of a map
 * for each delivery.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"

const ringSizeMax = 4096

export class HeldById<V> {
  size = 0
  private readonly newest = new Fifo<V | undefined>()
  private firstInRing = 1
  private readonly older = new Map<number, V>()

  /** Returns the value's id, which is at least 1. */
  add(value: V): number {
    const { newest } = this
    while (newest.length > 0 && (newest.length >= ringSizeMax || newest.peek() === undefined)) {
      const oldest = newest.shift()
      if (oldest !== undefined) this.older.set(this.firstInRing, oldest)
      this.firstInRing++
    }
    this.size++
    newest.push(value)
    return this.firstInRing + newest.length - 1
  }

  /** Gives only higher ids from now on. The ids up to this one are free for `put`. Call it before the first `add`. */
  reserve(lastId: number): void {
    this.firstInRing = Math.max(this.firstInRing, lastId + 1)
  }

  put(id: number, value: V): void {
    this.size++
    this.older.set(id, value)
  }

  get(id: number): V | undefined {
    return id < this.firstInRing ? this.older.get(id) : this.newest.at(id - this.firstInRing)
  }

  /** Removes the value and returns it, if there is one. */
  take(id: number): V | undefined {
    const index = id - this.firstInRing
    const value = index < 0 ? this.older.get(id) : this.newest.at(index)
    if (value === undefined) return undefined
    this.size--
    if (index < 0) this.older.delete(id)
    else this.newest.set(index, undefined)
    return value
  }

  /** The visitor may take values. */
  forEach(visit: (value: V, id: number) => void): void {
    this.older.forEach(visit)
    for (let index = 0; index < this.newest.length; index++) {
      const value = this.newest.at(index)
      if (value !== undefined) visit(value, this.firstInRing + index)
    }
  }

  /** Removes the values that match, and returns them in the order in which they were added. */
  takeAll(matches: (value: V, id: number) => boolean = () => true): ReadonlyArray<V> {
    const taken: Array<V> = []
    this.forEach((value, id) => void (matches(value, id) && taken.push(this.take(id) as V)))
    return taken
  }
}
