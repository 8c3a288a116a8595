/**
 * Many links on one connection.
 */
import type { NodeLink, NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import { expect, it } from "vitest"
import { SharedConnection } from "../src/links/SharedConnection.js"

/** The caller's carrier takes `room.frames` frames, and is then saturated. */
const connected = () => {
  const room = { frames: Number.POSITIVE_INFINITY }
  const events: Array<string> = []
  const carrier = (send: NodeLink["send"], isFull = () => false): NodeLink => ({
    peerNodeId: 1,
    peerAddress: "",
    send,
    get saturated() {
      return isFull()
    },
    close: () => {}
  })
  let accepted = 0
  const accept: NodeLinkAcceptor = () => {
    const name = ++accepted
    return {
      onFrame: (frame) => events.push(`${name} got ${frame.length} of ${frame[0]}`),
      onClose: (reason) => events.push(`${name} ended: ${reason}`)
    }
  }
  const host: SharedConnection = new SharedConnection(
    carrier((frame) => caller.onFrame(frame)),
    accept
  )
  const deliver = (frame: Uint8Array) => {
    room.frames--
    host.onFrame(frame)
  }
  const caller = new SharedConnection(carrier(deliver, () => room.frames <= 0))
  const open = () => {
    const made: Array<NodeLink> = []
    caller.open((link) => {
      made.push(link)
      return { onFrame: () => {}, onDrain: () => events.push("drained"), onClose: () => {} }
    })
    return made[0] as NodeLink
  }
  return { caller, events, host, open, room }
}

it("keeps the frames of many links apart, whatever their size and first byte", () => {
  const { events, host, open } = connected()
  const links = Array.from({ length: 200 }, open)
  links[199]?.send(Buffer.alloc(100_000, 4))
  links[0]?.send(Buffer.alloc(1, 3))
  links[199]?.close("done")
  expect(events).toEqual(["200 got 100000 of 4", "1 got 1 of 3", "200 ended: done"])
  host.onClose("broken")
  expect(events.filter((event) => event.endsWith("broken"))).toHaveLength(199)
})

it("lets a quiet link pass a bulk transfer, and ends a link after its last frame", () => {
  const { caller, events, open, room } = connected()
  const [bulk, quiet] = [open(), open()]
  room.frames = 0
  for (const byte of [1, 2]) bulk.send(Buffer.alloc(300_000, byte))
  quiet.send(Buffer.from([9]))
  quiet.close("done")
  expect([events, bulk.saturated, quiet.saturated]).toEqual([[], true, false])
  room.frames = 100
  caller.onDrain()
  expect(events).toEqual(["1 got 300000 of 1", "2 got 1 of 9", "2 ended: done", "1 got 300000 of 2", "drained"])
})
