/**
 * Exact filters have owners. Publishers reach their subscribers before, with and without the owner's answer.
 */
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { newestLevel, previousLevel } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { PeerTable } from "../src/cluster/core/PeerTable.js"
import { CallerLink, openChangesMax } from "../src/cluster/owners/CallerLink.js"
import { announcedPerShapeMax, spellingsPerShapeMax } from "../src/cluster/owners/CoveredFilters.js"
import { watchedTopicsMax } from "../src/cluster/owners/FilterOwners.js"
import { countedShapesMax, FrequentShapes } from "../src/cluster/owners/FrequentShapes.js"
import { OwnedFilters } from "../src/cluster/owners/OwnedFilters.js"
import { OwnerLayout, slotOf } from "../src/cluster/owners/OwnerLayout.js"
import { OwnerLink } from "../src/cluster/owners/OwnerLink.js"
import { shapeHashOf, shapeOf, spellingOf } from "../src/cluster/owners/shapeOf.js"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"
import type { TestSubscriber } from "./support/World.js"

const layoutOf = (...groupIds: ReadonlyArray<number>) =>
  new OwnerLayout(groupIds.map((groupId) => ({ groupId, isDedicated: false })))
const layout = layoutOf(1, 2, 3, 4)

let cluster: PeerCluster
let lastId = 0
beforeEach(async () => {
  cluster = await PeerCluster.start(1, 2, 3, 4)
})
afterEach(() => {
  vi.restoreAllMocks()
  return cluster.remove()
})

const topicOwnedBy = (ownerId: number): string => {
  for (;;) if (layout.ownerOf(`devices/${++lastId}/commands`) === ownerId) return `devices/${lastId}/commands`
}

/** Gives the node so many filters of the shape that it has a cover. */
const addFleet = (nodeId: number, isDurable = false): TestSubscriber => {
  const fleet = cluster.subscriber(nodeId, "fleet", isDurable)
  for (let at = 0; at <= announcedPerShapeMax; at++) fleet.subscribe(`devices/fleet-${nodeId}-${at}/commands`)
  return fleet
}

const withFleets = async (isDurable = false) => {
  for (const nodeId of [2, 3]) addFleet(nodeId, isDurable)
  await Promise.all([cluster.routed(2), cluster.routed(3)])
}

/** The number of groups to which node 1 forwards the topic. */
const receiverCount = (topic: string) => cluster.space(1).routes.routeWithCrowd(topic).peers?.count ?? 0
const peersOf = (nodeId: number) => (cluster.space(nodeId).peers as TenantPeers)["peers"] as PeerGroups
const ownersOfNode1 = () => peersOf(1).owners
const logged = (nodeId: number) =>
  cluster
    .space(nodeId)
    .log.ends()
    .reduce((sum, end) => sum + end, 0)

/** Node 1 learns that no group has the topic as a filter. A message that finds no link to the owner asks nothing, so this repeats it. */
const watch = (topic: string) =>
  eventually(() => {
    cluster.publish(1, topic, "early", { qos: 0 })
    expect(receiverCount(topic)).toBe(0)
  })

const subscribe = async (nodeId: number, filter: string, isDurable = false): Promise<TestSubscriber> => {
  const subscriber = cluster.subscriber(nodeId, `client-${++lastId}`, isDurable).subscribe(filter)
  await cluster.routed(nodeId)
  return isDurable ? subscriber.follow() : subscriber
}
const withoutEarly = ({ received }: TestSubscriber) => received.filter((text) => text !== "early")

