import { systemTime } from "@effectmq/runtime/clock/Time"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import type { OffsetCommit } from "../src/groups/Group.js"
import { loadShare, type ShareHome, storeShare } from "../src/groups/shareStore.js"

const place = { tenant: "default", groupId: "g", topic: "t", topicId: 7, partition: 0, leaderEpoch: 0 }

it("a store that arrives after a later call of the same holder changes nothing", () => {
  let stored: OffsetCommit["committed"] | undefined
  const group = { modern: { type: "share" }, offsets: { get: () => stored, topics: () => new Map() } }
  const home = {
    topics: { latest: () => ({ topicId: 7, createdAtMs: 0 }) },
    groups: {
      has: () => true,
      group: () => group,
      hasRoomFor: () => true,
      whenWritten: (_: string, done: () => void) => done(),
      storeOffsets: (_: string, [commit]: ReadonlyArray<OffsetCommit>, done: () => void) => {
        stored = commit?.committed
        done()
      }
    }
  } as unknown as ShareHome
  const load = (token: string, sequence?: number) =>
    Effect.runSync(loadShare(home, { ...place, token, sequence, firstOffset: 0 }))
  const store = (token: string, end: number, sequence?: number) => [
    Effect.runSync(storeShare(home, { ...place, token, sequence, state: { end, runs: [] } })),
    stored?.offset
  ]
  load("a", 1)
  expect(store("a", 20, 3)).toEqual(["stored", 20])
  expect(store("a", 10, 2)).toEqual(["fenced", 20])
  load("b", 1)
  expect(store("b", 30, 2)).toEqual(["stored", 30])
  // The frozen form of the call allows a missing sequence.
  load("c")
  expect(store("c", 40)).toEqual(["stored", 40])
})

it("a call whose write does not end is answered when its time is over", async () => {
  const after = vi.spyOn(systemTime, "after").mockReturnValue(() => {})
  onTestFinished(() => after.mockRestore())
  const group = { modern: { type: "share" }, offsets: { get: () => undefined, topics: () => new Map() } }
  const home = {
    topics: { latest: () => ({ topicId: 7, createdAtMs: 0 }) },
    groups: { has: () => true, group: () => group, whenWritten: () => {} }
  } as unknown as ShareHome
  const loaded = Effect.runPromise(loadShare(home, { ...place, token: "a", firstOffset: 0 }))
  const [[, expire]] = after.mock.calls
  expire()
  expect(await loaded).toBe("unavailable")
})
