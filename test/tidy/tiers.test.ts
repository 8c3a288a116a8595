/**
 * The lists that divide the suites between `npm test`, `.ci/run` and `npm run test:full`.
 */
import { expect, it } from "vitest"
import { essential, extended, isQuickSuite, longest, safety } from "../support/Full.js"
import { paths } from "./Tree.js"

const suites = paths.filter((path) => path.endsWith(".test.ts"))

it("name only suites that exist", () => {
  const isKnown = (entry: string) =>
    entry.endsWith("/") ? suites.some((path) => path.startsWith(entry)) : suites.includes(entry)
  expect([...essential, ...extended, ...safety, ...longest].filter((entry) => !isKnown(entry))).toEqual([])
})

it("leave the essential suites in npm test", () => {
  expect(essential.filter((path) => !isQuickSuite(path))).toEqual([])
})
