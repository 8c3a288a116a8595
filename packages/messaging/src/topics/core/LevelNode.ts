/**
 * A node of a tree whose edges are the levels of topics or filters. `Child` is the class that extends this one.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"

/** Topics come in runs with the same first levels, and a map is slow to look up a string that it has not seen before. */
class Children<Child> extends LargeMap<string, Child> {
  recent: Child | undefined = undefined
}

export class LevelNode<Child extends LevelNode<Child>> {
  /** Most nodes have one child at most, and a map would cost four times as much as the node. */
  private children: Children<Child> | Child | undefined = undefined

  constructor(readonly level: string) {}

  get hasChildren(): boolean {
    return this.children !== undefined
  }

  get childCount(): number {
    const { children } = this
    return children instanceof Children ? children.size : children === undefined ? 0 : 1
  }

  get hasMap(): boolean {
    return this.children instanceof Children
  }

  child(level: string): Child | undefined {
    const { children } = this
    if (!(children instanceof Children)) return children?.level === level ? children : undefined
    if (children.recent?.level !== level) children.recent = children.get(level)
    return children.recent
  }

  add(child: Child): void {
    const { children } = this
    if (children === undefined) this.children = child
    else if (children instanceof Children) children.set(child.level, child)
    else this.children = new Children<Child>().set(children.level, children).set(child.level, child)
  }

  remove(child: Child): void {
    const { children } = this
    if (children instanceof Children && children.size > 1) {
      children.delete(child.level)
      children.recent = undefined
    } else {
      this.children = undefined
    }
  }

  all(): IterableIterator<Child> {
    const { children } = this
    return (children instanceof Children ? children : children === undefined ? [] : [children]).values()
  }
}
