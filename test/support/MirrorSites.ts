/**
 * For the tests of mirrors: a Kafka-compatible broker as its clients see it, the admin API of the broker with the mirror, and the manual's commands.
 */
import { readFileSync } from "node:fs"
import type { MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { batchEndOffset, readBatchHeader, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { expect } from "vitest"
import { type BatchPlan, buildBatch, splitBatches } from "../../packages/kafka/test/support/batches.js"
import { type Fields, RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { BrokerProcess, type Settings } from "./BrokerProcess.js"
import { consenting } from "./Pipelines.js"
import { until } from "./Until.js"

export interface StoredRecord {
  readonly key: string | undefined
  /** With the header of its batch, apart from what compaction and the leader epoch change. */
  readonly content: string
  readonly codec: string
  readonly isMarker: boolean
}

export interface Log {
  readonly startOffset: number
  readonly endOffset: number
  readonly stableOffset: number
  /** What a `read_uncommitted` consumer is sent, markers included. */
  readonly records: ReadonlyMap<number, StoredRecord>
  /** What a `read_committed` consumer returns. */
  readonly committedOffsets: ReadonlyArray<number>
}

export interface Producer {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly sequences: Map<string, number>
}

const check = (what: string, { errorCode }: Fields): void => {
  if (errorCode !== 0) throw new Error(`${what}: error ${errorCode}`)
}

/** A broker that leads every partition and coordinates every group. It is connected again after a restart. */
export class Site {
  private client: RawKafkaClient | undefined

  constructor(readonly port: number) {}

  async call(name: string, version: number, request: Fields): Promise<Fields> {
    if (this.client?.isClosed !== false) this.client = await RawKafkaClient.open(this.port)
    return this.client.call(name, version, request)
  }

  /** Repeats a request while the broker starts, or loads a coordinator. */
  async insist<A>(attempt: () => Promise<A>): Promise<A> {
    let outcome: { readonly value?: A; readonly error?: unknown } = {}
    const hasWorked = async () => {
      outcome = await attempt().then(
        (value) => ({ value }),
        (error) => ({ error })
      )
      return "value" in outcome
    }
    await until(hasWorked, () => String(outcome.error), 90_000)
    return outcome.value as A
  }

  async createTopic(name: string, numPartitions = 1, configs: Readonly<Record<string, string>> = {}): Promise<void> {
    const topic = {
      name,
      numPartitions,
      replicationFactor: -1,
      configs: Object.entries(configs).map(([name, value]) => ({ name, value }))
    }
    await this.insist(async () =>
      check("CreateTopics", (await this.call("CreateTopics", 5, { topics: [topic], timeoutMs: 30_000 })).topics[0])
    )
    for (let partition = 0; partition < numPartitions; partition++) await this.insist(() => this.offset(name, partition, -1))
  }

  async configs(resourceName: string): Promise<Record<string, string>> {
    const { results } = await this.call("DescribeConfigs", 4, {
      resources: [{ resourceType: 2, resourceName, configurationKeys: null }]
    })
    return Object.fromEntries(results[0].configs.map(({ name, value }: Fields) => [name, value]))
  }

  /** Returns the broker's answer for the partition. */
  async send(name: string, index: number, batch: Buffer, transactionalId: string | null = null): Promise<Fields> {
    const request = {
      transactionalId,
      acks: -1,
      timeoutMs: 10_000,
      topicData: [{ name, partitionData: [{ index, records: batch }] }]
    }
    return (await this.call("Produce", 9, request)).responses[0].partitionResponses[0]
  }

  /** One batch, with a record for each key. */
  async produce(name: string, index: number, keys: ReadonlyArray<string>, more: Partial<BatchPlan> = {}): Promise<void> {
    check("Produce", await this.send(name, index, buildBatch({ records: keys.map((key) => [key, 20, Date.now()]), ...more })))
  }

  async initProducer(transactionalId: string): Promise<Producer> {
    await this.call("FindCoordinator", 3, { key: transactionalId, keyType: 1 })
    const answer = await this.call("InitProducerId", 2, { transactionalId, transactionTimeoutMs: 600_000 })
    check("InitProducerId", answer)
    return { transactionalId, producerId: answer.producerId, producerEpoch: answer.producerEpoch, sequences: new Map() }
  }

  async produceWithin(producer: Producer, name: string, index: number, plan: BatchPlan): Promise<void> {
    const { producerEpoch, producerId, sequences, transactionalId } = producer
    const request = {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [index] }]
    }
    const added = async () =>
      (await this.call("AddPartitionsToTxn", 3, request)).resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode
    let errorCode = 0
    const concurrentTransactions = 51
    await until(async () => (errorCode = await added()) !== concurrentTransactions, "the last transaction has ended")
    check("AddPartitionsToTxn", { errorCode })
    const baseSequence = sequences.get(`${name}/${index}`) ?? 0
    const batch = buildBatch({
      ...plan,
      producer: { producerId, producerEpoch, baseSequence, attributes: transactionalAttribute }
    })
    check("Produce", await this.send(name, index, batch, transactionalId))
    sequences.set(`${name}/${index}`, baseSequence + plan.records.length)
  }

  async endTransaction({ producerEpoch, producerId, transactionalId }: Producer, committed: boolean): Promise<void> {
    check("EndTxn", await this.call("EndTxn", 3, { transactionalId, producerId, producerEpoch, committed }))
  }

  async deleteBefore(name: string, partitionIndex: number, offset: number): Promise<void> {
    const request = { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 10_000 }
    check("DeleteRecords", (await this.call("DeleteRecords", 2, request)).topics[0].partitions[0])
  }

  async commit(groupId: string, name: string, partitionIndex: number, committedOffset: number): Promise<void> {
    const topics = [
      { name, partitions: [{ partitionIndex, committedOffset, committedLeaderEpoch: 0, committedMetadata: "note" }] }
    ]
    await this.insist(async () => {
      await this.call("FindCoordinator", 3, { key: groupId })
      check("OffsetCommit", (await this.call("OffsetCommit", 7, { groupId, memberId: "", topics })).topics[0].partitions[0])
    })
  }

  async committed(groupId: string, name: string, partition: number): Promise<Fields> {
    return (await this.call("OffsetFetch", 7, { groupId, topics: [{ name, partitionIndexes: [partition] }] })).topics[0]
      ?.partitions[0]
  }

  /** The timestamp -2 is the start, and -1 the end. */
  async offset(name: string, partitionIndex: number, timestamp: number, isolationLevel = 0): Promise<number> {
    const request = { replicaId: -1, isolationLevel, topics: [{ name, partitions: [{ partitionIndex, timestamp }] }] }
    const [answer] = (await this.call("ListOffsets", 5, request)).topics[0].partitions
    check("ListOffsets", answer)
    return answer.offset
  }

  async ends(name: string, partition: number): Promise<Pick<Log, "startOffset" | "endOffset" | "stableOffset">> {
    const [startOffset, endOffset] = [await this.offset(name, partition, -2), await this.offset(name, partition, -1)]
    return { startOffset, endOffset, stableOffset: await this.offset(name, partition, -1, 1) }
  }

  async read(topic: string, partition: number): Promise<Log> {
    const ends = await this.ends(topic, partition)
    const [records, committedOffsets] = [new Map<number, StoredRecord>(), [] as Array<number>]
    for (const [isolationLevel, limit] of [ends.endOffset, ends.stableOffset].entries()) {
      for (let fetchOffset = ends.startOffset; fetchOffset < limit;) {
        const topics = [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: 256 * 1024 }] }]
        const [answer] = (await this.call("Fetch", 11, { maxWaitMs: 100, minBytes: 1, isolationLevel, topics })).responses[0]
          .partitions
        check("Fetch", answer)
        const [coming, dropped] = [new Set<Fields>(answer.abortedTransactions), new Set<number>()]
        for (const batch of splitBatches(answer.records)) {
          const {
            baseOffset,
            baseSequence,
            compression: codec,
            control,
            producerEpoch,
            producerId,
            transactional
          } = readBatchHeader(batch)
          for (const range of coming)
            if (range.firstOffset < batchEndOffset(batch) && coming.delete(range)) dropped.add(range.producerId)
          forEachRecord(decompressBatch(batch), (record) => {
            const { key, offset, timestampMs, value } = record
            if (control && key?.[3] === 0) dropped.delete(producerId)
            if (offset < ends.startOffset) return
            const content = JSON.stringify([
              baseOffset,
              producerId,
              producerEpoch,
              baseSequence,
              transactional,
              timestampMs,
              key?.toString("hex"),
              value?.toString("hex"),
              record.headers()
            ])
            if (isolationLevel === 0) records.set(offset, { key: key?.toString(), content, codec, isMarker: control })
            else if (!control && !(transactional && dropped.has(producerId))) committedOffsets.push(offset)
          })
          fetchOffset = batchEndOffset(batch)
        }
      }
    }
    return { ...ends, records, committedOffsets }
  }

  close(): void {
    this.client?.socket.destroy()
  }
}

