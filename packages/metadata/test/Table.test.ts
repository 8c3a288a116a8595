import fc from "fast-check"
import { expect, it } from "vitest"
import { Table } from "../src/core/Table.js"
import { emptyTree, leavesOf, withEntry, withoutKey } from "../src/internal/SortedTree.js"

const keyOf = (number: number): string => (number === 0 ? "/" : `${"ab"[number % 2]}/${number}`)
const inOrder = (model: Map<string, number>) => [...model].sort(([left], [right]) => (left < right ? -1 : 1))

it("agrees with a sorted map after runs of changes, and leaves its earlier versions unchanged", () => {
  const run = fc.record({ isSet: fc.boolean(), from: fc.nat(3000), count: fc.nat(3000), stride: fc.constantFrom(1, 7, 2999) })
  fc.assert(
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
