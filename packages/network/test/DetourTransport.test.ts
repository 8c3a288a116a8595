/**
 * Links between two nodes that reach each other only through a third node.
 */
import * as Latch from "effect/Latch"
import { describe, expect, it } from "@effect/vitest"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { detourChannel } from "@effectmq/schemas/rpc/Detour"
import { streamWindowBytes } from "@effectmq/schemas/rpc/StreamFrames"
import { SimulatedNetwork } from "@effectmq/testing/network/SimulatedNetwork"
import { SimulatedNodes } from "@effectmq/testing/network/SimulatedNodeTransport"
import type { VirtualProcess } from "@effectmq/testing/world/VirtualProcess"
import { VirtualWorld } from "@effectmq/testing/world/VirtualWorld"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as DetourTransport from "../src/nodes/detour/DetourTransport.js"
import { MemoryNodes } from "../src/nodes/MemoryNodeTransport.js"
import { type NodeLink, type NodeLinkHandler, NodeTransport, nodeFrameBytesMax } from "../src/nodes/NodeTransport.js"
import { until } from "./support/until.js"

const channel = "test/1"
const targetOf = (nodeId: number) => ({ nodeId, address: `node-${nodeId}:1` })

const detoured = (base: Layer.Layer<NodeTransport>, tickMs?: number) =>
  DetourTransport.layer({
    addressOf: (nodeId) => (nodeId <= 4 ? targetOf(nodeId).address : undefined),
    candidates: () => [1, 2, 3, 4].map(targetOf),
    mayEcho: () => true,
    tickMs
  }).pipe(Layer.provide([base, PrometheusMeters.layerMemory, Logger.layer([])]))

class Recorder implements NodeLinkHandler {
  readonly frames: Array<Buffer> = []
  drains = 0
  closedFor: string | undefined
  onFrame(frame: Uint8Array): void {
    this.frames.push(Buffer.from(frame))
  }
  onDrain(): void {
    this.drains++
  }
  onClose(reason: string): void {
    this.closedFor = reason
  }
}

describe("when connections are refused", () => {
  /** Node 1 has found its detour to node 2, through node 3. */
  const cutCluster = Effect.gen(function* () {
    const hub = new MemoryNodes()
    const start = (nodeId: number) => Effect.map(Layer.build(detoured(hub.layer(nodeId), 5)), Context.get(NodeTransport))
    const [one, two] = [yield* start(1), yield* start(2), yield* start(3)]
    const accepted: Array<{ readonly link: NodeLink; readonly recorder: Recorder }> = []
    yield* two.accept(channel, (link) => {
      const recorder = new Recorder()
      accepted.push({ link, recorder })
      return recorder
    })
    const open = Effect.suspend(() => {
      const recorder = new Recorder()
      return Effect.map(
        one.connect(targetOf(2), channel, () => recorder),
        (link) => ({ link, recorder })
      )
    }).pipe(
      Effect.tapError(() => Effect.sleep(2)),
      Effect.eventually
    )
    hub.cut(1, 2)
    const near = yield* open
    expect(one.detours?.()).toEqual([{ nodeId: 2, viaNodeId: 3 }])
    return { hub, one, start, open, near, far: accepted[0] as (typeof accepted)[number] }
  })

  it.live("a detour carries frames of every size both ways, and each side knows the other", () =>
    Effect.gen(function* () {
      const { far, near } = yield* cutCluster
      expect([near.link.peerNodeId, far.link.peerNodeId]).toEqual([2, 1])
      const frames = [Buffer.from("{"), Buffer.from([255, 1]), Buffer.alloc(nodeFrameBytesMax, 7), Buffer.from([0])]
      for (const [from, to] of [
        [near, far],
        [far, near]
      ] as const) {
        for (const frame of frames) from.link.send(frame)
        yield* until("all frames arrive", () => to.recorder.frames.length === frames.length)
        expect(to.recorder.frames.map((frame, at) => frame.equals(frames[at] as Buffer))).toEqual(frames.map(() => true))
      }
      far.link.close("done")
      yield* until("both sides hear of the end", () => near.recorder.closedFor !== undefined && far.recorder.closedFor === "done")
    })
  )

  it.live("a detour saturates within a window, and drains", () =>
    Effect.gen(function* () {
      const { far, near } = yield* cutCluster
      const frame = Buffer.alloc(1024 * 1024, 1)
      for (let sent = 0; sent < 40;) {
        for (; !near.link.saturated; sent++) near.link.send(frame)
        expect((sent - far.recorder.frames.length) * frame.length).toBeLessThanOrEqual(streamWindowBytes)
        const { drains } = near.recorder
        yield* until("the link drains", () => near.recorder.drains > drains)
      }
    })
  )

  it.live("a channel that the host does not accept fails, and the detour stays", () =>
    Effect.gen(function* () {
      const { one } = yield* cutCluster
      const error = yield* Effect.flip(one.connect(targetOf(2), "other/1", () => new Recorder()))
      expect(error.message).toBe("through node 3: the other node does not accept other/1, or not yet")
      expect(one.detours?.()).toHaveLength(1)
    })
  )

  it.live("another node takes over when the third node is cut off too, and the direct path when it heals", () =>
    Effect.gen(function* () {
      const { far, hub, near, one, open, start } = yield* cutCluster
      yield* start(4)
      hub.cut(3, 2)
      yield* until("both ends close", () => near.recorder.closedFor !== undefined && far.recorder.closedFor !== undefined)
      const second = yield* open
      expect(one.detours?.()).toEqual([{ nodeId: 2, viaNodeId: 4 }])
      hub.heal()
      yield* until("the detour ends", () => second.recorder.closedFor === "the direct path works again")
      expect([(yield* open).link.peerAddress, one.detours?.()]).toEqual(["node-2:1", []])
    })
  )

  it.live.each([
    "not JSON",
    '{"is":"forward","to":"2"}',
    '{"is":"accepted"}',
    ...[1, 3, 5].map((to) => JSON.stringify({ is: "forward", to, channel })),
    JSON.stringify({ is: "forward", to: 2, channel: "x".repeat(2000) })
  ])("a node forwards nothing for a request that is malformed or names no third node of its cluster: %#", (text) =>
    Effect.gen(function* () {
      const { one, start } = yield* cutCluster
      yield* (yield* start(5)).accept(channel, () => new Recorder())
      const recorder = new Recorder()
      ;(yield* one.connect(targetOf(3), detourChannel, () => recorder)).send(Buffer.from(text))
      yield* until("the link is closed", () => recorder.closedFor !== undefined)
      expect(recorder.frames).toEqual([])
    })
  )
})

