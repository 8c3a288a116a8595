/**
 * What is published on one node reaches the subscribers of others.
 */
import * as Effect from "effect/Effect"
import { afterEach, describe, expect, it, vi } from "vitest"
import { unannouncedJoinMsMax } from "../src/cluster/makeJoining.js"
import { OutboundLink } from "../src/cluster/links/OutboundLink.js"
import type { PeerGroups } from "../src/cluster/PeerGroups.js"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import { eventually, PeerCluster } from "./support/PeerCluster.js"
import type { TestSubscriber } from "./support/World.js"

describe("subscribers on other nodes", () => {
  let cluster: PeerCluster
  afterEach(() => cluster.remove())

  const peerGroupsOf = (nodeId: number) => (cluster.space(nodeId).peers as TenantPeers)["peers"] as PeerGroups

  /** The result lets the time pass after which the next node that starts would join by itself. */
  const holdJoinDeadline = (): (() => void) => {
    const tasks: Array<() => void> = []
    const after: Time["after"] = (delayMs, task) => {
      if (delayMs !== unannouncedJoinMsMax) return systemTime.after(delayMs, task)
      tasks.push(task)
      return () => {}
    }
    cluster.time = { ...systemTime, after }
    return () => {
      expect(tasks).not.toEqual([])
      for (const task of tasks) task()
    }
  }

  it("get what is published once they are known everywhere, in order and once, at every QoS", async () => {
    cluster = await PeerCluster.start(1, 2, 3)
    const one = cluster.subscriber(1, "one").subscribe("a/+")
    const three = cluster.subscriber(3, "three").subscribe("a/b").subscribe("a/#")
    await Promise.all([cluster.routed(1), cluster.routed(3)])
    for (const qos of [0, 1, 2] as const) {
      const texts = Array.from({ length: 50 }, (_, index) => `${qos}-${index}`)
      const tokens = texts.map((text) => cluster.publish(2, "a/b", text, { qos }))
      const received = (texts: ReadonlyArray<string>) => texts.filter((text) => text.startsWith(`${qos}-`))
      await eventually(() => expect([received(one.received), received(three.received)]).toEqual([texts, texts]))
      if (qos > 0) await eventually(() => expect(cluster.node(2).acknowledged).toEqual(expect.arrayContaining(tokens)))
    }
    cluster.space(3).unsubscribe(three, "a/b", undefined)
    cluster.space(3).unsubscribe(three, "a/#", undefined)
    await cluster.routed(3)
    cluster.publish(2, "a/b", "last")
    await eventually(() => expect(one.received).toContain("last"))
    expect(three.received).not.toContain("last")
  })

  it("get a message that was stamped by a clock that was ahead", async () => {
    cluster = await PeerCluster.start(1, 2)
    const two = cluster.subscriber(2, "two").subscribe("t")
    await cluster.routed(2)
    const token = cluster.publish(1, "t", "ahead", { atMs: Date.now() + 86_400_000 })
    await eventually(() => expect([two.received, cluster.node(1).acknowledged]).toEqual([["ahead"], [token]]))
  })

  it("hold up their publisher until they have a message, or their node is fenced", async () => {
    cluster = await PeerCluster.start(1, 2)
    const two = cluster.subscriber(2, "two").subscribe("t")
    await cluster.routed(2)
    cluster.links.cut(1, 2)
    const token = cluster.publish(1, "t", "cut")
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(cluster.node(1).acknowledged).toEqual([])
    cluster.links.heal()
    await eventually(() => expect([two.received, cluster.node(1).acknowledged]).toEqual([["cut"], [token]]))
    cluster.links.cut(1, 2)
    const late = cluster.publish(1, "t", "fenced")
    cluster.say(2, 1)
    await eventually(() => expect(cluster.node(1).acknowledged).toEqual([token, late]))
  })

  it("get a message of QoS 2 that waited for their node while a persistent session joined their filter", async () => {
    cluster = await PeerCluster.start(1, 2)
    const early = cluster.subscriber(2, "early").subscribe("t")
    await cluster.routed(2)
    cluster.links.cut(1, 2)
    const token = cluster.publish(1, "t", "waited", { qos: 2, origin: "q:1:1:1:publisher" })
    const { log } = cluster.space(1)
    await eventually(() => expect(Math.max(...log.ends())).toBe(1))
    cluster.subscriber(2, "late", true).subscribe("t").follow()
    cluster.links.heal()
    await eventually(() => expect([early.received, cluster.node(1).acknowledged]).toEqual([["waited"], [token]]))
  })

  it("with a persistent session get what was published while their node was away, also after a restart of the other", async () => {
    cluster = await PeerCluster.start(1, 2)
    const before = cluster.subscriber(2, "session", true).subscribe("s/#").follow()
    await cluster.routed(2)
    await cluster.send(1, "s/1", "there")
    await eventually(() => expect(before.received).toEqual(["there"]))
    cluster.say(2, 1)
    await cluster.stop(2)
    const token = cluster.publish(1, "s/2", "away", { qos: 2, origin: "q:1:1:1:publisher" })
    await eventually(() => expect(cluster.node(1).acknowledged).toContain(token))
    await cluster.stop(1)
    await cluster.start(1)
    cluster.publish(1, "s/3", "restarted")
    cluster.say(2, undefined)
    const after: Array<TestSubscriber> = []
    await cluster.start(2, () => void after.push(cluster.subscriber(2, "session", true).subscribe("s/#").follow()))
    await eventually(() => expect(after[0]?.received).toEqual(["away", "restarted"]))
  })

  it("get it also where the other node has called before their sessions were restored", async () => {
    cluster = await PeerCluster.start(1, 2)
    const session = () => cluster.subscriber(2, "session", true).subscribe("s/#").follow()
    let subscriber = session()
    await cluster.routed(2)
    cluster.say(2, 1)
    await cluster.stop(2)
    const token = cluster.publish(1, "s/1", "away")
    await eventually(() => expect(cluster.node(1).acknowledged).toContain(token))
    cluster.say(2, undefined)
    await cluster.start(2, async () => {
      await eventually(() => expect(peerGroupsOf(2).group(1)?.host).toBeDefined())
      subscriber = session()
    })
    await eventually(() => expect(subscriber.received).toEqual(["away"]))
  })

  it("get it however long the restore of their sessions takes", async () => {
    cluster = await PeerCluster.start(1, 2)
    const session = () => cluster.subscriber(2, "session", true).subscribe("s/#").follow()
    let subscriber = session()
    await cluster.routed(2)
    await cluster.stop(2)
    const passDeadline = holdJoinDeadline()
    await cluster.start(2, async () => {
      cluster.node(2).messaging?.expectJoin?.()
      passDeadline()
      await cluster.send(1, "s/1", "during the restore")
      await cluster.send(1, "s/2", "later")
      expect(peerGroupsOf(2).isRestored).toBe(false)
      subscriber = session()
    })
    await eventually(() => expect(subscriber.received).toEqual(["during the restore", "later"]))
  })

  it("are not announced while a protocol that does not join is restoring", async () => {
    cluster = await PeerCluster.start(1, 2)
    await cluster.stop(2)
    const passDeadline = holdJoinDeadline()
    await cluster.start(2, () => {
      const { holdJoin, join = Effect.void } = cluster.node(2).messaging ?? {}
      const releases = [holdJoin?.(), holdJoin?.()]
      passDeadline()
      Effect.runCallback(join)
      for (const release of releases) {
        expect(peerGroupsOf(2).isRestored).toBe(false)
        release?.()
      }
      expect(peerGroupsOf(2).isRestored).toBe(true)
    })
  })

  it("are announced by a group without a protocol that joins", async () => {
    cluster = await PeerCluster.start(1, 2)
    await cluster.stop(2)
    const passDeadline = holdJoinDeadline()
    await cluster.start(2, async () => {
      const subscriber = cluster.subscriber(2, "session", true).subscribe("s/#").follow()
      passDeadline()
      await cluster.routed(2)
      await cluster.send(1, "s/1", "routed")
      await eventually(() => expect(subscriber.received).toEqual(["routed"]))
    })
  })

  it("do not take the id of another node's delayed message for one of their own, which a restart would cancel", async () => {
    cluster = await PeerCluster.start(1, 2)
    cluster.subscriber(2, "session", true).subscribe("s/#")
    await cluster.routed(2)
    // The record must not be trimmed before the test reads it.
    vi.spyOn(cluster.space(2), "maintain", "get").mockReturnValue(Effect.void)
    const token = cluster.publish(1, "s/1", "due", { origin: "d:0:0" })
    await eventually(() => expect(cluster.node(1).acknowledged).toContain(token))
    const origins: Array<string> = []
    await Effect.runPromise(cluster.space(2).log.originsSince([], ({ origin }) => void origins.push(origin)))
    expect(origins).toEqual(["n:"])
  })

  it("on two nodes get delayed messages of one topic that fall due on both nodes at once", async () => {
    cluster = await PeerCluster.start(1, 2)
    const sessions = [1, 2].map((nodeId) => cluster.subscriber(nodeId, `session ${nodeId}`, true).subscribe("s/#").follow())
    for (const nodeId of [1, 2]) await cluster.routed(nodeId)
    // Each message waits for its copy on the other node before it enters its own node's log.
    for (const nodeId of [1, 2]) cluster.publish(nodeId, "s/1", `due on ${nodeId}`, { origin: "d:0:0" })
    for (const { received } of sessions) await eventually(() => expect(received.toSorted()).toEqual(["due on 1", "due on 2"]))
  })

  it("get a message of QoS 2 once, also if their node restarts twice before it comes again", async () => {
    cluster = await PeerCluster.start(1, 2)
    const session = () => void cluster.subscriber(2, "session", true).subscribe("s/#")
    const logged = () =>
      cluster
        .space(2)
        .log.ends()
        .reduce((sum, end) => sum + end)
    session()
    await cluster.routed(2)
    // Neither node stores how far node 2 is, as in a crash.
    const peersOf = (nodeId: number) => cluster.space(nodeId).peers as TenantPeers
    for (const nodeId of [1, 2]) {
      vi.spyOn(peersOf(nodeId), "save").mockImplementation(() => {})
      // A log is trimmed only after the positions are saved.
      vi.spyOn(cluster.space(nodeId), "maintain", "get").mockReturnValue(Effect.void)
    }
    const first = cluster.publish(1, "s/1", "once", { qos: 2 })
    await eventually(() => expect(cluster.node(1).acknowledged).toContain(first))
    cluster.say(1, 1)
    await cluster.stop(1)
    for (let restart = 0; restart < 2; restart++) {
      await cluster.stop(2)
      await cluster.start(2, session)
    }
    cluster.say(1, undefined)
    await cluster.start(1)
    const second = cluster.publish(1, "s/1", "next", { qos: 2 })
    await eventually(() => expect(cluster.node(1).acknowledged).toContain(second))
    expect(logged()).toBe(2)
  })

  it("in a new clean session do not get a message again that their node had before its restart", async () => {
    cluster = await PeerCluster.start(1, 2)
    const before = cluster.subscriber(2, "client").subscribe("t")
    await cluster.routed(2)
    // Neither node stores how far node 2 is, as in a crash.
    for (const nodeId of [1, 2]) vi.spyOn(cluster.space(nodeId).peers as TenantPeers, "save").mockImplementation(() => {})
    cluster.publish(1, "t", "old", { qos: 2, origin: "q:1:1:1:publisher" })
    await eventually(() => expect(before.received).toEqual(["old"]))
    await cluster.stop(2)
    await cluster.start(2)
    const after = cluster.subscriber(2, "client").subscribe("t")
    await cluster.routed(2)
    await cluster.stop(1)
    await cluster.start(1)
    cluster.publish(1, "t", "new", { qos: 2, origin: "q:1:1:2:publisher" })
    await eventually(() => expect(after.received).toContain("new"))
    expect(after.received).toEqual(["new"])
  })

  it.each([
    { what: "a new registration", isFence: false },
    { what: "a fence that is already over", isFence: true }
  ])("are learned again after a fence only: $what", async ({ isFence }) => {
    cluster = await PeerCluster.start(1, 2)
    const two = cluster.subscriber(2, "two").subscribe("t")
    await cluster.routed(2)
    const closed = vi.spyOn(OutboundLink.prototype, "close")
    const fence = [
      { _tag: "NodeFenced", nodeId: 1, fencedAtMs: 1 },
      { _tag: "NodeUnfenced", nodeId: 1 }
    ] as const
    cluster.say(1, undefined, isFence ? fence : [])
    expect(closed.mock.calls).toEqual(isFence ? [["this group is offline"]] : [])
    closed.mockRestore()
    cluster.publish(1, "t", "after")
    await eventually(() => expect(two.received).toEqual(["after"]))
  })

  it("hold up a publisher on a node that lost its cluster", async () => {
    cluster = await PeerCluster.start(1, 2)
    cluster.setStale(1, true)
    await new Promise((resolve) => setTimeout(resolve, 700))
    const token = cluster.publish(1, "t", "waits")
    const two = cluster.subscriber(2, "two").subscribe("t")
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(cluster.node(1).acknowledged).toEqual([])
    cluster.setStale(1, false)
    await eventually(() => expect([two.received, cluster.node(1).acknowledged]).toEqual([["waits"], [token]]))
  })
})