it("shapes, slots and owners are frozen, because all groups must agree on them", () => {
  const shapesByTopic = {
    "devices/17/commands": "devices/+/commands",
    "v1/a2//3": "+/+//+",
    "/7/": "/+/",
    "reply/abcdefghijklmnop": "reply/+",
    "reply/abcdefghijklmnop/now": "reply/+/now",
    "reply/abcdefghijklmno/now": "reply/+/+",
    "/alice/": "/+/+",
    alice: "+",
    "$SYS/1": undefined,
    "$share/1": undefined,
    "$exclusive/1": undefined,
    "$key/1": undefined,
    $alone1: undefined,
    "$aws2/things/7/shadow": "$aws2/things/+/shadow",
    "$aws2/things": "$aws2/+",
    "hosts/10.0.0.1": "hosts/+",
    "example.com/alice": "example.com/+",
    "devices/1/#": undefined,
    "devices/1/+": undefined,
    [`1/${"a/".repeat(127)}`]: `+/${"a/".repeat(127)}`,
    [`1/${"a/".repeat(127)}a`]: undefined
  }
  expect(Object.keys(shapesByTopic).map(shapeOf)).toEqual(Object.values(shapesByTopic))
  const filters = ["devices/17/commands", "devices/18/commands", "reply/1", "räume/2"]
  expect([layout.id, filters.map(slotOf), filters.map((filter) => layout.ownerOf(filter))]).toEqual([
    "1,2,3,4/1,2,3,4",
    [376, 377, 537, 235],
    [3, 4, 1, 2]
  ])
  expect(shapeHashOf("devices/17/state")).toBe(shapeHashOf("devices/lamp-2/state"))
  expect(shapeHashOf("devices/17/state")).not.toBe(shapeHashOf("devices/17/commands"))
})

it.each([
  ["spBv1.0/mill/NCMD/pump-7", "+.+/mill/NCMD/+"],
  ["example.com/hosts/10.0.0.1", "example.com/hosts/+.+.+.+"],
  ["a.b", "+.+"],
  ["example.com/alice", undefined],
  ["$aws/1.2", undefined],
  ["devices/17", undefined]
])("the spelling of %s is %s", (filter, spelling) => {
  expect(spellingOf(filter, shapeOf(filter) as string)).toBe(spelling)
})

it("a subscription is sent to its owner, and to no other group", async () => {
  await withFleets()
  await watch(topicOwnedBy(4))
  const learned = vi.spyOn(PeerTable.prototype, "set")
  const handled = vi.spyOn(OwnedFilters.prototype, "handle")
  const topic = topicOwnedBy(4)
  await subscribe(2, topic)
  const changes = handled.mock.calls.flatMap(([, message]) => (message.is === "filters" ? message.added : []))
  expect([learned.mock.calls, changes.filter((filter) => filter === topic)]).toEqual([[], [topic]])
})

const patterns = ["users/NAME/inbox", "NAME", "spBv1.0/mill/NCMD/NAME7", "example.com/NAME", "$aws/things/NAME7/shadow"]

it.each(patterns)("the filter %s gets an owner", async (pattern) => {
  const [other, own, ...rest] = Array.from("abcdefghijkl", (name) => pattern.replace("NAME", name))
  for (const filter of rest) await subscribe(2, filter)
  const learned = vi.spyOn(PeerTable.prototype, "set")
  const subscriber = await subscribe(2, own)
  await cluster.send(1, own, "arrives")
  await watch(other)
  expect([learned.mock.calls, subscriber.received, receiverCount(own)]).toEqual([[], ["arrives"], 1])
})

/** Node 2 gets a cover for the hosts 10.0.0.1 to 10.0.0.12, and has the last of them only under it. */
const withHosts = async (isDurable = false) => {
  const hosts = cluster.subscriber(2, "hosts", isDurable)
  for (let at = 1; at <= 12; at++) hosts.subscribe(`hosts/10.0.0.${at}/load`)
  await cluster.routed(2)
  return hosts
}
const coveredTopicsOf = (plainTopic: string) => cluster.space(1).peers?.coveredTopicsOf(plainTopic)

const guessed = (topic: string) => ({ confirmed: [], guessed: [topic] })
const confirmed = (topic: string) => ({ confirmed: [topic], guessed: [] })

it.each([
  ["alone", undefined],
  ["beside a wildcard that hides the cover", 2],
  ["beside a wildcard in another group", 3]
])("a routing key leads to a covered filter with a dot %s, and the owner ends the guess", async (_, wildcardNodeId) => {
  await withHosts()
  if (wildcardNodeId !== undefined) await subscribe(wildcardNodeId, "hosts/+/load")
  const keys = ["hosts/10/0/0/12/load", "hosts/10/0/0/99/load", "hosts/a/b/c/d/load", "hosts/10/0/load"]
  expect(keys.map(coveredTopicsOf)).toEqual([
    guessed("hosts/10.0.0.12/load"),
    guessed("hosts/10.0.0.99/load"),
    undefined,
    undefined
  ])
  await eventually(() =>
    expect(keys.map(coveredTopicsOf)).toEqual([confirmed("hosts/10.0.0.12/load"), undefined, undefined, undefined])
  )
  expect(cluster.space(1).peers?.keyFilters.flatMap((one) => one.dottedFiltersOf(keys[1]))).toEqual([])
  await subscribe(2, "hosts/10.0.0.99/load")
  expect(coveredTopicsOf(keys[1])).toEqual(confirmed("hosts/10.0.0.99/load"))
})

