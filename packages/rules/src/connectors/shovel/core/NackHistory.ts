/**
 * Tells a message that a broker always nacks from a queue that is full. A `basic.nack` has no reason, so the evidence is a later message of
 * at least the same size that the same queue accepts in the same request.
 */
export interface Published<A> {
  readonly item: A
  readonly bytes: number
  readonly isNacked: boolean
}

/** A consumer can make room between two messages, but hardly this many times in a row. */
const overtakenMax = 10
/** This limits the work for each request. */
const judgedMax = 32

export class NackHistory {
  /** For each nacked message, how many times in a row it was overtaken. */
  private readonly counts = new WeakMap<object, number>()

  /** Takes the answered messages of a request to one queue, in their order. Returns those that the broker evidently objects to. */
  judge<A extends object>(request: ReadonlyArray<Published<A>>): ReadonlyArray<A> {
    const { counts } = this
    const nacked = request.flatMap((one, at) => (one.isNacked ? [{ ...one, at }] : []))
    const rejected = nacked.slice(0, judgedMax).filter(({ at, bytes, item }) => {
      // A message that was nacked before may be a bad one too, so its nack proves nothing.
      const later = request.slice(at + 1).find((other) => other.bytes >= bytes && !(other.isNacked && counts.has(other.item)))
      if (later !== undefined) counts.set(item, later.isNacked ? 0 : 1 + (counts.get(item) ?? 0))
      return (counts.get(item) ?? 0) >= overtakenMax
    })
    for (const { item } of nacked) if (!counts.has(item)) counts.set(item, 0)
    return rejected.map(({ item }) => item)
  }
}
