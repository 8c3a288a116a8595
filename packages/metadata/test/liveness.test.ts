/** Whom the leader fences and takes back, and when a node finds that the leader does not answer it. */
import { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { version } from "@effectmq/schemas/Version"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { type ClusterPeersService, type MetadataPeer, PeerUnavailable } from "../src/ClusterPeers.js"
import type { ControllerService } from "../src/Controller.js"
import { emptyImage } from "../src/core/image/Image.js"
import { Replica } from "../src/core/log/Replica.js"
import { Table } from "../src/core/image/Table.js"
import type { Leader, Leaders } from "../src/membership/Leaders.js"
import { FailureDetector } from "../src/liveness/FailureDetector.js"
import { type FencingParts, fencing } from "../src/fencing/fencing.js"
import * as Liveness from "../src/liveness/Liveness.js"
import { NodeLiveness } from "../src/liveness/NodeLiveness.js"
import { idleHealth } from "./support/idleHealth.js"
import { memberOf } from "./support/MemoryCluster.js"

const running: Array<Fiber.Fiber<unknown>> = []
beforeEach(() => void vi.useFakeTimers({ now: 0, toFake: ["setTimeout", "clearTimeout", "performance", "Date"] }))
afterEach(async () => {
  for (const fiber of running.splice(0)) await Effect.runPromise(Fiber.interrupt(fiber))
  vi.useRealTimers()
})

const passes = (ms: number) => vi.advanceTimersByTimeAsync(ms)
const options = { heartbeatMs: 1_000, silentMsMax: 6_000 }

/** Node 1, which leads itself and node 2 where the test says so. */
const leading = (term: number, isRefused?: FencingParts["isRefused"]) => {
  const submitted: Array<string> = []
  const nodeLiveness = new NodeLiveness()
  const node = { term, version, fencedAtMs: undefined as number | undefined, refuses: 0 }
  const states = () =>
    [1, 2].reduce(
      (table, nodeId) =>
        table.set(String(nodeId), {
          nodeId,
          version: nodeId === 2 ? node.version : version,
          rpcAddress: "there:1",
          fencedAtMs: nodeId === 2 ? node.fencedAtMs : undefined
        } as unknown as NodeState),
      Table.empty<NodeState>()
    )
  const replica = {
    get image() {
      return { ...emptyImage, nodesById: states() }
    }
  } as unknown as Replica
  const controller = {
    submit: ({ _tag, nodeId }: MetadataCommand & { readonly nodeId: number }) =>
      Effect.suspend((): Effect.Effect<void, MetadataUnavailable> => {
        submitted.push(`${_tag} ${nodeId}`)
        if (node.refuses-- > 0) return Effect.fail(new MetadataUnavailable({ reason: "overloaded", message: "full" }))
        node.fencedAtMs = _tag === "FenceNode" ? 1 : undefined
        return Effect.void
      })
  } as unknown as ControllerService
  const leadership = () => (node.term === 0 ? undefined : { term: node.term, memberIds: [], submit: controller.submit })
  const raft = { status: vi.fn().mockReturnValue({ leaderId: 0 }), transferLeadership: vi.fn() }
  const detector = new FailureDetector()
  const parts = { nodeId: 1, controller: { ...controller, leadership }, raft, replica, nodeLiveness, detector, isRefused }
  running.push(Effect.runFork(fencing(parts, options)))
  const beats = async (count: number) => {
    for (let beat = 0; beat < count; beat++) {
      nodeLiveness.heard(2, performance.now())
      await passes(options.heartbeatMs)
    }
  }
  return { beats, node, submitted }
}

describe("the leader", () => {
  it("fences a node that is silent for too long, once, and takes it back when it is heard of again", async () => {
    const { beats, submitted } = leading(3)
    await beats(10)
    expect(submitted).toEqual([])
    await passes(5_000)
    expect(submitted).toEqual([])
    await passes(10_000)
    expect(submitted).toEqual(["FenceNode 2"])
    await beats(5)
    expect(submitted).toEqual(["FenceNode 2", "UnfenceNode 2"])
  })

  it("fences a node at once whose port refuses connections, and not one that is only late", async () => {
    let isGone = false
    const { beats, submitted } = leading(3, () => Effect.succeed(isGone))
    await beats(2)
    await passes(4_000)
    expect(submitted).toEqual([])
    await beats(1)
    isGone = true
    await passes(3_000)
    expect(submitted).toEqual(["FenceNode 2"])
  })

  it("does not take back a fenced node of a release that cannot join", async () => {
    const { beats, node, submitted } = leading(1)
    Object.assign(node, { version: "0.9.0", fencedAtMs: 1 })
    await beats(5)
    expect(submitted).toEqual([])
    node.version = version
    await beats(2)
    expect(submitted).toEqual(["UnfenceNode 2"])
  })

  it("waits longer for a node that stalls again and again, and no longer once that node is calm", async () => {
    const { beats, submitted } = leading(3)
    const fences = () => submitted.filter((command) => command === "FenceNode 2").length
    await beats(10)
    for (let stall = 0; stall < 8; stall++) {
      await passes(15_000)
      await beats(3)
    }
    // The timeout was 6, 6, 12 and then 24 s.
    expect(fences()).toBe(3)
    await beats(10)
    await passes(7_000)
    expect(fences()).toBe(4)
  })

  it("tells with the next look what it could not tell now", async () => {
    const { node, submitted } = leading(3)
    node.refuses = 1
    await passes(10_000)
    expect(submitted).toEqual(["FenceNode 2", "FenceNode 2"])
  })

  it("alone fences, and gives everybody the whole time when it begins to lead", async () => {
    const { node, submitted } = leading(0)
    await passes(20_000)
    expect(submitted).toEqual([])
    node.term = 4
    await passes(6_000)
    expect(submitted).toEqual([])
    await passes(3_000)
    expect(submitted).toEqual(["FenceNode 2"])
  })
})

/** Of node 3, and for how many signs of life it took the leader for silent. */
const beating = async (leader: Leader | undefined, answer: ReturnType<MetadataPeer["heartbeat"]>) => {
  const seen = { beats: 0, silent: 0 }
  const peers = {
    at: () => ({
      heartbeat: () =>
        Effect.suspend(() => {
          seen.beats++
          return answer
        })
    })
  } as unknown as ClusterPeersService
  const leaders: Leaders = {
    now: () => leader,
    heard: () => undefined,
    silent: () => void seen.silent++,
    after: () => Effect.never
  }
  const parts = {
    nodeId: 3,
    storeId: "s",
    replica: new Replica(),
    leaders,
    peers,
    health: idleHealth(),
    diverged: () => undefined
  }
  // Heartbeats are sent at multiples of their period.
  vi.setSystemTime(0)
  running.push(Effect.runFork(Liveness.heartbeats(parts, options)))
  await passes(4_500)
  return seen
}

describe("a node", () => {
  const leader = { member: memberOf(1), term: 2 }
  const answered = Effect.succeed({ leaderId: 1, registered: true, fenced: false })

  it("tells the leader that it is there with every beat, but not itself, and nobody where none leads", async () => {
    expect(await beating(leader, answered)).toEqual({ beats: 4, silent: 0 })
    expect(await beating({ member: memberOf(3), term: 2 }, answered)).toEqual({ beats: 0, silent: 0 })
    expect(await beating(undefined, answered)).toEqual({ beats: 0, silent: 0 })
  })

  it("takes the leader for silent that cannot be reached, or does not answer within a beat", async () => {
    const unreachable = new PeerUnavailable({ reason: "unreachable", message: "gone" })
    expect(await beating(leader, Effect.fail(unreachable))).toEqual({ beats: 4, silent: 4 })
    expect(await beating(leader, Effect.never)).toEqual({ beats: 2, silent: 2 })
  })
})
