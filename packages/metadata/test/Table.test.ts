import * as fc from "fast-check"
import { expect, it } from "vitest"
import { Table } from "../src/core/image/Table.js"
import {
  emptyTree,
  leavesOf,
  type TreeNode,
  valueIn,
  withEntry,
  withLastEntries,
  withoutKey
} from "../src/core/image/SortedTree.js"

const keyOf = (number: number): string => (number === 0 ? "/" : `${"ab"[number % 2]}/${number}`)
const inOrder = (model: Map<string, number>) => [...model].sort(([left], [right]) => (left < right ? -1 : 1))
const isEven = (value: number) => value % 2 === 0
const evenValuesOf = Table.summary(
  (values: ReadonlyArray<number>) => values.filter(isEven),
  (parts) => parts.flat()
)

it("agrees with a sorted map after runs of changes, and leaves its earlier versions unchanged", async () => {
  const run = fc.record({ isSet: fc.boolean(), from: fc.nat(3000), count: fc.nat(3000), stride: fc.constantFrom(1, 7, 2999) })
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 8 }), fc.nat(3000), (runs, sought) => {
      const model = new Map<string, number>()
      const versions: Array<readonly [Table<number>, string]> = []
      let table = Table.perTenant<number>()
      for (const { count, from, isSet, stride } of runs) {
        for (let at = 0; at < count; at++) {
          const key = keyOf((from + at * stride) % 3000)
          table = isSet ? table.set(key, at) : table.delete(key)
          if (isSet) model.set(key, at)
          else model.delete(key)
        }
        versions.push([table, inOrder(model).join()])
      }
      for (const [version, entries] of versions) expect([...version].join()).toBe(entries)
      const keys = Array.from({ length: 3000 }, (_, at) => keyOf(at))
      expect(keys.filter((key) => table.get(key) !== model.get(key) || table.has(key) !== model.has(key))).toEqual([])
      const ofA = inOrder(model).filter(([key]) => key.startsWith("a/"))
      expect([table.size, table.sizeOf("a")]).toEqual([model.size, ofA.length])
      expect([...table.withPrefix("a/", String(sought))].join()).toBe(ofA.filter(([key]) => key >= `a/${sought}`).join())
      for (const prefix of ["", "a/", "b/1", `a/${sought}`, "0", "c"])
        expect(table.filter(isEven, prefix).join()).toBe([...table.valuesWithPrefix(prefix)].filter(isEven).join())
      for (const [version] of versions) expect(evenValuesOf(version).join()).toBe([...version.values()].filter(isEven).join())
    }),
    { seed: 69, numRuns: 30 }
  )
})

it("compares equal to a table with the same entries that was built in another order", () => {
  const keys = Array.from({ length: 200 }, (_, at) => keyOf(at))
  const tableOf = (list: ReadonlyArray<string>) =>
    list.reduce((table, key) => table.set(key, [key]), Table.empty<Array<string>>())
  expect(tableOf(keys)).toEqual(tableOf(keys.toReversed()))
  expect(tableOf(keys)).not.toEqual(tableOf(keys).set("/", []))
})

it("gives back its leaves when most entries are deleted", () => {
  let tree = emptyTree
  for (let at = 0; at < 10_000; at++) tree = withEntry(tree, keyOf(at), at).root
  for (let at = 0; at < 10_000; at++) if (at % 25 !== 0) tree = withoutKey(tree, keyOf(at))
  expect([...leavesOf(tree)].length).toBeLessThan(400 / 4)
})

it("sets many entries of a tenant as it sets each, whether or not they are in order", async () => {
  const run = fc.record({ tenant: fc.constantFrom("a", "b", "c"), count: fc.nat(2500), gap: fc.constantFrom(0, 0, 5, -1, -40) })
  await fc.assert(
    fc.property(fc.array(run, { maxLength: 8 }), fc.boolean(), (runs, isReversed) => {
      let [table, model, next] = [Table.perTenant<number>(), Table.perTenant<number>(), 100_000]
      for (const { count, gap, tenant } of runs) {
        next += gap
        const keys = Array.from({ length: count }, () => `${tenant}/${next++}`)
        if (isReversed && tenant === "c") keys.reverse()
        const [before, entriesBefore] = [table, [...table].join()]
        table = table.setOfTenant(keys, [...keys.keys()])
        for (const [at, key] of keys.entries()) model = model.set(key, at)
        expect([...before].join()).toBe(entriesBefore)
        const deleted = keys.filter((_, at) => at % 7 === 3)
        for (const key of deleted) [table, model] = [table.delete(key), model.delete(key)]
      }
      expect([...table].join()).toBe([...model].join())
      expect([...model].filter(([key, value]) => table.get(key) !== value)).toEqual([])
      const sizesOf = (one: Table<number>) => [one.size, one.sizeOf("a"), one.sizeOf("b"), one.sizeOf("c")]
      expect(sizesOf(table)).toEqual(sizesOf(model))
    }),
    { seed: 69, numRuns: 30 }
  )
})

it("keeps its leaves full and at one depth when entries are added at its end", () => {
  const keys = Array.from({ length: 64_000 }, (_, at) => String(100_000 + at))
  const tree = withLastEntries(withLastEntries(emptyTree, keys.slice(0, 32), keys), keys.slice(32), keys.slice(32))
  const depthsOf = (node: TreeNode): ReadonlyArray<number> => {
    expect(node.keys.length).toBeLessThanOrEqual(32)
    return node.isLeaf ? [0] : node.items.flatMap((child) => depthsOf(child as TreeNode)).map((depth) => depth + 1)
  }
  expect(depthsOf(tree)).toEqual(new Array(2000).fill(3))
  expect(keys.filter((key) => valueIn(tree, key) !== key)).toEqual([])
})
