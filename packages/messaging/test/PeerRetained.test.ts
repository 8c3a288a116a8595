/**
 * Retained messages while the cluster has nodes of release 0.6.0, where every group stores all of them.
 */
import { StorageError } from "@effectmq/storage/StorageError"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import type { TenantPeers } from "../src/cluster/TenantPeers.js"
import { eventually, PeerCluster } from "./support/PeerCluster.js"

let cluster: PeerCluster
beforeEach(async () => {
  cluster = await PeerCluster.startAs("0.6.0", 1, 2)
})
afterEach(() => cluster.remove())

const retain = (nodeId: number, topic: string, text: string) => {
  const token = cluster.publish(nodeId, topic, text, { retain: true })
  return eventually(() => expect(cluster.node(nodeId).acknowledged).toContain(token))
}
const retained = (nodeId: number, topic: string) => cluster.space(nodeId).retained.get(topic)?.message.payload.toString()
const copyOf = (from: number, to: number) =>
  [...(cluster.space(from).peers as TenantPeers)["copies"]].find(([group]) => group.groupId === to)?.[1]
/** Until the one knows that the other has all its changes. */
const copied = (from: number, to: number) =>
  eventually(() => expect(copyOf(from, to)?.position).toBe(cluster.space(from).retained.changesEnd))

it("of a node's own figures stay on that node", async () => {
  await retain(1, "$SYS/broker/clients/connected", "10")
  await retain(2, "$SYS/broker/clients/connected", "20")
  await retain(2, "$SYS/broker/connection/bridge/state", "1")
  expect(retained(1, "$SYS/broker/clients/connected")).toBe("10")
  expect(retained(1, "$SYS/broker/connection/bridge/state")).toBe("1")
})

it("are not written again by a node that has them, or every restart would multiply the logs", async () => {
  await retain(1, "t", "once")
  await cluster.stop(1)
  await cluster.start(1)
  await Promise.all([copied(1, 2), copied(2, 1)])
  const { retained: own } = cluster.space(1)
  const end = own.changesEnd
  const batches = await new Promise<ReadonlyArray<Uint8Array>>((resolve) => cluster.space(2).retained.changes(0, resolve))
  for (const batch of batches) own.merge(batch)
  expect([batches.length, end, own.changesEnd]).toEqual([1, 1, 1])
})

it("that another node's disk refuses do not hold up all later publishers", async () => {
  vi.spyOn(cluster.space(2).retained, "publish").mockImplementationOnce((_, done) => {
    done?.(new StorageError({ reason: "full", message: "the disk is full" }))
    return true
  })
  cluster.publish(1, "refused", "x", { retain: true })
  await retain(1, "later", "x")
})

it.each(["default", "shop"])("of tenant %s are copied back to a node that has lost its disk", async (tenant) => {
  await cluster.open(1, tenant)
  await retain(1, "t", "kept")
  await copied(1, 2)
  await cluster.wipe(2)
  await cluster.start(2)
  await cluster.open(2, tenant)
  await eventually(() => expect(retained(2, "t")).toBe("kept"))
})

it("that were removed while a node was away do not come back with it, in a tenant opened later", async () => {
  await cluster.open(2, "shop")
  await cluster.open(1, "shop")
  await retain(1, "t", "old")
  await copied(2, 1)
  cluster.say(2, 1)
  await cluster.stop(2)
  await retain(1, "t", "")
  // Node 1 reads its disk more slowly than node 2.
  const { retained: slow } = cluster.space(1)
  const reads = vi.spyOn(slow, "changes").mockImplementationOnce(() => {})
  cluster.say(2, undefined)
  await cluster.start(2)
  await cluster.open(2, "shop")
  await copied(2, 1)
  await eventually(() => expect(reads).toHaveBeenCalled())
  slow.changes(...(reads.mock.calls[0] as Parameters<typeof slow.changes>))
  await Promise.all([copied(1, 2), copied(2, 1)])
  expect([retained(1, "t"), retained(2, "t")]).toEqual([undefined, undefined])
})
