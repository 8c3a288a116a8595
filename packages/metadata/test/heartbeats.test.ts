/** Signs of life: whom the leader counts as heard of, and what a node makes of the answer. */
import type { RaftNodeService } from "@effectmq/raft/RaftNode"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { afterEach, expect, it, vi } from "vitest"
import type { ClusterPeersService } from "../src/ClusterPeers.js"
import { hashToHex } from "../src/core/log/EntryChain.js"
import { emptyImage, type Image } from "../src/core/image/Image.js"
import { Replica } from "../src/core/log/Replica.js"
import { Table } from "../src/core/image/Table.js"
import { FailureDetector } from "../src/liveness/FailureDetector.js"
import { HeartbeatLease } from "../src/liveness/HeartbeatLease.js"
import { ImageView } from "../src/views/ImageView.js"
import type { Leaders } from "../src/membership/Leaders.js"
import * as Liveness from "../src/liveness/Liveness.js"
import * as MemberPeer from "../src/peers/MemberPeer.js"
import { NodeLiveness } from "../src/liveness/NodeLiveness.js"
import { idleHealth } from "./support/idleHealth.js"
import { memberOf, until } from "./support/MemoryCluster.js"

/** What a member answers to node 2, which it knows with store "s", and whether it counts it as heard of. */
const heard = async (storeId: string | undefined, leadsInTerm: number, release = version) => {
  const view = new ImageView()
  const nodesById = Table.empty<NodeState>()
    .set("1", { nodeId: 1, version } as unknown as NodeState)
    .set("2", { nodeId: 2, version: release, storeId: "s", fencedAtMs: undefined } as unknown as NodeState)
  const image: Image = { ...emptyImage, nodesById, version: 1 }
  view.show({ before: emptyImage, after: image, events: undefined })
  const nodeLiveness = new NodeLiveness()
  const membership = { voters: [1], outgoingVoters: [], learners: [], members: [memberOf(1)] }
  const raft = { status: () => ({ leaderId: 1, membership }), readBarrier: Effect.never, takeSnapshot: Effect.never }
  const machine = { replica: new Replica(), view, leadsInTerm }
  const peer = MemberPeer.make({
    raft: raft as unknown as RaftNodeService,
    machine,
    nodeLiveness,
    detector: new FailureDetector()
  } as unknown as MemberPeer.MemberPeerParts)
  const clockMs = 10_000_000
  const request = { nodeId: 2, index: 0, clockMs, ...(storeId === undefined ? {} : { storeId }) }
  const { registered } = await Effect.runPromise(peer.heartbeat(request))
  const isClockKnown = nodeLiveness.passedMs([2], performance.now()) !== undefined
  return { registered, isThere: nodeLiveness.isThere(2, performance.now(), 60_000), isClockKnown }
}

it("the leader counts a node as heard of where it comes with the store that it is known with", async () => {
  expect(await heard("s", 3)).toEqual({ registered: true, isThere: true, isClockKnown: true })
  expect(await heard("another", 3)).toEqual({ registered: false, isThere: false, isClockKnown: false })
  expect(await heard(undefined, 3)).toEqual({ registered: false, isThere: false, isClockKnown: false })
  expect(await heard("s", 0)).toEqual({ registered: true, isThere: false, isClockKnown: false })
})

it("the leader counts a node of a release that cannot join as silent", async () => {
  expect(await heard("s", 3, "0.9.0")).toMatchObject({ registered: true, isThere: false })
})

/** What node 3 finds where node 1, which it takes for the leader, answers so. */
const divergence = async (leaderId: number, hash: string | undefined) => {
  let beats = 0
  let problem: string | undefined
  const peers = {
    at: () => ({
      heartbeat: () =>
        Effect.sync(() => {
          beats++
          return { leaderId, registered: true, fenced: false, ...(hash === undefined ? {} : { hash }) }
        })
    })
  } as unknown as ClusterPeersService
  const leaders: Leaders = {
    now: () => ({ member: memberOf(1), term: 1 }),
    heard: () => undefined,
    silent: () => undefined,
    after: () => Effect.never
  }
  const diverged = (found: string) => {
    problem = found
  }
  const parts = { nodeId: 3, storeId: "s", replica: new Replica(), leaders, peers, health: idleHealth(), diverged }
  const beating = Effect.runFork(Liveness.heartbeats(parts, { ...Liveness.defaultOptions, heartbeatMs: 1 }))
  await until(() => beats >= 2)
  await Effect.runPromise(Fiber.interrupt(beating))
  return problem
}

it("a node finds that it has something else than the leader from the leader alone, and where both know the place", async () => {
  const other = "07".repeat(32)
  expect(await divergence(1, other)).toMatch(/is not what the leader, node 1, applied/)
  expect(await divergence(2, other)).toBeUndefined()
  expect(await divergence(1, undefined)).toBeUndefined()
  expect(await divergence(1, hashToHex(new Replica().point.hash))).toBeUndefined()
})

afterEach(() => void vi.useRealTimers())

it("the lease ends before the leader fences a silent node, and at once if the node is fenced or its leader is gone", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] })
  const { heartbeatMs, silentMsMax } = Liveness.defaultOptions
  const accepted = { leaderId: 1, registered: true, fenced: false }
  let answer: Effect.Effect<typeof accepted> = Effect.succeed(accepted)
  const peers = { at: () => ({ heartbeat: () => answer }) } as unknown as ClusterPeersService
  const leaders = { now: () => ({ member: memberOf(1), term: 1 }), silent: () => undefined } as unknown as Leaders
  const lease = new HeartbeatLease(silentMsMax)
  const parts = {
    nodeId: 3,
    storeId: undefined,
    replica: new Replica(),
    leaders,
    peers,
    lease,
    health: idleHealth(),
    diverged: () => undefined
  }
  const beating = Effect.runFork(Liveness.heartbeats(parts, Liveness.defaultOptions))
  const hasEndedAfter = async (next: typeof answer, durationMs: number) => {
    answer = next
    await vi.advanceTimersByTimeAsync(durationMs)
    return lease.hasEnded()
  }
  for (const [trouble, durationMs] of [
    [Effect.never, silentMsMax - heartbeatMs],
    [Effect.succeed({ ...accepted, fenced: true }), 2 * heartbeatMs],
    [Effect.succeed({ ...accepted, leaderId: 0 }), 2 * heartbeatMs]
  ] as const) {
    expect(await hasEndedAfter(Effect.succeed(accepted), 2 * silentMsMax)).toBe(false)
    expect(await hasEndedAfter(trouble, durationMs)).toBe(true)
  }
  await Effect.runPromise(Fiber.interrupt(beating))
})
