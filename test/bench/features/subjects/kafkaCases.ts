/**
 * Kafka's producers, consumers and groups.
 */
import type { Compression } from "@effectmq/schemas/record/RecordBatch"
import kafkajs from "kafkajs"
import { gzipped, oldMessage } from "../../../support/messageSets.ts"
import { range, sum } from "../../scale/tasks.mjs"
import { GroupMember, KafkaClient, ShareSessions } from "../../size/KafkaClient.mjs"
import { type Bench, eventually, unique } from "../Bench.ts"
import { type Case, type Cases, payloadSize, type Size } from "../Case.ts"
import {
  type Configs,
  createTopic,
  type Fetching,
  kafkaConsumer,
  kafkaJs,
  kafkaPair,
  kafkaProducer,
  kafkaReplay,
  type Producing,
  type Topic
} from "../clients/kafka.ts"
import { flow, polling } from "../flows.ts"
import { jsonReadings } from "../readings.ts"
import { withTls } from "../withTls.ts"

const produce = (what: string, options: Producing, configs: Configs = {}): Case => ({
  what,
  size: payloadSize,
  prepare: async (bench, bytes) =>
    kafkaProducer(bench, await createTopic(bench, 1, configs), { ...options, payloads: jsonReadings(bytes) })
})

const compressed = (codec: Compression): Case => ({
  ...produce(`a record is produced with ${codec}`, { codec }),
  control: "kafka"
})

const oldProducer = (what: string, setOf: (messages: ReadonlyArray<Buffer>) => Buffer, control: string): Case => ({
  what,
  control,
  size: payloadSize,
  prepare: async (bench, bytes) => {
    const set = setOf(range(100).map((index) => oldMessage(`device-${index}`, jsonReadings(bytes)(index))))
    return kafkaProducer(bench, await createTopic(bench), { version: 2, batches: [set] })
  }
})

const replay = (what: string, producing: Producing, fetching: Fetching = {}): Case => ({
  what,
  size: payloadSize,
  prepare: (bench, bytes) => kafkaReplay(bench, 10_000, { ...producing, payloads: jsonReadings(bytes) }, fetching)
})

const oneRecord: Producing = { recordCount: 1, requestCount: 1 }
const partitionCounts: Size = [50, "partitions"]

const quietPartitions = (what: string, hasSession: boolean): Case => ({
  what,
  control: "kafka-tail",
  size: partitionCounts,
  prepare: async (bench, count) => {
    const topic = await createTopic(bench, count)
    const produceOne = kafkaProducer(bench, { ...topic, partitions: topic.partitions.slice(0, 1) }, oneRecord)
    return flow(produceOne, kafkaConsumer(bench, topic, { hasSession }))
  }
})

/** A step is one request about all partitions of a topic. */
const request = (what: string, ask: (client: KafkaClient, topic: Topic, turn: number) => Promise<unknown>): Case => ({
  what,
  control: "kafka-single",
  size: partitionCounts,
  prepare: async (bench, count) => {
    const [client, topic] = [new KafkaClient(bench), await createTopic(bench, count)]
    let turn = 0
    await eventually(() => ask(client, topic, turn))
    return () => ask(client, topic, ++turn).then(() => 1)
  }
})

/** KafkaJS numbers the batches and runs the transactions. */
const realProducer = (what: string, config: kafkajs.ProducerConfig, isTransactional = false): Case => ({
  what,
  size: [100, "records in a batch"],
  prepare: async (bench, count) => {
    const { name } = await createTopic(bench)
    const producer = kafkaJs(bench).producer({
      createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
      ...config,
      ...(isTransactional && { transactionalId: name })
    })
    await producer.connect()
    bench.onClose(() => producer.disconnect())
    const record = { topic: name, messages: range(count).map((index) => ({ value: jsonReadings()(index) })) }
    return async () => {
      const transaction = isTransactional ? await producer.transaction() : undefined
      await (transaction ?? producer).send(record)
      await transaction?.commit()
      return count
    }
  }
})

const join = async (client: KafkaClient, type: "Consumer" | "Share", groupId: string, { name, partitions }: Topic) => {
  const member = new GroupMember(client, {
    groupId,
    memberId: unique("member"),
    subscription: { subscribedTopicNames: [name] },
    type
  })
  await eventually(() => member.sendAllFields())
  await member.untilAssigned(partitions.length)
  return member
}

/** The only member of a share group accepts the records of a new topic, at most `maxRecords` with one request. */
const shareGroup = async (bench: Bench, producing: Producing, maxRecords: number) => {
  const [client, topic, groupId] = [new KafkaClient(bench), await createTopic(bench), unique("group")]
  await client.configureGroup(groupId, "share.auto.offset.reset", "earliest")
  await client.configureGroup(groupId, "share.session.timeout.ms", 1_800_000)
  const member = await join(client, "Share", groupId, topic)
  const sessions = new ShareSessions(member, [{ ...topic.partitions[0], topicId: member.topicPartitions[0].topicId }])
  const receive = async () => {
    const acquired = await sessions.fetch({ maxRecords, maxWaitMs: 500 })
    await sessions.accept(acquired)
    return sum(acquired.flatMap(({ acquiredRecords }) => acquiredRecords.map((run) => run.lastOffset - run.firstOffset + 1)))
  }
  return flow(kafkaProducer(bench, topic, producing), polling(receive))
}

