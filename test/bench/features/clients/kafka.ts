/**
 * Kafka producers and consumers. Their batches are built before anything is timed.
 */
import { batchEndOffset, batchLayout, batchMagic, type Compression } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import { compressBatch } from "@effectmq/storage/topics/TopicCompression"
import kafkajs from "kafkajs"
import { range } from "../../scale/tasks.mjs"
import { checked, KafkaClient, type Partition } from "../../size/KafkaClient.mjs"
import { type Bench, eventually, unique } from "../Bench.ts"
import type { Step } from "../Case.ts"
import { flow, inRotation, polling, type Receiver, repeated } from "../flows.ts"
import { jsonReadings, type Payloads } from "../readings.ts"

export interface Topic {
  readonly name: string
  readonly partitions: ReadonlyArray<Partition>
}

export type Configs = Readonly<Record<string, string | number>>

export const kafkaJs = (bench: Bench, config: Partial<kafkajs.KafkaConfig> = {}): kafkajs.Kafka =>
  new kafkajs.Kafka({ brokers: [`127.0.0.1:${bench.node.kafka}`], logLevel: kafkajs.logLevel.NOTHING, ...config })

/** Resolves when all partitions are open. The topic is deleted when the case ends. */
export const createTopic = async (bench: Bench, partitionCount = 1, configs: Configs = {}): Promise<Topic> => {
  const [client, name] = [new KafkaClient(bench), unique("topic")]
  await client.create([name], partitionCount, configs)
  bench.onClose(() => client.delete([name]))
  return eventually(async () => {
    const partitions = (await client.partitions([name])).toSorted((left, right) => left.index - right.index)
    if ((await client.offsets(partitions)).length < partitionCount) throw new Error(`${name} lacks partitions`)
    return { name, partitions }
  })
}

export interface Content {
  readonly recordCount?: number
  readonly firstKey?: number
  readonly payloads?: Payloads
  readonly headers?: ReadonlyArray<RecordHeader>
  readonly codec?: Compression
}

export const batchOf = ({ codec = "none", firstKey = 0, headers, payloads = jsonReadings(), recordCount = 100 }: Content) => {
  const builder = new RecordBatchBuilder()
  for (const index of range(recordCount)) builder.append(Date.now(), `device-${firstKey + index}`, payloads(index), headers)
  return compressBatch(Buffer.from(builder.finish()), { codec, level: undefined })
}

export interface Producing extends Content {
  readonly requestCount?: number
  /** The requests rotate through these, in place of a batch with the content. Each must have `recordCount` records. */
  readonly batches?: ReadonlyArray<Buffer>
  readonly version?: number
  readonly tlsPort?: number
}

/** A step sends its requests at once, each with one batch for every partition. The partitions must have the same leader. */
export const kafkaProducer = (bench: Bench, { name, partitions }: Topic, options: Producing = {}): Step => {
  const { batches = [batchOf(options)], recordCount = 100, requestCount = 5, version } = options
  const client = new KafkaClient(bench, options)
  const topicDataOf = (batch: Buffer) => [{ name, partitionData: partitions.map(({ index }) => ({ index, records: [batch] })) }]
  const nextRequest = inRotation(batches.map((batch) => ({ acks: -1, timeoutMs: 60_000, topicData: topicDataOf(batch) })))
  const send = async () => {
    const { responses } = await client.call("Produce", nextRequest(), partitions[0].leaderId, version)
    checked(responses[0].partitionResponses)
  }
  return async () => {
    await Promise.all(range(requestCount).map(send))
    return recordCount * requestCount * partitions.length
  }
}

/** The offset after the last whole batch, or after the last message of the old format. */
const endOffsetOf = (records: Buffer, otherwise: number): number => {
  const sizeAt = (at: number) => (at + 12 > records.length ? Number.POSITIVE_INFINITY : 12 + records.readInt32BE(at + 8))
  let lastAt = -1
  for (let at = 0; at + sizeAt(at) <= records.length; at += sizeAt(at)) lastAt = at
  if (lastAt < 0) return otherwise
  return records[lastAt + batchLayout.magic] === batchMagic
    ? batchEndOffset(records, lastAt)
    : Number(records.readBigInt64BE(lastAt)) + 1
}

export interface Fetching {
  /** With a session, a request names only the partitions that have moved, as Java's client does. */
  readonly hasSession?: boolean
  readonly isCommittedOnly?: boolean
  readonly version?: number
  /** After so many records, the consumer begins again. */
  readonly rewindsAfter?: number
  readonly tlsPort?: number
}

/** A step is one fetch. The partitions must have the same leader. */
export const kafkaFetcher = (bench: Bench, { name, partitions }: Topic, options: Fetching = {}): Step => {
  const { hasSession = true, isCommittedOnly = false, rewindsAfter = Number.POSITIVE_INFINITY, version = 11 } = options
  const client = new KafkaClient(bench, options)
  const positions = partitions.map(({ index }) => ({ partition: index, fetchOffset: 0, partitionMaxBytes: 2 ** 20 }))
  const fields = { maxWaitMs: 500, minBytes: 1, isolationLevel: Number(isCommittedOnly), forgottenTopicsData: [], rackId: "" }
  let [sessionId, sessionEpoch, fetchedCount, named] = [0, hasSession ? 0 : -1, 0, positions]
  return async () => {
    if (fetchedCount >= rewindsAfter) {
      for (const position of positions) position.fetchOffset = 0
      fetchedCount = 0
      named = positions
    }
    const request = { ...fields, sessionId, sessionEpoch, topics: [{ topic: name, partitions: named }] }
    const [response] = checked([await client.call("Fetch", request, partitions[0].leaderId, version)])
    const [countBefore, moved] = [fetchedCount, positions.slice(0, 0)]
    for (const { partitionIndex, records } of checked(response.responses[0]?.partitions ?? [])) {
      if (records === null || records.length === 0) continue
      const position = positions[partitionIndex]
      const endOffset = endOffsetOf(records, position.fetchOffset)
      fetchedCount += endOffset - position.fetchOffset
      position.fetchOffset = endOffset
      moved.push(position)
    }
    sessionId = response.sessionId
    if (sessionId !== 0) sessionEpoch++
    named = sessionId === 0 ? positions : moved
    return fetchedCount - countBefore
  }
}

export const kafkaConsumer = (bench: Bench, topic: Topic, options: Fetching = {}): Receiver =>
  polling(kafkaFetcher(bench, topic, options))

/** Records are produced to a new topic, and consumed. */
export const kafkaPair = async (bench: Bench, producing: Producing, configs: Configs = {}): Promise<Step> => {
  const topic = await createTopic(bench, 1, configs)
  return flow(kafkaProducer(bench, topic, producing), kafkaConsumer(bench, topic))
}

/** A new topic with about `total` records. `count` is their exact number. */
export const filledTopic = async (bench: Bench, total: number, producing: Producing = {}, configs: Configs = {}) => {
  const topic = await createTopic(bench, 1, configs)
  const { recordCount = 100, requestCount = 10 } = producing
  const produce = kafkaProducer(bench, topic, { requestCount, ...producing })
  return { ...topic, count: await repeated(Math.ceil(total / recordCount / requestCount), produce)() }
}

/** A topic is read from its beginning again and again. */
export const kafkaReplay = async (bench: Bench, total: number, producing: Producing, fetching: Fetching = {}): Promise<Step> => {
  const topic = await filledTopic(bench, total, producing)
  return kafkaFetcher(bench, topic, { ...fetching, rewindsAfter: topic.count })
}
