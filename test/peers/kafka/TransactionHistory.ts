/**
 * A seeded history of one topic and one group on one broker: transactions mixed with compaction, retention, DeleteRecords, and the deletion of
 * offsets and groups. It notes only what does not depend on when a broker's cleaner runs.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { splitBatches } from "../../../packages/kafka/test/support/batches.js"
import { committedValues, fetchRequest, offsetOf, Transacting } from "../../../packages/kafka/test/support/Transacting.js"
import type { Fields } from "../../conformance/RawKafkaClient.js"
import { until } from "../../support/Until.js"
import type { Runner } from "./Runner.js"

const kinds = [
  [10, "send"],
  [4, "commit"],
  [3, "abort"],
  [0.5, "init"],
  [2, "plain"],
  [3, "offset"],
  [1, "plainOffset"],
  [1, "deleteOffset"],
  [1, "deleteGroup"],
  [1, "deleteRecords"],
  [0.3, "expire"],
  [1, "clean"]
] as const

const policies = ["compact", "delete", "compact,delete"]
const dayMs = 86_400_000
const transactionMs = 900_000
/** After a restart, a broker answers so until it has loaded its logs. */
const loading: ReadonlyArray<unknown> = [
  ErrorCode.concurrentTransactions,
  ErrorCode.coordinatorLoadInProgress,
  ErrorCode.notCoordinator
]

export class TransactionHistory {
  readonly lines: Array<string> = []
  readonly name: string
  private readonly policy: string
  private readonly random: SeededRandom
  private readonly producers: ReadonlyArray<Transacting>
  /** Two transactions that commit offsets of one partition at once are ordered differently. */
  private committer: Transacting | undefined
  private count = 0

  constructor(
    seed: number,
    /** A restart replaces its runner. */
    private readonly broker: { readonly runner: Runner }
  ) {
    this.name = `history-${seed}`
    this.policy = policies[seed % policies.length]
    this.random = new SeededRandom(seed)
    this.producers = ([1, 2] as const).map((protocol) => new Transacting(this, `${this.name}-${protocol}`, protocol))
  }

  call(name: string, version: number, request?: Fields): Promise<Fields> {
    return this.broker.runner.client.call(name, version, request)
  }