/** Waits until the copy has the ends of the source. */
export const caughtUp = async (source: Site, copy: Site, topic: string, partition = 0, limitMs = 30_000): Promise<void> => {
  let seen = ""
  const areEqual = async () => {
    const [wanted, found] = [await source.ends(topic, partition).catch(String), await copy.ends(topic, partition).catch(String)]
    seen = `${topic}/${partition} has ${JSON.stringify(found)}, and the source ${JSON.stringify(wanted)}`
    return typeof wanted === "object" && JSON.stringify(wanted) === JSON.stringify(found)
  }
  await until(areEqual, () => seen, limitMs)
}

export const expectEqualLogs = async (source: Site, copy: Site, topic: string, partition = 0): Promise<Log> => {
  await caughtUp(source, copy, topic, partition)
  const log = await source.read(topic, partition)
  expect(await copy.read(topic, partition)).toEqual(log)
  return log
}

export class Broker extends Site {
  constructor(readonly process: BrokerProcess) {
    super(process.kafkaPort)
  }

  static async start(settings: Settings = {}): Promise<Broker> {
    return new Broker(
      await BrokerProcess.start({ hasAllProtocols: true, settings: { "kafka.groups.initialDelayMs": 0, ...settings } })
    )
  }

  get address(): string {
    return `127.0.0.1:${this.port}`
  }

