/**
 * A node of a tree whose edges are the levels of topics or filters. `Child` is the class that extends this one.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"

export class LevelNode<Child extends LevelNode<Child>> {
  /** Most nodes have one child at most, and a map would cost four times as much as the node. */
  private children: Map<string, Child> | Child | undefined = undefined

  constructor(readonly level: string) {}

  get hasChildren(): boolean {
    return this.children !== undefined
  }

  get hasMap(): boolean {
    return this.children instanceof Map
  }

  child(level: string): Child | undefined {
    const { children } = this
    return children instanceof Map ? children.get(level) : children?.level === level ? children : undefined
  }

  add(child: Child): void {
    const { children } = this
    if (children === undefined) this.children = child
    else if (children instanceof Map) children.set(child.level, child)
    else this.children = new LargeMap<string, Child>().set(children.level, children).set(child.level, child)
  }

  remove(child: Child): void {
    const { children } = this
    if (children instanceof Map && children.size > 1) children.delete(child.level)
    else this.children = undefined
  }

  all(): IterableIterator<Child> {
    const { children } = this
    return (children instanceof Map ? children : children === undefined ? [] : [children]).values()
  }
}
