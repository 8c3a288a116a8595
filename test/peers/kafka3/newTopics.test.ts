/**
 * What clients get right after CreateTopics has answered on a new cluster of three nodes, here and on Apache Kafka 3.9.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { expect, it, onTestFinished } from "vitest"
import { buildBatch } from "../../../packages/kafka/test/support/batches.js"
import type { Fields } from "../../conformance/RawKafkaClient.js"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { Site } from "../../support/MirrorSites.js"
import { startKafkaCluster } from "../kafka/KafkaPeer.js"

/** Counts the error codes of first attempts, by topic and request. */
const firstAnswers = async (ports: ReadonlyArray<number>) => {
  const sites = ports.map((port) => new Site(port))
  for (const site of sites)
    await site.insist(async () => expect((await site.call("Metadata", 9, { topics: [] })).brokers).toHaveLength(3))
  const counts: Record<string, number> = {}
  for (const [name, replicationFactor] of [
    ["first", 3],
    ["second", 3],
    ["single", 1],
    ["last", 3]
  ] as const) {
    const count = (request: string, errorCode: number) => {
      const key = `${name}: ${request} ${errorCode}`
      counts[key] = (counts[key] ?? 0) + 1
    }
    const describe = async (site: Site) =>
      (await site.call("Metadata", 9, { topics: [{ name }], allowAutoTopicCreation: false })).topics[0]
    const created = await sites[0].call("CreateTopics", 5, {
      topics: [{ name, numPartitions: 6, replicationFactor }],
      timeoutMs: 30_000
    })
    expect(created.topics[0].errorCode).toBe(0)
    const described = await Promise.all(sites.map(describe))
    for (const [index, { errorCode, partitions }] of described.entries())
      count(
        index === 0 ? "Metadata" : "Metadata elsewhere",
        Math.max(errorCode, ...partitions.map((one: Fields) => one.errorCode))
      )
    let [topic] = described
    while (topic.errorCode !== 0 || topic.partitions.some(({ leaderId }: Fields) => leaderId < 0))
      topic = await describe(sites[0])
    const use = async ({ leaderId, partitionIndex }: Fields) => {
      const [reader, writer] = [new Site(ports[leaderId - 1]), new Site(ports[leaderId - 1])]
      const [listed, sent] = await Promise.all([
        reader.call("ListOffsets", 5, { replicaId: -1, topics: [{ name, partitions: [{ partitionIndex, timestamp: -1 }] }] }),
        writer.send(name, partitionIndex, buildBatch({ records: [["key", 10, Date.now()]] }))
      ])
      count("ListOffsets", listed.topics[0].partitions[0].errorCode)
      count("Produce", sent.errorCode)
      for (const site of [reader, writer]) site.close()
    }
    await Promise.all(topic.partitions.map(use))
  }
  for (const site of sites) site.close()
  console.log(counts)
  return Object.keys(counts)
}

const { leaderNotAvailable, none, notLeaderOrFollower, unknownTopicOrPartition } = ErrorCode
/** A broker that has not applied the change yet answers with an error that clients retry. */
const retried = new RegExp(` (${[none, unknownTopicOrPartition, leaderNotAvailable, notLeaderOrFollower].join("|")})$`)

it("Apache Kafka may ask clients to retry", async () => {
  const cluster = await startKafkaCluster("kafka3")
  onTestFinished(cluster.remove)
  expect((await firstAnswers(cluster.ports)).filter((answer) => !retried.test(answer))).toEqual([])
}, 240_000)

it("EffectMQ gives no other errors, and serves the first topic of a cluster at once", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const answers = await firstAnswers([1, 2, 3].map((nodeId) => cluster.node(nodeId).kafkaPort))
  expect(answers.filter((answer) => !retried.test(answer) || /^first: \w+ [1-9]/.test(answer))).toEqual([])
}, 240_000)
