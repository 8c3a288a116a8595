/**
 * Kafka's transactions: a producer for each protocol, and a `read_committed` reader for each partition. No reader may see a record twice or
 * before its commit was sent, or miss it when it reads the compacted partition again. At the end no transaction is open, and each is there whole with its offset, or not at all.
 */
import { batchSizeBytes, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { Disconnected } from "../network/ClientSocket.js"
import type { Partition } from "../clients/KafkaConnection.js"
import type { Workload } from "../cluster/Run.js"
import { TransactionConnection } from "../clients/TransactionConnection.js"
import { type TransactionClient, type TransactionRun, Transactor } from "./Transactor.js"

/** Every key is new, so compaction removes only the records of aborted transactions, and in its next pass their markers. */
export const transactionTopic = {
  name: "payments",
  partitions: 3,
  cleanup: "compact",
  settings: [
    { key: "delete.retention.ms", value: "100" },
    { key: "min.cleanable.dirty.ratio", value: "0.01" },
    { key: "segment.ms", value: "300" }
  ]
} as const

class CommittedReader {
  /** Of all readings. */
  readonly offsetsByKey = new Map<string, number>()
  /** Of the last, which begins when the producers have finished. */
  finalKeys: Set<string> | undefined
  isAtEnd = false
  private position = 0

  constructor(
    private readonly run: TransactionRun,
    readonly partition: Partition,
    private readonly transactors: ReadonlyArray<Transactor>
  ) {}

  async read(client: TransactionClient): Promise<void> {
    const { nodeId } = await new TransactionConnection(client).leaderOf(this.partition)
    const leader = new TransactionConnection(client, nodeId)
    for (let idle = 0; idle < 3;) {
      if (this.finalKeys === undefined && this.transactors.every(({ finalOffset }) => finalOffset !== undefined)) {
        this.finalKeys = new Set()
        this.position = 0
      }
      const fetched = await leader.fetchCommitted(this.partition, this.position)
      if (fetched.errorCode !== 0) throw new Disconnected(`Fetch: error ${fetched.errorCode}`)
      this.take(fetched)
      this.isAtEnd = this.finalKeys !== undefined && this.position === fetched.highWatermark
      if (this.finalKeys === undefined && this.position === fetched.stableOffset && this.run.random.chance(0.1)) this.position = 0
      if (fetched.records.length > 0) client.succeeded("committed fetches")
      // A leader that was replaced without knowing goes on answering.
      else idle++
    }
  }

  /** As Kafka's consumer: a producer's batches are dropped from the first offset of an aborted transaction up to its marker. */
  private take({ aborted, records, stableOffset }: Awaited<ReturnType<TransactionConnection["fetchCommitted"]>>): void {
    const coming = [...aborted].sort((left, right) => left.firstOffset - right.firstOffset)
    const dropped = new Set<number>()
    for (let at = 0; at < records.length; at += batchSizeBytes(records, at)) {
      const { baseOffset, control, lastOffsetDelta, producerId } = readBatchHeader(records, at)
      while (coming.length > 0 && coming[0].firstOffset <= baseOffset + lastOffsetDelta)
        dropped.add(coming.splice(0, 1)[0].producerId)
      if (baseOffset >= stableOffset) this.run.violation(`offset ${baseOffset} is served past the stable offset ${stableOffset}`)
      if (baseOffset > this.position) this.run.count("compacted ranges read")
      forEachRecord(
        records,
        ({ key, offset }) => {
          if (control && key?.[3] === 0) dropped.delete(producerId)
          else if (!control && !dropped.has(producerId)) this.see(String(key), offset)
          else if (!control && this.offsetsByKey.get(String(key)) === offset)
            this.run.violation(`${key} was read, and is now named as aborted`)
        },
        at
      )
      this.position = baseOffset + lastOffsetDelta + 1
    }
  }

  private see(key: string, offset: number): void {
    const [name, number] = key.split(" ")
    const attempt = this.transactors.find((one) => one.name === name)?.attempts[Number(number)]
    if ((attempt?.commit ?? "not sent") === "not sent")
      this.run.violation(`${key} is read at offset ${offset}, and was not committed`)
    if ((this.offsetsByKey.get(key) ?? offset) !== offset) this.run.violation(`${key} is read twice`)
    this.offsetsByKey.set(key, offset)
    this.finalKeys?.add(key)
  }
}

const judgeProducer = (run: TransactionRun, { attempts, finalOffset, name }: Transactor, present: ReadonlySet<string>): void => {
  let last = -1
  for (const { commit, found, keys, number } of attempts) {
    const count = keys.filter((key) => present.has(key)).length
    if (count > 0 && count < keys.length) run.violation(`${name} ${number} is torn: ${count} of ${keys.length} records are there`)
    if (count === 0 && commit === "acknowledged") run.violation(`${name} ${number} was committed, and is lost`)
    if (found !== undefined && found !== last)
      run.violation(`${name} ${number} found the offset ${found} after the commit of ${last}`)
    if (count > 0) last = number
  }
  if (finalOffset !== last) run.violation(`${name} ends with the offset ${finalOffset} after the commit of ${last}`)
}

/** `hasTopic`: it is there from the start. */
export const transactionWorkload = (
  run: TransactionRun,
  hasTopic = false,
  settings: ReadonlyArray<{ readonly key: string; readonly value: string }> = transactionTopic.settings
): Workload => {
  const { cleanup, name: topic, partitions: count } = transactionTopic
  const partitions = Array.from({ length: count }, (_, index) => ({ topic, index }))
  let exists = hasTopic
  const ensureTopic = async (client: TransactionClient) => {
    if (!exists)
      await new TransactionConnection(client).createTopicWith(topic, count, -1, [
        { key: "cleanup.policy", value: cleanup },
        ...settings
      ])
    exists = true
  }
  const transactors = ([1, 2] as const).map(
    (protocol) => new Transactor(run, `protocol-${protocol}`, protocol, partitions, ensureTopic)
  )
  const readers = partitions.map((partition) => new CommittedReader(run, partition, transactors))
  for (const reader of readers) {
    run.client(`committed reader of ${topic}/${reader.partition.index}`, async (client) => exists && reader.read(client))
  }
  return {
    missing: () => [
      ...transactors.flatMap(({ finalOffset, name }) => (finalOffset === undefined ? [`${name} has no stable offset`] : [])),
      ...readers.flatMap(({ isAtEnd, partition }) => (isAtEnd ? [] : [`${topic}/${partition.index} is not stable to its end`]))
    ],
    judge: () => {
      const present = new Set(readers.flatMap(({ finalKeys }) => [...(finalKeys ?? [])]))
      for (const key of readers.flatMap(({ offsetsByKey }) => [...offsetsByKey.keys()])) {
        if (!present.has(key)) run.violation(`${key} was read, and is gone`)
      }
      for (const transactor of transactors) judgeProducer(run, transactor, present)
    }
  }
}
