/**
 * Kafka clients: for each partition an idempotent producer and a reader, and groups that commit offsets.
 *
 * A producer's records are numbered from 0 and it is alone on its partition. So whoever sees record n anywhere but at offset n has found a loss,
 * a duplicate or a wrong order. Each batch is different when it is sent again, so a read of what was not committed shows too.
 *
 * Every answer is judged when it arrives. Observers stay with a leader or coordinator for as long as it answers, so they also ask former ones.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { Disconnected } from "../network/ClientSocket.js"
import { boundTopic } from "./boundTopic.js"
import { batchesOf, KafkaConnection, type Partition } from "../clients/KafkaConnection.js"
import { type Client, impatient, type Run, type Workload } from "../cluster/Run.js"

const inFlightMax = 5
/** OUT_OF_ORDER_SEQUENCE_NUMBER, DUPLICATE_SEQUENCE_NUMBER and UNKNOWN_PRODUCER_ID: the leader has forgotten what it acknowledged. */
const sequenceErrors = [45, 46, 59]
/** NOT_ENOUGH_REPLICAS and KAFKA_STORAGE_ERROR: librdkafka concludes that the batch was not stored, and may give it another sequence. */
const notStoredErrors = [19, 56]
const offsetOutOfRange = 1
const writerPatiencesMs = [1_500, 5_000]
const observerPausesMs = [300, 700, 1500]

export interface Topic {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  readonly settings?: ReadonlyArray<{ readonly key: string; readonly value: string }>
  exists: boolean
}

const ensure = async (client: Client, topic: Topic): Promise<void> => {
  if (topic.exists) return
  const { name, partitions, replicas, settings } = topic
  const connection = new KafkaConnection(client)
  if (settings === undefined) await connection.createTopic(name, partitions, replicas)
  else await connection.createTopicWith(name, partitions, replicas, settings)
  topic.exists = true
}

export class PartitionClients {
  private readonly name: string
  private readonly partition: Partition
  private epoch = -1
  private producerId: number | undefined
  private readonly batches: Array<{ readonly first: number; readonly count: number }> = []
  private sent = 0
  private acknowledged = 0
  private attempts = 0
  private readonly values: Array<string> = []
  /** The attempts that were answered with one of `notStoredErrors`. */
  private readonly refusedAttempts = new Set<number>()
  private position = 0
  private isRereading = false

  constructor(
    private readonly run: Run,
    private readonly topic: Topic,
    index: number
  ) {
    this.name = `${topic.name}/${index}`
    this.partition = { topic: topic.name, index }
    run.client(`producer of ${this.name}`, (client) => this.produce(impatient(client, run.random.pick(writerPatiencesMs))))
    run.client(`reader of ${this.name}`, (client) => this.read(client))
    run.client(`observer of ${this.name}`, (client) => this.observe(client))
  }

  missing(): ReadonlyArray<string> {
    const { batches, isRereading, name, position, sent } = this
    return isRereading && batches.length === 0 && position === sent ? [] : [`${name} is read to ${position} of ${sent}`]
  }

  /** Like Kafka's own clients, it never goes back to the leader of an older epoch. */
  private async leader(client: Client): Promise<KafkaConnection> {
    await ensure(client, this.topic)
    const { epoch, nodeId } = await new KafkaConnection(client).leaderOf(this.partition)
    if (epoch < this.epoch) throw new Disconnected("old metadata")
    this.epoch = epoch
    return new KafkaConnection(client, nodeId)
  }

  private async produce(client: Client): Promise<void> {
    const { batches, name, run } = this
    const { random } = run
    if (!run.isWriting && batches.length === 0) return
    const producerId = (this.producerId ??= await new KafkaConnection(client).initProducerId())
    const connection = await this.leader(client)
    do {
      for (let left = run.isWriting ? random.int(1, 3) : 0; left > 0 && batches.length < inFlightMax; left--) {
        const count = random.int(1, 3)
        batches.push({ first: this.sent, count })
        this.sent += count
      }
      const firstAttempt = this.attempts + 1
      for (const { count, first } of batches) {
        const builder = new RecordBatchBuilder({ sizeBytes: 256 })
        const value = Buffer.from(`${++this.attempts}`.padEnd(random.chance(0.02) ? 10_000 : 0))
        for (let at = 0; at < count; at++) builder.append(Date.now(), String(first + at), value)
        connection.produce(this.partition, builder.finish({ producerId, producerEpoch: 0, baseSequence: first }))
      }
      for (const [index, { count, first }] of [...batches].entries()) {
        const { baseOffset, errorCode } = await connection.produced()
        if (sequenceErrors.includes(errorCode)) run.violation(`${name}: error ${errorCode} for ${first}, the next in sequence`)
        if (notStoredErrors.includes(errorCode)) this.refusedAttempts.add(firstAttempt + index)
        if (errorCode !== 0) throw new Disconnected(`Produce: error ${errorCode}`)
        if (baseOffset !== first) run.violation(`${name}: record ${first} was acknowledged at offset ${baseOffset}`)
        batches.shift()
        this.acknowledged = first + count
        client.succeeded("kafka acknowledgements")
      }
      await run.pause([5, 300, 1000])
    } while (run.isWriting)
  }

