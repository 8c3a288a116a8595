/**
 * An immutable list of ACL rules in the order in which they are tried: by position, then by id. It is kept in chunks, so that a change copies
 * one chunk and the short list of chunks, and shares the rest.
 */
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"

type Chunk = ReadonlyArray<AclRule>

const chunkLengthMax = 512

export const compareRules = (left: AclRule, right: AclRule): number =>
  left.position - right.position || (left.id < right.id ? -1 : left.id > right.id ? 1 : 0)

/** The index of the first item whose rule does not precede `rule`. */
const search = <A>(items: ReadonlyArray<A>, ruleOf: (item: A) => AclRule, rule: AclRule): number => {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareRules(ruleOf(items[middle] as A), rule) < 0) low = middle + 1
    else high = middle
  }
  return low
}

const lastOf = (chunk: Chunk): AclRule => chunk.at(-1) as AclRule

/** Returns an array without spare capacity. */
const spliced = <A>(items: ReadonlyArray<A>, at: number, count: number, added: ReadonlyArray<A>): ReadonlyArray<A> =>
  items.slice(0, at).concat(added, items.slice(at + count))

export class RuleList {
  static readonly empty = new RuleList([])

  #array: Chunk | undefined

  /** No chunk is empty. */
  private constructor(private readonly chunks: ReadonlyArray<Chunk>) {}

  get first(): AclRule | undefined {
    return this.chunks[0]?.[0]
  }

  get last(): AclRule | undefined {
    return this.chunks.at(-1)?.at(-1)
  }

  /** The same array each time. */
  toArray(): ReadonlyArray<AclRule> {
    return (this.#array ??= this.chunks.length === 1 ? (this.chunks[0] as Chunk) : ([] as Chunk).concat(...this.chunks))
  }

  /** The list must have no rule of this id. */
  with(rule: AclRule): RuleList {
    const at = Math.max(0, Math.min(search(this.chunks, lastOf, rule), this.chunks.length - 1))
    const before = this.chunks[at] ?? []
    const index = search(before, (one) => one, rule)
    const chunk = spliced(before, index, 0, [rule])
    const half = chunk.length >>> 1
    return new RuleList(
      spliced(this.chunks, at, 1, chunk.length > chunkLengthMax ? [chunk.slice(0, half), chunk.slice(half)] : [chunk])
    )
  }

  /** The list must have this rule. */
  without(rule: AclRule): RuleList {
    const at = search(this.chunks, lastOf, rule)
    const before = this.chunks[at] as Chunk
    const chunk = spliced(before, before.indexOf(rule), 1, [])
    const previous = this.chunks[at - 1]
    // Joining short neighbours keeps the list of chunks short.
    if (previous !== undefined && previous.length + chunk.length <= chunkLengthMax / 2)
      return new RuleList(spliced(this.chunks, at - 1, 2, [previous.concat(chunk)]))
    return new RuleList(spliced(this.chunks, at, 1, chunk.length === 0 ? [] : [chunk]))
  }

  /** The rules of the chunks that the other list does not share. They include all rules that the other list lacks. */
  unsharedWith(other: RuleList): ReadonlyArray<AclRule> {
    const shared = new Set(other.chunks)
    return ([] as Chunk).concat(...this.chunks.filter((chunk) => !shared.has(chunk)))
  }
}
