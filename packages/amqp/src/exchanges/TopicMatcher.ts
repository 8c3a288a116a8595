/**
 * `topic`: words between dots; `*` is one word, `#` any number of them, also none [AMQP 3.1.3.3].
 *
 * Patterns are a tree of words, so that a key is compared with those only that begin as it does. The key is read once, with the set of
 * nodes that its words so far lead to: the time is linear in its length, however many `#` the patterns have.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Binding } from "./Binding.js"
import type { Matcher, Routed } from "./Matcher.js"
import { eachBinding, type FewBindings, withBinding, withoutBinding } from "./FewBindings.js"
import { work } from "@effectmq/queues/scheduling/Work"

/** Most nodes have one child or none, and so need no map. */
class Node {
  bindings: FewBindings = undefined
  /** The `step` in which a key last led here. */
  enteredIn = 0
  private next: Node | Map<string, Node> | undefined = undefined

  constructor(readonly word: string) {}

  get isEmpty(): boolean {
    return this.bindings === undefined && this.next === undefined
  }

  /** A `#` at the end of its patterns, which matches whatever words follow. */
  get takesAll(): boolean {
    return this.word === "#" && this.next === undefined
  }

  child(word: string): Node | undefined {
    const { next } = this
    return next instanceof Map ? next.get(word) : next?.word === word ? next : undefined
  }

  addChild(word: string): Node {
    const [{ next }, child] = [this, new Node(word)]
    this.next =
      next === undefined
        ? child
        : (next instanceof Map ? next : new LargeMap<string, Node>().set(next.word, next)).set(word, child)
    return child
  }

  /** The child must exist. */
  removeChild(word: string): void {
    const { next } = this
    if (next instanceof Map) next.delete(word)
    if (!(next instanceof Map) || next.size === 0) this.next = undefined
  }
}

const wordsOf = (key: string): ReadonlyArray<string> => (key === "" ? [] : key.split("."))

export class TopicMatcher implements Matcher {
  readonly byKeyOnly = true
  private readonly root = new Node("")
  /** Counts the lists of nodes that matches have built, so that a node enters each list once. */
  private step = 0

  check(): void {}

  add(binding: Binding): void {
    let node = this.root
    for (const word of wordsOf(binding.routingKey)) node = node.child(word) ?? node.addChild(word)
    node.bindings = withBinding(node.bindings, binding)
  }

  remove(binding: Binding): void {
    removeBelow(this.root, wordsOf(binding.routingKey), 0, binding)
  }

  match({ routingKey: key }: Routed, found: (binding: Binding) => void): void {
    let nodes: Array<Node> = []
    enter(nodes, this.root, ++this.step)
    // The empty key has no word.
    for (let start = key === "" ? 1 : 0; start <= key.length && !nodes.every(isDecided);) {
      const dot = key.indexOf(".", start)
      const word = key.slice(start, dot < 0 ? key.length : dot)
      start += word.length + 1
      const next: Array<Node> = []
      const step = ++this.step
      for (const node of nodes) {
        // A node for `#` takes any further word.
        if (node.word === "#") enter(next, node, step)
        enter(next, node.child("*"), step)
        if (word !== "#") enter(next, node.child(word), step)
      }
      work.units += 1 + nodes.length
      nodes = next
    }
    for (const { bindings } of nodes) eachBinding(bindings, found)
  }
}

const isDecided = (node: Node): boolean => node.takesAll

/** With the `#` behind it, which may stand for no word. */
const enter = (nodes: Array<Node>, first: Node | undefined, step: number): void => {
  for (let node = first; node !== undefined && node.enteredIn !== step; node = node.child("#")) {
    node.enteredIn = step
    nodes.push(node)
  }
}

/** Takes nodes away that lead nowhere now. */
const removeBelow = (node: Node, words: ReadonlyArray<string>, at: number, binding: Binding): void => {
  if (at === words.length) {
    node.bindings = withoutBinding(node.bindings, binding)
    return
  }
  const word = words[at] as string
  const next = node.child(word)
  if (next === undefined) return
  removeBelow(next, words, at + 1, binding)
  if (next.isEmpty) node.removeChild(word)
}
