/**
 * Stores the deletions of queues and exchanges, and keeps each name reserved until its deletion is stored.
 *
 * Invariants
 * - A declaration or binding of a reserved name waits for the outcome. Otherwise the deletion could remove an object that was confirmed after it began.
 * - A deletion names the id of its object, and a binding names the ids of both ends. A write that arrives late therefore changes no successor.
 * - A deletion includes the bindings that are still being stored or that wait for their queue to open, so that a successor inherits none.
 * - The store checks again that an exchange is unused, because another node can store a binding directly, as an import does.
 * - Such a binding can also overtake any other deletion. None can follow that of an object with an id, so those that overtook it are removed before the name is free.
 * - The first write deletes the object, and bindings that do not fit into it follow. An interruption therefore leaves either the whole object, or
 *   only bindings that route nothing, which `OrphanedBindings` removes.
 * - Very many bindings to an object are read from the topology in steps before that write. A queue that leaves earlier must use `storeEnded`.
 */
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"
import { groupBy } from "effect/Array"
import { constTrue, constVoid } from "effect/Function"
import type { AmqpError } from "../codec/ReplyCode.js"
import { guarded } from "../codec/guarded.js"
import type { OpeningQueues } from "./OpeningQueues.js"
import type { Removals } from "../topology/Removals.js"
import type { Binding } from "../exchanges/Binding.js"
import type { Definition, DefinitionChange } from "../topology/Definition.js"
import { Exchange } from "../exchanges/Exchange.js"
import type { Done, HostPorts } from "./HostPorts.js"
import type { HostedQueue, Topology } from "../topology/Topology.js"

type Kind = Binding["destinationKind"]

interface Deletion {
  readonly object: Definition
  /** The bindings that are removed after the object, if it has too many for one write. */
  readonly rest: Array<Binding>
  /** More of them, which must be read while the object is in the topology. */
  incoming?: Iterator<Binding> | undefined
  /** More of them from the store, which refill `rest`. */
  readonly unread: Iterator<Binding> | undefined
  /** The write that deletes the object. It is empty if the object is gone, and only bindings remain. */
  readonly changes: ReadonlyArray<DefinitionChange>
  /** The bindings to the object that were stored after its deletion had begun. */
  readonly late: Array<Binding>
  /** The exchange's name, if the store is to refuse its deletion once it has a new binding. */
  readonly unusedExchange: string | undefined
  /** The requests that wait for the outcome. It is undefined after a write that has failed. */
  waiting?: Array<(error: AmqpError | undefined) => void> | undefined
}

interface Storing {
  readonly change: DefinitionChange["change"]
  readonly binding: Binding
  readonly done: Done
}

const bindingsPerWriteMax = 2000
const bindingsReadPerTurn = 20_000

const removalOf = (binding: Binding): DefinitionChange => ({ change: "deleted", definition: { kind: "binding", binding } })

export const definitionOf = (handle: HostedQueue | Exchange): Definition =>
  handle instanceof Exchange ? { kind: "exchange", exchange: handle.declaration } : { kind: "queue", queue: handle.definition }

/** As an expected object, it makes the store ignore a write if the name has a successor. */
const withoutId = (object: Definition): Definition => {
  if (object.kind === "exchange") return { ...object, exchange: { ...object.exchange, id: undefined } }
  return object.kind === "queue" ? { ...object, queue: { ...object.queue, id: undefined, placement: undefined } } : object
}

const hasId = (object: Definition): boolean =>
  object.kind === "exchange" ? object.exchange.id !== undefined : object.kind === "queue" && object.queue.id !== undefined

const keyOf = (kind: Kind, name: string): string => `${kind}/${name}`

/** Fills the list up to the length. Returns false if the source has ended first. */
const fill = (list: Array<Binding>, source: Iterator<Binding> | undefined, length: number): boolean => {
  while (list.length < length) {
    const next = source?.next()
    if (next === undefined || next.done === true) return false
    list.push(next.value)
  }
  return true
}

export class Deletions {
  private readonly deletionsByKey = new Map<string, Deletion>()
  /** The queues that have ended although their deletion could not be stored. A generated name is never requested again. */
  private readonly unfinishedQueues = new Set<string>()
  private readonly storingBindings = new Set<Storing>()
  private gathered: Array<Storing> | undefined

