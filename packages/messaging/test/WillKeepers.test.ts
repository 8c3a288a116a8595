/**
 * A will is kept by one other group, which publishes it if the client's group goes offline.
 */
import { afterEach, beforeEach, expect, it } from "vitest"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { Message } from "../src/messages/Message.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

let cluster: PeerCluster
const others = [2, 3, 4]
const clientIds = Array.from({ length: 30 }, (_, index) => `c${index}`).sort()

const keptBy = (nodeId: number) => (cluster.space(nodeId).peers as TenantPeers).wills["willsByGroup"].get(1)?.size ?? 0
const keptInAll = (nodeIds: ReadonlyArray<number>) => nodeIds.reduce((sum, nodeId) => sum + keptBy(nodeId), 0)
const setWill = (clientId: string, delaySeconds: number) => {
  const bytes = Buffer.from(clientId)
  const message = new Message("wills", bytes, 0, bytes.length, 1, false, undefined, 1, 0, clientId, undefined)
  cluster.space(1).peers?.setWill(clientId, { message, delaySeconds })
}

beforeEach(async () => {
  cluster = await PeerCluster.start(1, ...others)
  for (const nodeId of others) cluster.space(nodeId).delayed.mayPublish = () => true
  for (const clientId of clientIds) setWill(clientId, 0)
  await eventually(() => expect(keptInAll(others)).toBe(30))
})
afterEach(() => cluster.remove())

it("moves to another group when its keeper goes offline, and is published once", async () => {
  const watcher = cluster.subscriber(2, "watcher").subscribe("wills")
  await cluster.routed(2)
  expect(keptBy(4)).toBeGreaterThan(0)
  cluster.say(4, 1)
  await cluster.stop(4)
  await eventually(() => expect(keptInAll([2, 3])).toBe(30))
  cluster.say(1, 1)
  await eventually(() => expect([...watcher.received].sort()).toEqual(clientIds))
})

it("is reported to its group when that returns, unless its delay has not passed", async () => {
  setWill("delayed", 3600)
  await eventually(() => expect(keptInAll(others)).toBe(31))
  const handled = new Set<string>()
  ;(cluster.space(1).peers as TenantPeers).onFenced = (_, isHandled) => {
    for (const clientId of [...clientIds, "delayed"])
      if (typeof isHandled === "function" && isHandled(clientId)) handled.add(clientId)
  }
  cluster.say(1, 1)
  cluster.say(1, undefined)
  await eventually(() => expect([...handled].sort()).toEqual(clientIds))
})

it("is forgotten by a keeper that goes offline, since its client may disconnect meanwhile", () => {
  expect(keptBy(4)).toBeGreaterThan(0)
  cluster.say(4, 1)
  expect(keptBy(4)).toBe(0)
})
