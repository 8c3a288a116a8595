/**
 * kafkajs, unchanged. It has gzip by itself; the other codecs are plugged in as its manual says.
 *
 * The codecs apply to the whole process, and so to every test file that runs in it later. They must read whatever the broker stores.
 */
import { readFileSync } from "node:fs"
import { promisify } from "node:util"
import { zstdCompress, zstdDecompress } from "node:zlib"
import kafkajs, { type Consumer, type KafkaConfig } from "kafkajs"
import { compressFrame, decompressFrame } from "lz4-napi"
import { compress, uncompress } from "snappy"
import { until } from "../../support/Until.js"
import type { Access, AdminFacts, Codec, KafkaClient } from "./KafkaClient.js"

const { CompressionCodecs, CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = kafkajs

const plugIn = (type: number, pack: (bytes: Buffer) => Promise<Buffer>, unpack: (bytes: Buffer) => Promise<Buffer>) => {
  const codecs = CompressionCodecs as unknown as Record<number, () => unknown>
  codecs[type] = () => ({ compress: ({ buffer }: { readonly buffer: Buffer }) => pack(buffer), decompress: unpack })
}

const xerialMagic = Buffer.from("\x82SNAPPY\0", "latin1")
const xerialHeaderBytes = 16

/** Reads one raw block, or the framing that Java clients and the broker write: a header, and blocks with their lengths before them. */
const unpackSnappy = async (bytes: Buffer): Promise<Buffer> => {
  if (!bytes.subarray(0, xerialMagic.length).equals(xerialMagic)) return Buffer.from(await uncompress(bytes))
  const parts: Array<Buffer> = []
  for (let at = xerialHeaderBytes; at < bytes.length;) {
    const end = at + 4 + bytes.readUInt32BE(at)
    parts.push(Buffer.from(await uncompress(bytes.subarray(at + 4, end))))
    at = end
  }
  return Buffer.concat(parts)
}

plugIn(CompressionTypes.Snappy, compress, unpackSnappy)
plugIn(CompressionTypes.LZ4, compressFrame, decompressFrame)
plugIn(CompressionTypes.ZSTD, promisify(zstdCompress), promisify(zstdDecompress))

const typeByCodec: Readonly<Record<Codec, number>> = {
  none: CompressionTypes.None,
  gzip: CompressionTypes.GZIP,
  snappy: CompressionTypes.Snappy,
  lz4: CompressionTypes.LZ4,
  zstd: CompressionTypes.ZSTD
}

const connect = ({ caFile, port, sasl }: Access) => {
  const config: KafkaConfig = {
    clientId: "kafkajs",
    brokers: [`localhost:${port}`],
    logLevel: logLevel.NOTHING,
    ...(caFile === undefined ? {} : { ssl: { ca: [readFileSync(caFile, "utf8")] } })
  }
  if (sasl === undefined) return new Kafka(config)
  const mechanism = sasl.mechanism.toLowerCase()
  return new Kafka({ ...config, sasl: { ...sasl, mechanism } as NonNullable<KafkaConfig["sasl"]> })
}

const member = (access: Access, groupId: string): Consumer =>
  connect(access).consumer({
    groupId,
    sessionTimeout: 6000,
    heartbeatInterval: 300,
    rebalanceTimeout: 10_000,
    maxWaitTimeInMs: 200
  })

/** Begins to read; tells how many partitions it has now. */
const follow = async (consumer: Consumer, topic: string) => {
  let count = 0
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    count = payload.memberAssignment[topic]?.length ?? 0
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({ eachMessage: async () => {} })
  return () => count
}

export const kafkajsClient: KafkaClient = {
  name: "kafkajs",
  codecs: ["none", "gzip", "snappy", "lz4", "zstd"],
  strategies: ["round robin"],
  produce: async (access, topic, batches) => {
    const producer = connect(access).producer({ idempotent: true, retry: { retries: 10 } })
    await producer.connect()
    for (const [codec, values] of batches) {
      const messages = values.map((value) => ({ key: "k", value, headers: { h: Buffer.from([0, 255]) } }))
      await producer.send({ topic, messages, compression: typeByCodec[codec] })
    }
    await producer.disconnect()
  },
  consume: async (access, topic, group, count) => {
    const consumer = member(access, group)
    const values: Array<string> = []
    await consumer.connect()
    await consumer.subscribe({ topics: [topic], fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message }) => {
        const header = message.headers?.h
        if (!Buffer.isBuffer(header) || !header.equals(Buffer.from([0, 255]))) throw new Error("the header is another")
        values.push(String(message.value))
      }
    })
    await until(
      () => values.length >= count,
      () => `kafkajs reads ${count} messages, not ${values.length}`
    )
    await consumer.disconnect()
    return values
  },
  share: async (access, topic, group, partitions) => {
    const [first, second] = [member(access, group), member(access, group)]
    const ofFirst = await follow(first, topic)
    await until(() => ofFirst() === partitions, "the first member has all partitions")
    const ofSecond = await follow(second, topic)
    await until(() => ofFirst() > 0 && ofSecond() > 0 && ofFirst() + ofSecond() === partitions, "both have some")
    const together = [ofFirst(), ofSecond()] as const
    await second.disconnect()
    await until(() => ofFirst() === partitions, "the first member has all partitions again")
    await first.disconnect()
    return together
  },
  seek: async (access, topic, offset) => {
    const consumer = member(access, `seek-kafkajs-${topic}`)
    const found = new Map<string, string>()
    await consumer.connect()
    await consumer.subscribe({ topics: [topic], fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message }) => {
        found.set(message.offset, String(message.value))
      }
    })
    consumer.seek({ topic, partition: 0, offset: String(offset) })
    await until(() => found.has(String(offset)), "kafkajs reads where it was sent")
    await consumer.disconnect()
    const admin = connect(access).admin()
    await admin.connect()
    const [ends] = await admin.fetchTopicOffsets(topic)
    await admin.disconnect()
    return [Number(ends?.low), Number(ends?.high), found.get(String(offset)) as string]
  },
  admin: async (access, topic): Promise<AdminFacts> => {
    const admin = connect(access).admin()
    await admin.connect()
    const configEntries = [{ name: "retention.ms", value: "60000" }]
    await admin.createTopics({ topics: [{ topic, numPartitions: 2, replicationFactor: 1, configEntries }] })
    await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] })
    const { resources } = await admin.describeConfigs({
      includeSynonyms: false,
      resources: [{ type: ConfigResourceTypes.TOPIC, name: topic }]
    })
    const retention = resources[0]?.configEntries.find(({ configName }) => configName === "retention.ms")?.configValue ?? ""
    const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
    const { groups } = await admin.listGroups()
    await admin.deleteTopics({ topics: [topic] })
    const left = await admin.listTopics()
    await admin.disconnect()
    return [topics[0]?.partitions.length ?? 0, retention, groups.length > 0, left.includes(topic)]
  }
}
