/**
 * A set that may hold millions of members. See `LargeMap` for its order and for changes during an iteration.
 */
import { LargeMap } from "./LargeMap.js"

export class LargeSet<A> {
  private readonly members = new LargeMap<A, true>()

  get size(): number {
    return this.members.size
  }

  has(member: A): boolean {
    return this.members.has(member)
  }

  add(member: A): void {
    this.members.set(member, true)
  }

  delete(member: A): boolean {
    return this.members.delete(member)
  }

  [Symbol.iterator](): IterableIterator<A> {
    return this.members.keys()
  }
}
