/**
 * Three real nodes with a bucket on MinIO, a producer, and the list of the records that were acknowledged to it.
 */
import type { TopicRecords } from "@effectmq/schemas/admin/Topics"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Effect from "effect/Effect"
import kafkajs from "kafkajs"
import { expect, onTestFailed, onTestFinished } from "vitest"
import type { Settings } from "../../support/BrokerProcess.js"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { s3Settings } from "../../support/S3Topics.js"
import { until } from "../../support/Until.js"
import { minioKeys, startMinio } from "./MinioServer.js"

const partitions = [0, 1, 2]
export const waitMsMax = 60_000

export const startMinioCluster = async (options: { readonly settings: Settings; readonly bin?: string }) => {
  const minio = await startMinio()
  onTestFinished(minio.stop)
  await minio.put("/tests")
  const access = { endpoint: minio.endpoint, bucket: "tests" }
  const settings = {
    ...s3Settings({ ...access, ...minioKeys }, "cluster"),
    "log.level": "info",
    "node.warmUp": false,
    "cluster.groupsPerNode": 1,
    "storage.tier.store": "s3",
    "storage.tier.allTopics": false,
    "storage.tier.afterSeconds": 1,
    "storage.tier.localSeconds": 0,
    ...options.settings
  }
  const cluster = await ClusterProcesses.start({ ...options, nodes: 3, settings, hasAllProtocols: true })
  onTestFinished(() => cluster.remove())
  const nodes = cluster.nodeIds.map((nodeId) => cluster.node(nodeId))
  onTestFailed(() => console.log(nodes.map(({ output }, at) => `node ${at + 1}\n${output.slice(-6000)}`).join("\n")))
  const running = () => cluster.nodeIds.filter((nodeId) => cluster.node(nodeId).isRunning)
  const call = (method: string, path: string, body?: unknown) => cluster.call(running()[0] as number, method, path, body)
  const acknowledged = new Map<string, Array<string>>()

  const settled = () =>
    until(
      async () => (await cluster.status(1))?.groups?.every(({ state }) => state === "online") === true,
      "all shard groups are online",
      waitMsMax
    )

  const create = async (topic: string, definition: object) => {
    expect((await call("PUT", `topics/${topic}`, { partitions: partitions.length, ...definition })).status).toBeLessThan(300)
    acknowledged.set(topic, [])
  }

  /** Each round writes one record to every partition, and waits for the acknowledgements. */
  const write = async (topic: string, rounds: number) => {
    const brokers = running().map((nodeId) => `127.0.0.1:${cluster.node(nodeId).kafkaPort}`)
    const kafka = new kafkajs.Kafka({ brokers, retry: { maxRetryTime: 1000, retries: 20 }, logLevel: kafkajs.logLevel.NOTHING })
    const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    await producer.connect()
    const keys = acknowledged.get(topic) ?? []
    try {
      for (let round = 0; round < rounds; round++) {
        const key = String(keys.length)
        await producer.send({ topic, messages: partitions.map((partition) => ({ partition, key, value: "value" })) })
        keys.push(key)
      }
    } finally {
      await producer.disconnect()
    }
  }

  /** Reads all topics from their start. The producer is not idempotent, so a retry may have repeated a record. */
  const expectRecords = async () => {
    for (const [topic, keys] of acknowledged) {
      for (const partition of partitions) {
        const read = async () => {
          const { body, status } = await call("GET", `topics/${topic}/records?partition=${partition}&limit=1000`)
          return status === 200 ? [...new Set((body as TopicRecords).records.map(({ key }) => key))] : body
        }
        await expect.poll(read, { timeout: waitMsMax, interval: 200, message: `${topic}/${partition}` }).toEqual(keys)
      }
    }
  }

  const untilOnlyInTier = (topic: string) =>
    until(
      async () => {
        const { body, status } = await call("GET", `topics/${topic}/partitions`)
        const found = body as ReadonlyArray<{ readonly localStartOffset?: number }>
        return (
          status === 200 && found.every(({ localStartOffset = 0 }) => localStartOffset >= (acknowledged.get(topic)?.length ?? 0))
        )
      },
      `only the tier has the records of ${topic}`,
      waitMsMax
    )

  const store = S3ObjectStore.layer({ ...access, prefix: "cluster", credentials: { source: "keys", ...minioKeys } })
  /** The keys in the cluster's folder that match. */
  const objects = async (pattern: RegExp): Promise<ReadonlyArray<string>> => {
    const listed = await Effect.runPromise(
      Effect.provide(
        Effect.flatMap(ObjectStore, (one) => one.list("")),
        store
      )
    )
    expect(listed.next).toBeUndefined()
    return listed.objects.map(({ key }) => key).filter((key) => pattern.test(key))
  }

  const untilNoObjects = (pattern: RegExp) =>
    expect.poll(() => objects(pattern), { timeout: waitMsMax, interval: 500 }).toEqual([])

  await settled()
  return {
    access: { ...access, ...minioKeys },
    call,
    cluster,
    create,
    expectRecords,
    nodes,
    objects,
    settled,
    untilNoObjects,
    untilOnlyInTier,
    write
  }
}

export const withTier = { settings: [{ key: "remote.storage.enable", value: "true" }] }