  constructor(
    private readonly topology: Topology,
    private readonly keep: HostPorts["keep"],
    private readonly removals?: Pick<Removals, "defers">,
    private readonly opening?: Pick<OpeningQueues, "bindingsFrom" | "hasBindingsFrom">,
    private readonly storedFrom?: HostPorts["bindingsFrom"]
  ) {}

  /** Stores a new binding, or the removal of one, unless one of its ends is deleted first. */
  storeBinding(change: DefinitionChange["change"], binding: Binding, done: Done): void {
    const storing = { change, binding, done }
    if (change === "put") this.storingBindings.add(storing)
    if (this.gathered === undefined) this.storeBindings([storing])
    else this.gathered.push(storing)
  }

  /** Stores the changes of bindings that `act` makes when it has returned, those between the same two ends together. */
  gather(act: () => void): void {
    const gathered: Array<Storing> = []
    this.gathered = gathered
    try {
      act()
    } finally {
      this.gathered = undefined
      const endsOf = ({ binding }: Storing) => JSON.stringify([binding.source, binding.destinationKind, binding.destination])
      for (const some of Object.values(groupBy(gathered, endsOf))) this.storeBindings(some)
    }
  }

  private storeBindings(all: readonly [Storing, ...Array<Storing>]): void {
    const [{ binding: first }] = all
    const ends = [this.topology.exchange(first.source), this.topology.destinationOf(first)]
    const stored: Done = (error) => {
      for (const storing of all) {
        this.storingBindings.delete(storing)
        storing.done(error)
      }
    }
    const expected = ends.flatMap((end) => (end === undefined ? [] : [definitionOf(end)]))
    this.keep(
      all.map(({ binding, change }) => ({ change, definition: { kind: "binding", binding } })),
      stored,
      expected
    )
  }

  /** Must be called for each stored binding that is applied, because the store cannot be asked for the bindings to an object. */
  noteStored(binding: Binding): void {
    if (this.deletionsByKey.size === 0) return
    this.deletionsByKey.get(keyOf(binding.destinationKind, binding.destination))?.late.push(binding)
  }

  /** Whether the exchange is the source of a binding, even of one that is being stored or that waits for its queue to open. */
  isUsed({ bindingsByKey, name }: Exchange): boolean {
    if (bindingsByKey.size > 0 || this.opening?.hasBindingsFrom(name) === true) return true
    return [...this.storingBindings].some(({ binding }) => binding.source === name)
  }

  /**
   * Stores the deletion of an object that is still in the topology, and of its bindings. `done` is called before the waiting requests continue.
   * If the write fails and the object has left the topology all the same, the next request for its name repeats the write.
   */
  store(handle: HostedQueue | Exchange, done: Done, ifUnused = false, hasLeft = () => handle.isDeleted): void {
    const isExchange = handle instanceof Exchange
    const [kind, name] = isExchange ? (["exchange", handle.name] as const) : (["queue", handle.definition.name] as const)
    // In the order of the store, neighbours are deleted together. In any other order, each deletion misses the processor's caches.
    const stored = isExchange && handle.bindingsByKey.size > bindingsPerWriteMax ? this.storedFrom?.(name) : undefined
    const outgoing =
      isExchange && stored === undefined ? handle.bindingsByKey.valueArray().concat(this.opening?.bindingsFrom(name) ?? []) : []
    const hasManyIncoming = this.topology.bindingCountTo(kind, name) > bindingsPerWriteMax
    const incoming = hasManyIncoming ? this.topology.eachBindingTo(kind, name)[Symbol.iterator]() : undefined
    const rest = hasManyIncoming ? outgoing : outgoing.concat(this.topology.bindingsTo(kind, name))
    const bindings = rest.splice(-bindingsPerWriteMax)
    for (const { binding } of this.storingBindings) {
      const isDestination = binding.destinationKind === kind && binding.destination === name
      if (isDestination || (isExchange && binding.source === name)) bindings.push(binding)
    }
    const stale = ifUnused ? this.staleBindingsFrom(name) : undefined
    const unusedExchange = stale === undefined ? undefined : name
    bindings.push(...(stale ?? []))
    const object = definitionOf(handle)
    const changes = [{ change: "deleted", definition: object } as const, ...bindings.map(removalOf)]
    const deletion = { object, rest, incoming, unread: stored, changes, late: [], unusedExchange, waiting: [] }
    this.write(keyOf(kind, name), deletion, done, hasLeft)
  }