it("a shape has a limited number of spellings, and filters with further ones are announced", async () => {
  await withHosts()
  const filters = Array.from({ length: spellingsPerShapeMax }, (_, at) => `hosts/${"1.".repeat(at + 4)}1/load`)
  for (const filter of filters) await subscribe(2, filter)
  const isAnnounced = (filter: string) => (cluster.space(2).peers as TenantPeers).own.has(filter)
  expect(filters.filter(isAnnounced)).toEqual(filters.slice(-1))
})

it("a routing key leads to a persistent filter with a dot while its group is offline, also after a restart", async () => {
  await withHosts(true)
  await cluster.stop(2)
  cluster.say(2, 1)
  await cluster.send(1, "hosts/10.0.0.12/load", "kept")
  expect(coveredTopicsOf("hosts/10/0/0/12/load")).toBeDefined()
  const { store } = cluster.space(1).peers as TenantPeers
  await eventually(() => expect(store.storedFilters.of(2).has("#")).toBe(false))
  await cluster.stop(1)
  await cluster.start(1)
  expect(["hosts/10/0/0/12/load", "hosts/a/b/c/d/load"].map(coveredTopicsOf)).toEqual([
    guessed("hosts/10.0.0.12/load"),
    undefined
  ])
})

it("filters that come and go one at a time get owners, and their cover ends when they stop", async () => {
  const comeAndGo = async () => {
    const topic = topicOwnedBy(4)
    const subscriber = await subscribe(2, topic)
    await cluster.send(1, topic, "reply")
    cluster.space(2).unsubscribe(subscriber, topic, undefined)
    expect(subscriber.received).toEqual(["reply"])
  }
  const learned = vi.spyOn(PeerTable.prototype, "set")
  const isNoneAnnounced = async () => {
    for (let at = 0; at <= announcedPerShapeMax; at++) await comeAndGo()
    learned.mockClear()
    await comeAndGo()
    await comeAndGo()
    return learned.mock.calls.length === 0
  }
  // A slow machine may need several attempts to have enough filters within one period.
  await expect.poll(isNoneAnnounced, { timeout: 15_000 }).toBe(true)
  await eventually(() => expect((cluster.space(2).peers as TenantPeers).own.isEmpty).toBe(true))
  await cluster.routed(2)
  expect(receiverCount(topicOwnedBy(4))).toBe(0)
})

it("a shape is held while it is frequent, and only a limited number of shapes is counted", () => {
  const timers: Array<() => void> = []
  const hold = vi.fn()
  const after = (_: number, task: () => void) => {
    timers.push(task)
    return () => {}
  }
  const shapes = new FrequentShapes({ after }, 1, hold)
  const noteTwice = (shape: string) => [shapes.note(shape), shapes.note(shape)]
  expect(noteTwice("a/+")).toEqual([false, true])
  for (let at = 1; at < countedShapesMax; at++) shapes.note(`${at}`)
  expect(noteTwice("b/+")).toEqual([false, false])
  timers.shift()?.()
  expect([shapes.note("a/+"), hold.mock.calls]).toEqual([true, [["a/+", 1]]])
  timers.shift()?.()
  expect([hold.mock.lastCall, timers]).toEqual([["a/+", -1], []])
})

it("a group that stops leaves no timer for its frequent shapes", async () => {
  const frequent = (cluster.space(2).peers as TenantPeers).covered["frequent"]
  const stopTimer = vi.fn()
  Object.assign(frequent, { time: { after: () => stopTimer } })
  await subscribe(2, topicOwnedBy(4))
  await cluster.stop(2)
  expect(stopTimer).toHaveBeenCalled()
})

