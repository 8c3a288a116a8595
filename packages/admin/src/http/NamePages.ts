/**
 * Pages of lists that may be long: a million clients, a hundred thousand topics. However many there are, one turn of the event loop looks at
 * a few thousand of them, and no more are kept than the page has.
 */
import { sortInSteps } from "@effectmq/runtime/scheduler/sortInSteps"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"

export interface PageWanted {
  /** A part of the name, in small or capital letters. */
  readonly contains?: string | undefined
  /** The last name of the page before. */
  readonly after?: string | undefined
  readonly limit?: number | undefined
}

export interface Page<A> {
  readonly items: ReadonlyArray<A>
  readonly more: boolean
}

/** Looked at in one turn: about a millisecond. */
const turnMax = 4000

/** Whether a page in the order of names is asked for, and not the list as it has always been. */
export const isPaged = ({ after, contains }: PageWanted): boolean => after !== undefined || contains !== undefined

/** Ignores case. */
export const finds = (sought: string): ((name: string) => boolean) => {
  const lower = sought.toLowerCase()
  return (name) => sought === "" || name.includes(sought) || name.toLowerCase().includes(lower)
}

interface Named<A> {
  readonly name: string
  readonly item: A
}

const byName = <A>(left: Named<A>, right: Named<A>): number => (left.name < right.name ? -1 : left.name > right.name ? 1 : 0)

/** Of all that it is given it keeps those whose names come first. */
class FirstNames<A> {
  kept: Array<Named<A>> = []
  /** With as many as are wanted, the last of them. */
  private last: string | undefined

  constructor(private readonly countMax: number) {}

  takes(name: string): boolean {
    return this.last === undefined || name < this.last
  }

  add(name: string, item: A): void {
    this.kept.push({ name, item })
  }

  get isCrowded(): boolean {
    return this.kept.length >= 2 * this.countMax
  }

  /** Sorts the names, and drops those that can no longer be among the first. */
  *cut(): Generator<undefined, void> {
    this.kept = this.kept.length <= turnMax ? this.kept.sort(byName) : yield* sortInSteps(this.kept, byName)
    if (this.kept.length > this.countMax) this.kept.length = this.countMax
    if (this.kept.length === this.countMax) this.last = this.kept.at(-1)?.name
  }
}

/** In the order of names; without `limit` all that match. */
export const pageOf = <A>(
  items: Iterable<A>,
  nameOf: (item: A) => string,
  { after, contains = "", limit = Number.POSITIVE_INFINITY }: PageWanted,
  isWanted: (item: A) => boolean = () => true
): Effect.Effect<Page<A>> =>
  Effect.gen(function* () {
    const matches = finds(contains)
    const first = new FirstNames<A>(limit + 1)
    const cut = inSteps("admin.name-pages", () => first.cut())
    let looked = 0
    for (const item of items) {
      if (++looked % turnMax === 0) yield* nextTurnOf("admin.name-pages")
      const name = nameOf(item)
      if ((after !== undefined && name <= after) || !first.takes(name)) continue
      if (matches(name) && isWanted(item)) first.add(name, item)
      if (first.isCrowded) yield* cut
    }
    yield* cut
    return { items: first.kept.slice(0, limit).map(({ item }) => item), more: first.kept.length > limit }
  })

/** A list that is whole, in the order in which it comes, where no page of it is asked for. */
export const namesOf = <A>(
  items: Iterable<A>,
  nameOf: (item: A) => string,
  wanted: PageWanted,
  isWanted: (item: A) => boolean = () => true
): Effect.Effect<ReadonlyArray<A>> =>
  isPaged(wanted) || wanted.limit !== undefined
    ? Effect.map(pageOf(items, nameOf, wanted, isWanted), ({ items }) => items)
    : Effect.map(firstOf(items, isWanted, Number.POSITIVE_INFINITY), ({ items }) => items)

/** In the order in which they come, up to so many. */
export const firstOf = <A>(items: Iterable<A>, isWanted: (item: A) => boolean, countMax: number): Effect.Effect<Page<A>> =>
  Effect.gen(function* () {
    const found: Array<A> = []
    let looked = 0
    for (const item of items) {
      if (++looked % turnMax === 0) yield* nextTurnOf("admin.name-pages")
      if (!isWanted(item)) continue
      if (found.length === countMax) return { items: found, more: true }
      found.push(item)
    }
    return { items: found, more: false }
  })

/** Goes through all items, a bounded number in a turn, until `look` says that it has seen enough. */
export const lookThrough = <A>(items: Iterable<A>, turnSize: number, look: (item: A) => boolean): Effect.Effect<void> =>
  Effect.gen(function* () {
    let looked = 0
    for (const item of items) {
      if (++looked % turnSize === 0) yield* nextTurnOf("admin.name-pages")
      if (!look(item)) return
    }
  })
