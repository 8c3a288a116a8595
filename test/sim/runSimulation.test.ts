/**
 * A simulation that ends without results fails its test at once, with the cause.
 */
import { expect, it } from "vitest"
import { runSimulation } from "./runSimulation.js"

it("rejects with the output of a run that wrote no results", async () => {
  await expect(runSimulation("--suite", "missing")).rejects.toThrow("there is no suite missing")
})
