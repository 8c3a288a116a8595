import type { NodeLinkAcceptor, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { encodeEntry } from "@effectmq/schemas/journal/JournalEntry"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { append, idOf, readAll, run, start } from "@effectmq/testing/engines/EngineHarness"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { acceptOwner } from "../src/replica/acceptOwner.js"
import { Follower } from "../src/owner/Follower.js"
import { isEntryLog, journalTopic } from "../src/replica/JournalStore.js"
import { Owner } from "../src/owner/Owner.js"
import { Replica } from "../src/replica/Replica.js"

const until = (condition: () => Promise<boolean> | boolean) => vi.waitUntil(condition, { timeout: 20_000 })

const noSpace = definiteError({ reason: "full", message: "no space" })
const isAppend = (name: string | symbol) => name === "append" || name === "appendStored"

/** A primary and a follower with one shard of three records of the same key. Their engines clean only when the test says so. */
const replicated = async (options: ShardOptions) => {
  const nodeOf = async () => {
    const { close, engine: memory } = await start(MemoryEngine.layer({ cleanIntervalMs: 3_600_000 }))
    const disk = { isFull: false, refusesEntries: false }
    const space = { roomBytes: () => Number.POSITIVE_INFINITY, isExhausted: () => disk.isFull, expectRemoval: () => {} }
    const guarded = (shard: Shard): Shard =>
      new Proxy(shard, {
        get: (_, name) => {
          const member = Reflect.get(shard, name)
          if (!isAppend(name) || !disk.refusesEntries) return typeof member === "function" ? member.bind(shard) : member
          return (...[, done]: Parameters<Shard["append"]>) => {
            setImmediate(() => done(noSpace, -1))
            return -1
          }
        }
      })
    const open: ShardEngineService["open"] = (id, wanted) =>
      Effect.map(memory.open(id, wanted), (shard) => (id.topic === journalTopic && isEntryLog(id) ? guarded(shard) : shard))
    const engine = { ...memory, open, space }
    const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn: () => {} })
    onTestFinished(() => replica.close().then(close))
    const shard = () => [...replica.shards.held.values()][0]?.shard as Shard
    return { disk, replica, shard, clean: () => run(engine.clean), count: async () => (await readAll(shard())).length }
  }
  const [primary, follower] = [await nodeOf(), await nodeOf()]
  const connect = async (_: number, accept: NodeLinkAcceptor) => {
    const linkTo = (peerNodeId: number, peer: () => NodeLinkHandler) => ({
      peerNodeId,
      peerAddress: "test",
      saturated: false,
      send: (frame: Uint8Array) => void setImmediate((copy: Buffer) => peer().onFrame(copy), Buffer.from(frame)),
      close: (reason: string) => void setImmediate(() => peer().onClose(reason))
    })
    const host = { replicaFor: async () => follower.replica, canOwn: () => true, isPast: () => false }
    const accepting: NodeLinkHandler = acceptOwner(
      host,
      linkTo(1, () => dialing)
    )
    const dialing: NodeLinkHandler = accept(linkTo(2, () => accepting))
  }
  const { replica } = primary
  await replica.found(1)
  const owner = new Owner({ nodeId: 1, groupId: 1, epoch: 2, replicas: [1], replica, connect, changed: () => {} })
  onTestFinished(() => owner.close())
  await until(() => owner.isOpen)
  owner.configure([[1, 2]], [])
  const shard = await run((owner.engines[0] as ShardEngineService).open(idOf("topic"), options))
  for (const value of ["a", "b", "c"]) await append(shard, [{ key: "key", value, timestampMs: Date.now() }])
  await until(() => follower.shard()?.committedOffset() === 3)
  return { connect, follower, owner, primary, shard }
}

