/**
 * For a node with very many children, lists the few that have a child of a certain level. A search for `site/+/alarm` then visits only the
 * devices with an alarm. Levels that most children have are not listed, so the usual fleet pays no memory.
 *
 * Invariant: a list that `childrenWith` returns has every child with that level.
 */
import type { LevelNode } from "./LevelNode.js"

/** A node with fewer children is searched quickly enough. */
export const indexedChildrenMin = 1024
/** With more different levels, such as the ids of messages, nothing is listed any more. */
const levelsMax = 64
/** A level is common, and stays so, once more than this share of the children and more than `listedMin` have had it. */
const listedShareMax = 1 / 16
const listedMin = 256

export class RareLevels<Node extends LevelNode<Node>> {
  private childrenByLevel: Map<string, Set<Node> | "common"> | undefined = new Map()

  constructor(private readonly node: Node) {
    for (const child of node.all()) {
      for (const { level } of child.all()) {
        this.add(child, level)
        if (this.childrenByLevel === undefined) return
      }
    }
  }

  /** Returns undefined if all children must be searched. */
  childrenWith(level: string): IterableIterator<Node> | undefined {
    if (this.childrenByLevel === undefined) return undefined
    const children = this.childrenByLevel.get(level) ?? []
    return children === "common" ? undefined : children.values()
  }

  add(child: Node, level: string): void {
    const { childrenByLevel } = this
    if (childrenByLevel === undefined) return
    const children = childrenByLevel.get(level)
    if (children === "common") return
    if (children === undefined) {
      if (childrenByLevel.size === levelsMax) this.childrenByLevel = undefined
      else childrenByLevel.set(level, new Set([child]))
    } else if (children.add(child).size > Math.max(listedMin, this.node.childCount * listedShareMax)) {
      childrenByLevel.set(level, "common")
    }
  }

  remove(child: Node, level: string): void {
    const children = this.childrenByLevel?.get(level)
    if (children instanceof Set && children.delete(child) && children.size === 0) this.childrenByLevel?.delete(level)
  }
}
