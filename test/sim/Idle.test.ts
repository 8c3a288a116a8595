/**
 * The work of a node without clients, counted in tasks of the simulator: timers, immediates and arriving messages.
 */
import { expect, it } from "vitest"
import { unsettledGroups } from "../../packages/testing/src/cluster/operator.js"
import { Run } from "../../packages/testing/src/cluster/Run.js"
import { server } from "./server.example.js"

const idleTasksPerSecond = async (nodeCount: number): Promise<number> => {
  const nodes = Array.from({ length: nodeCount }, () => ["meta", "journal", "broker"] as const)
  const run = new Run(server, { seed: 1, nodes, faults: [] }, [])
  const { world } = run
  return await world.run(async () => {
    await run.until("the nodes start", () => run.nodes.flatMap((node) => node.problem ?? []))
    await run.until("the groups are replicated", () => unsettledGroups(run))
    await world.sleep(3000)
    const before = world.tasksRun
    await world.sleep(6000)
    return (world.tasksRun - before) / 6 / nodeCount
  })
}

it.each([
  [1, 45],
  [3, 185]
])("in a cluster of %i, an idle node runs fewer than %i tasks a second", async (nodeCount, tasksMax) => {
  expect(await idleTasksPerSecond(nodeCount)).toBeLessThan(tasksMax)
})
