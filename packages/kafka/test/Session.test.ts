import type { Connection } from "@effectmq/network/connections/Connection"
import { expect, it } from "vitest"
import { Session } from "../src/sessions/Session.js"

it("reads nothing from a client while storage is behind, however often it is told", async () => {
  const calls: Array<string> = []
  const session = new Session({ pause: () => calls.push("pause"), resume: () => calls.push("resume") } as unknown as Connection)
  let looks = 0
  const caughtUp = new Promise<void>((resolve) => {
    const isBehind = () => {
      if (++looks < 3) return true
      queueMicrotask(resolve)
      return false
    }
    session.restWhile(isBehind)
    session.restWhile(isBehind)
  })
  expect(calls).toEqual(["pause"])
  await caughtUp
  expect([looks, calls]).toEqual([3, ["pause", "resume"]])
  session.restWhile(() => false)
  expect(calls).toEqual(["pause", "resume", "pause"])
})
