/**
 * A mirror outlives its link and its home, and no change is confirmed that a routing mirror lacks.
 */
import { expect, it, vi } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import type { HostedQueue } from "../src/topology/Topology.js"
import type { VirtualHost } from "../src/hosts/VirtualHost.js"
import type { MirrorHost } from "../src/cluster/MirrorHost.js"
import { applyMsMax } from "../src/cluster/MirrorSeat.js"
import { proxyOf } from "../src/cluster/TopologyCopy.js"
import { bind, declareExchange, declareQueue, outcomeOf, start } from "./MirroredWorld.js"
import { plainConsume, TestConsumer } from "./QueueWorld.js"

const contentsOf = ({ topology }: VirtualHost) => [[...topology.queuesByName.keys()].sort(), topology.bindingCount]

it("gives a new home the transient objects of the nodes that are left", async () => {
  const { connect, moveHome, reconnect } = await start()
  const [mirror, crashed, client] = [await connect(), await connect(), {}]
  await declareExchange(crashed, "events")
  const own = await declareQueue(mirror, "own", client)
  await Promise.all([declareQueue(crashed, "shared"), declareQueue(crashed, "foreign", {})])
  for (const name of ["own", "shared", "foreign"]) await bind(mirror, "events", name)

  const home = await moveHome(mirror)
  const waiting = declareQueue(mirror, "later")
  await reconnect(mirror)
  await waiting
  for (const host of [home, mirror]) expect(contentsOf(host)).toEqual([["later", "own", "shared"], 2])
  expect(mirror.queueNamed("own", client)).toBe(own)
  expect(() => home.queueNamed("own", {})).toThrow("RESOURCE_LOCKED")
  expect((await reconnect(crashed)).isEnded).toBe(true)
  mirror.release(client)
  await vi.waitUntil(() => own.isDeleted)
})

it("does not bring back an object whose deletion one mirror has missed", async () => {
  const { connect, home, moveHome, reconnect } = await start()
  const [behind, current] = [await connect(), await connect()]
  const deleted = await declareQueue(home, "deleted")
  behind.disconnect("reset")
  home.deleteQueue(deleted, () => {})
  await vi.waitUntil(() => current.topology.queuesByName.size === 0)
  expect(contentsOf(await moveHome(behind, current))).toEqual([[], 0])
  expect(contentsOf(await reconnect(behind))).toEqual([[], 0])
})

it.each(["returns", "is fenced", "stays away"])("confirms a binding only when a disconnected mirror %s", async (fate) => {
  const { connect, home, nodesById, reconnect, time } = await start()
  const mirror = await connect()
  await Promise.all([declareQueue(home, "jobs"), declareQueue(mirror, "own", {})])
  mirror.disconnect("reset")
  const confirmed = vi.fn(() => mirror.topology.bindingCount)
  const bound = bind(home, "amq.direct", "jobs").then(confirmed)
  await new Promise(setImmediate)
  expect(confirmed).not.toHaveBeenCalled()
  if (fate === "returns") await reconnect(mirror)
  if (fate === "is fenced") nodesById.delete("1")
  for (let waitedMs = 0; waitedMs <= (fate === "stays away" ? applyMsMax : 0); waitedMs += 100) time.advance(100)
  expect([await bound, contentsOf(home)]).toEqual(fate === "returns" ? [1, [["jobs", "own"], 1]] : [0, [["jobs"], 1]])
})

it("ends an exclusive queue whose declaration is repeated after its connection has ended", async () => {
  const { connect, home, moveHome, reconnect } = await start()
  const [mirror, client] = [await connect(), {}]
  const declared = declareQueue(mirror, "own", client)
  mirror.release(client)
  home.closeMirrors()
  const next = await moveHome(mirror)
  await reconnect(mirror)
  const hosted = await declared
  await vi.waitUntil(() => hosted.isDeleted)
  expect(contentsOf(next)).toEqual([[], 0])
})

it("remembers that an auto-delete queue had a consumer on a node that has crashed", async () => {
  const { connect, moveHome } = await start()
  const [mirror, crashed] = [await connect(), await connect()]
  const definition = { name: "events", durable: false, autoDelete: true, arguments: emptyTable }
  const { queue } = await outcomeOf<HostedQueue>((done) => crashed.declareQueue(definition, undefined, {}, done))
  queue.consume(new TestConsumer(), plainConsume)
  await declareExchange(crashed, "later")
  expect(proxyOf((await moveHome(mirror)).queueNamed("events", {})).hadConsumer).toBe(true)
})

it("counts the connections of all nodes in one order, also after a move", async () => {
  const { connect, moveHome, reconnect } = await start()
  const [first, second] = [await connect(), await connect()]
  const admit = ({ clientCounts }: MirrorHost, user: string) =>
    new Promise((resolve) => clientCounts.connect(user, (totals) => resolve([totals?.connections, totals?.hostConnections])))
  expect(await Promise.all([admit(first, "ann"), admit(second, "ann")])).toEqual([
    [1, 1],
    [2, 2]
  ])
  await moveHome(first, second)
  const waiting = admit(await reconnect(first), "bob")
  await reconnect(second)
  expect(await waiting).toEqual([1, 3])
  second.close("the node stops")
  expect(await admit(first, "ann")).toEqual([2, 3])
})
