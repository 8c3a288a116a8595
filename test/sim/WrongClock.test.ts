/**
 * A clock that is wrong for longer than the interval of retention raises the alarm, and costs no record, offset or session.
 */
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { expect, it } from "vitest"
import { server } from "./server.example.js"

it.each([1, 2])("a wrong clock among %i nodes deletes nothing", async (count) => {
  const nodes = Array.from({ length: count }, () => ["meta", "journal", "broker"] as const)
  const faults = [{ kind: "wrongClock", afterMs: 2_500, durationMs: 35_000, node: 0 } as const]
  const { trace, violations } = await simulateCluster(server, { seed: 1, nodes, faults })
  expect(violations, trace.slice(-50).join("\n")).toEqual([])
  expect(trace.filter((line) => line.includes("node 1: WARN alarm raised"))).not.toEqual([])
})
