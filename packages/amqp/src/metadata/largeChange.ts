/**
 * Presents a large delta of the metadata as a `LargeChange`. Nothing is read until a listener asks, and all listeners share one sorting.
 *
 * Clients see the states between the steps, so the order differs from that of a small delta in two ways:
 * - The bindings of a deleted queue or exchange go before it, or one step would remove them all.
 * - Other bindings go after the new ones have come, so that a message finds a route while one binding replaces another.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import { nameKey } from "@effectmq/metadata/core/image/Image"
import { type AmqpDefinition, amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { definitionKey, type LargeChange } from "../Definitions.js"
import type { Definition, DefinitionChange } from "../topology/Definition.js"

/** Each can be made once those before it are there. */
export const kindsInOrder: ReadonlyArray<AmqpDefinition["kind"]> = ["operator-policy", "policy", "exchange", "queue", "binding"]

export const tenantOfKey = (key: string): string => key.slice(0, key.indexOf("/"))

type Decode = (stored: AmqpDefinition) => Definition
type Phase = `${DefinitionChange["change"]} ${AmqpDefinition["kind"]}` | "deleted last"
type ListsByPhase = Partial<Record<Phase, Array<AmqpDefinition>>>

const phases: ReadonlyArray<Phase> = [
  ...kindsInOrder.map((kind) => `deleted ${kind}` as const).reverse(),
  ...kindsInOrder.map((kind) => `put ${kind}` as const),
  "deleted last"
]

function* sortByTenant({ added, changed, removed }: Delta["amqp"], decode: Decode): Generator<void, Map<string, ListsByPhase>> {
  const listsByTenant = new Map<string, ListsByPhase>()
  const add = (key: string, phase: Phase, stored: AmqpDefinition): void => {
    const tenant = tenantOfKey(key)
    const lists = listsByTenant.get(tenant) ?? {}
    listsByTenant.set(tenant, lists)
    const list = (lists[phase] ??= [])
    list.push(stored)
  }
  // Equal arguments can be stored in several spellings. The old spelling must go before the new one comes, or it would remove both.
  const identityOf = (key: string, stored: AmqpDefinition) => nameKey(tenantOfKey(key), definitionKey(decode(stored)))
  const addedBindings = new Set<string>()
  const replaced = new Set<string>()
  for (const [key, stored] of added) {
    if (stored.kind === "binding" && removed.size > 0) addedBindings.add(identityOf(key, stored))
    yield add(key, `put ${stored.kind}`, stored)
  }
  for (const [key, { after, before }] of changed) {
    if (amqpIdOf(after) !== amqpIdOf(before)) {
      replaced.add(key)
      add(key, `deleted ${before.kind}`, before)
    }
    yield add(key, `put ${after.kind}`, after)
  }
  const hasLostEnd = (key: string, stored: AmqpDefinition): boolean => {
    if (stored.kind !== "binding") return false
    const ends = [`exchange/${stored.source}`, `${stored.destinationKind}/${stored.destination}`]
    return ends.map((end) => nameKey(tenantOfKey(key), end)).some((end) => removed.has(end) || replaced.has(end))
  }
  const goesLast = (key: string, stored: AmqpDefinition): boolean =>
    stored.kind === "binding" && added.size > 0 && !hasLostEnd(key, stored) && !addedBindings.has(identityOf(key, stored))
  // A binding that was made again for a successor can appear as changed.
  if (replaced.size > 0)
    for (const [key, { before }] of changed) yield hasLostEnd(key, before) ? add(key, "deleted binding", before) : undefined
  for (const [key, stored] of removed) yield add(key, goesLast(key, stored) ? "deleted last" : `deleted ${stored.kind}`, stored)
  return listsByTenant
}

function* changesIn(lists: ListsByPhase, decode: Decode): Generator<DefinitionChange> {
  for (const phase of phases) {
    const change = phase.startsWith("put") ? "put" : "deleted"
    for (const stored of lists[phase] ?? []) yield { change, definition: decode(stored) }
  }
}

/** It reads the events instead of the entries, because the one event of a deleted tenant can remove a million entries. */
const tenantsIn = (events: ReadonlyArray<MetadataEvent>): ReadonlySet<string> => {
  const tenants = new Set<string>()
  for (const event of events)
    if (event._tag === "AmqpPut" || event._tag === "AmqpDeleted" || event._tag === "TenantDeleted") tenants.add(event.tenant)
  return tenants
}

const makeLargeChange = ({ amqp, events, tenants }: Delta, decode: Decode): LargeChange => {
  let changedTenants: ReadonlySet<string> | undefined
  let sorting: Promise<Map<string, ListsByPhase>> | undefined
  const sorted = Effect.promise(() => (sorting ??= finishInSteps("amqp.large-change", sortByTenant(amqp, decode))))
  return {
    wasTenantDeleted: (tenant) => tenants.removed.has(tenant),
    // A delta of events was computed in this turn, so one more pass adds little. It spares the other tenants of a healthy node any wait.
    mayChange: (tenant) => events === undefined || (changedTenants ??= tenantsIn(events)).has(tenant),
    changesOf: (tenant) =>
      Effect.map(sorted, (listsByTenant) => {
        const lists = listsByTenant.get(tenant)
        return lists && changesIn(lists, decode)
      }),
    deletedQueues:
      amqp.removed.size + amqp.changed.size === 0
        ? Effect.succeed([])
        : Effect.map(sorted, function* (listsByTenant) {
            for (const lists of listsByTenant.values())
              yield* changesIn({ "deleted queue": lists["deleted queue"] ?? [] }, decode)
          })
  }
}

const changesByDelta = new WeakMap<Delta, LargeChange>()

/** Returns undefined for a small delta. */
export const largeChangeOf = (delta: Delta, decode: Decode): LargeChange | undefined => {
  const { added, changed, removed } = delta.amqp
  if (added.size + changed.size + removed.size <= thresholds.definitionsAtOnce) return undefined
  const change = changesByDelta.get(delta) ?? makeLargeChange(delta, decode)
  changesByDelta.set(delta, change)
  return change
}
