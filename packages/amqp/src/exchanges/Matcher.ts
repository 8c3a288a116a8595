/**
 * What makes one type of exchange differ from another: which of its bindings a message takes.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import type { FieldTable } from "../codec/FieldTable.js"
import type { Binding } from "./Binding.js"
import { eachBinding, withBinding, withoutBinding } from "./FewBindings.js"
import { work } from "@effectmq/queues/scheduling/Work"

/** What an exchange may look at, beside the routing key. */
export interface Routed {
  /** Absent where only a key is asked for. */
  readonly message?: AmqpMessage
  readonly routingKey: string
  /** Decoded when first asked for. */
  headers(): FieldTable
  /** A property as text; undefined where the message has none. */
  property(name: string): string | undefined
}

export interface Matcher {
  /** The answer follows from the routing key alone, so that it can be kept. */
  readonly byKeyOnly: boolean
  /** Every key gives the same answer. */
  readonly ignoresKey?: boolean
  /** @throws AmqpError where the arguments or the key make no sense */
  check(binding: Binding): void
  add(binding: Binding): void
  remove(binding: Binding): void
  /** A matcher that chooses one binding must choose one for which `isLive` holds. */
  match(routed: Routed, found: (binding: Binding) => void, isLive?: (binding: Binding) => boolean): void
  /** What a new binding gets at once, oldest first. */
  recent?(): Iterable<AmqpMessage>
  /** A successor that takes over the bindings. A matcher that reads the arguments of its exchange must have this. */
  withArguments?(given: FieldTable): Matcher
}

/** Lists of bindings by key. An empty list is removed. */
export class BindingLists<Key = string> {
  private readonly listsByKey = new LargeMap<Key, Binding | Set<Binding>>()

  get isEmpty(): boolean {
    return this.listsByKey.size === 0
  }

  countOf(key: Key): number {
    const list = this.listsByKey.get(key)
    return list instanceof Set ? list.size : Number(list !== undefined)
  }

  add(key: Key, binding: Binding): void {
    this.listsByKey.set(key, withBinding(this.listsByKey.get(key), binding))
  }

  remove(key: Key, binding: Binding): void {
    if (withoutBinding(this.listsByKey.get(key), binding) === undefined) this.listsByKey.delete(key)
  }

  each(key: Key, found: (binding: Binding) => void): void {
    eachBinding(this.listsByKey.get(key), found)
  }
}

/** Bindings, and a list made of them when it is first needed after a change: changing many in a row costs no more than each alone. */
export class BindingSet {
  private readonly bindings = new Set<Binding>()
  private listed: ReadonlyArray<Binding> | undefined = undefined

  constructor(private readonly listOf: (bindings: ReadonlyArray<Binding>) => ReadonlyArray<Binding> = (all) => all) {}

  add(binding: Binding): void {
    this.bindings.add(binding)
    this.listed = undefined
  }

  remove(binding: Binding): void {
    this.bindings.delete(binding)
    this.listed = undefined
  }

  /** Chooses by an index below the number of bindings. If that binding is not live, it chooses again among those that are. */
  choose(indexOf: (count: number) => number, isLive?: (binding: Binding) => boolean): Binding | undefined {
    const { list } = this
    const first = list[indexOf(list.length)]
    if (first === undefined || isLive === undefined || isLive(first)) return first
    work.units += list.length
    const live = list.filter(isLive)
    return live[indexOf(live.length)]
  }

  get list(): ReadonlyArray<Binding> {
    if (this.listed === undefined) work.units += this.bindings.size
    this.listed ??= this.listOf([...this.bindings])
    return this.listed
  }
}
