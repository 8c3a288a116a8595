/** The MQTT topics under which a message with a routing key is published. */
import { expect, it } from "vitest"
import { topicsOfKey } from "../src/routing/core/topicsOfKey.js"
import { KeyFilterTree } from "../src/topics/core/KeyFilterTree.js"

const treeOf = (filters: ReadonlyArray<string>) => {
  const tree = new KeyFilterTree<true>()
  for (const filter of filters) tree.set(filter, true)
  return tree
}

it.each([
  [["#", "a/b/#", "x.y/#"], undefined],
  [
    ["a.b/#", "#"],
    ["a.b/c/d", "a/b/c/d"]
  ],
  [["a.b/#", "a.b/c.d"], ["a.b/c.d"]],
  [
    ["a.b/+/d", "a/+/c/d"],
    ["a/b/c/d", "a.b/c/d"]
  ],
  [
    ["a.b/c/d", "a/b.c/d", "a/#"],
    ["a.b/c/d", "a/b.c/d", "a/b/c/d"]
  ],
  [["a.b.c.d/#"], ["a.b.c.d"]]
])("the key a.b.c.d for the filters %j has the topics %j", (filters, topics) => {
  expect(topicsOfKey("a/b/c/d", [treeOf(filters)], () => true)).toEqual(topics)
})

it("leaves out the topics to which the publisher has no right", () => {
  expect(topicsOfKey("a/b/c", [treeOf(["a.b/c", "a/b.c"])], (topic) => topic !== "a.b/c")).toEqual(["a/b.c"])
})

it("forgets each spelling by itself", () => {
  const tree = treeOf(["a.b/c", "a/b.c", "a/b.c"])
  tree.delete("a.b/c")
  expect(tree.dottedFiltersOf("a/b/c")).toEqual(["a/b.c"])
  tree.delete("a/b.c")
  expect(tree.dottedFiltersOf("a/b/c")).toEqual([])
})

it("reaches a filter that comes after many others with one spelling", () => {
  const words = [..."cdefghi"]
  const many = Array.from({ length: 128 }, (_, bits) =>
    ["a.b", ...words.map((word, at) => ((bits >> at) & 1 ? "+" : word))].join("/")
  )
  const topics = topicsOfKey("a/b/c/d/e/f/g/h/i", [treeOf(many), treeOf(["a/b.c/#"])], () => true)
  expect(topics).toEqual(["a.b/c/d/e/f/g/h/i", "a/b.c/d/e/f/g/h/i"])
})

it("treats a confirmed topic of a cover as a filter", () => {
  expect(topicsOfKey("a/b/c", [treeOf(["#"])], () => true, { confirmed: ["a.b/c"], guessed: [] })).toEqual(["a.b/c", "a/b/c"])
})

it("puts the guessed topics of covers last, and only those to which the publisher has a right", () => {
  const covered = { confirmed: [], guessed: ["a.b/c", "a/b.c"] }
  expect(topicsOfKey("a/b/c", [treeOf(["#"])], () => true, covered)).toEqual(["a/b/c", ...covered.guessed])
  expect(topicsOfKey("a/b/c", [treeOf(["a/b.c"])], () => true, covered)).toEqual(["a/b.c", "a.b/c"])
  expect(topicsOfKey("a/b/c", [treeOf(["#"])], () => false, covered)).toBeUndefined()
})
