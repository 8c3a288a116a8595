import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Refusal } from "../src/core/Refusal.js"
import { waitForEnds } from "../src/remoting/EndWaits.js"

/** Pulls at offset 5 that wait for a second, and the calls that they make. */
const queue = () => {
  vi.useFakeTimers({ toFake: ["performance"] })
  onTestFinished(() => void vi.useRealTimers())
  const calls: Array<{ waitMs: number; isCancelled: boolean; answer(endOffset: number): void }> = []
  const owner = { epoch: 1 }
  const answers: Array<string> = []
  const broker = {
    budget: noBudget,
    consumers: { Read: Effect.succeed, epochOf: () => owner.epoch },
    run: (read: () => Effect.Effect<{ waitMs: number }>, done: (ends: object) => void) => {
      const call = {
        waitMs: Effect.runSync(read()).waitMs,
        isCancelled: false,
        answer: (endOffset: number) => done({ endOffset })
      }
      calls.push(call)
      return () => Object.assign(call, { isCancelled: true })
    }
  }
  const poll = { tenant: "t", topic: "a", topicId: 1, partition: 0, from: 5, waitMs: 1000 }
  const pull = (name: string) =>
    waitForEnds(broker as never, poll, (ends) => answers.push(`${name} ${ends instanceof Refusal || ends.endOffset}`))
  return { answers, calls, owner, pull }
}

it("answers all pulls at one offset from one call when a message arrives", () => {
  const { answers, calls, pull } = queue()
  for (const name of "abc") pull(name)
  calls[0].answer(6)
  expect([answers, calls.length]).toEqual([["a 6", "b 6", "c 6"], 1])
})

it("lets a later pull wait for the rest of its own time", () => {
  const { answers, calls, pull } = queue()
  pull("a")
  vi.advanceTimersByTime(400)
  pull("b")
  vi.advanceTimersByTime(600)
  calls[0].answer(5)
  expect([answers, calls[1].waitMs]).toEqual([["a 5"], 400])
  calls[1].answer(5)
  expect([answers, calls.length]).toEqual([["a 5", "b 5"], 2])
})

it("tells no pull from an older call that its offset is beyond the end", () => {
  const { answers, calls, pull } = queue()
  for (const name of "ab") pull(name)
  calls[0].answer(4)
  calls[1].answer(5)
  expect(answers).toEqual(["a 4", "b 5"])
})

it("lets no pull join a call to a former owner", () => {
  const { answers, calls, owner, pull } = queue()
  pull("a")
  owner.epoch++
  pull("b")
  calls[1].answer(6)
  expect(answers).toEqual(["b 6"])
})

it("cancels the call with its last pull", () => {
  const { answers, calls, pull } = queue()
  const cancels = [pull("a"), pull("b")]
  expect(cancels.map((cancel) => cancel() ?? calls[0].isCancelled)).toEqual([false, true])
  pull("c")
  calls[0].answer(6)
  calls[1].answer(7)
  expect(answers).toEqual(["c 7"])
})
