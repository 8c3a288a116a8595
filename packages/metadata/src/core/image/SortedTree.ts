/**
 * An immutable B+ tree with text keys. A change copies the nodes on the path to its key and shares all others.
 *
 * Invariants
 * - The keys of a node ascend by code units. A key of a branch is the least key below the child at the same index.
 * - All leaves have the same depth. Only the root may be empty, and then it is a leaf.
 */

/**
 * The items of a leaf are its values, and those of a branch are its children.
 *
 * It must be a class. V8 may decide to allocate all objects of a literal in the old generation ("pretenuring"), but not those of a class.
 * Most nodes are replaced by the next change, and a dead old node would keep its arrays alive until a full collection.
 */
export class TreeNode {
  constructor(
    readonly isLeaf: boolean,
    readonly keys: ReadonlyArray<string>,
    readonly items: ReadonlyArray<unknown>
  ) {}
}

const widthMax = 32

const nodeOf = (isLeaf: boolean, keys: ReadonlyArray<string>, items: ReadonlyArray<unknown>): TreeNode =>
  new TreeNode(isLeaf, keys, items)

export const emptyTree = nodeOf(true, [], [])

/** Returns the index of the greatest key that is not above `key`, or -1. */
const floorOf = (keys: ReadonlyArray<string>, key: string): number => {
  let low = 0
  for (let high = keys.length; low < high;) {
    const middle = (low + high) >>> 1
    if (key < (keys[middle] as string)) high = middle
    else low = middle + 1
  }
  return low - 1
}

const childOf = (branch: TreeNode, at: number): TreeNode => branch.items[at] as TreeNode
const leastKeyOf = (node: TreeNode): string => node.keys[0] as string

export const valueIn = (root: TreeNode, key: string, ifAbsent?: unknown): unknown => {
  for (let node = root; ;) {
    const at = floorOf(node.keys, key)
    if (at < 0) return ifAbsent
    if (node.isLeaf) return node.keys[at] === key ? node.items[at] : ifAbsent
    node = childOf(node, at)
  }
}

const withChild = ({ items, keys }: TreeNode, at: number, child: TreeNode): TreeNode =>
  nodeOf(false, keys[at] === leastKeyOf(child) ? keys : keys.with(at, leastKeyOf(child)), items.with(at, child))

const withChildren = ({ items, keys }: TreeNode, at: number, replaced: number, children: ReadonlyArray<TreeNode>): TreeNode =>
  nodeOf(false, keys.toSpliced(at, replaced, ...children.map(leastKeyOf)), items.toSpliced(at, replaced, ...children))

const halvesOf = ({ isLeaf, items, keys }: TreeNode): ReadonlyArray<TreeNode> => {
  const half = keys.length >>> 1
  return [nodeOf(isLeaf, keys.slice(0, half), items.slice(0, half)), nodeOf(isLeaf, keys.slice(half), items.slice(half))]
}

/** The result may be one item too wide, and the caller then splits it. */
const put = (node: TreeNode, key: string, value: unknown, outcome: { isNew: boolean }): TreeNode => {
  const { items, keys } = node
  const floor = floorOf(keys, key)
  if (node.isLeaf) {
    if (floor >= 0 && keys[floor] === key) return nodeOf(true, keys, items.with(floor, value))
    outcome.isNew = true
    return nodeOf(true, keys.toSpliced(floor + 1, 0, key), items.toSpliced(floor + 1, 0, value))
  }
  const at = Math.max(0, floor)
  const child = put(childOf(node, at), key, value, outcome)
  return child.keys.length > widthMax ? withChildren(node, at, 1, halvesOf(child)) : withChild(node, at, child)
}

export const withEntry = (tree: TreeNode, key: string, value: unknown): { readonly root: TreeNode; readonly isNew: boolean } => {
  const outcome = { root: tree, isNew: false }
  const root = put(tree, key, value, outcome)
  outcome.root = root.keys.length > widthMax ? withChildren(emptyTree, 0, 0, halvesOf(root)) : root
  return outcome
}

/** Returns the greatest key, or undefined if the tree is empty. */
export const greatestKeyOf = (node: TreeNode): string | undefined =>
  node.isLeaf ? node.keys.at(-1) : greatestKeyOf(childOf(node, node.keys.length - 1))

/** The result may be one item too wide, and the caller then splits it. */
const addLastLeaf = (branch: TreeNode, leaf: TreeNode): TreeNode => {
  const at = branch.keys.length - 1
  if (childOf(branch, at).isLeaf) return withChildren(branch, at + 1, 0, [leaf])
  const child = addLastLeaf(childOf(branch, at), leaf)
  return child.keys.length > widthMax ? withChildren(branch, at, 1, halvesOf(child)) : withChild(branch, at, child)
}

