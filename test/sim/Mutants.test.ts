/**
 * The checkers are shown to work: every bug of mutants.mjs is found, by the seed that is known to find it or by a short search.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { chooseMutant } from "./allMutants.mjs"
import { bundleMutants, removeBundle } from "./bundle.mjs"
import { mutants } from "./mutants.mjs"
import type { SuiteName } from "./Suites.js"

type Suites = typeof import("./Suites.js")

/** Of a suite other than `cluster` where it says so. */
interface Mutant {
  readonly seed: number
  readonly suite?: SuiteName
}

const searchSeedsMax = 60
/** Most are found by their seed within seconds. A change of the product can change what a seed does: then there is a search. */
const timeout = 900_000

describe("a bug put in on purpose", () => {
  let bundle: string
  let simulations: Suites
  beforeAll(async () => {
    bundle = await bundleMutants()
    simulations = (await import(/* @vite-ignore */ bundle)) as Suites
  })
  afterAll(() => removeBundle(bundle))

  it("is one of at least fifteen", () => expect(Object.keys(mutants).length).toBeGreaterThanOrEqual(15))

  it("is not there until it is chosen", async () => {
    chooseMutant("")
    for (const suite of ["cluster", "metadata"] as const) expect((await simulations.runSeed(suite, 3)).faults).toEqual([])
  })

  for (const [name, { seed, suite }] of Object.entries<Mutant>(mutants)) {
    it(`is found: ${name}`, { timeout }, async () => {
      chooseMutant(name)
      const search = [seed, ...Array.from({ length: searchSeedsMax }, (_, index) => index + 1)]
      let found: number | undefined
      while (found === undefined && search.length > 0) {
        const next = search.shift() as number
        if ((await simulations.runSeed(suite ?? "cluster", next)).faults.length > 0) found = next
      }
      expect(found).toBeDefined()
      if (found !== seed) console.warn(`${name}: seed ${found} finds it; write that into mutants.mjs to save the search`)
    })
  }
})
