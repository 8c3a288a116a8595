import { emptyImage } from "@effectmq/metadata/core/image/Image"
import type { NodeState } from "@effectmq/schemas/metadata/Node"
import { expect, it } from "vitest"
import { clusterAlarmRules } from "../src/alarms/ClusterAlarms.js"

const nodeOf = (nodeId: number, fencedAtMs?: number): NodeState => ({
  nodeId,
  name: `name-${nodeId}`,
  version: "1",
  roles: ["broker"],
  addresses: [],
  registeredAtMs: 0,
  fencedAtMs
})

/** Metadata as the test sets them, and what each look finds. */
const standing = () => {
  let image = emptyImage
  const now = { stale: false, fault: undefined as string | undefined }
  const rules = clusterAlarmRules({
    isStale: () => now.stale,
    fault: () => now.fault,
    isRemoved: () => false,
    image: () => image
  })
  return {
    now,
    set: (node: NodeState) => {
      image = { ...image, nodesById: image.nodesById.set(String(node.nodeId), node) }
    },
    stop: (nodeId: number, atMs: number) => {
      const record = { tenant: "default", kind: "stopped-nodes", name: `${nodeId}`, revision: 1, value: JSON.stringify({ atMs }) }
      image = { ...image, definitions: image.definitions.put(record) }
    },
    give: (name: string, owners: ReadonlyArray<number>) => {
      const topic = { tenant: "default", name, topicId: 1, engine: "file", partitions: owners.length, owners, createdAtMs: 0 }
      const stored = { ...topic, cleanup: "delete", durability: "fsync" } as const
      image = { ...image, topicsByName: image.topicsByName.set(`default/${name}`, stored) }
    },
    look: () => {
      const found = rules.map((rule) => [rule.name, rule.check(false)] as const)
      return Object.fromEntries(found.filter(([, message]) => message !== undefined))
    }
  }
}

it("no leader is an alarm where it is found twice in a row", () => {
  const { now, look } = standing()
  now.stale = true
  expect(look()).toEqual({})
  expect(look()).toEqual({ "metadata-no-leader": expect.stringContaining("no known leader") })
  now.stale = false
  expect(look()).toEqual({})
  now.stale = true
  expect(look()).toEqual({})
})

it("a node that has stopped for good says why, and not that it knows no leader", () => {
  const { now, look } = standing()
  now.stale = true
  now.fault = "takes no part: the log is damaged"
  look()
  expect(look()).toEqual({ "metadata-fault": "this node takes no part: the log is damaged" })
})

it("names what is on nodes that are silent", () => {
  const { give, look, set } = standing()
  set({ ...nodeOf(1), version: "0.4.0" })
  set({ ...nodeOf(2, 5), version: "0.4.0" })
  expect(look()).not.toHaveProperty("data-unreachable")
  give("orders", [1, 2, 2])
  expect(look()["data-unreachable"]).toBe("clients are waiting for data on lost nodes; on node 2: partitions orders/1, orders/2")
  set({ ...nodeOf(2), version: "0.4.0" })
  expect(look()).toEqual({})
})

it("names the nodes that are silent, ten of them at most", () => {
  const { set, look } = standing()
  set(nodeOf(1))
  expect(look()).toEqual({})
  set(nodeOf(2, 5))
  expect(look()).toEqual({ "nodes-silent": "missed heartbeats: node 2 (name-2)" })
  for (let nodeId = 3; nodeId <= 13; nodeId++) set(nodeOf(nodeId, 5))
  expect(look()["nodes-silent"]).toMatch(/ and 2 more$/)
  set(nodeOf(2))
  expect(look()["nodes-silent"]).not.toContain("name-2)")
})

it("a node that was stopped on purpose raises an alarm only if it stays away", () => {
  const { look, set, stop } = standing()
  set(nodeOf(1))
  set(nodeOf(2, 5))
  stop(2, Date.now())
  expect(look()).toEqual({})
  stop(2, Date.now() - 301_000)
  expect(look()).toHaveProperty("nodes-silent")
})