it("a follower applies no retention of its own, and trims to the start of its primary", { timeout: 60_000 }, async () => {
  const { follower, primary } = await replicated({ durability: "fsync", cleanup: "delete", retentionMs: 3_600_000 })
  vi.useFakeTimers({ now: Date.now() + 86_400_000, toFake: ["Date"] })
  onTestFinished(() => void vi.useRealTimers())
  await follower.clean()
  expect(await follower.count()).toBe(3)
  await primary.clean()
  await until(() => follower.shard().startOffset() === 3)
})

it("a follower compacts only what its primary has compacted", { timeout: 60_000 }, async () => {
  const { follower, primary } = await replicated({ durability: "fsync", cleanup: "compact" })
  await follower.clean()
  expect(await follower.count()).toBe(3)
  await primary.clean()
  await until(async () => (await follower.clean().then(follower.count)) === 1)
})

it("a follower whose disk is too full for a copy trims to the start of its primary", { timeout: 60_000 }, async () => {
  const { follower, owner, primary, shard } = await replicated({ durability: "fsync", cleanup: "delete", retentionMs: 3_600_000 })
  follower.disk.isFull = true
  owner.configure([[1]], [])
  await append(shard, [{ key: undefined, value: "d".repeat(100_000), timestampMs: Date.now() }])
  await until(() => primary.replica.tail.base === primary.replica.tail.last)
  await run(primary.shard().trim(3))
  owner.configure([[1, 2]], [])
  await until(() => follower.shard().startOffset() === 3)
  follower.disk.isFull = false
  await until(async () => (await follower.count()) === 1)
})

it("a follower that cannot store a removal is copied, also by an owner that did not commit it", { timeout: 60_000 }, async () => {
  const { connect, follower, owner, primary } = await replicated({ durability: "fsync", cleanup: "delete" })
  const { replica } = primary
  owner.close()
  Object.assign(follower.disk, { isFull: true, refusesEntries: true })
  const [key = ""] = replica.shards.held.keys()
  const index = replica.tail.last + 1
  await replica.admit({ epoch: 3, progressed: () => {}, evicted: () => {} })
  replica.append(encodeEntry(index, 3, [{ kind: "remove", key, payload: Buffer.from("null") }]))
  replica.commit(index, 0)
  await until(() => replica.applied === index)

  vi.useFakeTimers({ toFake: ["performance"] })
  onTestFinished(() => void vi.useRealTimers())
  const ignored = { progressed: () => {}, answeredPing: () => {}, superseded: () => {}, damaged: () => {} }
  const link = new Follower(2, { groupId: 1, epoch: 4, replica, connect, opened: Promise.resolve(), ...ignored })
  onTestFinished(() => link.close())
  await until(() => {
    link.tick()
    vi.advanceTimersByTime(1000)
    return follower.replica.shards.held.size === 0
  })
})

it("a follower copies thousands of shards, and learns the start of each", { timeout: 60_000 }, async () => {
  const options: ShardOptions = { durability: "fsync", cleanup: "delete" }
  const { follower, owner, primary } = await replicated(options)
  owner.configure([[1]], [])
  const engine = owner.engines[0] as ShardEngineService
  await Promise.all(
    Array.from({ length: 2500 }, async (_, at) =>
      append(await run(engine.open(idOf(`t${at}`), options)), [{ key: "k", value: "v" }])
    )
  )
  await until(() => primary.replica.tail.base === primary.replica.tail.last)
  owner.configure([[1, 2]], [])
  const offsetsOf = ({ shards }: Replica) =>
    Array.from(shards.held, ([key, { shard }]) => `${key} ${shard?.startOffset()} ${shard?.committedOffset()}`).sort()
  const isEqual = () => offsetsOf(follower.replica).join() === offsetsOf(primary.replica).join()
  await until(isEqual)
  // As retention does it, without an entry.
  for (const { shard } of primary.replica.shards.held.values()) await run(shard?.trim(1) ?? Effect.die("the shard is not open"))
  await until(isEqual)
  expect(follower.replica.shards.held.size).toBe(2501)
})
