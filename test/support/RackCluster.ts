/**
 * Three nodes that let consumers fetch from followers. Node n is in the rack `zone-n`.
 */
import { expect } from "vitest"
import { type Fields, RawKafkaClient } from "../conformance/RawKafkaClient.js"
import type { Settings } from "./BrokerProcess.js"
import { ClusterProcesses } from "./ClusterProcesses.js"
import { until } from "./Until.js"

export const startInRacks = async (settings: Settings = {}) => {
  const cluster = await ClusterProcesses.start({
    nodes: 3,
    hasAllProtocols: true,
    settings: { "kafka.fetchFromFollowers": true, "cluster.groupsPerNode": 1, ...settings },
    environmentOf: (nodeId) => ({ EFFECTMQ_NODE_RACK: `zone-${nodeId}` })
  })
  const settled = () =>
    until(
      async () => /^(online,?){3,}$/.test(String((await cluster.status(1))?.groups?.map(({ state }) => state))),
      "all groups are online",
      120_000
    )
  const reassign = async (name: string, partitionIndex: number, replicas: ReadonlyArray<number>) => {
    const client = await RawKafkaClient.open(cluster.node(1).kafkaPort)
    const topics = [{ name, partitions: [{ partitionIndex, replicas }] }]
    expect((await client.call("AlterPartitionReassignments", 0, { topics })).responses[0].partitions[0].errorCode).toBe(0)
    const isDone = ({ leaderId, replicaNodes }: Fields) => leaderId === replicas[0] && replicaNodes.length === replicas.length
    await until(async () => isDone((await client.topic(name)).partitions[partitionIndex]), "the partition has moved", 120_000)
    client.socket.destroy()
  }
  /** The sum over all nodes. */
  const fetchedBytes = async (rack: "same" | "other") => {
    let sum = 0
    for (const { adminHeaders: headers, adminUrl } of cluster.nodeIds.map((nodeId) => cluster.node(nodeId))) {
      const text = await (await fetch(`${adminUrl}/metrics`, { headers })).text()
      sum += Number(new RegExp(`^effectmq_kafka_fetched_bytes_total.*"${rack}".* (\\d+)$`, "m").exec(text)?.[1])
    }
    return sum
  }
  await settled()
  return { cluster, fetchedBytes, reassign, settled }
}
