/**
 * The messages of a shared subscription go to the members of another node if those of the chosen node cannot take them.
 */
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { Message, type QoS } from "@effectmq/messaging/messages/Message"
import { StorageError } from "@effectmq/storage/StorageError"
import type { RemoteMembers } from "../src/subscribers/RemoteMembers.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"
import type { TestSubscriber } from "./support/World.js"

let cluster: PeerCluster
beforeEach(async () => {
  cluster = await PeerCluster.start(1, 2)
})
afterEach(() => cluster.remove())

const groupOn = (nodeId: number) => cluster.space(nodeId).group("jobs", "g")
const dropped = () => [1, 2].map((nodeId) => cluster.space(nodeId).counters.sharedDropped)
const jobs = (count: number) => Array.from({ length: count }, (_, index) => `job ${index}`)
const messageOf = (text: string) =>
  new Message("jobs", Buffer.from(text), 0, text.length, 1, false, undefined, Date.now(), 0, "publisher", undefined)
const member = (nodeId: number, isDurable: boolean, room = Number.POSITIVE_INFINITY) =>
  Object.assign(cluster.subscriber(nodeId, `member ${nodeId}`, isDurable), { room }).subscribe("jobs", { group: "g", qos: 2 })

/** Node 1 has the only member so far, and stores the jobs that it has no room for. */
const memberWithBacklog = async (texts: ReadonlyArray<string>, room: number, qos: QoS = 1) => {
  const first = member(1, true, room)
  for (const text of texts) cluster.publish(1, "jobs", text, { qos })
  await eventually(() => expect(cluster.node(1).acknowledged).toHaveLength(texts.length))
  return first
}

const leave = (nodeId: number, leaving: TestSubscriber) => {
  leaving.online = false
  for (const { match, message, offset, source } of leaving.held.splice(0)) match.group?.release(source, offset, message)
  cluster.space(nodeId).unsubscribe(leaving, "jobs", "g")
}

it("an unacknowledged message of a node's last member goes to another node, and is counted if there is no member left", async () => {
  const [first, second] = [member(1, false), member(2, false)]
  await Promise.all([cluster.routed(1), cluster.routed(2)])
  const groups = [groupOn(1), groupOn(2)]
  leave(1, first)
  groups[0]?.releaseLive(messageOf("passed on"))
  await eventually(() => expect(second.received).toEqual(["passed on"]))
  await cluster.routed(1)
  leave(2, second)
  groups[1]?.releaseLive(messageOf("dropped"))
  await eventually(() => expect(dropped()).toEqual([0, 1]))
})

it.each([1, 2] as const)(
  "a stored backlog of QoS %i outlives its member, and no other subscriber gets a second copy",
  async (qos) => {
    const others = [1, 2].flatMap((nodeId) => [
      cluster.subscriber(nodeId, "clean").subscribe("jobs"),
      cluster.subscriber(nodeId, "persistent", true).subscribe("jobs").follow()
    ])
    others.push(cluster.subscriber(2, "other group", true).subscribe("jobs", { group: "other" }))
    const behind = cluster.subscriber(2, "behind", true).subscribe("jobs")
    cluster.space(2).log.hold({ lowestHeld: () => 0 })
    await cluster.routed(2)
    const first = await memberWithBacklog(jobs(20), 0, qos)
    const second = member(2, true)
    await cluster.routed(2)
    leave(1, first)
    await eventually(() => expect(groupOn(1)).toBeUndefined())
    await cluster.send(1, "jobs", "last", { qos })
    behind.follow([0])
    for (const { received } of [second, behind, ...others])
      await eventually(() => expect(received).toEqual([...jobs(20), "last"]))
    expect(dropped()).toEqual([0, 0])
  }
)

it("a stalled member's backlog goes to a member that keeps up", async () => {
  const first = await memberWithBacklog(jobs(200), 1)
  const second = member(2, false)
  await eventually(() => expect([...first.received, ...second.received]).toEqual(jobs(200)))
})