it("a removal that nobody waits for reaches the watchers later", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  cluster.space(2).unsubscribe(await subscribe(2, topic), topic, undefined)
  await eventually(() => expect(receiverCount(topic)).toBe(0))
})

it.each([0, 1, 2] as const)("messages of QoS %i keep their order while the owner narrows their route", async (qos) => {
  await withFleets(true)
  const topic = topicOwnedBy(4)
  const subscriber = await subscribe(2, topic)
  expect(receiverCount(topic)).toBe(2)
  const texts: Array<string> = []
  await eventually(() => {
    const count = receiverCount(topic)
    cluster.publish(1, topic, String(texts.push(String(texts.length + 1))), { qos })
    expect(count).toBe(1)
  })
  await eventually(() => expect(subscriber.received).toEqual(texts))
  expect([logged(3), cluster.space(3).counters.unmatched]).toEqual([0, 0])
})

it("an answer does not change the way of messages to a group that has another match", async () => {
  await withFleets(true)
  const topic = topicOwnedBy(4)
  const subscriber = await subscribe(2, "devices/#")
  const texts: Array<string> = []
  const publish = () => cluster.publish(1, topic, String(texts.push(String(texts.length + 1))), { qos: 2 })
  await eventually(() => {
    const count = receiverCount(topic)
    publish()
    expect(count).toBe(1)
  })
  await eventually(() => expect(subscriber.received).toEqual(texts))
  expect(logged(1)).toBe(texts.length)
})

it.each([1, 2, 4])("a watcher follows a filter that group %i owns before its change is confirmed", async (ownerId) => {
  await withFleets()
  const topic = topicOwnedBy(ownerId)
  await watch(topic)
  const subscriber = await subscribe(2, topic)
  expect(receiverCount(topic)).toBe(1)
  cluster.space(2).unsubscribe(subscriber, topic, undefined)
  await cluster.routed(2)
  expect(receiverCount(topic)).toBe(0)
})

it("an owner does not confirm a filter that a watcher has not heard of", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  await subscribe(3, topicOwnedBy(4))
  vi.spyOn(ownersOfNode1().linkFor(topic) as OwnerLink, "onFrame").mockImplementation(() => {})
  await subscribe(2, topic)
  expect(receiverCount(topic)).toBe(1)
})

it("a subscription waits for the retained writes of a watcher that has omitted its group", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  const { barrier } = peersOf(1)
  const write = barrier.begin()
  const isRouted = vi.fn()
  const subscribed = subscribe(2, topic).then(isRouted)
  await eventually(() => expect(receiverCount(topic)).toBe(1))
  // An early confirmation would arrive within these round trips to the same owner.
  for (const _ of [1, 2, 3]) await subscribe(3, topicOwnedBy(4))
  expect(isRouted).not.toHaveBeenCalled()
  barrier.end(write)
  await subscribed
})

it("an owner that has not learned of its own outage gives no answers", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  await subscribe(2, topicOwnedBy(4))
  vi.spyOn(peersOf(4).owners, "follow").mockImplementation(() => {})
  cluster.setStale(4, true)
  cluster.say(4, 1)
  const subscriber = await subscribe(2, topic)
  // Node 1 reaches the owner before node 2 does.
  vi.spyOn(peersOf(2).owners, "called").mockReturnValue({ onFrame: () => {}, onClose: () => {} })
  const called = vi.spyOn(peersOf(4).owners, "accept")
  cluster.say(4, undefined)
  await eventually(() => {
    cluster.publish(1, topic, "early", { qos: 0 })
    const callCount = called.mock.calls.filter(([groupId]) => groupId === 1).length
    expect(callCount > 1 || receiverCount(topic) === 0).toBe(true)
  })
  await cluster.send(1, topic, "arrives")
  expect(withoutEarly(subscriber)).toEqual(["arrives"])
})

