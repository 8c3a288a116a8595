/**
 * A client of a mirror uses a queue that its shard group has not opened yet. Only the home can have it opened.
 */
import type { NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { QueueLink } from "@effectmq/queues/links/client/QueueLink"
import { QueueServer } from "@effectmq/queues/links/server/QueueServer"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { expect, it, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import type { GroupQueues } from "../src/cluster/GroupQueues.js"
import { HomeHost } from "../src/cluster/HomeHost.js"
import { MirrorHost } from "../src/cluster/MirrorHost.js"
import { MirrorSession } from "../src/cluster/MirrorSession.js"
import type { PlacingPorts } from "../src/cluster/PlacingHost.js"
import { linkTo } from "./linkTo.js"
import { messageOf, QueueWorld } from "./QueueWorld.js"
import { hostPorts } from "./hostPorts.js"

/** The home is group 1, the mirror group 2, and group 3 has the queues. It opens only the last one, so the home's backlog never gets there. */
const start = async () => {
  const world = new QueueWorld()
  const { time, turns } = world
  const server = new QueueServer({
    time,
    open: (_, { name }, __, done) => (name === "q1099" ? done(world.queue()) : undefined),
    prepare: () => {},
    remove: () => {}
  })
  const groupOf = (groupId: number) => {
    const link = new QueueLink({
      turns,
      pressure: new WritePressure(),
      hello: { name: 3, epoch: 1 },
      connect: (accept) => {
        const served: NodeLinkHandler = server.accept(linkTo(groupId, () => user))
        const user: NodeLinkHandler = accept(linkTo(3, () => served))
      }
    })
    return { groupId, epoch: 1, time, link: () => link, streamFacts: () => ({}) } as unknown as GroupQueues
  }
  const ports = hostPorts()
  const home = new HomeHost("/", ports, "default", {} as PlacingPorts, groupOf(1))
  home.isRestoring = true
  for (let at = 0; at < 1100; at++) {
    const placement = { group: 3, id: `id${at}` }
    const queue = { name: `q${at}`, durable: true, autoDelete: false, arguments: emptyTable, placement }
    home.apply({ change: "put", definition: { kind: "queue", queue } })
  }
  home.restored()
  const session: MirrorSession = new MirrorSession(
    linkTo(2, () => wire),
    { time, open: (_, done) => done(home), isHome: () => true, reply: () => {} }
  )
  const ready = vi.fn()
  const mirrorPorts = {
    links: groupOf(2),
    isLimited: () => false,
    disconnected: () => {},
    pressure: new WritePressure(),
    ready,
    ended: () => {},
    reply: () => {}
  }
  const mirror = new MirrorHost("/", ports, "default", mirrorPorts)
  const wire: ReturnType<MirrorHost["connected"]> = mirror.connected(linkTo(1, () => session.wire))
  await vi.waitUntil(() => ready.mock.calls.length > 0, { interval: 1, timeout: 10_000 })
  const publish = async () => {
    mirror.queueNamed("q1099", undefined).queue.publish(messageOf(1), world, 7)
    while (world.accepted.length + world.refused.length === 0) {
      await new Promise(setImmediate)
      time.endTick()
      time.advance(100)
    }
    return world.accepted.length > 0
  }
  return { publish }
}

it("has the home attach a queue ahead of its backlog when a client of a mirror uses it", async () => {
  const { publish } = await start()
  expect(await publish()).toBe(true)
})

it("gives a new mirror nothing if the virtual host has moved while the mirror waited", () => {
  const world = new QueueWorld()
  const ports = hostPorts()
  const home = new HomeHost("/", ports, "default", {} as PlacingPorts, {} as GroupQueues)
  const link = { peerNodeId: 2, peerAddress: "", saturated: false, send: vi.fn(), close: vi.fn() }
  const session = new MirrorSession(link, {
    time: world.time,
    open: (_, done) => done(home),
    isHome: () => false,
    reply: () => {}
  })
  session.control({ is: "hello", tenant: "default", knowsBehind: true, mirrorId: "mirror" }, undefined)
  expect([link.close.mock.calls, link.send.mock.calls, home.mirrorsByEndpoint.size]).toEqual([
    [["the virtual host has moved"]],
    [],
    0
  ])
})
