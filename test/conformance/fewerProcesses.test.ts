/**
 * A node is restarted with fewer processes, and with more again.
 */
import { readdirSync } from "node:fs"
import amqp from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connect, connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

/** There are enough of each kind for every process to have some. */
const names = Array.from({ length: 8 }, (_, at) => `name-${at}`)
const topic = "orders"

const groupsOf = async (broker: BrokerProcess): Promise<ReadonlyArray<{ readonly owner: number; readonly state: string }>> =>
  JSON.parse(await (await fetch(`${broker.adminUrl}/api/v1/cluster/groups`)).text())

/** Waits until so many processes have a folder, and each of them serves a shard group. */
const settle = (broker: BrokerProcess, count: number) =>
  until(
    async () => {
      const groups = await groupsOf(broker)
      const folders = readdirSync(broker.dataDir).filter((name) => name.startsWith("process-"))
      const owners = new Set(groups.map(({ owner }) => owner))
      return folders.length === count - 1 && owners.size === count && groups.every(({ state }) => state === "online")
    },
    () => `${count} processes: ${broker.output}`,
    60_000
  )

const withKafka = async (broker: BrokerProcess, use: (kafka: Kafka, admin: ReturnType<Kafka["admin"]>) => Promise<void>) => {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], logLevel: logLevel.NOTHING, retry: { retries: 10 } })
  const admin = kafka.admin()
  await use(kafka, admin).finally(() => admin.disconnect())
}

const createAll = async (broker: BrokerProcess) => {
  for (const clientId of names) {
    const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { clientId, clean: false })
    await client.subscribeAsync("news", { qos: 1 })
    await client.publishAsync(`retained/${clientId}`, "x", { qos: 1, retain: true })
    await client.endAsync()
  }
  await withKafka(broker, async (_, admin) => {
    await admin.createTopics({ topics: [{ topic, numPartitions: names.length }] })
    await Promise.all(names.map((groupId) => admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: "1" }] })))
  })
}

/** Adds a message to every session, partition and queue. */
const write = async (broker: BrokerProcess, text: string) => {
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`)
  await client.publishAsync("news", text, { qos: 1 })
  await client.endAsync()
  await withKafka(broker, async (kafka) => {
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, idempotent: true })
    await producer.connect()
    await producer.send({ topic, messages: names.map((_, partition) => ({ partition, value: text })) })
    await producer.disconnect()
  })
  const connection = await amqp.connect(`amqp://127.0.0.1:${broker.amqpPort}`)
  const channel = await connection.createConfirmChannel()
  for (const queue of names) {
    await channel.assertQueue(queue, { durable: true })
    channel.sendToQueue(queue, Buffer.from(text), { persistent: true })
  }
  await channel.waitForConfirms()
  await connection.close()
}

/** Consumes the messages of the sessions and queues. */
const expectAll = async (broker: BrokerProcess, texts: ReadonlyArray<string>, brokerCount: number) => {
  for (const clientId of names) {
    const heard: Array<string> = []
    const client = connect(`mqtt://127.0.0.1:${broker.port}`, { clientId, clean: false })
    client.on("message", (_, payload) => heard.push(String(payload)))
    await expect.poll(() => heard.toSorted(), { timeout: 20_000, interval: 10 }).toEqual(texts.toSorted())
    await client.subscribeAsync("retained/#")
    await expect.poll(() => heard.length, { timeout: 20_000, interval: 10 }).toBe(texts.length + names.length)
    await client.endAsync()
  }
  await withKafka(broker, async (_, admin) => {
    expect((await admin.describeCluster()).brokers).toHaveLength(brokerCount)
    expect((await admin.fetchTopicOffsets(topic)).map(({ high, low }) => Number(high) - Number(low))).toEqual(
      names.map(() => texts.length)
    )
    for (const groupId of names)
      expect((await admin.fetchOffsets({ groupId }))[0]?.partitions).toMatchObject([{ partition: 0, offset: "1" }])
  })
  const connection = await amqp.connect(`amqp://127.0.0.1:${broker.amqpPort}`)
  const channel = await connection.createChannel()
  for (const queue of names) {
    for (const text of texts) {
      const message = await channel.get(queue, { noAck: true })
      expect(message && String(message.content)).toBe(text)
    }
  }
  await connection.close()
}

it("keeps all data from three processes to one, and to two again", { timeout: 180_000 }, async () => {
  const startArguments: Array<string> = []
  const settings = { "cluster.rpc.port": await freePort(), "kafka.processPortStep": 4, "log.level": "info" }
  const broker = await BrokerProcess.prepare({ hasAllProtocols: true, settings, startArguments })
  onTestFinished(() => broker.remove())
  const restart = async (...words: ReadonlyArray<string>) => {
    await broker.stop()
    startArguments.splice(0, 2, ...words)
    await broker.start()
  }
  await restart("--processes", "3")
  await settle(broker, 3)
  await createAll(broker)
  await write(broker, "three")

  await restart()
  expect(broker.output).toContain("To cancel that, restart with --processes 3")
  await until(() => broker.output.includes("a shard group moves"), "a move")
  await broker.kill9()
  await restart()
  await settle(broker, 1)
  await write(broker, "retired")
  expect(JSON.parse((await broker.command("cluster", "status", "--json")).stdout).nodes).toHaveLength(1)

  // This start has no supervisor, and no connections between nodes.
  await restart()
  await write(broker, "one")

  await restart("--processes", "2")
  await settle(broker, 2)
  await expectAll(broker, ["three", "retired", "one"], 2)
})

it("does not retire a process without the tier that it has used", { timeout: 120_000 }, async () => {
  const startArguments = ["--processes", "2"]
  const broker = await BrokerProcess.prepare({ settings: { "cluster.rpc.port": await freePort() }, startArguments })
  onTestFinished(() => broker.remove())
  // The tier is never called, because nothing is due for it.
  await broker.start({ "storage.tier.store": "hdfs", "storage.hdfs.url": `http://127.0.0.1:${await freePort()}` })
  await settle(broker, 2)
  await broker.stop()
  startArguments.length = 0
  await expect(broker.start()).rejects.toThrow("set storage.tier.store as before")
})
