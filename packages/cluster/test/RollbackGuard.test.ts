import { NodeTransport, type NodeTransportService, NodeUnreachable } from "@effectmq/network/nodes/NodeTransport"
import { generationsChannel } from "@effectmq/schemas/rpc/Generations"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { RollbackGuard } from "../src/rollback/RollbackGuard.js"

const target = { nodeId: 2, address: "node-2:1" }

const both = [generationsChannel, "data/1"]

interface Peer {
  /** The channels that node 2 accepts. */
  readonly accepted: ReadonlyArray<string>
  /** The channels that it accepts after the first dial, if they differ. */
  readonly later?: ReadonlyArray<string>
  /** It is a new process, and its predecessor has not closed its links. They end when something is sent on them. */
  readonly isRestored?: boolean
  readonly isRolledBack?: boolean
}

/** Connects to node 2 once in each of its states. Returns the channels that were dialled each time, and whether the caller got a link. */
const connectWhile = (...states: ReadonlyArray<Peer>) => {
  let peer: Peer = { accepted: [] }
  let incarnation = 0
  const dialled: Array<string> = []
  const base: NodeTransportService = {
    nodeId: 1,
    host: "",
    port: 0,
    accept: () => Effect.void,
    connect: (_, channel, acceptor) =>
      Effect.suspend(() => {
        const accepted = dialled.push(channel) > 1 ? (peer.later ?? peer.accepted) : peer.accepted
        if (!accepted.includes(channel))
          return Effect.fail(new NodeUnreachable({ target, message: "unknown channel", lacksChannel: true }))
        const ownIncarnation = incarnation
        let lastPing = -1
        const send = (frame: Uint8Array) =>
          queueMicrotask(() => {
            const { ping } = JSON.parse(String(frame))
            if (ping <= lastPing) return
            lastPing = ping
            if (ownIncarnation !== incarnation) handler.onClose("reset")
            else handler.onFrame(Buffer.from(JSON.stringify({ pong: ping, isRolledBack: peer.isRolledBack })))
          })
        const link = { peerNodeId: 2, peerAddress: target.address, saturated: false, send, close: () => {} }
        const handler = acceptor(link)
        return Effect.succeed(link)
      })
  }
  const { layerTransport } = new RollbackGuard({ path: undefined, waitsFor: () => {} })
  return Effect.forEach(states, (state) =>
    Effect.gen(function* () {
      peer = state
      if (state.isRestored === true) incarnation++
      let isLinked = false
      const acceptor = () => {
        isLinked = true
        return { onFrame: () => {}, onClose: () => {} }
      }
      yield* Effect.ignore((yield* NodeTransport).connect(target, "data/1", acceptor))
      return { dialled: dialled.splice(0), isLinked }
    })
  ).pipe(Effect.provide(Layer.provide(layerTransport, [Layer.succeed(NodeTransport, base), NodeDisk.layer])), Effect.runPromise)
}

const dialledWhile = async (...states: ReadonlyArray<ReadonlyArray<string>>) =>
  (await connectWhile(...states.map((accepted) => ({ accepted })))).map(({ dialled }) => dialled)

it("gives no link to a node that was rolled back while the links of its earlier process still seem open", async () => {
  const rolledBack = { accepted: both, isRolledBack: true }
  const attempts = await connectWhile({ accepted: both }, { accepted: both }, { ...rolledBack, isRestored: true }, rolledBack)
  expect(attempts.map(({ isLinked }) => isLinked)).toEqual([true, true, false, false])
})

it("does not take a rolled-back node that is just starting for one of an older release", async () => {
  const [attempt] = await connectWhile({ accepted: [], later: both, isRolledBack: true })
  expect(attempt).toEqual({ dialled: [...both, generationsChannel], isLinked: false })
})

it("compares generations with a node that accepted no channel while it was starting or stopping", async () => {
  const [, later] = await dialledWhile([], [generationsChannel, "data/1"])
  expect(later).toEqual([generationsChannel, "data/1"])
})

it("asks a node of an older release only for its first link, and again after its upgrade", async () => {
  const [, again, , upgraded] = await dialledWhile(["data/1"], ["data/1"], [], [generationsChannel, "data/1"])
  expect(again).toEqual(["data/1"])
  expect(upgraded).toEqual([generationsChannel, "data/1"])
})
