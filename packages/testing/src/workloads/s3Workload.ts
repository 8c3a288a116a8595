/**
 * Kafka clients of topics in the simulated bucket: a topic of engine `s3`, a topic with a tier, and a topic of engine `s3` that is deleted
 * while a merge uploads its records, and then created again.
 *
 * In the end, the engine's folder must hold each batch of the first topic exactly once, and nothing of the deleted topics.
 */
import assert from "node:assert"
import { batchBaseOffset, batchProducerId } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { batchesOf, KafkaConnection } from "../clients/KafkaConnection.js"
import { PartitionClients, type Topic } from "./kafkaWorkload.js"
import type { Client, Run, Workload } from "../cluster/Run.js"
import type { SimulatedBucket } from "../cluster/SimulatedBucket.js"

const inS3 = [{ key: "effectmq.engine", value: "s3" }]
const withTier = [{ key: "remote.storage.enable", value: "true" }]
const deletedName = "deleted"
const deletedPartitions = 2
const mergeWaitMs = 4000
/** Long enough for the deletion of the topic to overtake the upload. */
const uploadDelayMs = 700

class TopicDeleter {
  /** Whether the last topic is deleted, and no other will be created. */
  isDone = false
  private readonly acknowledged: Array<string> = []
  private readonly deleted = new Set<string>()
  private sent = 0

  constructor(
    private readonly run: Run,
    private readonly bucket: SimulatedBucket
  ) {
    run.client(`user of topic ${deletedName}`, (client) => this.useTopic(client))
  }

  private async useTopic(client: Client): Promise<void> {
    const { run } = this
    if (this.isDone) return
    const admin = new KafkaConnection(client)
    const isLast = !run.isWriting
    if (!isLast) {
      await admin.createTopicWith(deletedName, deletedPartitions, -1, inS3)
      const label = await this.write(client, admin)
      if (label === undefined) return
      client.succeeded("records of deleted topics")
      if (await this.mergeOf(label)) run.count("topics deleted during a merge")
    }
    await admin.deleteTopic(deletedName)
    for (const label of this.acknowledged.splice(0)) this.deleted.add(label)
    this.isDone = isLast
    await run.pause([200, 2000])
  }

  /** Returns the value of the record, if it was acknowledged. */
  private async write(client: Client, admin: KafkaConnection): Promise<string | undefined> {
    const { run } = this
    const partition = { topic: deletedName, index: run.random.int(0, deletedPartitions - 1) }
    const leader = new KafkaConnection(client, (await admin.leaderOf(partition)).nodeId)
    const label = `<${deletedName}#${this.sent++}>`
    const builder = new RecordBatchBuilder({ sizeBytes: 128 })
    // A large record goes to a segment, and a small one to a shared object.
    builder.append(Date.now(), label, Buffer.alloc(run.random.pick([0, 10_000])))
    leader.produce(partition, builder.finish())
    if ((await leader.produced()).errorCode !== 0) return undefined
    this.acknowledged.push(label)
    for (const batch of batchesOf((await leader.fetch(partition, 0)).records)) {
      forEachRecord(batch, ({ key }) => {
        if (this.deleted.has(String(key))) run.violation(`topic ${deletedName} has ${key}, a record of a deleted topic`)
      })
    }
    return label
  }

  /** Resolves when a merge begins to upload the record, or with false after some time. */
  private async mergeOf(label: string): Promise<boolean> {
    const { root } = this.run.world
    const { mergeListeners } = this.bucket
    return new Promise((resolve) => {
      const end = (isMerging: boolean) => {
        mergeListeners.delete(listener)
        resolve(isMerging)
      }
      const listener = ({ bytes }: { readonly bytes: Buffer | undefined }) => {
        if (bytes?.includes(label) !== true) return undefined
        root.post(() => end(true))
        return uploadDelayMs
      }
      mergeListeners.add(listener)
      root.post(() => end(false), mergeWaitMs)
    })
  }
}

/** A segment has its batches before its index. A log object or shared object has them after two lines of text. */
const batchesIn = (key: string, bytes: Buffer): ReadonlyArray<Buffer> => {
  if (key.startsWith("topics/segments/")) return batchesOf(bytes.subarray(0, bytes.lastIndexOf("effectmq index")))
  return key.startsWith("topics/log/") ? batchesOf(bytes.subarray(bytes.indexOf("\n", bytes.indexOf("\n") + 1) + 1)) : []
}

/** Each partition that stays has one idempotent producer, and the deleted topics have none. */
const leaksOf = (bucket: SimulatedBucket): ReadonlyArray<string> => {
  const leaks: Array<string> = []
  const keysByBatch = new Map<string, string>()
  for (const [key, bytes] of bucket.objects("topics/")) {
    if (key.includes(`/${deletedName}.`)) leaks.push(`${key} belongs to a deleted topic`)
    for (const batch of batchesIn(key, bytes)) {
      const name = `offset ${batchBaseOffset(batch)} of producer ${batchProducerId(batch)}`
      if (batchProducerId(batch) < 0) leaks.push(`${key} holds a record of a deleted topic`)
      else if (keysByBatch.has(name)) leaks.push(`${name} is in ${keysByBatch.get(name)} and in ${key}`)
      keysByBatch.set(name, key)
    }
  }
  return keysByBatch.size === 0 ? ["the bucket holds no batch"] : leaks
}

export const s3Workload = (run: Run): Workload => {
  const { bucket } = run
  assert(bucket !== undefined, "a run with the protocol s3 has a bucket")
  const topics: ReadonlyArray<Topic> = [
    { name: "archive", partitions: 4, replicas: -1, settings: inS3, exists: false },
    { name: "tiered", partitions: 1, replicas: -1, settings: withTier, exists: false }
  ]
  const partitions = topics.flatMap((topic) =>
    Array.from({ length: topic.partitions }, (_, index) => new PartitionClients(run, topic, index))
  )
  const deleter = new TopicDeleter(run, bucket)
  const unread = () => partitions.flatMap((one) => one.missing())
  return {
    missing: () => [...unread(), ...(deleter.isDone ? [] : [`topic ${deletedName} is not deleted`])],
    leaks: () => leaksOf(bucket),
    judge: () => {
      for (const text of unread()) run.violation(text)
      for (const key of bucket.objects("tier/").keys()) if (key.includes("/segments/")) run.count("objects in the tier")
    }
  }
}
