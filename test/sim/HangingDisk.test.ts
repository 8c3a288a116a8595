/**
 * A node whose disk hangs is fenced and gets no groups, leaves the cluster, and rejoins when the disk responds.
 */
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { expect, it } from "vitest"
import { server } from "./server.example.js"

const nodes = Array.from({ length: 3 }, () => ["meta", "journal", "broker"] as const)

it("a node is fenced while its disk hangs, although its process could send heartbeats", async () => {
  // Node 1 follows in this seed. The leader of the metadata would fall silent, because it cannot commit there either.
  const faults = [{ kind: "hangDisk", afterMs: 1_000, durationMs: 35_000, node: 0 } as const]
  const { trace, violations } = await simulateCluster(server, { seed: 1, nodes, faults })
  const events = [
    "node 1 is fenced, because it committed nothing",
    "node 1: ERROR the disk has not completed",
    "the disk responds again",
    "node 1 is back"
  ]
  const lines = events.map((event) => trace.findIndex((line) => line.includes(event)))
  expect(lines).not.toContain(-1)
  expect(lines).toEqual([...lines].sort((left, right) => left - right))
  expect(violations, trace.slice(-50).join("\n")).toEqual([])
})
