/**
 * A node that keeps crashing waits for its shard groups. A node that is restarted on purpose does not.
 */
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Context from "effect/Context"
import { expect, it } from "vitest"
import type { ClusterNode } from "../../packages/testing/src/cluster/ClusterNode.js"
import { TimedCluster } from "./TimedCluster.js"

/** Ends the nodes twice, and starts node 3 late each time. Returns how long it waited for a shard group after each start. */
const restartTwice = (end: (nodes: ReadonlyArray<ClusterNode>) => unknown) =>
  TimedCluster.simulate(async (cluster) => {
    const { run } = cluster
    const ownsGroup = () => {
      const { services } = run.nodes[0]
      return services !== undefined && groupsOf(Context.get(services, Metadata).image()).some(({ owner }) => owner === 3)
    }
    const waitsMs: Array<number> = []
    for (let round = 0; round < 2; round++) {
      await run.world.sleep(1_000)
      await end(run.nodes)
      for (const node of run.nodes.slice(0, 2)) if (!node.process.alive) node.start()
      await run.until("the groups fail over", () => (ownsGroup() || run.nodes[0].services === undefined ? ["not yet"] : []))
      await run.world.sleep(4_000)
      run.nodes[2].start()
      waitsMs.push(await cluster.elapsedMs(() => run.until("a group returns", () => (ownsGroup() ? [] : ["not yet"]))))
      await cluster.settled()
    }
    return { waitsMs, trace: run.world.trace.join("\n") }
  })

it("a node that crashes a second time gets its groups back after a probation", async () => {
  const { trace, waitsMs } = await restartTwice((nodes) => nodes[2].kill("kept"))
  expect(trace).toMatch(/node 3 is on probation.*its process ended repeatedly/)
  expect(waitsMs.map((ms) => ms >= 15_000)).toEqual([false, true])
})

it.each<[string, (nodes: ReadonlyArray<ClusterNode>) => unknown]>([
  ["is stopped", (nodes) => nodes[2].stop()],
  [
    "is stopped last, without a majority",
    async (nodes) => {
      for (const node of nodes) await node.stop()
    }
  ]
])("a node that %s gets its groups back at once", async (_, end) => {
  const { trace, waitsMs } = await restartTwice(end)
  expect(trace).not.toContain("probation")
  expect(Math.max(...waitsMs)).toBeLessThan(15_000)
})