it("changes that an owner cannot confirm take limited memory, and still wait for their watchers", () => {
  const sent: Array<unknown> = []
  const callerOf = (send: (frame: Uint8Array) => void) => {
    const link = { peerNodeId: 1, peerAddress: "", saturated: false, send, close: () => {} }
    return new CallerLink(1, link, { afterTick: () => {} }, { handle: () => {}, closed: () => {} })
  }
  const [caller, watcher] = [callerOf((frame) => sent.push(JSON.parse(String(frame)))), callerOf(() => {})]
  for (let number = 1; number <= 1000; number++) {
    if (number === 500) caller.notified.add(watcher)
    caller.endChange(number)
  }
  expect(caller["openChanges"].size).toBe(openChangesMax)
  caller.confirm()
  watcher.appliedUpTo = 1
  caller.confirm()
  expect(sent).toEqual([openChangesMax - 1, 1000].map((number) => ({ is: "confirmed", number })))
})

it("a watch that does not fit into memory ends, and its messages go to all groups with the cover", async () => {
  const { watches } = noBudget.of
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  const bytesMax = watches.bytes
  expect(bytesMax).toBeGreaterThan(0)
  vi.spyOn(watches, "isFull", "get").mockImplementation(() => watches.bytes >= bytesMax)
  const subscriber = await subscribe(2, topic)
  await cluster.send(1, topic, "arrives")
  expect([withoutEarly(subscriber), receiverCount(topic), watches.bytes]).toEqual([["arrives"], 2, 0])
  vi.restoreAllMocks()
  ownersOfNode1().linkFor(topic)?.expire()
  await watch(topicOwnedBy(4))
  await cluster.stop(1)
  expect(watches.bytes).toBe(0)
})

it("a full quota refuses only the messages that another group may store", async () => {
  addFleet(2, true)
  const [stored, unwanted, live] = [4, 4, 4].map(topicOwnedBy)
  await subscribe(2, stored, true)
  await subscribe(3, live)
  await eventually(() => expect(ownersOfNode1().linkFor(stored)).toBeDefined())
  const path = cluster.space(1)["path"]
  const isRefused = (topic: string) => path.wouldStore({ topic, qos: 1, retain: false, payloadStart: 0, payloadEnd: 1 }, true)
  expect([unwanted, live].map(isRefused)).toEqual([false, false])
  await eventually(() => expect([stored, unwanted, live, topicOwnedBy(4)].map(isRefused)).toEqual([true, false, false, false]))
})

it("a wildcard filter with the text of a cover gets everything, whichever came first", async () => {
  await subscribe(2, "devices/+/commands")
  await withFleets()
  const topic = topicOwnedBy(4)
  await eventually(() => {
    cluster.publish(1, topic, "early", { qos: 0 })
    expect(receiverCount(topic)).toBe(1)
  })
  const later = await subscribe(3, "devices/+/commands")
  expect(receiverCount(topic)).toBe(2)
  cluster.space(3).unsubscribe(later, "devices/+/commands", undefined)
  await cluster.routed(3)
  expect(receiverCount(topic)).toBe(1)
})

it("a filter whose owner is silent is announced to all groups", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  vi.spyOn(OwnedFilters.prototype, "handle").mockImplementation(() => {})
  const subscriber = await subscribe(2, topic)
  await cluster.send(1, topic, "arrives")
  expect(withoutEarly(subscriber)).toEqual(["arrives"])
})

it("an owner that has restarted confirms nothing while a watcher may rely on its earlier answers", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  // Node 1 keeps its answers, as if it had not noticed the end of the link.
  const owners = ownersOfNode1()
  const stale = owners.linkFor(topic) as OwnerLink
  vi.spyOn(stale, "onClose").mockImplementation(() => {})
  vi.spyOn(owners, "called").mockReturnValue({ onFrame: () => {}, onClose: () => {} })
  await cluster.stop(4)
  await cluster.start(4)
  expect(receiverCount(topic)).toBe(0)
  await subscribe(2, topic)
  expect(receiverCount(topic)).toBe(1)
})

it("the owner's answers about an earlier activation do not omit a group", async () => {
  await withFleets(true)
  const topic = topicOwnedBy(4)
  await watch(topic)
  vi.spyOn(OwnerLink.prototype, "onFrame").mockImplementation(() => {})
  await cluster.stop(2)
  await cluster.start(2, () => void addFleet(2, true).subscribe(topic))
  await eventually(() => expect(receiverCount(topic)).toBe(1))
})