it("a slow member gets only a part of a stalled member's backlog, so that it need not send the backlog back", async () => {
  await memberWithBacklog(jobs(600), 1)
  member(2, true, 1)
  await eventually(() => expect(groupOn(2)?.isBusy).toBe(true))
  expect(groupOn(1)?.waitingCount).toBeGreaterThan(300)
})

it.each([1, 2] as const)("transferred jobs of QoS %i go before a newer backlog, and are given out once", async (qos) => {
  const oldAtMs = Date.now() - 1000
  const second = member(2, true, 0)
  // The backlog is longer than the queue of the feed, which therefore reads the transfer from the log again.
  const newer = jobs(1500)
  for (const text of newer) cluster.publish(2, "jobs", text, { qos })
  const first = member(1, true, 0)
  await eventually(() => expect([groupOn(2)?.waitingCount, groupOn(2)?.isBusy]).toEqual([newer.length, true]))
  await cluster.routed(2)
  cluster.publish(1, "jobs", "old", { qos, atMs: oldAtMs })
  await eventually(() => expect(groupOn(1)?.waitingCount).toBe(1))
  leave(1, first)
  await eventually(() => expect(groupOn(1)).toBeUndefined())
  await cluster.send(1, "jobs", "last", { qos })
  second.room = 100
  groupOn(2)?.pump()
  await eventually(() => {
    second.acknowledge()
    expect(groupOn(2)?.isDrained).toBe(true)
  })
  expect(second.received).toEqual(["old", ...newer, "last"])
})

it("a message that is too large for a link waits for a member of its node", async () => {
  vi.spyOn(cluster.space(1).shared.remote as RemoteMembers, "fits").mockImplementation(({ payload }) => payload.length < 6)
  const first = await memberWithBacklog(["large 1", "large 2", "small"], 0)
  const second = member(2, true)
  await eventually(() => expect(second.received).toEqual(["small"]))
  first.room = 2
  groupOn(1)?.pump()
  await eventually(() => expect(first.received).toEqual(["large 1", "large 2"]))
})

it("a QoS 2 message that a member of a crashed node has received goes to no other member", async () => {
  const lost = member(2, false)
  await cluster.routed(2)
  // The link ends before node 2 can acknowledge the message.
  const deliver = vi.spyOn(lost, "deliver").mockImplementation(() => cluster.links.cut(1, 2))
  cluster.publish(1, "jobs", "once", { qos: 2, origin: "q:1:1:1:publisher" })
  await eventually(() => expect(deliver).toHaveBeenCalled())
  await cluster.wipe(2)
  const other = member(1, false)
  cluster.links.heal()
  await cluster.start(2)
  await eventually(() => expect(dropped()).toEqual([0, 1]))
  expect(other.received).toEqual([])
})

it("a forwarded message that its node cannot log goes to a member all the same, and does not keep the subscription alive", async () => {
  const receiver = member(2, true)
  await cluster.routed(2)
  const full = new StorageError({ reason: "full", message: "the disk is full" })
  vi.spyOn(cluster.space(2).log, "append").mockImplementationOnce((_, publish) => publish.done(full))
  // This is the transfer of a node that has not learned yet that the subscription is stored.
  const remote = cluster.space(1).shared.remote as RemoteMembers
  remote.transfer("g/jobs", messageOf("job"), { isStored: false, wantsRoom: false }, () => {})
  await eventually(() => expect(receiver.received).toEqual(["job"]))
  expect([groupOn(2)?.isDrained, dropped()]).toEqual([true, [0, 0]])
})

it("messages that are too large for a link are counted when their subscription ends", async () => {
  vi.spyOn(cluster.space(1).shared.remote as RemoteMembers, "fits").mockImplementation(({ payload }) => payload.length < 6)
  const first = await memberWithBacklog(["large 1", "large 2", "small"], 0)
  const second = member(2, true)
  await eventually(() => expect(second.received).toEqual(["small"]))
  for (const { match, offset, source } of second.held.splice(0)) match.group?.settle(source, offset)
  await eventually(() => expect(cluster.space(1).shared.isSettled).toBe(true))
  leave(1, first)
  leave(2, second)
  await eventually(() => expect(dropped()).toEqual([2, 0]))
})
