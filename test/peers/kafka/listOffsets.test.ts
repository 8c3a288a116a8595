/**
 * Every kind of ListOffsets lookup, in both isolation levels, on a partition with records of two leader epochs and an open transaction.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { expect, it, onTestFinished } from "vitest"
import { Transacting } from "../../../packages/kafka/test/support/Transacting.js"
import { RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { until } from "../../support/Until.js"
import { startKafka } from "./KafkaPeer.js"

const name = "lookups"
const baseMs = Date.now() - 60_000
const timestamps = [-1, -2, -3, -4, -5, -6, 0, baseMs + 2, baseMs + 4, baseMs + 5, Date.now() + 3_600_000]

interface Broker {
  ports(): ReadonlyArray<number>
  /** Gives the partition a higher leader epoch. */
  replaceLeader(port: number): Promise<void>
}

const lookUp = async (client: RawKafkaClient, timestamp: number, isolationLevel = 0) => {
  const topics = [{ name, partitions: [{ partitionIndex: 0, timestamp }] }]
  return (await client.call("ListOffsets", 11, { replicaId: -1, isolationLevel, topics, timeoutMs: 10_000 })).topics[0]
    .partitions[0]
}

const connect = async (port: number): Promise<RawKafkaClient> => {
  const client = await RawKafkaClient.open(port)
  onTestFinished(() => void client.socket.destroy())
  return client
}

const connectToLeader = async (broker: Broker): Promise<RawKafkaClient> => {
  const clients = await Promise.all(broker.ports().map(connect))
  let leader: RawKafkaClient | undefined
  const isLed = async () => {
    await clients[0].topic(name)
    for (const client of clients) if ((await lookUp(client, -1)).errorCode === 0) leader = client
    return leader !== undefined
  }
  await until(isLed, "the partition has a leader", 120_000)
  return leader as RawKafkaClient
}

const produce = async (client: RawKafkaClient, afterMs: number): Promise<void> => {
  const builder = new RecordBatchBuilder()
  builder.append(baseMs + afterMs, undefined, Buffer.from("v"))
  const topicData = [{ name, partitionData: [{ index: 0, records: builder.finish() }] }]
  const { responses } = await client.call("Produce", 9, { acks: -1, timeoutMs: 10_000, topicData })
  expect(responses[0].partitionResponses[0].errorCode).toBe(0)
}

const answersOf = async (broker: Broker): Promise<ReadonlyArray<string>> => {
  const lines: Array<string> = []
  let client = await connectToLeader(broker)
  const firstEpoch = (await lookUp(client, -1)).leaderEpoch
  const lookUpAll = async (when: string) => {
    const epochNames = { [(await lookUp(client, -1)).leaderEpoch]: "current", [firstEpoch]: "first", [-1]: "none" }
    for (const isolationLevel of [0, 1]) {
      for (const timestamp of timestamps) {
        const { errorCode, leaderEpoch, offset } = await lookUp(client, timestamp, isolationLevel)
        lines.push(`${when}, ${timestamp} at level ${isolationLevel}: ${errorCode} ${offset} ${epochNames[leaderEpoch]}`)
      }
    }
  }
  const deleteBefore = (offset: number) =>
    client.call("DeleteRecords", 2, { topics: [{ name, partitions: [{ partitionIndex: 0, offset }] }], timeoutMs: 10_000 })

  await lookUpAll("empty")
  for (const afterMs of [1, 3]) await produce(client, afterMs)
  await broker.replaceLeader(client.socket.remotePort as number)
  client = await connectToLeader(broker)
  await lookUpAll("new epoch")
  await produce(client, 4)

  let producer: Transacting | undefined
  const isCoordinated = async () => {
    await client.call("FindCoordinator", 3, { key: "x", keyType: 1 })
    // The id must be one whose coordinator is the leader of the partition.
    producer = new Transacting(client, `open-${Math.random()}`)
    return (await producer.init(600_000)) === 0
  }
  await until(isCoordinated, "the leader coordinates a transactional id", 120_000)
  expect(await producer?.send(name, "open")).toBe(0)
  await produce(client, 5)
  await lookUpAll("open transaction")
  for (const offset of [1, 2]) {
    await deleteBefore(offset)
    await lookUpAll(`deleted before ${offset}`)
  }
  return lines
}

it("answers every lookup as Apache Kafka does", async () => {
  const kafka = await startKafka()
  onTestFinished(kafka.stop)
  const expected = await answersOf({ ports: () => [kafka.port], replaceLeader: kafka.restart })
  expect(expected).toContain("new epoch, -2 at level 0: 0 0 first")

  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  let nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
  const replaceLeader = async (port: number) => {
    await nodes.find(({ kafkaPort }) => kafkaPort === port)?.stop()
    nodes = nodes.filter(({ kafkaPort }) => kafkaPort !== port)
  }
  expect(await answersOf({ ports: () => nodes.map(({ kafkaPort }) => kafkaPort), replaceLeader })).toEqual(expected)
})
