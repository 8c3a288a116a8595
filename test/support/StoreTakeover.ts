/**
 * A topic in S3 or HDFS in a cluster whose nodes are lost, over whatever server is there.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import type { TopicRecords } from "@effectmq/schemas/admin/Topics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { connectAsync } from "mqtt"
import { expect } from "vitest"
import { RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { ClusterProcesses } from "./ClusterProcesses.js"
import { until } from "./Until.js"

const partitions = [0, 1, 2, 3, 4, 5]

/** The nodes that serve its partitions. A topic names their shard groups. */
const ownersOf = async (cluster: ClusterProcesses, name = "logs") => {
  const { owners = [] } = (await cluster.call(1, "GET", `topics/${name}`)).body as Topic
  const groups = (await cluster.call(1, "GET", "cluster/groups")).body as ReadonlyArray<GroupStatus>
  return owners.map((id) => groups.find(({ groupId }) => groupId === id)?.owner ?? id)
}

/** One record of an idempotent producer, sent to the partition's leader until it is taken. */
const produce = (cluster: ClusterProcesses, index: number, baseSequence: number) =>
  until(async () => {
    const { body, status } = await cluster.call((await ownersOf(cluster))[index] as number, "GET", "status")
    if (status !== 200) return false
    const { listeners } = body as { readonly listeners: ReadonlyArray<{ readonly name: string; readonly port: number }> }
    const client = await RawKafkaClient.open(listeners.find(({ name }) => name === "kafka.tcp")?.port as number)
    const batch = new RecordBatchBuilder()
    batch.append(Date.now(), "key", Buffer.from(`kafka ${index} ${baseSequence}`))
    const records = [batch.finish({ producerId: 7, producerEpoch: 0, baseSequence })]
    const topicData = [{ name: "logs", partitionData: [{ index, records }] }]
    const answer = await client.call("Produce", 9, { acks: -1, timeoutMs: 10_000, topicData })
    client.socket.destroy()
    return answer.responses[0].partitionResponses[0].errorCode === ErrorCode.none
  }, `partition ${index} takes record ${baseSequence}`)

const valuesOf = async (cluster: ClusterProcesses, name = "logs"): Promise<ReadonlyArray<string>> => {
  const values: Array<string> = []
  for (const partition of partitions) {
    await until(async () => {
      const { body, status } = await cluster.call(1, "GET", `topics/${name}/records?partition=${partition}&limit=100`)
      if (status !== 200) return false
      for (const { payloadBase64 } of (body as TopicRecords).records) values.push(atob(payloadBase64 ?? ""))
      return true
    }, `partition ${partition} of ${name} is read`)
  }
  return values.sort()
}

export const isTakenOver = async (
  engine: "s3" | "hdfs",
  store: Readonly<Record<string, string | number | boolean>>
): Promise<void> => {
  const definition = { engine, partitions: partitions.length, mqttFilter: "logs/#" }
  // Without replicas only the store has the records.
  const settings = { ...store, "cluster.replicas": 1, "kafka.tcp.port": 0, "amqp.tcp.port": 0, "log.level": "info" }
  let cluster = await ClusterProcesses.start({ nodes: 3, settings })
  const written: Array<string> = []
  const write = async (round: number) => {
    const mqtt = await connectAsync(`mqtt://127.0.0.1:${cluster.node(1).port}`)
    const produced = partitions.map(async (index) => {
      // As if the answer of the former leader had been lost.
      if (round > 0) await produce(cluster, index, round - 1)
      await produce(cluster, index, round)
      written.push(`kafka ${index} ${round}`, `mqtt ${index} ${round}`)
    })
    await Promise.all(produced)
    // Both topics are served again: else the MQTT client is refused, and what it sends again at QoS 1 may be stored twice.
    await valuesOf(cluster, "moved")
    const published = partitions.map((index) => mqtt.publishAsync(`logs/${index}`, `mqtt ${index} ${round}`, { qos: 1 }))
    await Promise.all(published).finally(() => mqtt.endAsync(true))
    expect(await valuesOf(cluster)).toEqual(written.sort())
  }
  const leaves = (nodeId: number) =>
    until(async () => !(await ownersOf(cluster)).includes(nodeId), `others have the partitions of node ${nodeId}`)
  try {
    // What a deleted topic held is not in the next one of its name.
    await until(async () => {
      await cluster.call(1, "PUT", "topics/logs", definition)
      const isSpread = new Set(await ownersOf(cluster)).size === 3
      await produce(cluster, 0, 99)
      await cluster.call(1, "DELETE", "topics/logs")
      return isSpread
    }, "all nodes get partitions")
    await cluster.call(1, "PUT", "topics/logs", definition)
    await cluster.call(1, "PUT", "topics/on-disk", { partitions: partitions.length })
    await cluster.call(1, "PUT", "topics/moved", { ...definition, engine: "file" })
    await write(0)
    await cluster.call(1, "PATCH", "topics/moved", { engine })
    const hasMoved = () => cluster.nodeIds.flatMap((nodeId) => cluster.node(nodeId).output.match(/moved from file to /g) ?? [])
    await until(() => hasMoved().length === partitions.length, "a topic of engine file has moved")

    cluster.node(3).pause()
    await leaves(3)
    await write(1)
    expect(await ownersOf(cluster, "on-disk")).toContain(3)
    cluster.node(3).resume()
    await until(async () => (await cluster.status(1))?.nodes.every(({ fenced }) => !fenced) === true, "node 3 is back")
    await cluster.node(2).kill9()
    await leaves(2)
    await write(2)
    expect(await valuesOf(cluster, "moved")).toEqual(written.filter((value) => value.startsWith("mqtt")))

    await cluster.remove()
    cluster = await ClusterProcesses.start({ nodes: 2, settings })
    expect((await cluster.call(2, "POST", "storage/open")).body).toMatchObject([
      { name: "logs", state: "opened" },
      { name: "moved", state: "opened" }
    ])
    expect(await valuesOf(cluster)).toEqual(written)
  } finally {
    await cluster.remove()
  }
}
