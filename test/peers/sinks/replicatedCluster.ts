/**
 * Three brokers whose shard groups have all their replicas. They are removed with the test.
 */
import { onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { adminOf } from "../../support/Pipelines.js"
import { until } from "../../support/Until.js"

export const replicatedCluster = async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  onTestFailed(() => console.log(cluster.nodeIds.map((nodeId) => cluster.node(nodeId).output.slice(-6000)).join("\n\n")))
  const isReplicated = async () => {
    const { body } = await adminOf(cluster.node(1)).ask("GET", "cluster/groups")
    return Array.isArray(body) && body.length >= 3 && body.every(({ inSync }) => inSync.length === 3)
  }
  await until(isReplicated, "all groups have three replicas", 90_000)
  return cluster
}