/** Adds whole leaves, so it copies one path for each leaf. The keys must ascend, and must be above all keys of the tree. */
export const withLastEntries = (tree: TreeNode, keys: ReadonlyArray<string>, values: ReadonlyArray<unknown>): TreeNode => {
  let root = tree
  for (let at = 0; at < keys.length; at += widthMax) {
    const leaf = nodeOf(true, keys.slice(at, at + widthMax), values.slice(at, at + widthMax))
    if (root.keys.length === 0) root = leaf
    else root = root.isLeaf ? withChildren(emptyTree, 0, 0, [root, leaf]) : addLastLeaf(root, leaf)
    if (root.keys.length > widthMax) root = withChildren(emptyTree, 0, 0, halvesOf(root))
  }
  return root
}

const joined = (left: TreeNode, right: TreeNode): TreeNode =>
  nodeOf(left.isLeaf, left.keys.concat(right.keys), [...left.items, ...right.items])

const remove = (node: TreeNode, key: string): TreeNode => {
  const at = floorOf(node.keys, key)
  if (at < 0) return node
  if (node.isLeaf) return node.keys[at] === key ? nodeOf(true, node.keys.toSpliced(at, 1), node.items.toSpliced(at, 1)) : node
  const child = remove(childOf(node, at), key)
  if (child === childOf(node, at)) return node
  if (child.keys.length === 0) return withChildren(node, at, 1, [])
  // Short neighbours are joined, so that the memory of deleted entries returns.
  const fits = (other: number) =>
    other >= 0 && other < node.keys.length && childOf(node, other).keys.length + child.keys.length <= widthMax / 2
  if (fits(at - 1)) return withChildren(node, at - 1, 2, [joined(childOf(node, at - 1), child)])
  if (fits(at + 1)) return withChildren(node, at, 2, [joined(child, childOf(node, at + 1))])
  return withChild(node, at, child)
}

const shortened = (tree: TreeNode): TreeNode => {
  let root = tree
  while (!root.isLeaf && root.keys.length <= 1) root = root.keys.length === 0 ? emptyTree : childOf(root, 0)
  return root
}

/** Returns the same tree if it lacks the key. */
export const withoutKey = (tree: TreeNode, key: string): TreeNode => shortened(remove(tree, key))

const removePrefix = (node: TreeNode, prefix: string): TreeNode => {
  const { items, keys } = node
  const matches = (at: number) => keys[at]?.startsWith(prefix) === true
  if (node.isLeaf) {
    const isKept = (_: unknown, at: number) => !matches(at)
    return nodeOf(true, keys.filter(isKept), items.filter(isKept))
  }
  const first = floorOf(keys, prefix)
  const children = keys.flatMap((_, at) => {
    // All keys of this child are between two keys that have the prefix.
    if (matches(at) && matches(at + 1)) return []
    const child = at === first || matches(at) ? removePrefix(childOf(node, at), prefix) : childOf(node, at)
    return child.keys.length === 0 ? [] : [child]
  })
  return nodeOf(false, children.map(leastKeyOf), children)
}

/** Removes all keys that begin with `prefix`. It visits only the nodes at the two ends of their range. */
export const withoutPrefix = (tree: TreeNode, prefix: string): TreeNode => shortened(removePrefix(tree, prefix))

export const withConvertedValues = ({ isLeaf, items, keys }: TreeNode, convert: (value: never) => unknown): TreeNode =>
  nodeOf(
    isLeaf,
    keys,
    items.map((item) => (isLeaf ? convert(item as never) : withConvertedValues(item as TreeNode, convert)))
  )

/** Adds the wanted values whose keys begin with `prefix` to `found`, in order. It compares keys only at the two ends of their range. */
export const collectValues = (
  { isLeaf, items, keys }: TreeNode,
  prefix: string,
  isWanted: (value: never) => boolean,
  found: Array<unknown>
): void => {
  const first = prefix === "" ? 0 : Math.max(0, floorOf(keys, prefix))
  const matches = (at: number) => prefix === "" || keys[at]?.startsWith(prefix) === true
  for (let at = first; at < keys.length && (at === first || matches(at)); at++) {
    if (!isLeaf) collectValues(items[at] as TreeNode, matches(at) && matches(at + 1) ? "" : prefix, isWanted, found)
    else if (matches(at) && isWanted(items[at] as never)) found.push(items[at])
  }
}

/** Yields the leaves in order, beginning with the one in which `from` belongs. */
export function* leavesOf(node: TreeNode, from = ""): Generator<TreeNode> {
  if (node.isLeaf) yield node
  else for (let at = Math.max(0, floorOf(node.keys, from)); at < node.keys.length; at++) yield* leavesOf(childOf(node, at), from)
}
