/**
 * Shared subscriptions with members on several nodes.
 */
import { afterEach, beforeEach, expect, it } from "vitest"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { Message } from "../src/messages/Message.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

let cluster: PeerCluster
beforeEach(async () => {
  cluster = await PeerCluster.start(1, 2, 3)
})
afterEach(() => cluster.remove())

const member = (nodeId: number, clientId: string) => cluster.subscriber(nodeId, clientId).subscribe("jobs/#", { group: "g" })

/** How many of eight messages a member on node 1 and one on node 2 get. */
const shares = async (publish: (index: number) => void, prepare = () => {}) => {
  const members = [member(1, "one"), member(2, "two")]
  prepare()
  await Promise.all([cluster.routed(1), cluster.routed(2)])
  for (let index = 0; index < 8; index++) publish(index)
  await eventually(() => expect(members.flatMap(({ received }) => received)).toHaveLength(8))
  return members.map(({ received }) => received.length)
}

it("take turns although each message has another topic", async () => {
  expect(await shares((index) => cluster.publish(1, `jobs/${index}`, "x"))).toEqual([4, 4])
})

it("use one turn for a message that is published under two spellings of its routing key", async () => {
  const publishBoth = () => {
    const later = new Message("jobs/a.b", Buffer.from("x"), 0, 1, 1, false, { earlierTopics: ["jobs/a/b"] }, 0, 0, "", undefined)
    cluster.publish(1, "jobs/a/b", "x")
    cluster.space(1).publish(later)
  }
  expect(await shares(publishBoth)).toEqual([4, 4])
})

it("prepare their choices once for all topics of a fleet", async () => {
  await shares((index) => cluster.publish(1, `jobs/${index}`, "x"))
  const { routes } = cluster.space(1)
  expect(routes.route("jobs/1").peers).toBeDefined()
  expect(routes.route("jobs/2").peers).toBe(routes.route("jobs/1").peers)
})

it("keep apart topics that differ only in a subscription whose members are all on the publisher's node", async () => {
  const members = [member(2, "two"), cluster.subscriber(1, "near").subscribe("jobs/a", { group: "h" })]
  await Promise.all([cluster.routed(1), cluster.routed(2)])
  for (const name of ["a", "b", "a", "b"]) await cluster.send(1, `jobs/${name}`, name)
  expect(members.map(({ received }) => received.join(""))).toEqual(["abab", "aa"])
})

it("give no turns to members that are away", async () => {
  for (const clientId of ["away", "gone"]) member(1, clientId).online = false
  expect(await shares(() => cluster.publish(1, "jobs/a", "x"))).toEqual([4, 4])
})

it.each([false, true])("give no turns to the former members of a group that is restoring (persistent: %s)", async (isDurable) => {
  const live = member(3, "live")
  cluster.subscriber(2, "former", isDurable).subscribe("jobs/#", { group: "g" })
  await Promise.all([cluster.routed(2), cluster.routed(3)])
  await cluster.stop(2)
  await cluster.start(2, async () => {
    await eventually(() => expect((cluster.space(1).peers as TenantPeers)["forwarders"].get(2)?.group.isAwaited).toBe(false))
    for (const text of ["a", "b", "c", "d"]) await cluster.send(1, "jobs/a", text)
  })
  expect(live.received).toEqual(["a", "b", "c", "d"])
})

it("give a topic to one member by its hash, wherever it is published", async () => {
  const byTopic = () => {
    for (const space of [1, 2, 3].map((nodeId) => cluster.space(nodeId))) {
      space.configure({ ...space["options"], sharedStrategy: "hash-topic" })
    }
  }
  expect(await shares((index) => cluster.publish(1 + (index % 3), "jobs/a", "x"), byTopic)).toContain(8)
})

it("stay on the publisher's node with the strategy local, and leave it if it has no member", async () => {
  const members = [member(1, "one"), member(2, "two")]
  for (const space of [1, 2, 3].map((nodeId) => cluster.space(nodeId)))
    space.configure({ ...space["options"], sharedStrategy: "local" })
  await Promise.all([cluster.routed(1), cluster.routed(2)])
  for (const nodeId of [1, 1, 1, 3, 3]) await cluster.send(nodeId, "jobs/a", `from ${nodeId}`)
  expect(members.map(({ received }) => received)).toEqual([["from 1", "from 1", "from 1", "from 3"], ["from 3"]])
})
