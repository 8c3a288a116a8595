/**
 * Retained messages in the groups that own them. The groups here have one replica, so each message has a second copy.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { afterEach, expect, it, vi } from "vitest"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { RetainedLayout } from "../src/cluster/retained/RetainedLayout.js"
import { RetainedPages } from "../src/cluster/retained/RetainedPages.js"
import { Message } from "../src/messages/Message.js"
import { appendMessage, appendRemoval } from "../src/messages/MessageRecord.js"
import type { RetainedLimits } from "../src/retained/RetainedLimits.js"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

let cluster: PeerCluster | undefined
afterEach(async () => {
  vi.restoreAllMocks()
  await cluster?.remove()
  cluster = undefined
})

const names = (count: number) => Array.from({ length: count }, (_, index) => String(index).padStart(4, "0"))
const retainAll = async (on: PeerCluster, count: number, padding = "") => {
  for (const name of names(count)) on.publish(1, `devices/${name}/state`, name + padding, { retain: true })
  await eventually(() => expect(on.node(1).acknowledged).toHaveLength(count))
}
const counts = (on: PeerCluster, ...nodeIds: ReadonlyArray<number>) => nodeIds.map((nodeId) => on.space(nodeId).retained.count)
const peersOf = (on: PeerCluster, nodeId: number) => (on.space(nodeId).peers as TenantPeers)["peers"] as PeerGroups
const setLimits = (on: PeerCluster, nodeId: number, limits: Partial<RetainedLimits>) => {
  const { retained } = on.space(nodeId)
  retained.limits = { ...retained.limits, ...limits }
}
const sum = (numbers: ReadonlyArray<number>) => numbers.reduce((total, number) => total + number, 0)

it("have one holder among replicated groups, and only a new group's share of them moves", () => {
  const layoutOf = (count: number) => new RetainedLayout(names(count).map((_, at) => ({ groupId: at + 1, replicas: [1, 2, 3] })))
  const [before, after] = [layoutOf(6), layoutOf(7)]
  const topics = names(7000).map((name) => `devices/${name}/state`)
  const moved = topics.filter((topic) => before.holdersOf(topic)[0] !== after.holdersOf(topic)[0])
  expect(new Set(moved.map((topic) => String(after.holdersOf(topic))))).toEqual(new Set(["7"]))
  expect(moved.length).toBeGreaterThan(800)
  expect(moved.length).toBeLessThan(1200)
  for (const filter of ["devices/17", "devices/17/#", "devices/17/+/x"])
    expect(after.ownersOf(filter)).toEqual(after.holdersOf("devices/17/a"))
  for (const filter of ["#", "devices/#", "devices/+/state", "+/17/state"]) expect(after.ownersOf(filter)).toHaveLength(7)
})

it("are read in pages through any node, and a device's own filter asks one group", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3, 4))
  const padding = "x".repeat(500)
  await retainAll(on, 2000, padding)
  expect(sum(counts(on, 1, 2, 3, 4))).toBe(4000)
  expect(await on.retained(3, "devices/+/state")).toEqual(names(2000).map((name) => name + padding))
  const reads = vi.spyOn(RetainedPages.prototype, "read")
  expect(await on.retained(3, "devices/0017/#")).toEqual([`0017${padding}`])
  expect(reads).toHaveBeenCalledTimes(1)
})

it("go on from a position in another cursor, without a gap or a repetition", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  await retainAll(on, 100)
  const found: Array<string> = []
  for (let position = 0, isDone = false; !isDone;) {
    const cursor = on.space(2).peers?.retained?.find("#", position)
    if (cursor === undefined) throw new Error("the cluster has no owners")
    while (await new Promise((resolve) => cursor.wait(() => resolve(true)) || resolve(false)));
    found.push(...Array.from({ length: 7 }, () => cursor.next(1)?.message.payload.toString()).flatMap((text) => text ?? []))
    ;[position, isDone] = [cursor.position, cursor.done]
  }
  expect(found.sort()).toEqual(names(100))
})

it("stay readable while a node is away, which gets the changes and removals when it returns", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  await retainAll(on, 60)
  on.say(3, 1)
  await on.stop(3)
  expect(await on.retained(2, "#")).toEqual(names(60))
  for (const name of names(40)) await on.send(2, `devices/${name}/state`, name < "0020" ? "" : `new ${name}`, { retain: true })
  on.say(3, undefined)
  await on.start(3)
  await eventually(() => expect(sum(counts(on, 1, 2, 3))).toBe(80))
  const expected = [
    ...names(60).slice(40),
    ...names(40)
      .slice(20)
      .map((name) => `new ${name}`)
  ]
  for (const nodeId of [1, 2, 3]) expect(await on.retained(nodeId, "#")).toEqual(expected)
})

it("are copied to a node that comes back with an empty disk before it is fenced", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  await retainAll(on, 60)
  const before = counts(on, 1, 2, 3)
  await on.wipe(3)
  await on.start(3)
  await eventually(() => expect(counts(on, 1, 2, 3)).toEqual(before))
})

it("that every group stored before an upgrade end up with their holders alone", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3, 4))
  const builder = new RecordBatchBuilder()
  for (const name of names(200))
    appendMessage(builder, new Message(`devices/${name}/state`, Buffer.from(name), 0, 4, 1, true, undefined, 1, 0, "", undefined))
  const batch = builder.finish()
  for (const nodeId of [1, 2, 3, 4]) {
    const { retained } = on.space(nodeId)
    retained.merge(batch)
    await new Promise((resolve) => retained.whenDurable(resolve))
  }
  expect(counts(on, 1, 2, 3, 4)).toEqual([200, 200, 200, 200])
  for (const nodeId of [1, 2, 3, 4]) await on.stop(nodeId)
  await Promise.all([1, 2, 3, 4].map((nodeId) => on.start(nodeId)))
  expect(await on.retained(4, "#")).toEqual(names(200))
  await eventually(() => expect(sum(counts(on, 1, 2, 3, 4))).toBe(400))
  expect(await on.retained(2, "#")).toEqual(names(200))
})

it("of a node's own figures stay on that node", async () => {
  const on = (cluster = await PeerCluster.start(1, 2))
  await on.send(1, "$SYS/broker/clients/connected", "10", { retain: true })
  await on.send(2, "$SYS/broker/clients/connected", "20", { retain: true })
  expect([await on.retained(1, "$SYS/#"), await on.retained(2, "$SYS/#")]).toEqual([["10"], ["20"]])
})

it("hold up a subscription until a publish that missed it has reached its owner", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3, 4))
  await on.retained(2, "#")
  const layout = new RetainedLayout([1, 2, 3, 4].map((groupId) => ({ groupId, replicas: [groupId] })))
  const topic = names(100)
    .map((name) => `devices/${name}`)
    .find((one) => layout.holdersOf(one)[0] === 3) as string
  on.links.cut(1, 3)
  on.publish(1, topic, "on its way", { retain: true })
  on.subscriber(2, "late").subscribe(topic)
  const found = on.retained(2, topic)
  // A later change of routes reaches the node of the subscriber, so the links have had time for the read.
  on.subscriber(4, "other").subscribe("unrelated")
  await eventually(() => expect(on.space(2).wants("unrelated")).toBe(true))
  on.links.heal()
  expect(await found).toEqual(["on its way"])
})

it("that waited for their owner do not replace one that was published later in another group", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3, 4))
  await on.retained(2, "#")
  const layout = new RetainedLayout([1, 2, 3, 4].map((groupId) => ({ groupId, replicas: [groupId] })))
  const topic = names(100)
    .map((name) => `devices/${name}`)
    .find((one) => String(layout.holdersOf(one)) === "3,4") as string
  on.links.cut(1, 3)
  const will = on.publish(1, topic, "offline", { retain: true })
  await eventually(() => expect(on.space(4).retained.get(topic)).toBeDefined())
  // The order is known only to within the time of a delivery, so the clock jumps to leave a wide gap.
  vi.spyOn(systemTime as Required<Time>, "uptimeMs").mockImplementation(() => performance.now() + 8000)
  await on.send(2, topic, "online", { retain: true })
  on.links.heal()
  await eventually(() => expect(on.node(1).acknowledged).toContain(will))
  expect(await on.retained(1, topic)).toEqual(["online"])
})

it("are not replaced by the wills that a group publishes after a long restore", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  const ids = names(12)
  const clock = vi.spyOn(systemTime as Required<Time>, "uptimeMs")
  await on.stop(1)
  await on.start(1, async () => {
    const activatedAtMs = performance.now()
    const pass = (ms: number) => {
      clock.mockImplementation(() => performance.now() + ms)
      for (const nodeId of [1, 2, 3]) peersOf(on, nodeId).tick()
    }
    await eventually(() => expect([2, 3].map((nodeId) => peersOf(on, nodeId).group(1)?.isAwaited)).toEqual([false, false]))
    pass(10_000)
    for (const id of ids.slice(0, 8)) await on.send(2, `devices/${id}`, id < "0004" ? "online" : "", { retain: true })
    pass(100_000)
    const waitedMs = () => performance.now() + 100_000 - activatedAtMs
    const acknowledged = () => void on.node(1).acknowledged.push(0)
    for (const id of ids) {
      const will = new Message(`devices/${id}`, Buffer.from("offline"), 0, 7, 1, true, undefined, Date.now(), 0, id, id)
      on.space(1).publish(will, { publishedWill: { waitedMs }, acknowledged })
    }
  })
  await eventually(() => expect(on.node(1).acknowledged).toHaveLength(ids.length))
  expect(await on.retained(3, "#")).toEqual([...Array(4).fill("offline"), ...Array(4).fill("online")])
})

it("that are too large for the engine fail alone, and overtake no other", async () => {
  const on = (cluster = new PeerCluster())
  on.batchBytesMax = 4096
  for (const nodeId of [1, 2, 3, 4]) on.say(nodeId, undefined)
  await Promise.all([1, 2, 3, 4].map((nodeId) => on.start(nodeId)))
  await on.retained(2, "#")
  const layout = new RetainedLayout([1, 2, 3, 4].map((groupId) => ({ groupId, replicas: [groupId] })))
  const [topic, other] = names(200)
    .map((name) => `devices/${name}`)
    .filter((one) => String(layout.holdersOf(one)) === "3,4")
  on.links.cut(1, 3)
  const valid = on.publish(1, topic, "valid", { retain: true })
  await eventually(() => expect(on.space(4).retained.get(topic)).toBeDefined())
  vi.spyOn(systemTime as Required<Time>, "uptimeMs").mockImplementation(() => performance.now() + 8000)
  const neighbour = on.publish(2, other, "neighbour", { retain: true })
  const oversized = on.publish(2, topic, "x".repeat(5000), { retain: true })
  const { acknowledged, failed } = on.node(2)
  await eventually(() => expect(acknowledged.length + failed.length).toBe(2))
  expect([acknowledged, failed]).toEqual([[neighbour], [oversized]])
  on.links.heal()
  await eventually(() => expect(on.node(1).acknowledged).toContain(valid))
  expect([3, 4].map((nodeId) => String(on.space(nodeId).retained.get(topic)?.message.payload))).toEqual(["valid", "valid"])
})

it("leave a node's own figures on that node", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  for (const nodeId of [1, 2, 3]) await on.send(nodeId, "$SYS/broker/uptime", `node ${nodeId}`, { retain: true })
  await on.send(3, "$SYS/broker/connection/bridge/state", "bridge", { retain: true })
  for (const nodeId of [1, 2, 3]) expect(await on.retained(nodeId, "$SYS/#")).toEqual(["bridge", `node ${nodeId}`])
})

it("survive the loss of any node if every group of two replicas shares a node with the owner", () => {
  const groups = [1, 2, 3].map((groupId) => ({ groupId, replicas: [groupId, (groupId % 3) + 1] }))
  const holders = new RetainedLayout(groups).holdersOf("devices/17/state")
  for (const lost of [1, 2, 3])
    expect(groups.some(({ groupId, replicas }) => holders.includes(groupId) && !replicas.includes(lost))).toBe(true)
})

it("are not removed by an earlier removal that is sent again in a new layout", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3, 4, 5))
  await on.retained(1, "#")
  const layoutOf = (...ids: ReadonlyArray<number>) => new RetainedLayout(ids.map((groupId) => ({ groupId, replicas: [groupId] })))
  const topic = names(100)
    .map((name) => `devices/${name}`)
    .find((one) => !layoutOf(1, 2, 3, 4).holdersOf(one).includes(4)) as string
  // Group 4 never says that it has handed over, so the removal goes to every group and stays open.
  await on.stop(4)
  on.say(5, 1)
  await on.stop(5)
  const removal = on.publish(1, topic, "", { retain: true })
  await on.send(1, topic, "newer", { retain: true })
  on.say(4, 1)
  await eventually(() => expect(on.node(1).acknowledged).toContain(removal))
  expect(await on.retained(2, topic)).toEqual(["newer"])
})

it("stay removed although more than 16 MiB of removals follow while their owner is away", async () => {
  const on = (cluster = await PeerCluster.start(1, 2))
  await retainAll(on, 1)
  on.say(2, 1)
  await on.stop(2)
  await on.send(1, "devices/0000/state", "", { retain: true })
  const { retained } = on.space(1)
  const builder = new RecordBatchBuilder()
  for (const name of names(300)) appendRemoval(builder, `${name}/${"x".repeat(60_000)}`, 1)
  retained.merge(builder.finish())
  const isRemembered = () => {
    retained.sweep()
    return retained.hasNewer({ topic: "devices/0000/state", publishedAtMs: 0, publisher: "" })
  }
  expect(isRemembered()).toBe(true)
  on.say(2, undefined)
  expect(isRemembered()).toBe(true)
  await on.start(2)
  await eventually(() => expect(isRemembered()).toBe(false))
  expect(counts(on, 1, 2)).toEqual([0, 0])
})

it.each(["removalsBytesMax", "processRemovalsBytesMax"])("cannot be removed beyond %s during an outage", async (limit) => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  await retainAll(on, 20)
  on.say(3, 1)
  await on.stop(3)
  for (const nodeId of [1, 2]) {
    setLimits(on, nodeId, { [limit]: 1000 })
    peersOf(on, nodeId).router.removals.storeBytesMin = 0
  }
  const { acknowledged, failed } = on.node(1)
  const tokens = names(20).map((name) => on.publish(1, `devices/${name}/state`, "", { retain: true }))
  await eventually(() => expect(acknowledged.length + failed.length).toBe(40))
  expect(failed).toEqual(tokens.slice(11))
  on.publish(1, "devices/0019/state", "", { retain: true, qos: 0 })
  await eventually(() => expect(peersOf(on, 1).counters.dropped).toBe(1))
  on.say(3, undefined)
  await on.start(3)
  await eventually(() => expect([1, 2, 3].every((nodeId) => on.space(nodeId).peers?.retained?.isSettled)).toBe(true))
  expect(await on.retained(3, "#")).toEqual(names(20).slice(11))
  await on.send(1, "devices/0019/state", "", { retain: true })
  const budget = peersOf(on, 1).router.removals
  await on.stop(1)
  expect(budget.sizeBytes).toBe(0)
})

it("can be removed after a restart in an outage, which replays the removals from before it", async () => {
  const on = (cluster = await PeerCluster.start(1, 2))
  const hourMs = 3_600_000
  for (const name of names(20)) await on.send(1, `before/${name}`, "", { retain: true, atMs: Date.now() - 2 * hourMs })
  on.say(2, Date.now() - hourMs)
  await on.stop(2)
  await on.send(1, "during", "", { retain: true, atMs: Date.now() - hourMs / 2 })
  // The group returns too briefly for a handover, so its new fence does not count.
  on.say(2, undefined)
  on.say(2, Date.now())
  await on.stop(1)
  await on.start(1)
  const { retained } = on.space(1)
  setLimits(on, 1, { removalsBytesMax: 1000 })
  expect(retained.removals?.isFull).toBe(false)
  retained.sweep()
  await on.send(1, "after", "", { retain: true })
  expect(Array.from(retained.contents(), ([topic]) => topic)).toEqual(["during", "after"])
  on.say(2, undefined)
  await on.start(2)
  await eventually(() => expect((on.space(1).peers as TenantPeers).store.incompleteSinceMs).toBeUndefined())
})

it("count the refused removals of wills and delayed messages, and can be removed once the failed node is", async () => {
  const on = (cluster = await PeerCluster.start(1, 2, 3))
  await retainAll(on, 1)
  on.say(3, Date.now())
  await on.stop(3)
  for (const nodeId of [1, 2]) setLimits(on, nodeId, { removalsBytesMax: 0 })
  const topic = "devices/0000/state"
  const removal = new Message(topic, Buffer.alloc(0), 0, 0, 1, true, undefined, Date.now(), 0, "device", undefined)
  const acknowledged = vi.fn()
  const space = on.space(1)
  space.publish(removal, { publishedWill: {}, acknowledged })
  space.delayed.schedule(removal, Date.now(), undefined, 0)
  await eventually(() => expect([peersOf(on, 1).counters.dropped, space.delayed.count]).toEqual([2, 0]))
  expect(acknowledged.mock.calls.map(([, error]) => error)).toEqual([undefined])
  expect(await on.retained(2, topic)).toHaveLength(1)
  on.unregister(3)
  await eventually(() => expect([1, 2].map((nodeId) => on.space(nodeId).retained.removals?.isFull)).toEqual([false, false]))
  await on.send(1, topic, "", { retain: true })
  expect(await on.retained(2, topic)).toEqual([])
})
