/**
 * A set that may hold millions of members. See `LargeMap` for its order and for changes during an iteration.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"

class Members<A> extends LargeMap<A, true> {
  constructor(private readonly nameOf: (member: A) => string) {
    super()
  }

  protected override textOf(member: A): string {
    return this.nameOf(member)
  }
}

export class LargeSet<A> {
  private readonly members: LargeMap<A, true>

  /** A set of objects needs `nameOf`, or its operations slow down as it grows. The name of a member must not change. */
  constructor(nameOf?: (member: A) => string) {
    this.members = nameOf === undefined ? new LargeMap() : new Members(nameOf)
  }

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