  async api(method: string, path: string, body?: object): Promise<{ readonly status: number; readonly body: Fields }> {
    const request = {
      method,
      headers: { "content-type": "application/json" },
      body: body === undefined ? null : JSON.stringify(body)
    }
    const response = await fetch(`${this.process.adminUrl}/api/v1/${path}`, request)
    const text = await response.text()
    return { status: response.status, body: text === "" ? undefined : JSON.parse(text) }
  }

  /** A call that must succeed. */
  async admin(method: string, path: string, body?: object): Promise<Fields> {
    const answer = await consenting(path, (asked) => this.api(method, asked, body))
    expect(answer.status, JSON.stringify(answer.body)).toBeLessThan(300)
    return answer.body
  }

  /** Waits until the JSON of the mirror's status matches. */
  async shows(name: string, pattern: RegExp): Promise<MirrorView> {
    let view: MirrorView | undefined
    const matches = async () => pattern.test(JSON.stringify((view = await this.admin("GET", `mirrors/${name}`))))
    await until(matches, () => `${pattern} in ${JSON.stringify(view)}`)
    return view as MirrorView
  }

  async remove(): Promise<void> {
    this.close()
    await this.process.remove()
  }
}

/**
 * The `sh` blocks below a heading of the manual, or of the whole page without a heading, each as a function that runs its commands and returns
 * their output. A comment such as `# At site B:` chooses the broker. Only the texts in `replacements` are changed.
 */
export const stepsOf = (
  page: string,
  heading: string | undefined,
  brokers: Readonly<Record<string, Broker>>,
  replacements: Readonly<Record<string, string>>
) => {
  const text = readFileSync(new URL(`../../${page}`, import.meta.url), "utf8")
  const section = heading === undefined ? text : (text.split(/^## /m).find((one) => one.startsWith(`${heading}\n`)) ?? "")
  return Array.from(section.matchAll(/^```sh\n([\s\S]*?)^```/gm), ([, block = ""]) => async (): Promise<string> => {
    let [broker] = Object.values(brokers)
    let output = ""
    for (const line of block.trim().split("\n")) {
      if (line.startsWith("#")) broker = brokers[line.slice("# At ".length, -1)]
      else {
        const command = Object.entries(replacements).reduce((changed, [from, to]) => changed.replaceAll(from, to), line)
        const [program, ...words] = command
          .replace(/ +# .*/, "")
          .split(" ")
          .map((word) => word.replace(/^'(.*)'$/, "$1"))
        const { code, stderr, stdout } = await (broker as Broker).process.command(...words)
        expect([program, code], `${line}\n${stdout}${stderr}`).toEqual(["effectmq", 0])
        output += stdout
      }
    }
    return output
  })
}
