/**
 * Removes the stored bindings whose exchange or queue is no longer stored: when a virtual host opens, and before any node declares the name again.
 * A home that fails during a deletion can leave such bindings (see `Deletions`), and a successor of the name would inherit them.
 */
import { forEachInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { emptyTable } from "../codec/FieldTable.js"
import { type DefinitionsError, type DefinitionsService, definitionKey } from "../Definitions.js"
import type { Binding } from "../exchanges/Binding.js"
import type { Definition, DefinitionChange } from "../topology/Definition.js"
import type { Topology } from "../topology/Topology.js"

const bindingsPerWriteMax = 2000
const namesPerWriteMax = 50

/** Only the name counts. As an expected object without an id, it makes the store ignore a write if the name has a successor. */
const objectNamed = (kind: Binding["destinationKind"], name: string): Definition => {
  const common = { name, durable: true, autoDelete: false, arguments: emptyTable }
  return kind === "queue" ? { kind, queue: common } : { kind, exchange: { ...common, type: "direct", internal: false } }
}

interface Orphan {
  readonly definition: Definition
  readonly missing: Definition
}

function* batchesOf(groups: Iterable<Iterable<Orphan>>): Generator<ReadonlyArray<Orphan>> {
  let batch: Array<Orphan> = []
  let nameCount = 0
  for (const group of groups) {
    nameCount++
    for (const orphan of group) {
      if (batch.push(orphan) < bindingsPerWriteMax && nameCount < namesPerWriteMax) continue
      yield batch
      batch = []
      nameCount = 1
    }
  }
  if (batch.length > 0) yield batch
}

export class OrphanedBindings {
  /** By the key of the missing exchange or queue. A binding that lacks both is listed twice, because neither successor may get it. */
  private readonly foundByName = new Map<string, Set<Orphan>>()
  /** The keys of the objects whose deletion has failed. Its first command may have taken effect, or may still do so. */
  private readonly doubtedNames = new Set<string>()

  constructor(
    private readonly tenant: string,
    private readonly topology: Topology,
    private readonly definitions: DefinitionsService
  ) {}

  /** Passes on the definitions that a restore applies, in which the bindings come last. */
  *noting(stored: Iterable<Definition>): Generator<Definition> {
    for (const definition of stored) {
      if (definition.kind === "binding") {
        const { destination, destinationKind, source } = definition.binding
        this.note(definition, this.missing("exchange", source))
        this.note(definition, this.missing(destinationKind, destination))
      }
      yield definition
    }
  }

  /** Tries to remove all of them. The store ignores a whole write if one of its names has a successor, so some can remain. */
  readonly remove: Effect.Effect<void> = Effect.suspend(() => this.removeSome(this.foundByName.values())).pipe(
    Effect.catch(({ message }) =>
      Effect.annotateLogs(Effect.logWarning("bindings of deleted exchanges or queues remain stored"), {
        tenant: this.tenant,
        error: message
      })
    )
  )

  /** Must be told of each write that has failed. */
  noteFailure([first]: ReadonlyArray<DefinitionChange>): void {
    if (first?.change === "deleted" && (first.definition.kind === "queue" || first.definition.kind === "exchange"))
      this.doubtedNames.add(definitionKey(first.definition))
  }

  /** Must succeed before the change is stored, because a declaration would otherwise inherit the remaining bindings of its name. */
  removeBefore({ change, definition }: DefinitionChange): Effect.Effect<void, DefinitionsError> {
    if (this.foundByName.size + this.doubtedNames.size === 0 || change !== "put") return Effect.void
    const name = definitionKey(definition)
    return Effect.gen({ self: this }, function* () {
      if (this.doubtedNames.has(name)) yield* this.search(name)
      const found = this.foundByName.get(name)
      if (found !== undefined) yield* this.removeSome([found])
      this.foundByName.delete(name)
    })
  }

  private search(name: string): Effect.Effect<void> {
    const visit = (definition: Definition): void => {
      if (definition.kind !== "binding") return
      const { destination, destinationKind, source } = definition.binding
      if (name === `exchange/${source}`) this.note(definition, this.missing("exchange", source))
      else if (name === `${destinationKind}/${destination}`) this.note(definition, this.missing(destinationKind, destination))
    }
    return Effect.gen({ self: this }, function* () {
      if (this.definitions.read !== undefined)
        yield* visitInSteps("amqp.orphaned-bindings", yield* this.definitions.read(this.tenant), visit)
      this.doubtedNames.delete(name)
    })
  }

  private removeSome(groups: Iterable<Iterable<Orphan>>): Effect.Effect<void, DefinitionsError> {
    const { definitions, tenant } = this
    return Effect.suspend(() => {
      if (!definitions.assignsIds) return Effect.void
      return forEachInSteps("amqp.orphaned-bindings", batchesOf(groups), (batch) => {
        const changes = batch.map(({ definition }) => ({ change: "deleted", definition }) as const)
        const expected = [...new Map(batch.map(({ missing }) => [definitionKey(missing), missing])).values()]
        return Effect.map(definitions.submit(tenant, changes, expected), () => this.forgetRemoved(batch))
      })
    })
  }

  /** A write that the store has ignored succeeds too, so each binding is looked up. */
  private forgetRemoved(batch: ReadonlyArray<Orphan>): void {
    for (const orphan of batch) {
      if (this.definitions.find?.(this.tenant, orphan.definition) !== undefined) continue
      const name = definitionKey(orphan.missing)
      const found = this.foundByName.get(name)
      found?.delete(orphan)
      if (found?.size === 0) this.foundByName.delete(name)
    }
  }

  private note(definition: Definition, missing: Definition | undefined): void {
    if (missing === undefined) return
    const name = definitionKey(missing)
    const found = this.foundByName.get(name) ?? new Set()
    this.foundByName.set(name, found.add({ definition, missing }))
  }

  private missing(kind: Binding["destinationKind"], name: string): Definition | undefined {
    const { definitions, tenant, topology } = this
    // The broker's own exchanges are not stored, and a setting can turn the event exchange off for a while.
    const isKnown =
      kind === "queue" ? topology.queuesByName.has(name) : name.startsWith("amq.") || topology.exchange(name) !== undefined
    if (isKnown || definitions.find === undefined) return undefined
    const object = objectNamed(kind, name)
    return definitions.find(tenant, object) === undefined ? object : undefined
  }
}
