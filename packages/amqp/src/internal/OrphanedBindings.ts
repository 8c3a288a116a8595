/**
 * Removes the stored bindings whose exchange or queue is no longer stored, before a virtual host opens. A home that fails during a deletion can
 * leave such bindings (see `Deletions`), and a successor of the name would inherit them.
 */
import { slicesOf } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import { emptyTable } from "../codec/FieldTable.js"
import type { DefinitionsService } from "../Definitions.js"
import type { Binding } from "../exchanges/Binding.js"
import type { Definition } from "../exchanges/Definitions.js"
import type { Topology } from "../exchanges/Topology.js"

const bindingsPerWriteMax = 50

/** Only the name counts. As an expected object without an id, it makes the store ignore a write if the name has a successor. */
const objectNamed = (kind: Binding["destinationKind"], name: string): Definition => {
  const common = { name, durable: true, autoDelete: false, arguments: emptyTable }
  return kind === "queue" ? { kind, queue: common } : { kind, exchange: { ...common, type: "direct", internal: false } }
}

export class OrphanedBindings {
  private readonly found: Array<{ readonly definition: Definition; readonly missing: Definition }> = []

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
        const missing = this.missing("exchange", source) ?? this.missing(destinationKind, destination)
        if (missing !== undefined) this.found.push({ definition, missing })
      }
      yield definition
    }
  }

  readonly remove: Effect.Effect<void> = Effect.gen(this, function* () {
    if (this.definitions.assignsIds?.() !== true) return
    for (const some of slicesOf(this.found, bindingsPerWriteMax)) {
      const changes = some.map(({ definition }) => ({ change: "deleted", definition }) as const)
      const expected = some.map(({ missing }) => missing)
      yield* this.definitions.submit(this.tenant, changes, expected)
    }
  }).pipe(
    Effect.catchAll(({ message }) =>
      Effect.annotateLogs(Effect.logWarning("bindings of deleted exchanges or queues remain stored"), {
        tenant: this.tenant,
        error: message
      })
    )
  )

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