export const kafkaCases: Cases = {
  kafka: produce("a record with a key is produced, in five requests with 100 records each", {}),
  "kafka-single": { ...produce("a record is produced, with one in flight", oneRecord), control: "kafka" },
  "kafka-large-batches": {
    what: "a record of 1 KiB is produced in a large batch",
    control: "kafka",
    size: [95, "records in a batch"],
    prepare: async (bench, recordCount) =>
      kafkaProducer(bench, await createTopic(bench), { recordCount, payloads: jsonReadings(1024) })
  },
  "kafka-gzip": compressed("gzip"),
  "kafka-snappy": compressed("snappy"),
  "kafka-lz4": compressed("lz4"),
  "kafka-zstd": compressed("zstd"),
  "kafka-recompress": {
    ...produce("a record is produced to a topic that compresses with zstd", {}, { "compression.type": "zstd" }),
    control: "kafka"
  },
  "kafka-partitions": {
    what: "a record is produced, in a request with one for each partition",
    control: "kafka",
    size: partitionCounts,
    prepare: async (bench, count) => kafkaProducer(bench, await createTopic(bench, count), oneRecord)
  },
  "kafka-kafkajs": { ...realProducer("a record is produced by KafkaJS, with one batch in flight", {}), control: "kafka" },
  "kafka-idempotent": { ...realProducer("the same with idempotence", { idempotent: true }), control: "kafka-kafkajs" },
  "kafka-transaction": {
    ...realProducer("the same with a transaction for each batch", { idempotent: true }, true),
    control: "kafka-kafkajs"
  },
  "kafka-consumed": {
    what: "a record is produced and consumed",
    control: "kafka",
    size: payloadSize,
    prepare: (bench, bytes) => kafkaPair(bench, { payloads: jsonReadings(bytes) })
  },
  "kafka-tls": {
    what: "the same over TLS",
    control: "kafka-consumed",
    size: payloadSize,
    setup: withTls,
    prepare: async (bench, bytes) => {
      const [topic, tlsPort] = [await createTopic(bench), await bench.port("kafka.tls")]
      return flow(
        kafkaProducer(bench, topic, { payloads: jsonReadings(bytes), tlsPort }),
        kafkaConsumer(bench, topic, { tlsPort })
      )
    }
  },
  "kafka-delayed": {
    what: "a record with a delay of 5 ms is produced and consumed",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: (bench, bytes) =>
      kafkaPair(bench, { payloads: jsonReadings(bytes), headers: [{ name: "effectmq-delay-ms", value: "5" }] })
  },
  "kafka-tail": {
    what: "a record is produced and consumed, with one in flight",
    control: "kafka-single",
    size: payloadSize,
    prepare: (bench, bytes) => kafkaPair(bench, { ...oneRecord, payloads: jsonReadings(bytes) })
  },
  "kafka-quiet-session": quietPartitions("the same, while the consumer's fetch session also has quiet partitions", true),
  "kafka-quiet": quietPartitions("the same without a fetch session, as with KafkaJS and librdkafka", false),
  "kafka-replay": replay("a record is read again from a topic that was written in batches of 100", {}),
  "kafka-replay-small": {
    ...replay("the same from a topic that was written one record at a time", { recordCount: 1, requestCount: 500 }),
    control: "kafka-replay"
  },
  "kafka-replay-committed": {
    ...replay("a record is read again with read_committed", {}, { isCommittedOnly: true }),
    control: "kafka-replay"
  },
  "kafka-old-produce": oldProducer("a record is produced in the format before Kafka 0.11", Buffer.concat, "kafka"),
  "kafka-old-produce-gzip": oldProducer("the same with gzip", (messages) => gzipped(...messages), "kafka-gzip"),
  "kafka-old-fetch": {
    ...replay("a record is read again in the format before Kafka 0.11", {}, { version: 3 }),
    control: "kafka-replay"
  },
  "kafka-share": {
    what: "a record is produced, and a share group accepts it",
    control: "kafka-consumed",
    size: payloadSize,
    prepare: (bench, bytes) => shareGroup(bench, { payloads: jsonReadings(bytes) }, 500)
  },
  "kafka-share-small": {
    what: "the same for records that were written one at a time",
    control: "kafka-share",
    size: [50, "records in a fetch"],
    prepare: (bench, maxRecords) => shareGroup(bench, { recordCount: 1, requestCount: 500 }, maxRecords)
  },
  "kafka-commit": request("a group commits its offsets", (client, { name, partitions }, turn) =>
    client.commit(name, partitions, turn)
  ),
  "kafka-metadata": request("a client asks for a topic's metadata", (client, { name }) => client.partitions([name])),
  "kafka-offsets": request("a client asks for a topic's end offsets", (client, { partitions }) => client.offsets(partitions)),
  "kafka-rebalance": request("a consumer joins its group, gets all partitions and leaves", async (client, topic) =>
    (await join(client, "Consumer", topic.name, topic)).leave()
  )
}
