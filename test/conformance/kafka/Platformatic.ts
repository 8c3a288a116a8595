/**
 * @platformatic/kafka, unchanged.
 */
import { readFileSync } from "node:fs"
import {
  Admin,
  Consumer,
  ConfigResourceTypes,
  MessagesStreamModes,
  Producer,
  stringDeserializers,
  stringSerializers
} from "@platformatic/kafka"
import { until } from "../../support/Until.js"
import type { Access, AdminFacts, KafkaClient } from "./KafkaClient.js"

const optionsOf = ({ caFile, port, sasl }: Access) => ({
  clientId: "platformatic",
  bootstrapBrokers: [`localhost:${port}`],
  ...(caFile === undefined ? {} : { tls: { ca: readFileSync(caFile) } }),
  ...(sasl === undefined ? {} : { sasl })
})

const member = (access: Access, groupId: string) =>
  new Consumer({
    ...optionsOf(access),
    groupId,
    deserializers: stringDeserializers,
    sessionTimeout: 6000,
    heartbeatInterval: 300,
    rebalanceTimeout: 10_000,
    maxWaitTime: 200
  })

type Member = ReturnType<typeof member>

const beginning = { mode: MessagesStreamModes.COMMITTED, fallbackMode: "earliest" } as const

/** Begins to read; tells how many partitions it has now. */
const follow = async (consumer: Member, topic: string) => {
  const stream = await consumer.consume({ topics: [topic], ...beginning })
  stream.on("data", () => {})
  return () => consumer.assignments?.find((one) => one.topic === topic)?.partitions.length ?? 0
}

const read = async (consumer: Member, options: Parameters<Member["consume"]>[0], count: number) => {
  const values: Array<string> = []
  const stream = await consumer.consume(options)
  stream.on("data", (message) => values.push(message.value))
  await until(
    () => values.length >= count,
    () => `it reads ${count} messages, not ${values.length}`
  )
  await consumer.close(true)
  return values
}

export const platformaticClient: KafkaClient = {
  name: "@platformatic/kafka",
  codecs: ["none", "gzip", "snappy", "lz4", "zstd"],
  strategies: ["round robin"],
  produce: async (access, topic, batches) => {
    const producer = new Producer({
      ...optionsOf(access),
      serializers: stringSerializers,
      idempotent: true,
      autocreateTopics: true
    })
    for (const [codec, values] of batches) {
      const messages = values.map((value) => ({ topic, key: "k", value, headers: { h: "\u0000" } }))
      await producer.send({ messages, compression: codec, acks: -1 })
    }
    await producer.close()
  },
  consume: (access, topic, group, count) =>
    read(member(access, group), { topics: [topic], ...beginning, autocommit: true }, count),
  share: async (access, topic, group, partitions) => {
    const [first, second] = [member(access, group), member(access, group)]
    const ofFirst = await follow(first, topic)
    await until(() => ofFirst() === partitions, "the first member has all partitions")
    const ofSecond = await follow(second, topic)
    await until(() => ofFirst() > 0 && ofSecond() > 0 && ofFirst() + ofSecond() === partitions, "both have some")
    const together = [ofFirst(), ofSecond()] as const
    await second.close(true)
    await until(() => ofFirst() === partitions, "the first member has all partitions again")
    await first.close(true)
    return together
  },
  seek: async (access, topic, offset) => {
    const place = { topic, partition: 0, offset: BigInt(offset) }
    const options = { topics: [topic], mode: MessagesStreamModes.MANUAL, offsets: [place] }
    const [value] = await read(member(access, `seek-platformatic-${topic}`), options, 1)
    const consumer = member(access, `ends-platformatic-${topic}`)
    const [first, end] = await Promise.all([-2n, -1n].map((timestamp) => consumer.listOffsets({ topics: [topic], timestamp })))
    await consumer.close(true)
    return [Number(first?.get(topic)?.[0]), Number(end?.get(topic)?.[0]), value as string]
  },
  admin: async (access, topic): Promise<AdminFacts> => {
    const admin = new Admin(optionsOf(access))
    await admin.createTopics({ topics: [topic], partitions: 2, replicas: 1, configs: [{ name: "retention.ms", value: "60000" }] })
    await admin.createPartitions({ topics: [{ name: topic, count: 3, assignments: [{ brokerIds: [1] }] }], validateOnly: false })
    const resources = [{ resourceType: ConfigResourceTypes.TOPIC, resourceName: topic, configurationKeys: null }]
    const [described] = await admin.describeConfigs({ resources, includeSynonyms: false, includeDocumentation: false })
    const retention = described?.configs.find(({ name }) => name === "retention.ms")?.value ?? ""
    const metadata = await admin.metadata({ topics: [topic], forceUpdate: true })
    const groups = await admin.listGroups()
    await admin.deleteTopics({ topics: [topic] })
    const left = await admin.listTopics()
    await admin.close()
    return [metadata.topics.get(topic)?.partitionsCount ?? 0, retention, groups.size > 0, left.includes(topic)]
  }
}
