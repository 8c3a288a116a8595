/** The wills of a group that fails over are published in steps. */
import { soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { expect, it, onTestFinished, vi } from "vitest"
import { InboundLink } from "../src/cluster/links/InboundLink.js"
import { OwnOutage } from "../src/cluster/OwnOutage.js"
import { PeerCounters, PeerGroup } from "../src/cluster/PeerGroup.js"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import { decodeMessage, encodeMessage, type PeerMessage } from "../src/cluster/links/PeerMessages.js"
import { PeerWills } from "../src/cluster/wills/PeerWills.js"
import { PublishGate } from "../src/cluster/PublishGate.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { Message } from "../src/messages/Message.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"
import { World } from "./support/World.js"

const clientIds = Array.from({ length: 300 }, (_, at) => `c${at}`)
const messageOf = (clientId: string) => new Message("t", Buffer.from("x"), 0, 1, 0, false, undefined, 1, 0, clientId, undefined)

/** Each look at the clock takes a millisecond, so a step has a fixed number of items. */
const countSteps = () => {
  let nowMs = 0
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
}

/** Lets the event loop turn until the count has reached the total. Returns the most that one turn has added. */
const mostInOneTurn = async (count: () => number, total: number) => {
  let most = count()
  for (let turns = 0; count() < total && turns < total; turns++) {
    const before = count()
    await new Promise(setImmediate)
    most = Math.max(most, count() - before)
  }
  await new Promise(setImmediate)
  expect(count()).toBe(total)
  return most
}

const afterLossOfGroup = async () => {
  const cluster = await PeerCluster.start(1, 2)
  onTestFinished(() => cluster.remove())
  const keeper = cluster.space(2)
  const { wills } = keeper.peers as TenantPeers
  keeper.delayed.mayPublish = () => true
  for (const clientId of clientIds) cluster.space(1).peers?.setWill(clientId, { message: messageOf(clientId), delaySeconds: 0 })
  await eventually(() => expect(wills["willsByGroup"].get(1)?.size).toBe(clientIds.length))
  const published: Array<string> = []
  keeper.publish = ({ publisher }) => published.push(publisher)
  countSteps()
  cluster.say(1, 1)
  return { published, wills }
}

it("the keeper publishes each will once, and that of a returning client first", async () => {
  const { published, wills } = await afterLossOfGroup()
  wills.clientCame("c299", false)
  expect(published.at(-1)).toBe("c299")
  expect(await mostInOneTurn(() => published.length, clientIds.length)).toBeLessThan(50)
  expect(new Set(published).size).toBe(clientIds.length)
})

it("the keeper leaves the remaining wills to a group that returns", async () => {
  const { published, wills } = await afterLossOfGroup()
  wills.stopPublishing(1, () => {})
  const reported = [...wills.handBack(1)].flatMap((word) => (word?.is === "willsHandled" ? word.clientIds : []))
  await eventually(() => expect(wills["backlogs"].size).toBe(0))
  expect(published).toEqual(reported)
  expect(reported.length).toBeLessThan(50)
})

/** The keeper of the wills of group 1, whose timers the test fires. `lose` makes the group go offline. */
const keeperOf = (ids: ReadonlyArray<string>, delaySeconds: number) => {
  const { space, time } = World.make()
  const [lost, wills] = [0, 1].map(
    () =>
      new PeerWills(
        space,
        () => 2,
        () => {}
      )
  ) as [PeerWills, PeerWills]
  const published: Array<string> = []
  const timers = new Set<() => void>()
  space.delayed.mayPublish = () => true
  space.publish = ({ publisher }) => published.push(publisher)
  time.after = (_, task) => {
    timers.add(task)
    return () => void timers.delete(task)
  }
  for (const clientId of ids) lost.set(clientId, { message: messageOf(clientId), delaySeconds })
  const lose = () => {
    for (const word of lost.whole(2)) if (word.is === "wills") wills.learn(1, word.changes, true)
    finishAtOnce(wills.publish(1, false))
  }
  lose()
  countSteps()
  return { lose, published, timers, wills }
}

it("the keeper stops the delays of a returning group in steps, and publishes none of those wills meanwhile", async () => {
  const { published, timers, wills } = keeperOf(clientIds, 60)
  wills.stopPublishing(1, () => {})
  for (const fire of timers) fire()
  wills.clientCame("c298", false)
  wills.clientCame("c299", true)
  expect(await mostInOneTurn(() => clientIds.length - timers.size, clientIds.length)).toBeLessThan(50)
  expect([published, [...wills.handBack(1)]]).toEqual([[], []])
})

it("the keeper publishes each delayed will once if the group goes offline again before the old delays are stopped", async () => {
  const { lose, published, timers, wills } = keeperOf(clientIds, 60)
  wills.stopPublishing(1, () => {})
  lose()
  for (const _ of clientIds) await new Promise(setImmediate)
  expect(timers.size).toBe(clientIds.length)
  for (const fire of timers) fire()
  expect(published).toEqual(clientIds)
})

const manyIds = Array.from({ length: 10_000 }, (_, at) => `c${at}`)

/** Group 1 calls the keeper that has published its wills. */
const calling = (wills: PeerWills) => {
  const words: Array<PeerMessage> = []
  const reported = () => words.flatMap((word) => (word.is === "willsHandled" ? word.clientIds : []))
  const peers = {
    isRestored: true,
    start: "keeper",
    namedTenants: [],
    tenants: () => [{ wills, lastEvents: { isEmpty: true } }],
    uptimeMs: () => words.length,
    announcements: { number: 0, feedFor: () => ({ add() {}, remove() {} }) }
  }
  const link = { send: (frame: Uint8Array) => words.push(decodeMessage(frame)), close() {} }
  const group = new PeerGroup(1, true, true, new PeerCounters(), () => {})
  const inbound = new InboundLink(link as unknown as NodeLink, group, peers as unknown as PeerGroups)
  inbound.onFrame(encodeMessage({ is: "hello", start: "caller", router: "router", tenants: [] }))
  return { inbound, reported, words }
}

it("the keeper reports the published wills in steps, and then sends a welcome that names its delay", async () => {
  const { reported, words } = calling(keeperOf(manyIds, 0).wills)
  expect(await mostInOneTurn(() => reported().length, manyIds.length)).toBeLessThan(5000)
  expect(reported()).toEqual(manyIds)
  expect(words.at(-1)).toMatchObject({ is: "welcome", delayedMs: words.length - 1 })
})

it("a report that ends with its link is repeated in full on the next link", async () => {
  const { wills } = keeperOf(manyIds, 0)
  const first = calling(wills)
  first.inbound.onClose()
  const second = calling(wills)
  await eventually(() => expect(second.words.at(-1)?.is).toBe("welcome"))
  expect([first.words.at(-1)?.is, second.reported()]).toEqual(["willsHandled", manyIds])
})

const withHeldWills = () => {
  const { space, time } = World.make()
  const outage = new OwnOutage(time, () => [])
  const gate = new PublishGate({ time, ownership: soleOwnership }, outage, () => {})
  const published: Array<string> = []
  space.publish = ({ publisher }) => published.push(publisher)
  const hold = (clientId: string) => gate.hold(space, messageOf(clientId), { publishedWill: {}, acknowledged() {} }, 0)
  for (const clientId of clientIds) hold(clientId)
  outage.willsHandled(space.tenant, ["c299"], [1])
  countSteps()
  gate.renew(true)
  gate.release()
  return { gate, hold, published }
}

it("the returning group releases its held wills in order, without those that the keeper has published", async () => {
  const { gate, hold, published } = withHeldWills()
  expect(gate.isBetweenSteps).toBe(true)
  hold("later")
  expect(await mostInOneTurn(() => published.length, clientIds.length)).toBeLessThan(50)
  expect([published, gate.isBetweenSteps]).toEqual([[...clientIds.slice(0, -1), "later"], false])
})

it("a release waits while the gate is closed again, and no new message may overtake it", async () => {
  const { gate, published } = withHeldWills()
  const before = gate.heldCount
  gate.renew(false)
  await new Promise(setImmediate)
  expect([gate.heldCount, gate.isBetweenSteps]).toEqual([before, true])
  gate.renew(true)
  gate.release()
  await eventually(() => expect(published).toEqual(clientIds.slice(0, -1)))
})

it("a release ends although more messages arrive in each turn than a step has", async () => {
  const { gate, hold } = withHeldWills()
  for (let turns = 0; gate.isBetweenSteps && turns < clientIds.length; turns++) {
    for (let at = 0; at < 50; at++) hold("busy")
    await new Promise(setImmediate)
  }
  expect(gate.heldCount).toBe(0)
})
