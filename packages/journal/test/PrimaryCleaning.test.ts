import type { NodeLinkAcceptor, NodeLinkHandler } from "@effectmq/network/NodeTransport"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { append, idOf, readAll, run, start } from "@effectmq/testing/EngineHarness"
import { expect, it, onTestFinished, vi } from "vitest"
import { acceptOwner } from "../src/acceptOwner.js"
import { Owner } from "../src/Owner.js"
import { Replica } from "../src/Replica.js"

const until = (condition: () => Promise<boolean> | boolean) => vi.waitUntil(condition, { timeout: 20_000 })

/** A primary and a follower with one shard of three records of the same key. Their engines clean only when the test says so. */
const replicated = async (options: ShardOptions) => {
  const nodeOf = async () => {
    const { close, engine: memory } = await start(MemoryEngine.layer({ cleanIntervalMs: 3_600_000 }))
    const disk = { isFull: false }
    const space = { roomBytes: () => Number.POSITIVE_INFINITY, isExhausted: () => disk.isFull, expectRemoval: () => {} }
    const engine = { ...memory, space }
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
  return { follower, owner, primary, shard }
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