describe("in simulated time", () => {
  type Trouble = (network: SimulatedNetwork, one: VirtualProcess, two: VirtualProcess, world: VirtualWorld) => void

  /** Node 1 sends to node 2, which echoes, for 20 s after the trouble. */
  const run = async (trouble: Trouble) => {
    const world = new VirtualWorld({ seed: 1 })
    const network = new SimulatedNetwork(world)
    const nodes = new SimulatedNodes(world, network)
    const seen = { gapMsMax: 0, echoedAtMs: 0, addresses: [] as Array<string> }
    const send = (link: NodeLink, done: () => void): NodeLinkHandler => {
      seen.addresses.push(link.peerAddress)
      const timer = setInterval(() => link.send(Buffer.from("x")), 100)
      return {
        onFrame: () => {
          seen.gapMsMax = Math.max(seen.gapMsMax, world.nowMs - seen.echoedAtMs)
          seen.echoedAtMs = world.nowMs
        },
        onClose: () => {
          clearInterval(timer)
          done()
        }
      }
    }
    const work = (nodeId: number) =>
      Effect.gen(function* () {
        const transport = yield* NodeTransport
        yield* transport.accept(channel, (link) => ({ onFrame: (frame) => link.send(frame), onClose: () => {} }))
        if (nodeId !== 1) return
        const closed = Latch.makeUnsafe()
        yield* closed.close.pipe(
          Effect.andThen(transport.connect(targetOf(2), channel, (link) => send(link, () => closed.openUnsafe()))),
          Effect.andThen(closed.await),
          Effect.ignore,
          Effect.andThen(Effect.sleep(100)),
          Effect.forever,
          Effect.interruptible,
          Effect.forkScoped
        )
      })
    const processes = [1, 2, 3].map((nodeId) => world.process(`node ${nodeId}`))
    await world.run(async () => {
      for (const nodeId of [3, 2, 1]) {
        const process = processes[nodeId - 1] as VirtualProcess
        const layer = Layer.provide(Layer.effectDiscard(work(nodeId)), detoured(nodes.layer(process, nodeId)))
        expect(Exit.isSuccess(await process.start(layer))).toBe(true)
      }
      await world.sleep(2000)
      trouble(network, processes[0] as VirtualProcess, processes[1] as VirtualProcess, world)
      await world.sleep(20_000)
    })
    expect(seen.echoedAtMs).toBeGreaterThan(21_000)
    return seen
  }

  it.each<readonly [string, Trouble]>([
    ["both directions", (network, one, two) => network.partition([one], [two])],
    ["the caller's direction", (network, one, two) => network.cut(one, two)],
    ["the host's direction", (network, one, two) => network.cut(two, one)]
  ])("a link is back within five seconds when packets are dropped in %s", async (_, trouble) => {
    const { addresses, gapMsMax } = await run(trouble)
    expect(addresses).toEqual(["node-2:1", "node 2 through node 3"])
    expect(gapMsMax).toBeLessThan(5000)
  })

  it("a node that is only paused keeps its direct links", async () => {
    const { addresses } = await run((_, __, two, world) => {
      two.pause()
      world.root.post(() => two.resume(), 4000)
    })
    expect(addresses).toEqual(["node-2:1"])
  })
})
