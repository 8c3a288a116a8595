import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { GuardedLink } from "../src/links/GuardedLink.js"

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A node without a leader, whose image has version 5, has received two frames on an old link. */
const inDoubt = async (senderVersion: number | undefined) => {
  const received: Array<number | undefined> = []
  const state = { isInDoubt: true, ownVersion: 5 }
  const link = new GuardedLink(
    { peerNodeId: 2, peerAddress: "", saturated: false, send: () => {}, close: () => {} },
    { onFrame: ([byte]) => void received.push(byte), onClose: () => {} },
    {
      isInDoubt: () => state.isInDoubt,
      catchUp: async () => false,
      ownVersion: () => state.ownVersion,
      versionOf: async () => senderVersion,
      ended: () => {}
    }
  )
  const after = async (ms: number) => {
    await vi.advanceTimersByTimeAsync(ms)
    return [...received]
  }
  await after(1_000)
  for (const byte of [1, 2]) link.onFrame(Uint8Array.of(byte))
  return { after, link, state }
}

it("passes frames on in order once the node has the metadata of their sender", async () => {
  const { after, state } = await inDoubt(6)
  expect(await after(1_000)).toEqual([])
  state.ownVersion = 6
  expect(await after(200)).toEqual([1, 2])
})

it.each(["end", "onClose"] as const)("drops the frames that wait at %s", async (ending) => {
  const { after, link, state } = await inDoubt(6)
  link[ending]("fenced")
  state.isInDoubt = false
  link.onFrame(Uint8Array.of(3))
  expect(await after(10_000)).toEqual([])
})

it("trusts a sender with newer metadata that answers and leaves the link open, but not a silent one", async () => {
  expect(await (await inDoubt(6)).after(4_000)).toEqual([1, 2])
  expect(await (await inDoubt(undefined)).after(4_000)).toEqual([])
})
