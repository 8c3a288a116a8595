/**
 * The limits on reading and writing the retained messages of a shard group.
 */
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import type { NodeStream } from "@effectmq/network/nodes/NodeStream"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { Barrier } from "../src/cluster/core/Barrier.js"
import { PeerCounters } from "../src/cluster/PeerGroup.js"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { ClusterRetained } from "../src/cluster/retained/ClusterRetained.js"
import { type CursorHost, MergedCursor } from "../src/cluster/retained/MergedCursor.js"
import { decodeFrame, encodeFrame } from "../src/cluster/retained/RetainedFrames.js"
import { RetainedHost } from "../src/cluster/retained/RetainedHost.js"
import { RetainedLayout } from "../src/cluster/retained/RetainedLayout.js"
import { RetainedPages } from "../src/cluster/retained/RetainedPages.js"
import { RetainedReaders } from "../src/cluster/retained/RetainedReaders.js"
import { WriteOrder } from "../src/cluster/retained/WriteOrder.js"
import { Message } from "../src/messages/Message.js"
import { Retained } from "../src/retained/Retained.js"

const messageOf = (topic: string, payload: Buffer) =>
  new Message(topic, payload, 0, payload.length, 0, true, undefined, 1, 0, "publisher", undefined)
const topicCount = 1500
/** 32 different filters that match all topics of the fleet. */
const wideFilters = Array.from({ length: 32 }, (_, bits) =>
  [...["a", "b", "c", "d", "e"].map((level, at) => ((bits >> at) & 1 ? "+" : level)), "#"].join("/")
)

const groupWithFleet = (resultBytesMax?: number) => {
  const time = new ManualTime()
  const limits = { messagesMax: 100_000, bytesMax: 100_000_000, payloadBytesMax: 100 }
  const retained = Effect.runSync(Retained.open(new ManualShard(), time, limits))
  const retain = (name: string | number, text = "first") =>
    retained.publish(messageOf(`a/b/c/d/e/${name}`, Buffer.from(text)), undefined)
  for (let index = 0; index < topicCount; index++) retain(index)
  const pages = new RetainedPages("start", time, resultBytesMax)
  const readers = new RetainedReaders()
  const host: CursorHost = {
    plan: 0,
    whenRouted: (_filter, done) => done(),
    groupsFor: () => [1],
    read: (_, request, done) => pages.read(retained, request, true, done),
    isSuperseded: () => false,
    isExpired: () => false,
    used: (cursor, bytes) => readers.used(cursor, bytes),
    released: (cursor) => readers.released(cursor)
  }
  const cursorOf = (filter: string) => new MergedCursor(host, "default", filter, 0, { mark: 0, atMs: 0 })
  /** The returned list grows as the topics arrive. */
  const readAll = (filter: string) => {
    const cursor = cursorOf(filter)
    const topics: Array<string> = []
    const goOn = () => {
      while (!cursor.done && !cursor.wait(goOn)) {
        const entry = cursor.next()
        if (entry !== undefined) topics.push(entry.message.topic)
      }
    }
    goOn()
    return topics
  }
  const tick = (count = 1) => {
    for (let left = count; left > 0; left--) {
      time.endTick()
      pages.tick()
      readers.tick()
    }
    time.endTick()
  }
  // Only a long search takes several steps through the topic tree at once.
  let longSearches = 0
  const find = retained.find.bind(retained)
  vi.spyOn(retained, "find").mockImplementation((filter) => {
    const cursor = find(filter)
    const next = cursor.next
    let isCounted = false
    cursor.next = (stepsMax) => {
      if (stepsMax > 1 && !isCounted) longSearches++
      isCounted = true
      return next(stepsMax)
    }
    return cursor
  })
  return { time, retained, pages, retain, cursorOf, readAll, tick, longSearches: () => longSearches }
}

it("readers of one filter share a search despite writes between them, and each gets the messages from before its read", () => {
  const { longSearches, readAll, retain, tick } = groupWithFleet()
  const found = Array.from({ length: 140 }, (_, index) => {
    retain(`new${index}`)
    return readAll("#")
  })
  tick(2)
  expect(longSearches()).toBe(2)
  expect(found.map((topics) => topics.length)).toEqual(found.map((_, index) => topicCount + index + 1))
  expect(new Set(found[139]).size).toBe(topicCount + 140)
})

