/**
 * A tree of topic filters, one value per filter: finds the values of all filters that match a topic name.
 *
 * Filters without wildcards are in a map of their own, so that a tree of a million exact filters costs one look-up.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { LevelNode } from "./LevelNode.js"
import { hasWildcard } from "./TopicFilter.js"

class Node<V> extends LevelNode<Node<V>> {
  plus: Node<V> | undefined = undefined
  /** Value of the filter that ends here. */
  value: V | undefined = undefined
  /** Value of the filter that ends with `#` behind here. */
  hash: V | undefined = undefined

  isEmpty(): boolean {
    return !this.hasChildren && this.plus === undefined && this.value === undefined && this.hash === undefined
  }
}

export class FilterTree<V> {
  private readonly exact = new LargeMap<string, V>()
  private readonly root = new Node<V>("")
  private wildcards = 0

  get size(): number {
    return this.exact.size + this.wildcards
  }

  get(filter: string): V | undefined {
    if (!hasWildcard(filter)) return this.exact.get(filter)
    const levels = filter.split("/")
    const isHash = levels[levels.length - 1] === "#"
    let node: Node<V> | undefined = this.root
    for (let index = 0; index < levels.length - (isHash ? 1 : 0) && node !== undefined; index++) {
      const level = levels[index] as string
      node = level === "+" ? node.plus : node.child(level)
    }
    return isHash ? node?.hash : node?.value
  }

  set(filter: string, value: V): void {
    if (!hasWildcard(filter)) {
      this.exact.set(filter, value)
      return
    }
    const levels = filter.split("/")
    const isHash = levels[levels.length - 1] === "#"
    let node = this.root
    for (let index = 0; index < levels.length - (isHash ? 1 : 0); index++) {
      const level = levels[index] as string
      if (level === "+") {
        node = node.plus ??= new Node<V>("+")
      } else {
        let child = node.child(level)
        if (child === undefined) {
          child = new Node<V>(level)
          node.add(child)
        }
        node = child
      }
    }
    if ((isHash ? node.hash : node.value) === undefined) this.wildcards++
    if (isHash) node.hash = value
    else node.value = value
  }

  delete(filter: string): void {
    if (!hasWildcard(filter)) {
      this.exact.delete(filter)
      return
    }
    this.deleteBelow(this.root, filter.split("/"), 0)
  }

  private deleteBelow(node: Node<V>, levels: ReadonlyArray<string>, index: number): void {
    const level = levels[index] as string
    if (level === "#" && index === levels.length - 1) {
      if (node.hash !== undefined) this.wildcards--
      node.hash = undefined
    } else if (index === levels.length) {
      if (node.value !== undefined) this.wildcards--
      node.value = undefined
    } else if (level === "+") {
      if (node.plus === undefined) return
      this.deleteBelow(node.plus, levels, index + 1)
      if (node.plus.isEmpty()) node.plus = undefined
    } else {
      const child = node.child(level)
      if (child === undefined) return
      this.deleteBelow(child, levels, index + 1)
      if (child.isEmpty()) node.remove(child)
    }
  }

  /** All filters with their values. The tree may change meanwhile. */
  *entries(): Generator<readonly [filter: string, value: V]> {
    yield* this.exact
    yield* this.entriesBelow(this.root, "")
  }

  /** `prefix` ends with a slash, or is empty. */
  private *entriesBelow(node: Node<V>, prefix: string): Generator<readonly [filter: string, value: V]> {
    if (node.value !== undefined) yield [prefix.slice(0, -1), node.value]
    if (node.hash !== undefined) yield [`${prefix}#`, node.hash]
    if (node.plus !== undefined) yield* this.entriesBelow(node.plus, `${prefix}+/`)
    for (const child of node.all()) yield* this.entriesBelow(child, `${prefix}${child.level}/`)
  }

  /** The filters that match a topic name which does not begin with `$`. It is slower than `match`. */
  filtersOf(topic: string): Array<string> {
    const filters = this.exact.has(topic) ? [topic] : []
    const levels = topic.split("/")
    const visit = (node: Node<V> | undefined, prefix: string, index: number): void => {
      if (node === undefined) return
      if (node.hash !== undefined) filters.push(`${prefix}#`)
      if (index === levels.length) return void (node.value !== undefined && filters.push(prefix.slice(0, -1)))
      visit(node.plus, `${prefix}+/`, index + 1)
      visit(node.child(levels[index]), `${prefix}${levels[index]}/`, index + 1)
    }
    visit(this.root, "", 0)
    return filters
  }

  /** Whether the topic name itself is one of the filters. */
  hasExact(topic: string): boolean {
    return this.exact.has(topic)
  }

  /** Calls `visit` with the value of every filter that matches the topic name. */
  match(topic: string, visit: (value: V) => void): void {
    const exact = this.exact.get(topic)
    if (exact !== undefined) visit(exact)
    if (this.wildcards === 0) return
    // Wildcards in the first level do not match topics that begin with $ [MQTT-4.7.2-1].
    if (topic.charCodeAt(0) === 0x24) {
      const end = levelEnd(topic, 0)
      const child = this.root.child(topic.slice(0, end))
      if (child !== undefined) this.matchBelow(child, topic, end + 1, visit)
    } else {
      this.matchBelow(this.root, topic, 0, visit)
    }
  }

  /** The next level begins at `start`. A level becomes a string only where a filter names one, because splitting costs more than the walk. */
  private matchBelow(node: Node<V>, topic: string, start: number, visit: (value: V) => void): void {
    // `a/#` matches `a` too [MQTT5 4.7.1.2].
    if (node.hash !== undefined) visit(node.hash)
    if (start > topic.length) {
      if (node.value !== undefined) visit(node.value)
      return
    }
    const { hasChildren, plus } = node
    if (!hasChildren && plus === undefined) return
    const end = levelEnd(topic, start)
    if (plus !== undefined) this.matchBelow(plus, topic, end + 1, visit)
    const child = hasChildren ? node.child(topic.slice(start, end)) : undefined
    if (child !== undefined) this.matchBelow(child, topic, end + 1, visit)
  }
}

const levelEnd = (topic: string, start: number): number => {
  const slash = topic.indexOf("/", start)
  return slash === -1 ? topic.length : slash
}
