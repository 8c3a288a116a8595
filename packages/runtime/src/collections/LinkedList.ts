/**
 * A doubly linked list. A `Set` is no substitute for a long queue: finding its first element takes longer with each one that was deleted.
 */
export interface Link<A> {
  readonly value: A
  previous: Link<A> | undefined
  next: Link<A> | undefined
}

export class LinkedList<A> {
  first: Link<A> | undefined
  last: Link<A> | undefined

  push(value: A): Link<A> {
    const link: Link<A> = { value, previous: this.last, next: undefined }
    if (this.last === undefined) this.first = link
    else this.last.next = link
    this.last = link
    return link
  }

  /** The link must be in this list. */
  remove({ next, previous }: Link<A>): void {
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.last = previous
    else next.previous = previous
  }
}