it("two long searches run at a time, and a small read waits for none of them", () => {
  const { longSearches, readAll, tick } = groupWithFleet()
  const found = wideFilters.map(readAll)
  expect(longSearches()).toBe(2)
  expect(readAll("a/b/c/d/e/17/#")).toEqual(["a/b/c/d/e/17"])
  tick()
  expect(found.map((topics) => topics.length)).toEqual(wideFilters.map(() => topicCount))
})

it("readers whose results exceed the memory limit take turns, and need one search each", () => {
  const { longSearches, readAll, tick } = groupWithFleet(1)
  const found = wideFilters.map(readAll)
  tick()
  expect(found.map((topics) => topics.length)).toEqual(wideFilters.map(() => topicCount))
  expect(longSearches()).toBe(wideFilters.length)
})

it("a stalled reader holds its result only for a lease, SUBACK waits three seconds, and abandoned searches are cancelled", () => {
  const { cursorOf, longSearches, readAll, tick } = groupWithFleet(1)
  let woken = 0
  for (const filter of wideFilters) cursorOf(filter).wait(() => woken++)
  tick(14)
  expect([longSearches(), woken]).toEqual([2, 2])
  tick()
  expect([longSearches(), woken]).toEqual([2, 32])
  const found = readAll("#")
  tick(100)
  expect(found).toHaveLength(topicCount)
  expect(longSearches()).toBe(5)
})

it("a link postpones the reads whose searches have not finished", () => {
  const { pages, retained, time } = groupWithFleet()
  const sizes: Array<number> = []
  const stream = { saturated: false, send: (frame: Buffer) => sizes.push(decodeFrame(frame).batch.length) }
  const withStore = (_: string, use: (store: Retained) => void) => use(retained)
  const parts = { time, pages, order: new WriteOrder(time), layoutId: "", withStore }
  const reads = Array.from({ length: 140 }, (_, number) => [number, "default", "#", 0, ""] as const)
  const host = new RetainedHost(stream as unknown as NodeStream, parts, new Set())
  host.onFrame(encodeFrame({ is: "read", reads }))
  time.endTick()
  time.advance(200)
  expect(sizes).toHaveLength(140)
  expect(sizes.filter((size) => size === 0)).toHaveLength(12)
})

it("QoS 0 writes beyond the limit for an owner are counted, and logged once a minute", () => {
  const time = new ManualTime()
  const counters = new PeerCounters()
  const peers = { groupId: 1, start: "start", counters, barrier: new Barrier(), tenants: () => [], group: () => undefined }
  const warn = vi.fn()
  const cluster = new ClusterRetained(peers as unknown as PeerGroups, time, [], warn)
  cluster.follow(new RetainedLayout([{ groupId: 2, replicas: [1, 2, 3] }]), false)
  const owners = cluster.of({
    space: { tenant: "default", retained: { limits: { waitingBytesMax: 4 * 1024 * 1024 } } }
  } as TenantPeers)
  const payload = Buffer.alloc(1024 * 1024)
  for (let count = 0; count < 6; count++) {
    owners?.write(messageOf("large", payload), undefined)
    time.endTick()
  }
  const done = vi.fn()
  owners?.write(messageOf("told", payload), done)
  expect(done.mock.calls).toEqual([
    [expect.objectContaining({ reason: "full", message: expect.stringContaining("cluster.retained.waitingBytesMax") }), false]
  ])
  cluster.tick()
  owners?.write(messageOf("removed", Buffer.alloc(0)), undefined)
  expect(counters.dropped).toBe(3)
  for (let ticks = 1; ticks < 300; ticks++) cluster.tick()
  expect(warn.mock.calls).toEqual([[expect.stringContaining("not stored"), { count: 2, tenant: "default", topic: "large" }]])
  cluster.tick()
  expect(warn).toHaveBeenLastCalledWith(expect.any(String), { count: 1, tenant: "default", topic: "removed" })
})

it("the first page of a read waits for a proof of ownership, and later pages do not", () => {
  const { retained, time } = groupWithFleet()
  const proofs: Array<() => void> = []
  const pages = new RetainedPages("start", time, undefined, (callback) => void proofs.push(callback))
  const request = { tenant: "default", filter: "a/b/c/d/e/1", position: 0, version: "" }
  const versions: Array<string> = []
  pages.read(retained, request, false, ({ version }) => versions.push(version))
  expect(versions).toEqual([])
  proofs.shift()?.()
  pages.read(retained, { ...request, version: versions[0] }, false, ({ version }) => versions.push(version))
  expect([versions.length, proofs]).toEqual([2, []])
})
