/**
 * The case `simulated`: counts of messages and bytes in simulated clusters, which can be larger than the machine could run.
 */
import { bundleSimulation } from "../../sim/bundle.mjs"

const labels = {
  connect: "clean connect",
  persistentConnect: "persistent connect",
  subscribe: "clean subscribe",
  sessionMessage: "QoS 1 into a session on another node",
  firstSessionMessage: "the same for a node's first message to the topic",
  retainedPublish: "retained publish, QoS 1"
}

/** Returns `messages` and `bytes` for each operation and size. */
export const countSimulated = async (sizes, say) => {
  const { operationCosts } = await import(await bundleSimulation("costs", "test/sim/OperationCosts.ts"))
  const results = []
  for (const size of sizes) {
    const costs = await operationCosts(size, 360)
    say(`size ${size}: simulated`)
    results.push(...Object.entries(labels).map(([key, name]) => ({ name, size, ...costs[key] })))
  }
  return results
}
