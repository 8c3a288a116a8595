/**
 * `topic`: words between dots; `*` is one word, `#` any number of them, also none [AMQP 3.1.3.3].
 *
 * Patterns are a tree of words, so that a key is compared with those only that begin as it does. The key is read once, with the set of
 * nodes that its words so far lead to: the time is linear in its length, however many `#` the patterns have.
 */
import type { Binding } from "./Binding.js"
import type { Matcher, Routed } from "./Matcher.js"
import { work } from "../internal/Work.js"

interface Node {
  /** It stands for `#`, and so takes any further word. */
  readonly repeats: boolean
  readonly nextByWord: Map<string, Node>
  readonly bindings: Set<Binding>
}

const newNode = (repeats = false): Node => ({ repeats, nextByWord: new Map(), bindings: new Set() })

const wordsOf = (key: string): ReadonlyArray<string> => (key === "" ? [] : key.split("."))

export class TopicMatcher implements Matcher {
  readonly byKeyOnly = true
  private readonly root = newNode()

  check(): void {}

  add(binding: Binding): void {
    let node = this.root
    for (const word of wordsOf(binding.routingKey)) {
      let next = node.nextByWord.get(word)
      if (next === undefined) {
        next = newNode(word === "#")
        node.nextByWord.set(word, next)
      }
      node = next
    }
    node.bindings.add(binding)
  }

  remove(binding: Binding): void {
    removeBelow(this.root, wordsOf(binding.routingKey), 0, binding)
  }

  match({ routingKey }: Routed, found: (binding: Binding) => void): void {
    let nodes = new Set<Node>()
    enter(nodes, this.root)
    for (const word of wordsOf(routingKey)) {
      const next = new Set<Node>()
      for (const node of nodes) {
        if (node.repeats) enter(next, node)
        enter(next, node.nextByWord.get("*"))
        if (word !== "#") enter(next, node.nextByWord.get(word))
      }
      work.units += 1 + nodes.size
      if (next.size === 0) return
      nodes = next
    }
    for (const { bindings } of nodes) for (const binding of bindings) found(binding)
  }
}

/** With the `#` behind it, which may stand for no word. */
const enter = (nodes: Set<Node>, first: Node | undefined): void => {
  for (let node = first; node !== undefined && !nodes.has(node); node = node.nextByWord.get("#")) nodes.add(node)
}

/** Takes nodes away that lead nowhere now. */
const removeBelow = (node: Node, words: ReadonlyArray<string>, at: number, binding: Binding): void => {
  if (at === words.length) {
    node.bindings.delete(binding)
    return
  }
  const word = words[at] as string
  const next = node.nextByWord.get(word)
  if (next === undefined) return
  removeBelow(next, words, at + 1, binding)
  if (next.bindings.size === 0 && next.nextByWord.size === 0) node.nextByWord.delete(word)
}