it("subscriptions work while their owner is offline, and after its return", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  await cluster.stop(4)
  cluster.say(4, 1)
  const subscriber = await subscribe(2, topic)
  await cluster.send(1, topic, "without")
  cluster.say(4, undefined)
  await cluster.start(4)
  await cluster.send(1, topic, "with")
  await watch(topicOwnedBy(4))
  await cluster.send(1, topic, "again")
  expect(withoutEarly(subscriber)).toEqual(["without", "with", "again"])
})

it("an offline group gets the messages of its persistent filters, and those of others are kept only if it was their owner", async () => {
  await withFleets()
  const topics = [1, 2, 4].map(topicOwnedBy)
  for (const topic of topics) await subscribe(2, topic, true)
  await watch(topicOwnedBy(1))
  await watch(topicOwnedBy(4))
  await cluster.stop(2)
  cluster.say(2, 1)
  const [known, unknown] = [topicOwnedBy(4), topicOwnedBy(2)]
  await watch(known)
  for (const text of ["first", "second"]) for (const topic of [...topics, known, unknown]) await cluster.send(1, topic, text)
  expect(logged(1)).toBe(8)
  await cluster.stop(1)
  await cluster.start(1)
  await cluster.send(1, topics[2], "after a restart")
  cluster.say(2, undefined)
  let session: TestSubscriber | undefined
  await cluster.start(2, () => {
    session = addFleet(2, true)
    for (const topic of topics) session.subscribe(topic)
    session.follow()
  })
  await eventually(() => expect(session?.received).toHaveLength(7))
})

it("messages for an offline group that the log's retention deletes are counted and logged", async () => {
  const lines = vi.spyOn(console, "log").mockImplementation(() => {})
  await withFleets(true)
  await cluster.stop(1)
  cluster.options = { logRetentionBytes: 10_000 }
  await cluster.start(1)
  await cluster.stop(2)
  cluster.say(2, 1)
  await cluster.send(1, `devices/fleet-2-${announcedPerShapeMax}/commands`, "acknowledged")
  await eventually(() => {
    cluster.publish(1, topicOwnedBy(2), "x".repeat(10_000))
    expect(cluster.space(1).log.start(0)).toBeGreaterThan(0)
  })
  cluster.say(2, undefined)
  await cluster.start(2, () => void addFleet(2, true))
  await eventually(() => expect(String(lines.mock.calls)).toContain("deleted messages that waited for another shard group"))
  expect(peersOf(1).counters.lost).toBeGreaterThan(0)
})

it("a publisher of one-off topics watches their shape, and then asks nothing more", async () => {
  await withFleets()
  for (const ownerId of layout.ownerIds) await watch(topicOwnedBy(ownerId))
  for (let at = 0; at < watchedTopicsMax * 1.2; at++) cluster.publish(1, `devices/once-${at}/commands`, "", { qos: 0 })
  const topics = layout.ownerIds.map(topicOwnedBy)
  await eventually(() => expect(topics.map(receiverCount)).toEqual([0, 0, 0, 0]))
  for (const topic of topics) await subscribe(3, topic)
  expect([...topics, `devices/fleet-2-${announcedPerShapeMax}/commands`].map(receiverCount)).toEqual([1, 1, 1, 1, 1])
})

it("a watch ends when no route has needed it for a period", async () => {
  await withFleets()
  const topic = topicOwnedBy(4)
  await watch(topic)
  const link = ownersOfNode1().linkFor(topic) as OwnerLink
  for (const _ of [1, 2, 3]) {
    link.expire()
    expect(receiverCount(topic)).toBe(0)
  }
  link.expire()
  link.expire()
  expect(receiverCount(topic)).toBe(2)
})

it("filters get owners only once the upgrade is finished", async () => {
  cluster.setLevel(previousLevel)
  const handled = vi.spyOn(OwnedFilters.prototype, "handle")
  await withFleets()
  const [before, after] = [topicOwnedBy(4), topicOwnedBy(4)]
  await subscribe(2, before)
  expect([handled.mock.calls, cluster.space(1).peers?.mayHaveCovers]).toEqual([[], false])
  cluster.setLevel(newestLevel)
  await subscribe(2, after)
  await watch(topicOwnedBy(4))
  expect([cluster.space(1).peers?.mayHaveCovers, receiverCount(before), receiverCount(after)]).toEqual([true, 1, 1])
})
