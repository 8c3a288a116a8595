/**
 * The difference of two images: per table, what came, what is different and what went.
 */
import { sameData } from "@effectmq/schemas/config/Live"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { type AmqpDefinition, amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { Ban } from "@effectmq/schemas/metadata/Ban"
import type { Definition } from "@effectmq/schemas/metadata/Definition"
import type { ConfigValue } from "@effectmq/schemas/metadata/MetadataCommand"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import type { Tenant } from "@effectmq/schemas/metadata/Tenant"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { User } from "@effectmq/schemas/metadata/User"
import { LazyRemovals, type TenantEntries } from "./LazyRemovals.js"
import { aclsOf, type Image, nameKey } from "./Image.js"
import type { Table } from "./Table.js"
import type { TenantAcl } from "./TenantAcl.js"

/** Keys are those of the image's table. A key is in one of the three, or in none where nothing changed. */
export interface TableDelta<V> {
  readonly added: ReadonlyMap<string, V>
  readonly changed: ReadonlyMap<string, { readonly before: V; readonly after: V }>
  readonly removed: ReadonlyMap<string, V>
}

/**
 * A topic or tenant that was deleted and created again is in `removed` (its old self) and in `added`. After a snapshot, so is an unchanged
 * binding of a queue or exchange that was replaced.
 */
export interface Delta {
  readonly before: Image
  readonly after: Image
  /** The events between the images, for listeners of `onChange`. Absent where they are not known, as after a snapshot. */
  readonly events?: ReadonlyArray<MetadataEvent> | undefined
  readonly nodes: TableDelta<NodeState>
  readonly tenants: TableDelta<Tenant>
  readonly topics: TableDelta<Topic>
  readonly users: TableDelta<User>
  /** By tenant. */
  readonly acls: TableDelta<TenantAcl>
  /** The same as arrays. Reading it costs as much as there are rules. */
  readonly aclRules: TableDelta<ReadonlyArray<AclRule>>
  readonly bans: TableDelta<Ban>
  readonly amqp: TableDelta<AmqpDefinition>
  /** By `definitionKey`. */
  readonly definitions: TableDelta<Definition>
  readonly config: TableDelta<ConfigValue>
}

const unchanged = { added: new Map<string, never>(), changed: new Map<string, never>(), removed: new Map<string, never>() }

/** Keys to compare, where it is known which can differ. */
export type TouchedKeys = Iterable<string> | undefined

const tableDelta = <V>(
  before: Table<V>,
  after: Table<V>,
  touched: TouchedKeys,
  reborn: (before: V, after: V) => boolean = () => false
): TableDelta<V> => {
  if (before === after) return unchanged
  return deltaOfKeys(before, after, touched ?? new Set([...before.keys(), ...after.keys()]), reborn)
}

const deltaOfKeys = <V>(
  before: Pick<Table<V>, "get">,
  after: Pick<Table<V>, "get">,
  keys: Iterable<string>,
  reborn: (before: V, after: V) => boolean
): TableDelta<V> => {
  const added = new Map<string, V>()
  const changed = new Map<string, { before: V; after: V }>()
  const removed = new Map<string, V>()
  for (const key of keys) {
    const old = before.get(key)
    const now = after.get(key)
    if (old === now) continue
    if (old === undefined || (now !== undefined && reborn(old, now))) added.set(key, now as V)
    if (old !== undefined && (now === undefined || reborn(old, now))) removed.set(key, old)
    if (old !== undefined && now !== undefined && !reborn(old, now)) changed.set(key, { before: old, after: now })
  }
  return { added, changed, removed }
}

const definitionsDelta = ({ definitions: before }: Image, { definitions: after }: Image, touched: TouchedKeys) => {
  if (before === after) return unchanged
  const delta = deltaOfKeys<Definition>(before, after, touched ?? before.keysDifferingFrom(after), () => false)
  // A snapshot brings new objects for unchanged definitions.
  const isChanged = (change: { before: Definition; after: Definition }) => change.before.revision !== change.after.revision
  return { ...delta, changed: new Map([...delta.changed].filter(([, change]) => isChanged(change))) }
}

const aclDeltas = (before: Image, after: Image, touched: TouchedKeys): Pick<Delta, "acls" | "aclRules"> => {
  const acls = tableDelta(aclsOf(before), aclsOf(after), touched)
  if (acls === unchanged) return { acls, aclRules: unchanged }
  const ofArrays = () => tableDelta(before.aclRulesByTenant, after.aclRulesByTenant, touched)
  const aclRules = {
    get added() {
      return ofArrays().added
    },
    get changed() {
      return ofArrays().changed
    },
    get removed() {
      return ofArrays().removed
    }
  }
  return { acls, aclRules }
}

export interface TouchedByTable {
  readonly nodes: Iterable<string>
  readonly tenants: Iterable<string>
  readonly topics: Iterable<string>
  readonly users: Iterable<string>
  readonly aclRules: TouchedKeys
  readonly bans: TouchedKeys
  readonly amqp: TouchedKeys
  readonly definitions?: TouchedKeys
  readonly config: Iterable<string>
  /** No event needs to name the bans, AMQP objects and definitions that go with these tenants, so all of those count as touched. */
  readonly deletedTenants?: ReadonlySet<string>
}

const listedRemovalsMax = 4096

/**
 * The delta of a table whose entries go with their tenant. A deleted tenant can have very many, so those of a tenant that has none left are
 * not looked up, and many of them are listed only on demand.
 */
const withDeletedTenants = <V>(
  touched: TouchedByTable | undefined,
  table: "bans" | "amqp" | "definitions",
  compare: (keys: TouchedKeys) => TableDelta<V>,
  before: TenantEntries<V>,
  hasEntriesAfter: (tenant: string) => boolean
): TableDelta<V> => {
  const named = touched?.[table]
  const tenants = touched?.deletedTenants
  if (named === undefined || tenants === undefined || tenants.size === 0) return compare(named)
  const keys = [...named]
  for (const tenant of tenants) if (hasEntriesAfter(tenant)) for (const [key] of before.entriesOf(tenant)) keys.push(key)
  const delta = compare(keys)
  const emptied = new Set([...tenants].filter((tenant) => !hasEntriesAfter(tenant)))
  const removed = new LazyRemovals(delta.removed, emptied, before)
  return { ...delta, removed: removed.size > listedRemovalsMax ? removed : new Map(removed) }
}

const tenantTableDelta = <V>(before: Table<V>, after: Table<V>, touched: TouchedByTable | undefined, table: "bans" | "amqp") =>
  withDeletedTenants(
    touched,
    table,
    (keys) => tableDelta(before, after, keys),
    {
      get: (key) => before.get(key),
      tenantOf: (key) => key.slice(0, key.indexOf("/")),
      countOf: (tenant) => before.sizeOf(tenant),
      entriesOf: (tenant) => before.withPrefix(nameKey(tenant, ""))
    },
    (tenant) => after.withPrefix(nameKey(tenant, "")).next().done !== true
  )

const isAnotherTopic = (before: Topic, after: Topic): boolean => before.topicId !== after.topicId

/** `touched` spares the comparison of whole tables; without it every key is looked at. */
export const deltaOf = (before: Image, after: Image, touched?: TouchedByTable): Delta => ({
  before,
  after,
  nodes: tableDelta(before.nodesById, after.nodesById, touched?.nodes),
  tenants: tableDelta(before.tenantsById, after.tenantsById, touched?.tenants, (old, now) => old.createdAtMs !== now.createdAtMs),
  topics: tableDelta(before.topicsByName, after.topicsByName, touched?.topics, isAnotherTopic),
  users: tableDelta(before.usersByName, after.usersByName, touched?.users),
  ...aclDeltas(before, after, touched?.aclRules),
  bans: tenantTableDelta(before.bansByKey, after.bansByKey, touched, "bans"),
  amqp: tenantTableDelta(before.amqpByKey, after.amqpByKey, touched, "amqp"),
  definitions: withDeletedTenants<Definition>(
    touched,
    "definitions",
    (keys) => definitionsDelta(before, after, keys),
    {
      get: (key) => before.definitions.get(key),
      tenantOf: (key) => key.split("/", 2)[1] ?? "",
      countOf: (tenant) => before.definitions.heldBy(tenant).size,
      entriesOf: (tenant) => before.definitions.entriesOfTenant(tenant)
    },
    (tenant) => after.definitions.heldBy(tenant).size > 0
  ),
  config: tableDelta(before.configByKey, after.configByKey, touched?.config)
})

const keysPerStep = 1024

type Lookup<V> = Pick<Table<V>, "get">

/** A delta that is still being computed. */
interface OpenDelta<V> extends TableDelta<V> {
  readonly added: Map<string, V>
  readonly removed: Map<string, V>
}

function* comparedInSteps<V>(
  before: Lookup<V>,
  after: Lookup<V>,
  keys: Iterable<string>,
  reborn: (before: V, after: V) => boolean = () => false
): Generator<undefined, OpenDelta<V>> {
  const delta = {
    added: new Map<string, V>(),
    changed: new Map<string, { before: V; after: V }>(),
    removed: new Map<string, V>()
  }
  let count = 0
  for (const key of keys) {
    if (++count % keysPerStep === 0) yield undefined
    const [old, now] = [before.get(key), after.get(key)]
    if (sameData(old, now)) continue
    if (old !== undefined && now !== undefined && !reborn(old, now)) {
      delta.changed.set(key, { before: old, after: now })
      continue
    }
    if (old !== undefined) delta.removed.set(key, old)
    if (now !== undefined) delta.added.set(key, now)
  }
  return delta
}

/** A key that both tables have comes twice. */
function* keysOfEach<V>(before: Table<V>, after: Table<V>): Generator<string> {
  yield* before.keys()
  yield* after.keys()
}

/** A binding ends with its queue or exchange. An equal binding of the successor is a new one, although the tables show no difference. */
function* withRenewedBindings(
  delta: OpenDelta<AmqpDefinition>,
  after: Table<AmqpDefinition>
): Generator<undefined, TableDelta<AmqpDefinition>> {
  const replaced = new Set<string>()
  const tenants = new Set<string>()
  let count = 0
  for (const [key, change] of delta.changed) {
    if (++count % keysPerStep === 0) yield undefined
    if (amqpIdOf(change.before) === amqpIdOf(change.after)) continue
    replaced.add(key)
    tenants.add(key.slice(0, key.indexOf("/")))
  }
  for (const tenant of tenants) {
    for (const [key, binding] of after.withPrefix(nameKey(tenant, "binding/"))) {
      if (++count % keysPerStep === 0) yield undefined
      if (binding.kind !== "binding" || delta.added.has(key) || delta.changed.has(key)) continue
      const ends = [`exchange/${binding.source}`, `${binding.destinationKind}/${binding.destination}`]
      if (!ends.some((end) => replaced.has(nameKey(tenant, end)))) continue
      delta.removed.set(key, binding)
      delta.added.set(key, binding)
    }
  }
  return delta
}

/**
 * The delta to an image that was read from a snapshot, and so shares no object with the earlier one. The large tables are compared by
 * value, so that listeners hear only of real changes. It yields where the caller may pause.
 */
export function* snapshotDeltaInSteps(before: Image, after: Image): Generator<undefined, Delta> {
  const compared = <V>(tableOf: (image: Image) => Table<V>, reborn?: (before: V, after: V) => boolean) =>
    comparedInSteps(tableOf(before), tableOf(after), keysOfEach(tableOf(before), tableOf(after)), reborn)
  const { topicsByName, usersByName, bansByKey, amqpByKey, definitions } = after
  const small = deltaOf({ ...before, topicsByName, usersByName, bansByKey, amqpByKey, definitions }, after)
  return {
    ...small,
    before,
    topics: yield* compared((image) => image.topicsByName, isAnotherTopic),
    users: yield* compared((image) => image.usersByName),
    bans: yield* compared((image) => image.bansByKey),
    amqp: yield* withRenewedBindings(yield* compared((image) => image.amqpByKey), amqpByKey),
    definitions: yield* comparedInSteps<Definition>(
      before.definitions,
      definitions,
      before.definitions.keysDifferingFrom(definitions)
    )
  }
}