  private async observe(client: Client): Promise<void> {
    const { name, run } = this
    if (!run.isWriting) return
    const connection = await this.leader(client)
    while (run.isWriting) {
      const { acknowledged } = this
      const end = await connection.endOffset(this.partition)
      if (end < acknowledged || end > this.sent)
        run.violation(`${name}: ListOffsets gives the end ${end}, with ${acknowledged} of ${this.sent} records acknowledged`)
      client.succeeded("kafka offset lookups")
      await run.pause(observerPausesMs)
    }
  }

  private async read(client: Client): Promise<void> {
    const { name, run, values } = this
    const connection = await this.leader(client)
    for (;;) {
      if (!run.isWriting && !this.isRereading) this.position = 0
      this.isRereading = !run.isWriting
      const { acknowledged, epoch, position } = this
      const { errorCode, highWatermark, records } = await connection.fetch(this.partition, position)
      if (errorCode === offsetOutOfRange) run.violation(`${name}: offset ${position} was read up to, and is out of range`)
      if (errorCode !== 0) throw new Disconnected(`Fetch: error ${errorCode}`)
      for (const batch of batchesOf(records)) {
        forEachRecord(batch, ({ key, offset, value }) => {
          const known = (values[offset] ??= String(value))
          if (Number(String(key)) !== offset) run.violation(`${name}: record ${key} is at offset ${offset}`)
          if (offset > this.position) run.violation(`${name}: offset ${this.position} is skipped`)
          if (offset >= highWatermark) run.violation(`${name}: offset ${offset} is served past the high watermark`)
          if (known !== String(value)) run.violation(`${name}: what was read at offset ${offset} has been replaced`)
          if (this.refusedAttempts.has(Number(known))) run.violation(`${name}: offset ${offset} was refused as "not stored"`)
          this.position = Math.max(this.position, offset + 1)
        })
      }
      if (records.length > 0) client.succeeded("kafka fetches")
      // A leader that was replaced without knowing goes on answering.
      else if (highWatermark < acknowledged || epoch !== this.epoch) return
    }
  }
}

/** Answers what the group has not confirmed yet since writes stopped. */
const committer = (run: Run, group: string, topic: Topic): (() => ReadonlyArray<string>) => {
  const partition = { topic: topic.name, index: 0 }
  /** A commit without an answer may take effect at any later time. */
  const unanswered = new Set<number>()
  let [acknowledged, last, isConfirmed] = [-1, 0, false]
  const connect = async (client: Client) => {
    await ensure(client, topic)
    return new KafkaConnection(client, await new KafkaConnection(client).coordinatorOf(group))
  }
  const judgeOffset = async (connection: KafkaConnection) => {
    const before = acknowledged
    const wereUnanswered = new Set(unanswered)
    const found = await connection.committed(group, partition)
    if (found > last || (found < before && !wereUnanswered.has(found)))
      run.violation(`${group} is at ${found}, and had committed ${before}`)
  }
  run.client(`observer of ${group}`, async (client) => {
    if (!run.isWriting) return
    const connection = await connect(client)
    while (run.isWriting) {
      await judgeOffset(connection)
      client.succeeded("kafka offset fetches")
      await run.pause(observerPausesMs)
    }
  })
  run.client(group, async (client) => {
    if (isConfirmed) return
    const connection = await connect(impatient(client, run.random.pick(writerPatiencesMs)))
    do {
      const isFinal = !run.isWriting
      await judgeOffset(connection)
      unanswered.add(++last)
      await connection.commit(group, partition, last)
      unanswered.delete(last)
      acknowledged = last
      isConfirmed = isFinal
      client.succeeded("kafka commits")
      await run.world.sleep(run.random.pick([5, 300, 1500]))
    } while (!isConfirmed)
  })
  return () => (isConfirmed ? [] : [`${group} cannot confirm its offset`])
}

/** The most that a topic can ask for. */
const replicasMax = 7

export const kafkaWorkload = (run: Run): Workload => {
  const bound = run.protocols.includes("mqtt") ? boundTopic(run) : undefined
  const { faults, nodes } = run.scenario
  const fewest = faults.some(({ kind }) => ["loseShards", "replace", "damageFile"].includes(kind)) ? 2 : 1
  const most = Math.min(replicasMax, nodes.filter((roles) => roles.includes("journal")).length)
  const topics: ReadonlyArray<Topic> = [
    { name: "orders", partitions: 3, replicas: -1, exists: false },
    { name: "audit", partitions: 1, replicas: run.random.int(Math.min(fewest, most), most), exists: false }
  ]
  const partitions = topics.flatMap((topic) =>
    Array.from({ length: topic.partitions }, (_, index) => new PartitionClients(run, topic, index))
  )
  const groups = topics.map((topic) => committer(run, `group-${topic.name}`, topic))
  return {
    missing: () => [
      ...partitions.flatMap((one) => one.missing()),
      ...groups.flatMap((missing) => missing()),
      ...(bound?.missing() ?? [])
    ],
    judge: () => {
      bound?.judgeOrder()
      for (const text of partitions.flatMap((one) => one.missing())) run.violation(text)
    }
  }
}
