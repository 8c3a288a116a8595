/**
 * Applications that use the simulator's Effect 4, and applications that bring their own Effect 3.
 */
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import * as Effect3 from "effect3/Effect"
import * as Random3 from "effect3/Random"
import { describe, expect, it, onTestFinished } from "vitest"
import type { Main } from "../src/Application.js"
import { failureOf } from "../src/application/failureOf.js"
import { simulateJob } from "./simulateJob.js"

const print = (drawn: number) => console.log(Date.now(), drawn)
const failAssertion = () => expect(1).toBe(2)

const expectRepeatable = async (main: Main | { readonly entry: string }) => {
  const first = await simulateJob(main)
  expect(first).toEqual({ isDone: true, violations: [], lines: [expect.stringMatching(/^3.0000 job: 1700000003000 0\.\d+$/)] })
  expect(await simulateJob(main)).toEqual(first)
}

describe("an application has simulated time and seeded randomness", () => {
  const program = Effect.map(Effect.race(Effect.delay(Random.next, "3 seconds"), Effect.never), print)

  it("as an Effect", () => expectRepeatable(program))

  it("as a function that runs an Effect", () => expectRepeatable(() => Effect.runPromise(program)))

  it("as a function that runs Effect 3 and seeds its Random", () => {
    const program3 = Effect3.map(Effect3.race(Effect3.delay(Random3.next, "3 seconds"), Effect3.never), print)
    return expectRepeatable(() => Effect3.runPromise(Effect3.withRandom(program3, Random3.make(Math.random()))))
  })

  it.each(["effect", "effect3"])("as an entry file that imports %s", (library) => {
    const folder = realpathSync(mkdtempSync(join(tmpdir(), "effectmq-effect-")))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const entry = join(folder, "main.mjs")
    writeFileSync(
      entry,
      `import * as Effect from "${import.meta.resolve(`${library}/Effect`)}"
      import * as Random from "${import.meta.resolve(`${library}/Random`)}"
      const drawn = await Effect.runPromise(Effect.race(Effect.delay(Random.next, "3 seconds"), Effect.never))
      console.log(Date.now(), drawn)`
    )
    return expectRepeatable({ entry })
  })
})

it.each<readonly [string, Main]>([
  ["Effect.try", Effect.try(failAssertion)],
  ["Effect.runPromise", () => Effect.runPromise(Effect.sync(failAssertion))],
  ["a defect of Effect 3", () => Effect3.runPromise(Effect3.sync(failAssertion))],
  [
    "a failure of Effect 3",
    () => Effect3.runPromise(Effect3.all([Effect3.never, Effect3.try(failAssertion)], { concurrency: 2 }))
  ]
])("a failed assertion in %s fails the run", async (_, main) => {
  expect((await simulateJob(main)).violations[0]).toMatch(/^an assertion failed in job: expected 1 to be 2/)
})

it("an Effect of Effect 3 is refused where it would be taken for a result", async () => {
  const { violations } = await simulateJob(() => Effect3.sync(failAssertion))
  expect(violations[0]).toContain('the process "job" returned an Effect of Effect 3')
  const goal: () => void = () => Effect3.succeed(false)
  expect(() => failureOf("goal", goal)).toThrow("is asynchronous")
})
