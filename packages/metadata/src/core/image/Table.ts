/**
 * An immutable map from text, in the order of its keys' code units. `set` and `delete` return a new table that shares what is unchanged.
 *
 * A lookup in a large table costs about a microsecond, which is more than in a `Map`, so hot code keeps the values that it needs.
 */
import {
  collectValues,
  emptyTree,
  greatestKeyOf,
  leavesOf,
  type TreeNode,
  valueIn,
  withConvertedValues,
  withEntry,
  withLastEntries,
  withoutKey,
  withoutPrefix
} from "./SortedTree.js"

const absent = Symbol("absent")

export class Table<V> implements Iterable<readonly [string, V]> {
  /** The shape of the tree depends on the order of changes. It is hidden, so that a deep comparison of two tables sees only their entries. */
  #tree: TreeNode | (() => TreeNode)

  private constructor(
    tree: TreeNode | (() => TreeNode),
    readonly size: number,
    private readonly sizesByTenant?: Table<number>
  ) {
    this.#tree = tree
  }

  private static readonly none: Table<never> = new Table(emptyTree, 0)

  static empty<V>(): Table<V> {
    return Table.none as Table<V>
  }

  /** For keys that begin with a tenant and a slash: it also counts each tenant's entries. */
  static perTenant<V>(): Table<V> {
    return new Table(emptyTree, 0, Table.empty())
  }

  /**
   * Makes a function that summarizes all values of a table. It keeps the summary of each branch of the tree, so for a table that differs from an
   * earlier one in one entry it reads about a thousand values. Both arguments must be pure, and get their items in the order of keys.
   */
  static summary<V, S extends object>(
    ofValues: (values: ReadonlyArray<V>) => S,
    join: (parts: ReadonlyArray<S>) => S
  ): (table: Table<V>) => S {
    const summariesByNode = new WeakMap<TreeNode, S>()
    const compute = ({ isLeaf, items }: TreeNode): S => {
      if (isLeaf) return ofValues(items as ReadonlyArray<V>)
      const children = items as ReadonlyArray<TreeNode>
      if (children[0]?.isLeaf === false) return join(children.map(summaryOf))
      return ofValues(([] as Array<unknown>).concat(...children.map((leaf) => leaf.items)) as Array<V>)
    }
    const summaryOf = (node: TreeNode): S => {
      let summary = summariesByNode.get(node)
      if (summary === undefined) {
        summary = compute(node)
        summariesByNode.set(node, summary)
      }
      return summary
    }
    return (table) => summaryOf(table.root)
  }

  private get root(): TreeNode {
    if (typeof this.#tree === "function") this.#tree = this.#tree()
    return this.#tree
  }

  /** A table of the converted values. It converts them when it is first read. */
  lazyMap<W>(convert: (value: V) => W): Table<W> {
    return new Table(() => withConvertedValues(this.root, convert), this.size)
  }

  /** Only a table that `perTenant` began has these counts. */
  sizeOf(tenant: string): number {
    return this.sizesByTenant?.get(tenant) ?? 0
  }

  private counted(key: string, difference: number): Table<number> | undefined {
    if (this.sizesByTenant === undefined || difference === 0) return this.sizesByTenant
    const tenant = key.slice(0, key.indexOf("/"))
    const size = this.sizeOf(tenant) + difference
    return size === 0 ? this.sizesByTenant.delete(tenant) : this.sizesByTenant.set(tenant, size)
  }

  get(key: string): V | undefined {
    return valueIn(this.root, key) as V | undefined
  }

  has(key: string): boolean {
    return valueIn(this.root, key, absent) !== absent
  }

  set(key: string, value: V): Table<V> {
    const { isNew, root } = withEntry(this.root, key, value)
    return new Table(root, this.size + Number(isNew), this.counted(key, Number(isNew)))
  }

  /** Sets entries of one tenant. It is much faster than `set` if the keys ascend and are above all others, as those of a snapshot are. */
  setOfTenant(keys: ReadonlyArray<string>, values: ReadonlyArray<V>): Table<V> {
    const [first] = keys
    if (first === undefined) return this
    const greatest = greatestKeyOf(this.root) ?? ""
    if (!keys.every((key, at) => key > (at === 0 ? greatest : (keys[at - 1] as string))))
      return keys.reduce((table: Table<V>, key, at) => table.set(key, values[at] as V), this)
    return new Table(withLastEntries(this.root, keys, values), this.size + keys.length, this.counted(first, keys.length))
  }

  delete(key: string): Table<V> {
    const root = withoutKey(this.root, key)
    return root === this.root ? this : new Table(root, this.size - 1, this.counted(key, -1))
  }

  /** Removes the keys that begin with the tenant and a slash. In a table that `perTenant` began, the cost does not depend on their number. */
  withoutTenant(tenant: string): Table<V> {
    const prefix = `${tenant}/`
    const count = this.sizesByTenant === undefined ? [...this.withPrefix(prefix)].length : this.sizeOf(tenant)
    return count === 0 ? this : new Table(withoutPrefix(this.root, prefix), this.size - count, this.sizesByTenant?.delete(tenant))
  }

  *keys(): IterableIterator<string> {
    for (const { keys } of leavesOf(this.root)) yield* keys
  }

  *values(): IterableIterator<V> {
    for (const { items } of leavesOf(this.root)) yield* items as ReadonlyArray<V>
  }

  [Symbol.iterator](): Iterator<readonly [string, V]> {
    return this.inOrder()
  }

  *inOrder(): Generator<readonly [key: string, value: V]> {
    for (const { items, keys } of leavesOf(this.root))
      for (let at = 0; at < keys.length; at++) yield [keys[at] as string, items[at] as V]
  }

  /** Yields the entries whose keys begin with `prefix`, without reading the others. With `from`, it skips the keys below `prefix + from`. */
  *withPrefix(prefix: string, from = ""): Generator<readonly [key: string, value: V]> {
    const least = prefix + from
    for (const { items, keys } of leavesOf(this.root, least)) {
      for (let at = 0; at < keys.length; at++) {
        const key = keys[at] as string
        if (key < least) continue
        if (!key.startsWith(prefix)) return
        yield [key, items[at] as V]
      }
    }
  }

  /** Yields the values of `withPrefix`. */
  *valuesWithPrefix(prefix: string, from = ""): Generator<V> {
    for (const [, value] of this.withPrefix(prefix, from)) yield value
  }

  /** The wanted values whose keys begin with `prefix`, in order. It is several times faster than a loop over `valuesWithPrefix`. */
  filter(isWanted: (value: V) => boolean, prefix = ""): Array<V> {
    const found: Array<V> = []
    collectValues(this.root, prefix, isWanted, found)
    return found
  }

  sorted(): ReadonlyArray<readonly [key: string, value: V]> {
    return Array.from(this.inOrder())
  }
}
