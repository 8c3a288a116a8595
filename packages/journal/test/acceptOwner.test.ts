import { encodeEntry } from "@effectmq/schemas/journal/JournalEntry"
import { streamMark, streamWindowBytes } from "@effectmq/schemas/rpc/StreamFrames"
import { expect, it, onTestFinished, vi } from "vitest"
import { acceptOwner } from "../src/replica/acceptOwner.js"
import type { Replica } from "../src/replica/Replica.js"
import type { ReplicaWriter } from "../src/replica/ReplicaOptions.js"

const options = { logEngine: {} }

it("a replica gives credit for an entry only once it has synced it", async () => {
  const sent: Array<Uint8Array> = []
  let writer: ReplicaWriter | undefined
  let appended = 0
  // Its disk syncs when the test says so.
  const replica = {
    synced: 0,
    isWhole: true,
    position: {},
    options,
    admit: async (one: ReplicaWriter) => void (writer = one),
    cutAfter: () => {},
    append: () => void appended++
  }
  const handler = acceptOwner(
    { replicaFor: async () => replica as unknown as Replica, canOwn: () => true, isPast: () => false },
    { peerNodeId: 1, peerAddress: "test", saturated: false, send: (frame) => void sent.push(frame), close: expect.fail }
  )
  const say = (message: object) => handler.onFrame(Buffer.from(JSON.stringify(message)))
  const credits = () => sent.filter((frame) => frame[0] === streamMark).length
  say({ is: "hello", groupId: 1, epoch: 1 })
  await vi.waitUntil(() => sent.length > 0, { timeout: 10_000 })
  say({ is: "follow", after: { epoch: 0, index: 0 } })
  handler.onFrame(encodeEntry(1, 1, [{ kind: "append", key: "k", payload: Buffer.alloc(streamWindowBytes / 4) }]))
  await vi.waitUntil(() => appended === 1, { timeout: 10_000 })
  expect(credits()).toBe(0)
  replica.synced = 1
  writer?.progressed()
  expect(credits()).toBe(1)
})

it("a replica announces its abilities for owners of 0.10.0, and reports in the compact form", async () => {
  const sent: Array<Uint8Array> = []
  const replica = { synced: 7, isWhole: true, position: {}, options, admit: async () => {}, cutAfter: () => {} }
  const handler = acceptOwner(
    { replicaFor: async () => replica as unknown as Replica, canOwn: () => true, isPast: () => false },
    { peerNodeId: 1, peerAddress: "test", saturated: false, send: (frame) => void sent.push(frame), close: expect.fail }
  )
  handler.onFrame(Buffer.from(JSON.stringify({ is: "hello", groupId: 1, epoch: 1 })))
  handler.onFrame(Buffer.from(JSON.stringify({ is: "follow", after: { epoch: 1, index: 7 } })))
  await vi.waitUntil(() => sent.length === 2, { timeout: 10_000 })
  expect(Buffer.from(sent[0]).toString()).toBe(
    '{"is":"position","position":{},"knowsCleaned":true,"repeatsCommits":true,"readsCompact":true,"answersPings":true,"takesShards":true}'
  )
  expect(sent[1]).toEqual(Buffer.from("030e06", "hex"))
})

it("a replica repeats the last commit to itself until its link ends", async () => {
  vi.useFakeTimers({ now: 0 })
  onTestFinished(() => void vi.useRealTimers())
  const commit = vi.fn()
  const replica = { position: {}, admit: async () => {}, leave: () => {}, commit }
  const handler = acceptOwner(
    { replicaFor: async () => replica as unknown as Replica, canOwn: () => true, isPast: () => false },
    { peerNodeId: 1, peerAddress: "test", saturated: false, send: () => {}, close: expect.fail }
  )
  const say = (message: object) => handler.onFrame(Buffer.from(JSON.stringify(message)))
  say({ is: "hello", groupId: 1, epoch: 1 })
  say({ is: "commit", index: 3, floor: 1 })
  say({ is: "commit", index: 5, floor: 2 })
  await vi.advanceTimersByTimeAsync(2500)
  expect(commit.mock.calls.map(([index, floor]) => `${index} ${floor}`)).toEqual(["3 1", "5 2", "5 2", "5 2"])
  handler.onClose("the test ends it")
  await vi.advanceTimersByTimeAsync(2500)
  expect(commit).toHaveBeenCalledTimes(4)
})

it.each([
  ['{"is":"hello","groupId":1,"epoch":"2"}', "the field epoch is missing or invalid"],
  ["null", "the value has the wrong type"],
  ['{"is":', "JSON"]
])("the message %s ends the link before it reaches a replica", (json, cause) => {
  const [close, replicaFor] = [vi.fn(), vi.fn()]
  const link = { peerNodeId: 1, peerAddress: "test", saturated: false, send: () => {}, close }
  acceptOwner({ replicaFor, canOwn: () => true, isPast: () => false }, link).onFrame(Buffer.from(json))
  expect([close.mock.calls, replicaFor.mock.calls]).toEqual([[[expect.stringContaining(cause)]], []])
})