  /** The stored bindings of an unused exchange, whose destinations have ended. Returns undefined if they are too many for one write. */
  private staleBindingsFrom(exchange: string): ReadonlyArray<Binding> | undefined {
    const stale: Array<Binding> = []
    return fill(stale, this.storedFrom?.(exchange), bindingsPerWriteMax + 1) ? undefined : stale
  }

  /** Stores the deletion of a queue that is about to leave the topology, unless that has begun. Its bindings leave too, so they are copied. */
  storeEnded(hosted: HostedQueue): void {
    const { name } = hosted.definition
    // The write can fail before this call returns, while the queue is still in the topology.
    if (!this.isPending("queue", name)) this.store(hosted, constVoid, false, constTrue)
    const deletion = this.deletionsByKey.get(keyOf("queue", name))
    if (deletion?.incoming !== undefined) deletion.incoming = this.topology.bindingsTo("queue", name).values()
  }

  /** Whether a deletion of the name is being stored. */
  isPending(kind: Kind, name: string): boolean {
    return this.deletionsByKey.get(keyOf(kind, name))?.waiting !== undefined
  }

  /** Whether the name is reserved. If it is, `again` is called when it is free, and `failed` gets what that throws. */
  defers(kind: Kind, name: string, failed: (error: AmqpError) => void, again: () => void): boolean {
    const key = keyOf(kind, name)
    const deletion = this.deletionsByKey.get(key)
    if (deletion === undefined) return this.removals?.defers(kind, name, failed, again) === true
    const resume = (error: AmqpError | undefined) => (error === undefined ? guarded(failed, again) : failed(error))
    if (deletion.waiting !== undefined) deletion.waiting.push(resume)
    else
      this.write(
        key,
        { ...deletion, waiting: [resume] },
        () => {},
        () => true
      )
    return true
  }

  /** Returns the removal of the bindings that a stored deletion has left behind, if there are any. */
  private remainderOf({ late, object, rest, unread: known, waiting }: Deletion): Deletion | undefined {
    // A binding can also follow the deletion of an object that was stored without an id, so its late bindings are left to `OrphanedBindings`.
    if (hasId(object)) for (const binding of late) rest.push(binding)
    const unread = hasId(object) && object.kind === "exchange" ? this.storedFrom?.(object.exchange.name) : known
    if (!fill(rest, unread, 1)) return undefined
    return { object: withoutId(object), rest, unread, changes: [], late: [], unusedExchange: undefined, waiting }
  }

  /** Retries one failed deletion. Its success triggers the next retry. */
  private repeatUnfinished(): void {
    for (const name of this.unfinishedQueues) {
      this.unfinishedQueues.delete(name)
      if (!this.topology.queuesByName.has(name) && this.defers("queue", name, constVoid, constVoid)) return
    }
  }

  private write(key: string, deletion: Deletion, done: Done, hasLeft: () => boolean): void {
    this.deletionsByKey.set(key, deletion)
    const stored: Done = (error) => {
      done(error)
      const { waiting = [] } = deletion
      const isUnfinished = error !== undefined && hasLeft()
      deletion.waiting = undefined
      if (!isUnfinished) this.deletionsByKey.delete(key)
      for (const resume of waiting) resume(isUnfinished ? error : undefined)
      if (isUnfinished && object.kind === "queue" && hasId(object)) this.unfinishedQueues.add(object.queue.name)
      if (error === undefined) this.repeatUnfinished()
    }
    const { changes, object, rest, unread, unusedExchange } = deletion
    const deleted: Done = (error) => {
      const remainder = error === undefined ? this.remainderOf(deletion) : undefined
      if (remainder === undefined) return stored(error)
      // The object is gone, even if this write fails. The next request for its name then repeats the write.
      const succeeded = () => done(undefined)
      this.write(key, remainder, succeeded, () => true)
    }
    const deleteObject = (): void => {
      if (fill(rest, deletion.incoming, rest.length + bindingsReadPerTurn)) return inTurnWithRoom("amqp.deletions", deleteObject)
      deletion.incoming = undefined
      this.keep(changes, deleted, [object], unusedExchange)
    }
    const removeRest = (): void => {
      fill(rest, unread, bindingsPerWriteMax)
      if (rest.length === 0) return stored(undefined)
      const some = rest.slice(-bindingsPerWriteMax)
      const written: Done = (error) => {
        if (error !== undefined) return stored(error)
        rest.length -= some.length
        inTurnWithRoom("amqp.deletions", removeRest)
      }
      this.keep(some.map(removalOf), written, [object])
    }
    if (changes.length > 0) deleteObject()
    else removeRest()
  }
}