  async begin(): Promise<void> {
    const settings = { "cleanup.policy": this.policy, "delete.retention.ms": 1, "segment.ms": 1, "min.cleanable.dirty.ratio": 0 }
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value: String(value) }))
    const topics = [{ name: this.name, numPartitions: 1, replicationFactor: 1, assignments: [], configs }]
    await this.call("CreateTopics", 5, { topics, timeoutMs: 30_000 })
    await this.untilServed()
    for (const producer of this.producers) await producer.init(transactionMs)
  }

  async run(steps: number): Promise<void> {
    const { name, random } = this
    for (let step = 0; step < steps; step++) {
      const [kind, producer, key, share] = [
        random.weighted(kinds),
        random.pick(this.producers),
        `k${random.int(0, 9)}`,
        random.next()
      ]
      if ((kind === "offset" || kind === "plainOffset") && this.committer !== undefined && this.committer !== producer) continue
      const number = ++this.count
      const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset: number, committedMetadata: "" }] }]
      const codeOf = (answer: Fields) => answer.errorCode || answer.topics[0].partitions[0].errorCode
      const act = {
        send: () => producer.send(name, `${key}=${number}`, { key }),
        commit: () => producer.end(true),
        abort: () => producer.end(false),
        init: () => producer.init(transactionMs),
        plain: () => this.plain(key, number),
        offset: async () => (producer.protocol === 1 && (await producer.addGroup(name))) || producer.offset(name, name, number),
        plainOffset: async () =>
          codeOf(await this.call("OffsetCommit", 8, { groupId: name, generationIdOrMemberEpoch: -1, memberId: "", topics })),
        deleteOffset: async () => codeOf(await this.call("OffsetDelete", 0, { groupId: name, topics })),
        deleteGroup: async () => (await this.call("DeleteGroups", 2, { groupsNames: [name] })).results[0].errorCode,
        deleteRecords: async () => this.deleteRecords(Math.floor(share * (await this.listOffset(-1)))),
        expire: () => this.expire(),
        clean: () => this.clean()
      }[kind]
      let answer = await act()
      while (loading.includes(answer)) answer = await act()
      // Kafka keeps a group that has neither members nor offsets for some minutes, and EffectMQ does not.
      if (answer === ErrorCode.groupIdNotFound) answer = ErrorCode.none
      await producer.settled()
      if (kind === "offset" && answer === 0) this.committer = producer
      if (this.committer === producer && (await producer.describe()).transactionState !== "Ongoing") this.committer = undefined
      this.lines.push(`${kind} ${number} by ${producer.protocol}: ${answer} ${JSON.stringify(await this.look())}`)
    }
  }

  /** Commits a last record of each producer, and waits until compaction has removed all aborted transactions with their markers. */
  async finish(): Promise<void> {
    for (const producer of this.producers) {
      const key = `last-${producer.protocol}`
      const codes = [await producer.send(this.name, `${key}=0`, { key }), await producer.end(true)]
      await producer.settled()
      this.lines.push(`finish: ${codes} ${JSON.stringify(await this.look())}`)
    }
    if (this.policy === "delete") return
    const isCompacted = async () => {
      await this.plain("filler", 0)
      await this.clean()
      const { aborted, values } = await this.read()
      const keys = values.map((value) => value.split("=")[0]).filter((key) => key !== "filler")
      return aborted.length === 0 && new Set(keys).size === keys.length
    }
    await until(isCompacted, `${this.name} is compacted`, 100_000)
    this.lines.push(`compacted: ${(await this.read()).values.filter((value) => !value.startsWith("filler"))}`)
  }

  async look() {
    const { name } = this
    const { aborted, values } = await this.read()
    const { topics } = await this.call("DescribeProducers", 0, { topics: [{ name, partitionIndexes: [0] }] })
    const open = topics[0].partitions[0].activeProducers.filter(({ currentTxnStartOffset }: Fields) => currentTxnStartOffset >= 0)
    const newestByKey = new Map(values.map((value) => [value.split("=")[0], value]))
    return {
      start: await this.listOffset(-2),
      stable: await this.listOffset(-1, 1),
      end: await this.listOffset(-1),
      open: open.length,
      ...(this.policy === "delete" ? { values, aborted } : { values: [...newestByKey.values()].sort() }),
      offsets: [await offsetOf(this, name, name), await offsetOf(this, name, name, false)]
    }
  }

  async untilServed(): Promise<void> {
    const isServed = async () =>
      (await this.listOffset(-1)) >= 0 && (await this.producers[0].describe()).errorCode !== ErrorCode.coordinatorLoadInProgress
    await until(isServed, `${this.name} is served`, 120_000)
  }

  async deleteRecords(offset: number): Promise<number> {
    const topics = [{ name: this.name, partitions: [{ partitionIndex: 0, offset }] }]
    return (await this.call("DeleteRecords", 2, { topics, timeoutMs: 10_000 })).topics[0].partitions[0].errorCode
  }

  /** Everything that a `read_committed` consumer gets, and the first offsets of the aborted ranges that it is told. */
  private async read() {
    const values: Array<string> = []
    const aborted = new Set<number>()
    for (let position = await this.listOffset(-2); ;) {
      const [fetched] = (await this.call("Fetch", 11, fetchRequest(this.name, position))).responses[0].partitions
      const batches = splitBatches(fetched.records).filter((batch) => batchBaseOffset(batch) < fetched.lastStableOffset)
      if (batches.length === 0) return { values, aborted: [...aborted].sort((left, right) => left - right) }
      values.push(...committedValues(fetched))
      for (const { firstOffset } of fetched.abortedTransactions ?? [])
        if (firstOffset < fetched.lastStableOffset) aborted.add(firstOffset)
      position = batchEndOffset(batches[batches.length - 1])
    }
  }

  private async listOffset(timestamp: number, isolationLevel = 0): Promise<number> {
    const topics = [{ name: this.name, partitions: [{ partitionIndex: 0, timestamp }] }]
    return (await this.call("ListOffsets", 5, { replicaId: -1, isolationLevel, topics })).topics[0].partitions[0].offset
  }

  private async plain(key: string, number: number): Promise<number> {
    const builder = new RecordBatchBuilder()
    builder.append(Date.now(), key, Buffer.from(`${key}=${number}`))
    const topicData = [{ name: this.name, partitionData: [{ index: 0, records: builder.finish() }] }]
    return (await this.call("Produce", 9, { acks: -1, timeoutMs: 10_000, topicData })).responses[0].partitionResponses[0]
      .errorCode
  }

  private async setRetention(ms: number): Promise<number> {
    const configs = [{ name: "retention.ms", value: String(ms) }]
    const { responses } = await this.call("IncrementalAlterConfigs", 1, {
      resources: [{ resourceType: 2, resourceName: this.name, configs }]
    })
    return responses[0].errorCode
  }

  /** EffectMQ cleans a topic at once when its retention changes. Kafka's cleaner runs all the time. */
  private clean(): Promise<number> {
    return this.setRetention(dayMs + Math.floor(performance.now()))
  }

  /** Lets retention remove all records. */
  private async expire(): Promise<number> {
    if (this.policy === "compact") return 0
    let retentionMs = 0
    const isEmpty = async () => {
      await this.setRetention(1 + (retentionMs++ % 2))
      return (await this.listOffset(-2)) === (await this.listOffset(-1))
    }
    await until(isEmpty, `retention has emptied ${this.name}`, 100_000)
    const errorCode = await this.setRetention(dayMs)
    await this.broker.runner.settle()
    return errorCode
  }
}
