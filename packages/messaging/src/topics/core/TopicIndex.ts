/**
 * A tree of topic names, one value per name: finds the values of all names that a filter matches, piece by piece. The mirror of
 * `FilterTree`.
 */
import { LevelNode } from "./LevelNode.js"
import { indexedChildrenMin, RareLevels } from "./RareLevels.js"

class Node<V> extends LevelNode<Node<V>> {
  value: V | undefined = undefined
}

type RareLevelsByNode<V> = Map<Node<V>, RareLevels<Node<V>>>

/** Checked on Node 26: a node with its level and its share of its parent's map, and a map with few entries. */
const nodeBytes = 96
const mapBytes = 160

/** V8 keeps a longer level as a slice of its topic, which a shared level would keep alive. */
const sharedLengthMax = 12

export class TopicIndex<V> {
  private readonly root = new Node<V>("")
  private count = 0
  private readonly rareLevels: RareLevelsByNode<V> = new Map()
  /** By depth, the latest short level that got a node. */
  private readonly latestLevels: Array<string> = []
  /** An estimate of the memory of the tree, without its values. */
  memoryBytes = 0

  get size(): number {
    return this.count
  }

  get(topic: string): V | undefined {
    let node: Node<V> | undefined = this.root
    for (const level of topic.split("/")) {
      node = node.child(level)
      if (node === undefined) return undefined
    }
    return node.value
  }

  /** Answers the value there was. */
  set(topic: string, value: V): V | undefined {
    let node = this.root
    let parent: Node<V> | undefined
    let depth = 0
    for (const level of topic.split("/")) {
      let child = node.child(level)
      if (child === undefined) {
        child = new Node<V>(this.shared(level, depth))
        this.memoryBytes += nodeBytes + (node.hasChildren && !node.hasMap ? mapBytes : 0)
        node.add(child)
        if (parent !== undefined) this.rareLevels.get(parent)?.add(node, level)
        if (node.childCount === indexedChildrenMin && !this.rareLevels.has(node)) this.rareLevels.set(node, new RareLevels(node))
      }
      parent = node
      node = child
      depth++
    }
    const before = node.value
    if (before === undefined) this.count++
    node.value = value
    return before
  }

  /** The topics of a fleet repeat their levels, as in `devices/17/state`. Their nodes then share one string. */
  private shared(level: string, depth: number): string {
    const latest = this.latestLevels[depth]
    if (latest === level) return latest
    if (level.length <= sharedLengthMax) this.latestLevels[depth] = level
    return level
  }

  /** Answers the value there was. */
  delete(topic: string): V | undefined {
    const levels = topic.split("/")
    const path = [this.root]
    for (const level of levels) {
      const child = (path[path.length - 1] as Node<V>).child(level)
      if (child === undefined) return undefined
      path.push(child)
    }
    const last = path[levels.length] as Node<V>
    const before = last.value
    if (before === undefined) return undefined
    last.value = undefined
    this.count--
    for (let index = levels.length; index > 0; index--) {
      const node = path[index] as Node<V>
      if (node.value !== undefined || node.hasChildren) break
      const parent = path[index - 1] as Node<V>
      const { hasMap } = parent
      parent.remove(node)
      if (index > 1) this.rareLevels.get(path[index - 2] as Node<V>)?.remove(parent, node.level)
      if (!parent.hasChildren) this.rareLevels.delete(parent)
      this.memoryBytes -= nodeBytes + (hasMap && !parent.hasMap ? mapBytes : 0)
    }
    return before
  }

  /** Finds the values of the names that the filter matches, piece by piece. */
  find(filter: string): TopicCursor<V> {
    return new TopicCursor(this.root, this.rareLevels, filter.split("/"))
  }

  /** Finds every value, in no order, piece by piece. */
  all(): TopicCursor<V> {
    return new TopicCursor(this.root, this.rareLevels, undefined)
  }
}

/** Instead of a place in the filter: everything below is wanted. */
const everything = -1

/**
 * Goes through an index from where it stopped, so that a filter that matches a million names holds nobody up. The index may
 * change meanwhile: what was there all the time is found once; what came or went may be found or not.
 */
export class TopicCursor<V> {
  /** By depth: the nodes that are left, and the place in the filter that applies below them. */
  private readonly nodes: Array<Iterator<Node<V>>> = []
  private readonly places: Array<number> = []

  constructor(
    root: Node<V>,
    private readonly rareLevels: RareLevelsByNode<V>,
    /** undefined: everything. */
    private readonly levels: ReadonlyArray<string> | undefined
  ) {
    const first = levels?.[0]
    if (first === "+" || first === "#") {
      // A wildcard in the first level does not match names that begin with $ [MQTT-4.7.2-1].
      this.push(withoutSystem(this.childrenFor(root, levels?.[1])), first === "#" ? everything : 1)
    } else {
      this.push([root][Symbol.iterator](), levels === undefined ? everything : 0)
    }
  }

  /** Nothing is left to find. */
  get done(): boolean {
    return this.nodes.length === 0
  }

  /** The next value; undefined where none was found in that many nodes, or none is left. */
  next(visitsMax: number): V | undefined {
    for (let visits = 0; visits < visitsMax && this.nodes.length > 0; visits++) {
      const depth = this.nodes.length - 1
      const { value: node, done } = (this.nodes[depth] as Iterator<Node<V>, undefined>).next()
      if (done === true || node === undefined) {
        this.nodes.pop()
        this.places.pop()
        continue
      }
      const value = this.visit(node, this.places[depth] as number)
      if (value !== undefined) return value
    }
    return undefined
  }

  /** The value of the node if it is wanted; what may be wanted below it comes next. */
  private visit(first: Node<V>, place: number): V | undefined {
    const { levels } = this
    let node = first
    if (place !== everything && levels !== undefined) {
      for (let index = place; ; index++) {
        if (index === levels.length) return node.value
        const level = levels[index] as string
        // `a/#` matches `a` too [MQTT5 4.7.1.2].
        if (level === "#") break
        if (level === "+") {
          if (node.hasChildren) this.push(this.childrenFor(node, levels[index + 1]), index + 1)
          return undefined
        }
        const child = node.child(level)
        if (child === undefined) return undefined
        node = child
      }
    }
    if (node.hasChildren) this.push(node.all(), everything)
    return node.value
  }

  /** The children that may match a wildcard, if `next` is the level that follows it in the filter. */
  private childrenFor(node: Node<V>, next: string | undefined): IterableIterator<Node<V>> {
    const isNamed = next !== undefined && next !== "+" && next !== "#"
    return (isNamed ? this.rareLevels.get(node)?.childrenWith(next) : undefined) ?? node.all()
  }

  private push(nodes: Iterator<Node<V>>, place: number): void {
    this.nodes.push(nodes)
    this.places.push(place)
  }
}

function* withoutSystem<V>(children: Iterable<Node<V>>): Generator<Node<V>> {
  for (const child of children) if (child.level.charCodeAt(0) !== 0x24) yield child
}
