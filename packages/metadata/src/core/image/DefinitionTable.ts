/**
 * The definitions of an image, by kind, tenant and name. Immutable; what did not change is shared, so an unchanged kind or set is `===`.
 */
import type { Definition } from "@effectmq/schemas/metadata/Definition"
import { Table } from "./Table.js"

/** What one tenant has of one kind. */
export interface DefinitionSet {
  readonly byName: Table<Definition>
  /** Characters of all names and values. */
  readonly length: number
}

type Identity = Pick<Definition, "kind" | "tenant" | "name">

const emptySet: DefinitionSet = { byName: Table.empty(), length: 0 }

/** Neither kinds nor tenants contain a slash. */
export const definitionKey = ({ kind, name, tenant }: Identity): string => `${kind}/${tenant}/${name}`

export const lengthOf = (definition: Pick<Definition, "name" | "value"> | undefined): number =>
  definition === undefined ? 0 : definition.name.length + definition.value.length

export class DefinitionTable {
  static readonly empty = new DefinitionTable(Table.empty(), 0, 0)

  private constructor(
    private readonly byKind: Table<Table<DefinitionSet>>,
    readonly size: number,
    readonly length: number
  ) {}

  /** By tenant. */
  ofKind(kind: string): Table<DefinitionSet> {
    return this.byKind.get(kind) ?? Table.empty()
  }

  setOf(kind: string, tenant: string): DefinitionSet {
    return this.ofKind(kind).get(tenant) ?? emptySet
  }

  /** By `definitionKey`. */
  get(key: string): Definition | undefined {
    const kindEnd = key.indexOf("/")
    const tenantEnd = key.indexOf("/", kindEnd + 1)
    return this.setOf(key.slice(0, kindEnd), key.slice(kindEnd + 1, tenantEnd)).byName.get(key.slice(tenantEnd + 1))
  }

  put(definition: Definition): DefinitionTable {
    const { kind, name, tenant } = definition
    const { byName, length } = this.setOf(kind, tenant)
    const grown = lengthOf(definition) - lengthOf(byName.get(name))
    return this.withSet(kind, tenant, { byName: byName.set(name, definition), length: length + grown })
  }

  delete({ kind, name, tenant }: Identity): DefinitionTable {
    const { byName, length } = this.setOf(kind, tenant)
    const before = byName.get(name)
    if (before === undefined) return this
    return this.withSet(kind, tenant, { byName: byName.delete(name), length: length - lengthOf(before) })
  }

  /** Of all kinds. */
  heldBy(tenant: string): { readonly size: number; readonly length: number } {
    const held = { size: 0, length: 0 }
    for (const byTenant of this.byKind.values()) {
      const { byName, length } = byTenant.get(tenant) ?? emptySet
      held.size += byName.size
      held.length += length
    }
    return held
  }

  withoutTenant(tenant: string): DefinitionTable {
    let table: DefinitionTable = this
    for (const [kind, byTenant] of this.byKind) if (byTenant.has(tenant)) table = table.withSet(kind, tenant, emptySet)
    return table
  }

  *entriesOfTenant(tenant: string): Generator<readonly [key: string, value: Definition]> {
    for (const kind of this.byKind.keys())
      for (const definition of this.setOf(kind, tenant).byName.values()) yield [definitionKey(definition), definition]
  }

  /** The same order for equal tables. */
  *inOrder(): Generator<Definition> {
    for (const byTenant of this.byKind.values()) for (const { byName } of byTenant.values()) yield* byName.values()
  }

  /** The keys of all sets that the two tables do not share. */
  *keysDifferingFrom(other: DefinitionTable): Generator<string> {
    for (const kind of keysOfBoth(this.byKind, other.byKind)) {
      if (this.ofKind(kind) === other.ofKind(kind)) continue
      for (const tenant of keysOfBoth(this.ofKind(kind), other.ofKind(kind))) {
        const [mine, theirs] = [this.setOf(kind, tenant), other.setOf(kind, tenant)]
        if (mine !== theirs)
          for (const name of keysOfBoth(mine.byName, theirs.byName)) yield definitionKey({ kind, tenant, name })
      }
    }
  }

  private withSet(kind: string, tenant: string, set: DefinitionSet): DefinitionTable {
    const before = this.setOf(kind, tenant)
    const byTenant = set.byName.size === 0 ? this.ofKind(kind).delete(tenant) : this.ofKind(kind).set(tenant, set)
    return new DefinitionTable(
      byTenant.size === 0 ? this.byKind.delete(kind) : this.byKind.set(kind, byTenant),
      this.size + set.byName.size - before.byName.size,
      this.length + set.length - before.length
    )
  }
}

function* keysOfBoth<V>(left: Table<V>, right: Table<V>): Generator<string> {
  yield* left.keys()
  for (const key of right.keys()) if (!left.has(key)) yield key
}
