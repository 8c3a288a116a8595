/**
 * Wills of clients whose node is lost.
 */
import type { KeptWill } from "@effectmq/messaging/SpacePeers"
import { Message } from "@effectmq/messaging/Message"
import { afterEach, expect, it } from "vitest"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

let cluster: PeerCluster
afterEach(() => cluster.remove())

const will = (text: string, delaySeconds: number): KeptWill => {
  const bytes = Buffer.from(text)
  const message = new Message("wills", bytes, 0, bytes.length, 1, false, undefined, Date.now(), 0, text, undefined)
  return { message, delaySeconds }
}

it("are published by one other node: after their delay, at once where the client wants nothing of before, not where it is back", async () => {
  cluster = await PeerCluster.start(1, 2, 3)
  const watcher = cluster.subscriber(1, "watcher").subscribe("wills")
  const { peers } = cluster.space(3)
  peers?.setWill("gone", will("gone", 0))
  for (const clientId of ["clean", "back", "away"]) peers?.setWill(clientId, will(clientId, 3600))
  peers?.setWill("bye", will("bye", 0))
  peers?.setWill("bye", undefined)
  await Promise.all([cluster.routed(1), cluster.routed(3)])
  cluster.say(3, 1)
  await eventually(() => expect(watcher.received).toEqual(["gone"]))
  for (const nodeId of [1, 2]) {
    cluster.space(nodeId).peers?.clientCame("back", false)
    cluster.space(nodeId).peers?.clientCame("clean", true)
  }
  cluster.publish(2, "wills", "end")
  await eventually(() => expect(watcher.received).toEqual(["gone", "clean", "end"]))
})

it("are known to be published when their node is back, and those that wait there are dropped", async () => {
  cluster = await PeerCluster.start(1, 2)
  const watcher = cluster.subscriber(1, "watcher").subscribe("wills")
  const told: Array<boolean> = []
  const space = cluster.space(2)
  if (space.peers !== undefined) space.peers.onFenced = (_beforeMs, areWillsPublished) => void told.push(areWillsPublished)
  space.peers?.setWill("client", will("offline", 0))
  await Promise.all([cluster.routed(1), cluster.routed(2)])
  cluster.say(2, 1)
  await eventually(() => expect(watcher.received).toEqual(["offline"]))
  const done: Array<number> = []
  space.publish(will("offline", 0).message, { isWill: true, acknowledged: (token) => void done.push(token) }, 7)
  cluster.say(2, undefined)
  await eventually(() => expect([told.includes(true), done]).toEqual([true, [7]]))
  cluster.publish(2, "wills", "end")
  await eventually(() => expect(watcher.received).toEqual(["offline", "end"]))
})

it("expire counted from when they are published, not from when their client connected", async () => {
  cluster = await PeerCluster.start(1, 2)
  const message = new Message("wills", Buffer.from("x"), 0, 1, 1, true, undefined, 1000, 61_000, "client", undefined)
  cluster.space(2).peers?.setWill("client", { message, delaySeconds: 0 })
  await cluster.routed(2)
  cluster.say(2, 1)
  await eventually(() => {
    const published = cluster.space(1).retained.get("wills")?.message
    expect(published && published.expiresAtMs - published.publishedAtMs).toBe(60_000)
  })
})
