/**
 * The server's cluster with a small memory budget, which passes through all stages of relief.
 */
import { expect, it } from "vitest"
import { sized } from "../support/Full.js"
import { expectSeedsToPass } from "./runSimulation.js"

it("nothing is lost, the accounts stay within the budget, and they return to zero", {
  timeout: sized({ test: 900_000, full: 3_600_000 })
}, async () => {
  const { sum } = await expectSeedsToPass("memory", sized({ test: 2, full: 40 }))
  for (const name of ["checks of memory in use", "memory stage 1", "memory stage 2", "memory stage 4"])
    expect(sum(name), name).toBeGreaterThan(0)
})
