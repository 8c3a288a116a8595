/**
 * Reads without a retriable error, in a group whose proofs of ownership fail.
 */
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { stepDownMsMax, waitingReadsMax } from "../src/ownership/WaitingReads.js"
import { type Confirmed, soleOwnership, untilConfirmed } from "../src/ownership/Ownership.js"

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout"] }))
afterEach(() => void vi.useRealTimers())

const refusal = definiteError({ reason: "not-owner", message: "no majority" })
const time = { after: (delayMs: number, task: () => void) => setTimeout(task, delayMs) }

const make = (isLongCutOff = false) => {
  const proofs: Array<Confirmed> = []
  const answers: Array<string> = []
  const confirm = (done: Confirmed) => void proofs.push(done)
  const whenOwned = untilConfirmed({ ...soleOwnership, confirm, isLongCutOff: () => isLongCutOff }, time)
  const read = (name: string) => whenOwned(() => answers.push(name))
  const failFor = (ms: number) => {
    for (let passed = 0; passed < ms; passed += 250) {
      expect(proofs).toHaveLength(1)
      proofs.shift()?.(refusal)
      vi.advanceTimersByTime(250)
    }
  }
  return { answers, failFor, proofs, read }
}

it("a read is not answered by a proof that began before it", () => {
  const { answers, proofs, read } = make()
  read("a")
  read("b")
  proofs.shift()?.(undefined)
  expect(answers).toEqual(["a"])
  proofs.shift()?.(undefined)
  vi.advanceTimersByTime(250)
  expect([answers, proofs, vi.getTimerCount()]).toEqual([["a", "b"], [], 0])
})

it("reads share one loop, stop waiting after the time for a step-down, and wait again after the outage", () => {
  const { answers, failFor, proofs, read } = make()
  read("a")
  read("b")
  failFor(stepDownMsMax - 250)
  expect(answers).toEqual([])
  failFor(250)
  read("c")
  expect(answers).toEqual(["a", "b", "c"])
  proofs.shift()?.(undefined)
  read("d")
  expect([answers.length, proofs.length]).toEqual([3, 1])
})

it("the first read of a long outage waits for only one proof", () => {
  const { answers, proofs, read } = make(true)
  read("a")
  expect(answers).toEqual([])
  proofs.shift()?.(refusal)
  read("b")
  expect(answers).toEqual(["a", "b"])
})

it("a read beyond the limit does not wait", () => {
  const { answers, read } = make()
  for (let count = 0; count < waitingReadsMax; count++) read("waits")
  read("beyond")
  expect(answers).toEqual(["beyond"])
})
