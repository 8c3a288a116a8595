/**
 * `Definitions` in the cluster's metadata: every node sees the same exchanges, queues, bindings and policies, in the same order.
 */
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { kindsInOrder as order, largeChangeOf, tenantOfKey } from "./metadata/largeChange.js"
import { clusterNameOf, hostLimitsOf, userLimitsOf } from "./metadata/storedLimits.js"
import { tableOfText, tableText } from "./codec/storedTables.js"
import { submitChange } from "./metadata/submitChange.js"
import { warnOfReplicas } from "./metadata/warnOfReplicas.js"
import { perGroup } from "@effectmq/cluster/ShardGroups"
import type { DefinitionsService } from "./Definitions.js"
import { isCutOff } from "@effectmq/metadata/views/catchUp"
import { Controller } from "@effectmq/metadata/Controller"
import { type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type AmqpDefinition, amqpDefinitionKey, amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import { mayImpersonate } from "@effectmq/security/acl/Roles"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import { type FieldTable, isInteger } from "./codec/FieldTable.js"
import { Definitions, definitionKey, policyKind } from "./Definitions.js"
import type { Binding } from "./exchanges/Binding.js"
import type { Definition, DefinitionChange } from "./topology/Definition.js"

export const toStored = (definition: Definition): AmqpDefinition => {
  switch (definition.kind) {
    case "exchange": {
      const { arguments: given, autoDelete, id, internal, name, type } = definition.exchange
      return { kind: "exchange", name, type, autoDelete, internal, arguments: tableText(given), ...(id && { id }) }
    }
    case "queue": {
      const { arguments: given, autoDelete, id, name, placement } = definition.queue
      return { kind: "queue", name, autoDelete, arguments: tableText(given), ...(placement && { placement }), ...(id && { id }) }
    }
    case "binding": {
      const { arguments: given, binders, destination, destinationKind, routingKey, source } = definition.binding
      const stored = { kind: "binding", source, destination, destinationKind, routingKey, arguments: tableText(given) } as const
      return binders === undefined ? stored : { ...stored, binders }
    }
    case "policy": {
      const { definition: given, isOperator: _, ...policy } = definition.policy
      return { kind: policyKind(definition.policy), ...policy, definition: tableText(given) }
    }
  }
}

export const fromStored = (stored: AmqpDefinition): Definition => {
  switch (stored.kind) {
    case "exchange": {
      const { kind, ...exchange } = stored
      return { kind, exchange: { ...exchange, durable: true, arguments: tableOfText(exchange.arguments) } }
    }
    case "queue": {
      const { autoDelete, id, kind, name, placement } = stored
      return { kind, queue: { name, durable: true, autoDelete, arguments: tableOfText(stored.arguments), placement, id } }
    }
    case "binding": {
      const { binders, destination, destinationKind, kind, routingKey, source } = stored
      const binding = { source, destination, destinationKind, routingKey, arguments: tableOfText(stored.arguments) }
      return { kind, binding: binders === undefined ? binding : { ...binding, binders } }
    }
    case "policy":
    case "operator-policy": {
      const { kind, ...policy } = stored
      const isOperator = kind === "operator-policy"
      return { kind: "policy", policy: { ...policy, definition: tableOfText(policy.definition), isOperator } }
    }
  }
}

/** Converts each of the tenant's definitions when it is needed. */
function* definitionsOf({ amqpByKey }: Image, tenant: string): Generator<Definition> {
  for (const kind of order) for (const stored of amqpByKey.valuesWithPrefix(nameKey(tenant, `${kind}/`))) yield fromStored(stored)
}

const ofTenant = (image: Image, tenant: string): ReadonlyArray<Definition> | undefined =>
  image.tenantsById.has(tenant) ? [...definitionsOf(image, tenant)] : undefined

/** The start of the keys of all bindings that begin with these fields, in the order of `amqpDefinitionKey`. */
const bindingKeyPrefix = (...fields: ReadonlyArray<string>): string => `binding/${JSON.stringify(fields).slice(0, -1)},`

const bindingsPrefix = (tenant: string, ...fields: ReadonlyArray<string>): string => nameKey(tenant, bindingKeyPrefix(...fields))

function* bindingsWith({ amqpByKey }: Image, prefix: string): Generator<Binding> {
  for (const stored of amqpByKey.valuesWithPrefix(prefix)) {
    const definition = fromStored(stored)
    if (definition.kind === "binding") yield definition.binding
  }
}

const hasSpellings = (table: FieldTable): boolean =>
  [...table.values()].some((field) => isInteger(field) || field.type === "A" || field.type === "F")

/** Keys of what equals a deleted binding. Earlier releases stored one for each width of its integers, and a restart would bring those back. */
const equalBindings = (
  image: Image,
  tenant: string,
  changes: ReadonlyArray<DefinitionChange>
): Effect.Effect<ReadonlyArray<string>> => {
  const deleted = changes.flatMap(({ change, definition }) =>
    change === "deleted" && definition.kind === "binding" && hasSpellings(definition.binding.arguments) ? [definition] : []
  )
  if (deleted.length === 0) return Effect.succeed([])
  const prefixes = new Set(
    deleted.map(({ binding: one }) => bindingsPrefix(tenant, one.source, one.destinationKind, one.destination, one.routingKey))
  )
  const identities = new Set(deleted.map(definitionKey))
  const keys: Array<string> = []
  function* candidates() {
    for (const prefix of prefixes) yield* image.amqpByKey.valuesWithPrefix(prefix)
  }
  const look = visitInSteps("amqp.metadata-definitions", candidates(), (stored) => {
    if (identities.has(definitionKey(fromStored(stored)))) keys.push(amqpDefinitionKey(stored))
  })
  return Effect.as(look, keys)
}

/** Characters of the keys that one command deletes. */
const portionLengthMax = 24 * 1024

/**
 * A queue or exchange comes before its bindings, so the first portion deletes it. An interrupted deletion therefore never leaves an
 * object with only some of its bindings.
 */
function* portionsOf(keys: Iterable<string>): Generator<ReadonlyArray<string>, undefined> {
  let portion: Array<string> = []
  let length = 0
  for (const key of keys) {
    length += key.length
    if (length > portionLengthMax && portion.length > 0) {
      yield portion
      portion = []
      length = key.length
    }
    portion.push(key)
  }
  yield portion
}

/** They are computed as they are needed: a queue may have a hundred thousand bindings. */
function* deletedKeysOf(changes: ReadonlyArray<DefinitionChange>, further: ReadonlyArray<string>): Generator<string> {
  for (const { change, definition } of changes) if (change === "deleted") yield amqpDefinitionKey(toStored(definition))
  yield* further
}

const make: Effect.Effect<DefinitionsService, never, Metadata | Controller> = Effect.gen(function* () {
  const metadata = yield* Metadata
  const controller = yield* Controller
  /** Tenants in which a deletion takes several commands. Later changes wait, or its last command could undo them. */
  const deleting = new Map<string, Latch.Latch>()
  /** A restore looks up each definition that it has just read. The lookup is needless while the table is the same. */
  let justRead: { readonly table: Image["amqpByKey"]; readonly tenant: string; readonly definition: Definition } | undefined
  function* read(image: Image, tenant: string): Generator<Definition> {
    try {
      for (const definition of definitionsOf(image, tenant)) {
        justRead = { table: image.amqpByKey, tenant, definition }
        yield definition
      }
    } finally {
      justRead = undefined
    }
  }
  return {
    of: (tenant) => ofTenant(metadata.image(), tenant),
    read: (tenant) =>
      Effect.sync(() => {
        const image = metadata.image()
        return { [Symbol.iterator]: () => read(image, tenant) }
      }),
    count: (tenant) => (metadata.image().tenantsById.has(tenant) ? metadata.image().amqpByKey.sizeOf(tenant) : undefined),
    tenants: () => [...metadata.image().tenantsById.keys()],
    tenantsOfUser: (name) => {
      const { tenantsById, usersByName } = metadata.image()
      return [...tenantsById.keys()].filter((tenant) => usersByName.has(`${tenant}/${name}`))
    },
    mayImpersonate: (principal) => mayImpersonate(metadata.image(), principal),
    connectionsMax: (tenant) => metadata.image().tenantsById.get(tenant)?.quota.connectionsMax,
    queuesMax: (tenant) => hostLimitsOf(metadata.image(), tenant)?.queuesMax,
    userLimits: (name) => userLimitsOf(metadata.image(), name),
    clusterName: () => clusterNameOf(metadata.image()),
    defaultQueueType: (tenant) => metadata.image().tenantsById.get(tenant)?.defaultQueueType,
    catchUp: Effect.ignore(metadata.sync),
    isCutOff: () => isCutOff(metadata),
    find: (tenant, definition) => {
      const table = metadata.image().amqpByKey
      if (justRead?.definition === definition && justRead.table === table && justRead.tenant === tenant) return definition
      const stored = table.get(nameKey(tenant, amqpDefinitionKey(toStored(definition))))
      return stored && fromStored(stored)
    },
    assignsIds: true,
    isSource: (tenant, exchange) => metadata.image().amqpByKey.withPrefix(bindingsPrefix(tenant, exchange)).next().done !== true,
    bindingsFrom: (tenant, exchange) => bindingsWith(metadata.image(), bindingsPrefix(tenant, exchange)),
    submit: (tenant, changes, objects = [], unusedExchange) =>
      Effect.gen(function* () {
        const expected = objects.map((one) => toStored(one)).map((one) => ({ key: amqpDefinitionKey(one), id: amqpIdOf(one) }))
        const puts = changes.filter(({ change }) => change === "put")
        const put = puts.map(({ definition }) => toStored(definition))
        const portions = portionsOf(deletedKeysOf(changes, yield* equalBindings(metadata.image(), tenant, changes)))
        const change = (fields: Partial<Parameters<typeof submitChange>[1]>) =>
          submitChange(controller, { tenant, put: [], deleted: [], expected, ...fields })
        const [first = [], second] = [portions.next().value, portions.next().value]
        for (let latch = deleting.get(tenant); latch !== undefined; latch = deleting.get(tenant)) yield* latch.await
        // A deletion of several commands has no condition, because the stale bindings in its later portions would violate it.
        const condition = unusedExchange === undefined ? {} : { emptiedPrefix: bindingKeyPrefix(unusedExchange) }
        if (second === undefined) yield* change({ put, deleted: first, ...condition })
        else {
          const latch = Latch.makeUnsafe()
          deleting.set(tenant, latch)
          const all = Effect.gen(function* () {
            yield* change({ deleted: first })
            const afterFirst = expected.map((one) => (first.includes(one.key) ? { ...one, id: amqpIdOf(undefined) } : one))
            yield* change({ deleted: second, expected: afterFirst })
            for (const deleted of portions)
              yield* Effect.andThen(nextTurnOf("amqp.metadata-definitions"), change({ deleted, expected: afterFirst }))
            if (put.length > 0) yield* change({ put, expected: afterFirst })
          })
          yield* Effect.ensuring(all, Effect.sync(() => deleting.delete(tenant)).pipe(Effect.andThen(latch.open)))
        }
        for (const change of puts) yield* warnOfReplicas(metadata.image(), tenant, change)
      }),
    onChange: (listener, onLarge) =>
      metadata.onChange((delta) => {
        const large = onLarge && largeChangeOf(delta, fromStored)
        if (large !== undefined) return onLarge?.(large)
        const { amqp, tenants } = delta
        const changesByTenant = new Map<string, Array<DefinitionChange>>()
        const add = (change: DefinitionChange["change"], entries: Iterable<readonly [string, AmqpDefinition]>) => {
          const sorted = [...entries].sort(([, left], [, right]) => order.indexOf(left.kind) - order.indexOf(right.kind))
          for (const [key, definition] of sorted) {
            const tenant = tenantOfKey(key)
            const changes = changesByTenant.get(tenant) ?? []
            changesByTenant.set(tenant, changes)
            changes.push({ change, definition: fromStored(definition) })
          }
        }
        for (const tenant of tenants.removed.keys()) changesByTenant.set(tenant, [])
        const { replaced = [], updated = [] } = Object.groupBy(amqp.changed, ([, { after, before }]) =>
          amqpIdOf(after) === amqpIdOf(before) ? "updated" : "replaced"
        )
        const versions = (entries: typeof updated, version: "before" | "after") =>
          entries.map(([key, change]) => [key, change[version]] as const)
        add("deleted", amqp.removed)
        add("deleted", versions(replaced, "before"))
        // A successor is sorted with the new definitions, because its bindings are among them.
        add("put", [...amqp.added, ...versions(replaced, "after")])
        add("put", versions(updated, "after"))
        for (const [tenant, changes] of changesByTenant) listener(tenant, changes, tenants.removed.has(tenant))
      })
  }
})

/** Each shard group changes them through its own `Controller`, which refuses once the group has moved away. */
export const layer: Layer.Layer<Definitions, never, Metadata | Controller> = Layer.effect(
  Definitions,
  Effect.flatMap(make, (ofNode) =>
    perGroup(
      Definitions,
      () => make,
      () => ofNode
    )
  )
)
