import { expect, it } from "vitest"
import { Table } from "../src/core/Table.js"

it("sorts a large table in steps, into the same order as at once", () => {
  let table = Table.empty<number>().set("", 0)
  for (let at = 0; at < 10_000; at++) table = table.set(String((at * 7919) % 10_007), at)
  const steps = [...table.inOrderInSteps()]
  expect(steps.filter((entry) => entry === undefined)).toHaveLength(2)
  expect(steps.filter((entry) => entry !== undefined).join()).toBe(table.sorted().join())
  expect([...Table.empty().inOrderInSteps()]).toEqual([])
})
