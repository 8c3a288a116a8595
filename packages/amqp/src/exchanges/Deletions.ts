/**
 * Stores the deletions of queues and exchanges, and keeps each name reserved until its deletion is stored.
 *
 * Invariants
 * - A declaration or binding of a reserved name waits for the outcome. Otherwise the deletion could remove an object that was confirmed after it began.
 * - A deletion names the id of its object, and a binding names the ids of both ends. A write that arrives late therefore changes no successor.
 * - A deletion includes the bindings that are still being stored, so that a successor inherits none.
 */
import type { AmqpError } from "../codec/ReplyCode.js"
import { guarded } from "../internal/guarded.js"
import type { Binding } from "./Binding.js"
import type { Definition, DefinitionChange } from "./Definitions.js"
import { Exchange } from "./Exchange.js"
import type { Done, HostPorts } from "./HostPorts.js"
import type { HostedQueue, Topology } from "./Topology.js"

type Kind = Binding["destinationKind"]

interface Deletion {
  readonly object: Definition
  readonly changes: ReadonlyArray<DefinitionChange>
  /** The requests that wait for the outcome. It is undefined after a write that has failed. */
  waiting?: Array<(error: AmqpError | undefined) => void> | undefined
}

export const definitionOf = (handle: HostedQueue | Exchange): Definition =>
  handle instanceof Exchange ? { kind: "exchange", exchange: handle.declaration } : { kind: "queue", queue: handle.definition }

const keyOf = (kind: Kind, name: string): string => `${kind}/${name}`

export class Deletions {
  private readonly deletionsByKey = new Map<string, Deletion>()
  private readonly storingBindings = new Set<{ readonly binding: Binding }>()

  constructor(
    private readonly topology: Topology,
    private readonly keep: HostPorts["keep"]
  ) {}

  /** Stores a new binding, or the removal of one, unless one of its ends is deleted first. */
  storeBinding(change: DefinitionChange["change"], binding: Binding, done: Done): void {
    const ends = [this.topology.exchange(binding.source), this.topology.destinationOf(binding)]
    const storing = { binding }
    if (change === "put") this.storingBindings.add(storing)
    const stored: Done = (error) => {
      this.storingBindings.delete(storing)
      done(error)
    }
    const expected = ends.flatMap((end) => (end === undefined ? [] : [definitionOf(end)]))
    this.keep([{ change, definition: { kind: "binding", binding } }], stored, expected)
  }

  /** Whether the exchange is the source of a binding, or of one that is being stored. */
  isUsed({ bindingsByKey, name }: Exchange): boolean {
    return bindingsByKey.size > 0 || [...this.storingBindings].some(({ binding }) => binding.source === name)
  }

  /**
   * Stores the deletion of an object that is still in the topology, and of its bindings. `done` is called before the waiting requests continue.
   * If the write fails and the object has left the topology all the same, the next request for its name repeats the write.
   */
  store(handle: HostedQueue | Exchange, done: Done): void {
    const isExchange = handle instanceof Exchange
    const [kind, name] = isExchange ? (["exchange", handle.name] as const) : (["queue", handle.definition.name] as const)
    const bindings = [...(isExchange ? handle.bindingsByKey.values() : []), ...this.topology.bindingsTo(kind, name)]
    for (const { binding } of this.storingBindings) {
      const isDestination = binding.destinationKind === kind && binding.destination === name
      if (isDestination || (isExchange && binding.source === name)) bindings.push(binding)
    }
    const object = definitionOf(handle)
    const definitions = [object, ...bindings.map((binding): Definition => ({ kind: "binding", binding }))]
    const changes = definitions.map((definition): DefinitionChange => ({ change: "deleted", definition }))
    this.write(keyOf(kind, name), { object, changes, waiting: [] }, done, () => handle.isDeleted)
  }

  /** Whether a deletion of the name is being stored. */
  isPending(kind: Kind, name: string): boolean {
    return this.deletionsByKey.get(keyOf(kind, name))?.waiting !== undefined
  }

  /** Whether the name is reserved. If it is, `again` is called when it is free, and `failed` gets what that throws. */
  defers(kind: Kind, name: string, failed: (error: AmqpError) => void, again: () => void): boolean {
    const key = keyOf(kind, name)
    const deletion = this.deletionsByKey.get(key)
    if (deletion === undefined) return false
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

  private write(key: string, deletion: Deletion, done: Done, hasLeft: () => boolean): void {
    this.deletionsByKey.set(key, deletion)
    const stored: Done = (error) => {
      done(error)
      const { waiting = [] } = deletion
      const isUnfinished = error !== undefined && hasLeft()
      deletion.waiting = undefined
      if (!isUnfinished) this.deletionsByKey.delete(key)
      for (const resume of waiting) resume(isUnfinished ? error : undefined)
    }
    this.keep(deletion.changes, stored, [deletion.object])
  }
}
