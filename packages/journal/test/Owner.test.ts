import type { NodeLinkAcceptor, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { decodeCommit } from "@effectmq/schemas/journal/CompactMessage"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { smallEntryBytes } from "../src/limits.js"
import { fromFailure, toFailure } from "../src/storageCalls.js"
import { Owner, type OwnerOptions } from "../src/owner/Owner.js"
import { Replica } from "../src/replica/Replica.js"

/** Runs the test with an open owner whose other two replicas never answer, unless `connect` reaches them. */
const withoutQuorum = (
  test: (owner: Owner, replica: Replica) => Promise<void>,
  connect: OwnerOptions["connect"] = () => new Promise(() => {})
) =>
  Effect.flatMap(ShardEngine, (engine) =>
    Effect.promise(async () => {
      const replica = new Replica({
        engines: [engine],
        logEngine: engine,
        volatileEngines: [],
        run: Effect.runPromise,
        warn: expect.fail
      })
      await replica.found(1)
      const owner = new Owner({ nodeId: 1, groupId: 1, epoch: 2, replicas: [1], replica, connect, changed: () => {} })
      await vi.waitUntil(() => owner.isOpen, { timeout: 10_000 })
      owner.configure([[1, 2, 3]], [])
      await test(owner, replica)
      owner.close()
      await replica.close()
    })
  ).pipe(Effect.provide(MemoryEngine.layer()), Effect.runPromise)

it("only the operations that have entered the log fail with an unknown outcome", () =>
  withoutQuorum(async (owner, replica) => {
    const submit = () => new Promise<StorageError | undefined>((resolve) => owner.submit(undefined, resolve))
    const { last } = replica.tail
    const sent = submit()
    await vi.waitUntil(() => replica.tail.last > last, { timeout: 10_000 })
    const gathered = submit()
    owner.close()
    const errors = await Promise.all([sent, gathered, submit()])
    expect(errors.map((error) => error?.reason)).toEqual(["not-owner", "not-owner", "not-owner"])
    expect(errors.map((error) => fromFailure(toFailure(error)).isOutcomeUnknown === true)).toEqual([true, false, false])
  }))

it("small operations share one entry while the previous entry is uncommitted, and large ones do not wait", () =>
  withoutQuorum(async (owner, replica) => {
    const { last } = replica.tail
    const submitInOwnTick = async (sizeBytes: number) => {
      const committed = new Promise((resolve) =>
        owner.submit({ kind: "append", key: "memory/default/absent/0", payload: Buffer.alloc(sizeBytes) }, resolve)
      )
      await new Promise(setImmediate)
      return { committed }
    }
    for (const sizeBytes of [10, 10, 10]) await submitInOwnTick(sizeBytes)
    expect(replica.tail.last).toBe(last + 1)
    await submitInOwnTick(smallEntryBytes)
    expect(replica.tail.last).toBe(last + 2)
    const { committed } = await submitInOwnTick(10)
    owner.configure([[1]], [])
    expect(await committed).toBeUndefined()
    expect(replica.tail.last).toBe(last + 3)
  }))

it("commits nothing until every pause is resumed, and knows which replicas have the committed entries", () =>
  withoutQuorum(async (owner, replica) => {
    owner.configure([[1]], [2])
    const { committed } = replica
    const [first, second] = [owner.pauseCommits(), owner.pauseCommits()]
    const barrier = owner.barrier()
    await vi.waitUntil(() => replica.synced > committed, { timeout: 10_000 })
    first.resume()
    expect(replica.committed).toBe(committed)
    expect([1, 2].map(second.hasCommitted)).toEqual([true, false])
    second.resume()
    expect(await barrier).toBe(true)
  }))

it("a read barrier passes only when a majority has answered a ping that was sent after it began", () => {
  const pings: Array<number> = []
  let handler: NodeLinkHandler
  const say = (message: object) => queueMicrotask(() => handler.onFrame(Buffer.from(JSON.stringify(message))))
  const send = (frame: Uint8Array) => {
    const text = Buffer.from(frame).toString()
    const { is, number } = JSON.parse(text.startsWith("{") ? text : "{}")
    const start = { epoch: 1, index: 0 }
    const position = { lineage: 1, isWhole: true, end: start, epochs: [start] }
    if (is === "hello") say({ is: "position", position })
    if (is === "follow") say({ is: "synced", index: 0, isWhole: true, canOwn: false })
    if (is === "ping") pings.push(number)
  }
  const connect: OwnerOptions["connect"] = async (nodeId, acceptor) => {
    if (nodeId !== 2) await new Promise(() => {})
    handler = acceptor({ peerNodeId: 2, peerAddress: "", send, saturated: false, close: () => {} })
  }
  return withoutQuorum(async (owner, replica) => {
    await vi.waitUntil(() => owner.progressOf(2).lagBytes !== undefined, { timeout: 10_000 })
    const { last } = replica.tail
    const [first, second] = [owner.readBarrier(), owner.readBarrier()]
    await vi.waitUntil(() => pings.length > 0, { timeout: 10_000, interval: 1 })
    say({ is: "pong", number: pings[0] })
    expect([await first, await second, pings, replica.tail.last]).toEqual([true, false, [1, 2], last])
    owner.configure([[1, 3, 4]], [2])
    expect(await owner.readBarrier()).toBe(false)
  }, connect)
})

it("tells a follower when the two of them are no majority, but not when a majority merely cannot write", async () => {
  const commits: Array<number> = []
  let handler: NodeLinkHandler
  const say = (message: object) => queueMicrotask(() => handler.onFrame(Buffer.from(JSON.stringify(message))))
  // Node 2 follows, but syncs no entry.
  const send = (frame: Uint8Array) => {
    const text = Buffer.from(frame).toString()
    const { is } = JSON.parse(text.startsWith("{") ? text : "{}")
    const start = { epoch: 1, index: 0 }
    if (is === "hello") say({ is: "position", position: { lineage: 1, isWhole: true, end: start, epochs: [start] } })
    if (is === "follow") say({ is: "synced", index: 0, isWhole: true, canOwn: false })
    const commit = decodeCommit(Buffer.from(frame))
    if (commit !== undefined) commits.push(commit.index)
  }
  const connect = async (nodeId: number, accept: NodeLinkAcceptor) => {
    if (nodeId !== 2) await new Promise(() => {})
    handler = accept({ peerNodeId: 2, peerAddress: "test", saturated: false, send, close: () => {} })
  }
  await withoutQuorum(async (owner) => {
    const nextCommit = async () => {
      const count = commits.length
      await vi.waitUntil(() => commits.length > count, { timeout: 10_000 })
      return commits[count]
    }
    await vi.waitUntil(() => owner.progressOf(2).lagBytes !== undefined, { timeout: 10_000 })
    await vi.waitUntil(() => commits.length > 0, { timeout: 10_000 })
    expect(commits.at(-1)).toBe(1)
    owner.configure([[1, 2, 3, 4, 5]], [])
    expect(await nextCommit()).toBe(-1)
  }, connect)
})

it("an operation that can wait shares the next entry, and gets its own if none follows", () =>
  withoutQuorum(async (owner, replica) => {
    owner.configure([[1]], [])
    const { last } = replica.tail
    const operation = { kind: "append", key: "memory/default/absent/0", payload: Buffer.alloc(10) } as const
    const submit = (canWait: boolean) => new Promise((resolve) => owner.submit(operation, resolve, canWait))
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
    onTestFinished(() => void vi.useRealTimers())
    const waiting = submit(true)
    await new Promise(setImmediate)
    expect(replica.tail.last).toBe(last)
    expect(await Promise.all([waiting, submit(false)])).toEqual([undefined, undefined])
    expect([replica.tail.last, vi.getTimerCount()]).toEqual([last + 1, 0])

    // A second waiting operation does not postpone the entry.
    const alone = [submit(true)]
    vi.advanceTimersByTime(9)
    alone.push(submit(true))
    vi.advanceTimersByTime(1)
    expect(replica.tail.last).toBe(last + 2)

    // This operation arrives while an entry is under way.
    const late = submit(true)
    await Promise.all(alone)
    vi.advanceTimersByTime(10)
    expect([await late, replica.tail.last]).toEqual([undefined, last + 3])
  }))
