import * as fc from "fast-check"
import { expect, it } from "vitest"
import { Frame } from "../src/core/Frame.js"
import { searchText } from "../src/core/functions/searchText.js"
import { textFunctions } from "../src/core/functions/texts.js"
import { Budget } from "../src/core/Values.js"

const call = (name: string, ...values: ReadonlyArray<unknown>) =>
  textFunctions[name].call(values, new Frame(undefined as never, undefined as never))

it("finds what the engine's own search finds", async () => {
  const letters = (maxLength: number) => fc.string({ unit: fc.constantFrom("a", "b"), minLength: 1, maxLength })
  const property = fc.property(letters(40), letters(5), (text, wanted) => {
    const starts = (where: "all" | "leading" | "trailing") => searchText(text, wanted, where, new Budget())
    expect(starts("all")).toEqual([...text.matchAll(new RegExp(wanted, "g"))].map(({ index }) => index))
    expect([starts("leading")[0] ?? -1, starts("trailing")[0] ?? -1]).toEqual([text.indexOf(wanted), text.lastIndexOf(wanted)])
  })
  await fc.assert(property, { seed: 1, numRuns: 500 })
})

/** With the engine's own search, each of these takes minutes. */
it.each(["all", "leading", "trailing"])("replaces %s matches of a long text that nearly matches everywhere", (where) => {
  const run = "a".repeat(1_000_000)
  const wanted = `${run.slice(0, 200_000)}b${run.slice(0, 200_000)}`
  expect(call("replace", `${run}b${run}`, wanted, "-", where) === `${run.slice(200_000)}-${run.slice(200_000)}`).toBe(true)
})

it("charges for a replacement that is long and inserts nothing", () => {
  expect(() => call("regex_replace", "a".repeat(1000), "a()", "\\1".repeat(100_000))).toThrow()
})
