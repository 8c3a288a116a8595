import { createHook } from "node:async_hooks"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import * as PasswordHash from "../src/PasswordHash.js"

const budget = new Budget()

it.each([
  [20, 1],
  [40, 2]
])("with %i MiB to spare, %i hashes of 16 MiB run at once", async (spareMib, expected) => {
  const running = new Set<number>()
  let runningMax = 0
  const hook = createHook({
    init: (id, type) => {
      if (type === "SCRYPTREQUEST") runningMax = Math.max(runningMax, running.add(id).size)
    },
    before: (id) => void running.delete(id)
  }).enable()
  budget.update({ spareBytes: spareMib * 1024 * 1024 })
  onTestFinished(() => {
    hook.disable()
    budget.update({ spareBytes: Number.POSITIVE_INFINITY })
  })
  const passwords = PasswordHash.make({ costLog2: 14 }, budget)
  await Effect.runPromise(passwords.withPolicy({ hashCost: 4 }).hash(Buffer.from("a cheap hash lowers no estimate")))
  await Effect.runPromise(PasswordHash.make({ costLog2: 15 }).hash(Buffer.from("another broker's hash raises none")))
  await Effect.runPromise(Effect.forEach(["a", "b", "c"], (text) => passwords.hash(Buffer.from(text)), { concurrency: 3 }))
  expect(runningMax).toBe(expected)
})
