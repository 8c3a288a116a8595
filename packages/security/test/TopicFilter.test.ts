import { expect, it } from "vitest"
import { covers, isLevel } from "../src/TopicFilter.js"

it.each([
  ["a/+", "a/b", true],
  ["a/+", "a/+", true],
  ["a/#", "a", true],
  ["a/#", "a/+/c/#", true],
  ["a/+", "a/#", false],
  ["a/b", "a/+", false],
  ["a/#", "ab", false],
  ["#", "$SYS/x", false],
  ["$groups/#", "$groups/billing", true],
  ["a/#/c", "a/b", false],
  ["a/b#", "a/b#", false],
  ["", "", false]
])("a right to %s covers %s: %s", (granted, requested, isCovered) => {
  expect(covers(granted, requested)).toBe(isCovered)
})

it("a name is one level unless it could widen a filter", () => {
  expect(["lamp-1", "a$", "", "+", "#", "a/b", "$SYS", "a\0"].filter(isLevel)).toEqual(["lamp-1", "a$"])
})
