/**
 * A transactional producer that sends single requests, and a reader that drops what was aborted as Kafka's consumer does.
 */
import { batchEndOffset, readBatchHeader, transactionalAttribute } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { splitBatches } from "./batches.js"

// biome-ignore lint/suspicious/noExplicitAny: answers are read by name, as a client would
type Fields = any

export interface Calling {
  call(name: string, version: number, request?: Fields): Promise<Fields>
}

/** Every method answers the error code. */
export class Transacting {
  producerId = -1
  producerEpoch = -1
  readonly sequencesByPartition = new Map<string, number>()

  constructor(
    public client: Calling,
    readonly transactionalId: string,
    readonly protocol: 1 | 2 = 2
  ) {}

  get identity() {
    const { producerEpoch, producerId, transactionalId } = this
    return { transactionalId, producerId, producerEpoch }
  }

  async init(transactionTimeoutMs = 60_000, more: Fields = {}): Promise<number> {
    const request = { transactionalId: this.transactionalId, transactionTimeoutMs, ...more }
    return this.follow(await this.client.call("InitProducerId", 5, request))
  }

  async add(name: string, partitions: ReadonlyArray<number> = [0]): Promise<number> {
    const { resultsByTopicV3AndBelow } = await this.client.call("AddPartitionsToTxn", 3, {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.producerId,
      v3AndBelowProducerEpoch: this.producerEpoch,
      v3AndBelowTopics: [{ name, partitions }]
    })
    return resultsByTopicV3AndBelow[0].resultsByPartition.find(({ partitionIndex }: Fields) => partitionIndex === partitions[0])
      .partitionErrorCode
  }

  /** With protocol 1 the partition is not added by this. */
  async write(name: string, value: string, { index = 0, key = value }: Fields = {}): Promise<number> {
    const baseSequence = this.sequencesByPartition.get(`${name}/${index}`) ?? 0
    const builder = new RecordBatchBuilder()
    builder.append(Date.now(), key, Buffer.from(value))
    const records = builder.finish({ ...this.identity, baseSequence, attributes: transactionalAttribute })
    const request = { ...this.identity, acks: -1, timeoutMs: 10_000, topicData: [{ name, partitionData: [{ index, records }] }] }
    const [{ errorCode }] = (await this.client.call("Produce", this.protocol === 1 ? 11 : 12, request)).responses[0]
      .partitionResponses
    if (errorCode === 0) this.sequencesByPartition.set(`${name}/${index}`, baseSequence + 1)
    return errorCode
  }

  async send(name: string, value: string, more: Fields = {}): Promise<number> {
    return (this.protocol === 1 && (await this.add(name, [more.index ?? 0]))) || this.write(name, value, more)
  }

  async addGroup(groupId: string): Promise<number> {
    return (await this.client.call("AddOffsetsToTxn", 4, { ...this.identity, groupId })).errorCode
  }

  /** With protocol 1 the group is not added by this. */
  async offset(groupId: string, name: string, committedOffset: number, member: Fields = {}): Promise<number> {
    const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: "" }] }]
    const answer = await this.client.call("TxnOffsetCommit", this.protocol === 1 ? 4 : 5, {
      ...this.identity,
      groupId,
      topics,
      ...member
    })
    return answer.topics[0].partitions[0].errorCode
  }

  async end(committed: boolean): Promise<number> {
    const answer = await this.client.call("EndTxn", this.protocol === 1 ? 4 : 5, { ...this.identity, committed })
    return this.protocol === 1 ? answer.errorCode : this.follow(answer)
  }

  async describe(): Promise<Fields> {
    return (await this.client.call("DescribeTransactions", 0, { transactionalIds: [this.transactionalId] })).transactionStates[0]
  }

  /** Until its markers are written. */
  async settled(): Promise<void> {
    while ((await this.describe()).transactionState.startsWith("Prepare"));
  }

  private follow({ errorCode, producerEpoch, producerId }: Fields): number {
    if (errorCode !== 0) return errorCode
    if (producerEpoch !== this.producerEpoch || producerId !== this.producerId) this.sequencesByPartition.clear()
    this.producerId = producerId
    this.producerEpoch = producerEpoch
    return 0
  }
}

export const fetchRequest = (topic: string, fetchOffset = 0, more: Fields = {}): Fields => ({
  isolationLevel: 1,
  topics: [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000_000 }] }],
  ...more
})

/** Of the answer for one partition. */
export const committedValues = ({ abortedTransactions, records }: Fields): Array<string> => {
  const coming: Array<Fields> = [...(abortedTransactions ?? [])]
  const dropped = new Set<number>()
  const values: Array<string> = []
  for (const batch of splitBatches(records)) {
    const { baseOffset, control, producerId } = readBatchHeader(batch)
    for (const one of coming.filter(({ firstOffset }) => firstOffset <= baseOffset)) {
      dropped.add(one.producerId)
      coming.splice(coming.indexOf(one), 1)
    }
    forEachRecord(batch, ({ key, value }) => {
      if (control && key?.[3] === 0) dropped.delete(producerId)
      else if (!control && !dropped.has(producerId)) values.push(String(value))
    })
  }
  return values
}

/** Up to the last stable offset. */
export const readCommitted = async (client: Calling, topic: string, from = 0): Promise<Array<string>> => {
  const [fetched] = (await client.call("Fetch", 11, fetchRequest(topic, from))).responses[0].partitions
  const last = splitBatches(fetched.records).at(-1)
  return last === undefined ? [] : [...committedValues(fetched), ...(await readCommitted(client, topic, batchEndOffset(last)))]
}

/** The offset of partition 0, or the error code as text. */
export const offsetOf = async (
  client: Calling,
  groupId: string,
  name: string,
  requireStable = true
): Promise<number | string> => {
  const { errorCode, topics } = await client.call("OffsetFetch", 7, {
    groupId,
    requireStable,
    topics: [{ name, partitionIndexes: [0] }]
  })
  const code = errorCode || topics[0].partitions[0].errorCode
  return code === 0 ? topics[0].partitions[0].committedOffset : `error ${code}`
}
