/**
 * Kafka clients as they are, each against a cluster of three processes: they are told who leads what, and go there; a lost node takes its
 * partitions with it, and brings them back.
 */
import kafkajs from "kafkajs"
import { connectAsync, type MqttClient } from "mqtt"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { ClusterProcesses } from "../../support/ClusterProcesses.js"
import { isFull } from "../../support/Full.js"
import { needs } from "../../support/Tool.js"
import { until } from "../../support/Until.js"
import { kafkajsClient } from "./Kafkajs.js"
import { kcatClient } from "./Kcat.js"
import { platformaticClient } from "./Platformatic.js"
import { confluentClient, hasModule, kafkaPythonClient } from "./PythonClients.js"

const partitions = 6
const readers = [
  kafkajsClient,
  ...(needs("kcat", "kcat") ? [kcatClient] : []),
  ...(hasModule("confluent_kafka") ? [confluentClient] : [])
]

describe("Kafka in a cluster", () => {
  let cluster: ClusterProcesses
  /** By node. */
  const ports = new Map<number, number>()
  const access = (nodeId: number) => ({ port: ports.get(nodeId) as number })
  const client = (nodeId: number, more: Partial<kafkajs.KafkaConfig> = {}) =>
    new kafkajs.Kafka({
      brokers: [`127.0.0.1:${ports.get(nodeId)}`],
      logLevel: kafkajs.logLevel.NOTHING,
      retry: { retries: 10 },
      ...more
    })

  const look = async (nodeId: number) => {
    const { body } = await cluster.call(nodeId, "GET", "status")
    const { listeners } = body as { readonly listeners: ReadonlyArray<{ readonly name: string; readonly port: number }> }
    ports.set(nodeId, listeners.find(({ name }) => name === "kafka.tcp")?.port as number)
  }

  /** Nodes that lead partitions of a topic, as this one tells; -1 for nobody. */
  const leaders = async (nodeId: number, topic: string): Promise<ReadonlyArray<number>> => {
    const admin = client(nodeId).admin()
    await admin.connect()
    try {
      const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
      return topics[0]?.partitions.map(({ leader }) => leader) ?? []
    } catch {
      return [-1]
    } finally {
      await admin.disconnect()
    }
  }

  beforeAll(async () => {
    const settings = { "kafka.tcp.port": 0, "cluster.replicas": 1, "kafka.groups.initialDelayMs": 0 }
    cluster = await ClusterProcesses.start({ nodes: 3, settings })
    for (const nodeId of cluster.nodeIds) await look(nodeId)
    const admin = client(2).admin()
    await admin.connect()
    await until(async () => (await admin.describeCluster()).brokers.length === 3, "all nodes are told")
    await admin.createTopics({ topics: [{ topic: "spread", numPartitions: partitions }] })
    await admin.disconnect()
  })
  const clients: Array<MqttClient> = []
  afterAll(async () => {
    for (const one of clients) await one.endAsync(true)
    await cluster?.remove()
  })

  const values = Array.from({ length: partitions }, (_, partition) => `in ${partition}`)

  it("is written through one node and read through the others", async () => {
    expect([...(await leaders(1, "spread"))].sort()).toEqual([1, 1, 2, 2, 3, 3])
    expect(await leaders(3, "spread")).toEqual(await leaders(1, "spread"))
    const producer = client(1).producer({ idempotent: true })
    await producer.connect()
    const headers = { h: Buffer.from([0, 255]) }
    await producer.send({ topic: "spread", messages: values.map((value, partition) => ({ value, partition, headers })) })
    await producer.disconnect()
    for (const [at, reader] of readers.entries()) {
      const read = await reader.consume(access(1 + (at % 3)), "spread", `reads-${reader.name}`, partitions)
      expect([...read].sort(), reader.name).toEqual(values)
      await reader.produce(access(3 - (at % 3)), `by-${at}`, [["none", ["a", "b"]]])
      expect(await reader.seek(access(1 + (at % 3)), `by-${at}`, 1)).toEqual([0, 2, "b"])
    }
  })

  it("deletes records at their leader, whichever node is asked", async () => {
    await cluster.call(1, "PUT", "topics/trimmed", { partitions })
    await until(async () => !(await leaders(1, "trimmed")).includes(-1), "all partitions have a leader")
    const trim = async (partition: number, beforeOffset: number) =>
      (await cluster.call(1, "POST", "partitions/trimmed/trim", { partition, beforeOffset })).status
    for (let partition = 0; partition < partitions; partition++) {
      for (const payload of "ab") await cluster.call(1, "POST", "records/trimmed", { partition, payload })
      expect([await trim(partition, 3), await trim(partition, 1)]).toEqual([409, 204])
    }
    const { body } = await cluster.call(1, "GET", "topics/trimmed/partitions")
    expect(body).toMatchObject(Array(partitions).fill({ startOffset: 1, endOffset: 2 }))
  })

  it("resets a group at its coordinator, whichever node is asked", async () => {
    const admin = client(1).admin()
    await admin.connect()
    for (const [at, nodeId] of cluster.nodeIds.entries()) {
      expect((await cluster.call(nodeId, "POST", "groups/moved/reset", { topic: "spread", to: at % 2 })).status).toBe(200)
      const [topic] = await admin.fetchOffsets({ groupId: "moved", topics: ["spread"] })
      expect(topic?.partitions[0]?.offset).toBe(String(at % 2))
    }
    const back = { topic: "spread", only: { partitions: [0] }, shift: -1 }
    for (const nodeId of cluster.nodeIds) {
      await cluster.call(nodeId, "POST", "groups/moved/reset", { topic: "spread", to: 1 })
      const preview = await cluster.call(nodeId, "POST", "groups/moved/reset/preview", back)
      expect(preview.body).toMatchObject([{ partition: 0, offset: 1, newOffset: 0 }])
      await cluster.call(nodeId, "POST", "groups/moved/reset", back)
      const [topic] = await admin.fetchOffsets({ groupId: "moved", topics: ["spread"] })
      expect(topic?.partitions.filter(({ offset }) => offset === "0")).toMatchObject([{ partition: 0 }])
    }
    await admin.disconnect()
  })

  it("shares out partitions among members, whichever node they ask first", async () => {
    expect(await kafkajsClient.share(access(2), "spread", "sharers", partitions, "round robin")).toEqual([3, 3])
  })

  it("gets what MQTT clients publish on any node, and gives them what Kafka clients append, once", async () => {
    const body = { partitions: 3, mqttFilter: "sensors/#" }
    expect((await cluster.call(1, "PUT", "topics/sensors", body)).status).toBe(201)
    const heard: Array<string> = []
    const topics = ["a", "b", "c", "d", "e", "f"].map((name) => `sensors/${name}`)
    for (const nodeId of cluster.nodeIds) {
      const subscriber = await connectAsync(`mqtt://127.0.0.1:${cluster.node(nodeId).port}`)
      subscriber.on("message", (topic, payload) => heard.push(`${nodeId} ${topic} ${payload}`))
      await subscriber.subscribeAsync("sensors/#", { qos: 1 })
      clients.push(subscriber)
    }
    for (const [at, topic] of topics.entries()) {
      await (clients[at % clients.length] as MqttClient).publishAsync(topic, "by MQTT", { qos: 1 })
    }
    const consumer = client(2).consumer({ groupId: "sensors" })
    const read: Array<string> = []
    await consumer.connect()
    await consumer.subscribe({ topics: ["sensors"], fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void read.push(String(message.value)) })
    await until(() => read.length >= topics.length, "all that was published is read")
    await consumer.disconnect()
    expect(read).toEqual(topics.map(() => "by MQTT"))
    await kafkajsClient.produce(access(3), "sensors", [["none", ["by Kafka"]]])
    const expected = (topics.length + 1) * 3
    await until(
      () => heard.length >= expected,
      () => `all subscribers hear all: ${heard.sort().join("\n")}`
    )
    expect(new Set(heard).size).toBe(heard.length)
    const { body: partitionsTold } = await cluster.call(1, "GET", "topics/sensors/partitions")
    const ends = (partitionsTold as ReadonlyArray<{ readonly endOffset: number }>).map(({ endOffset }) => endOffset)
    expect(ends.reduce((sum, end) => sum + end, 0)).toBe(topics.length + 1)
  })

  it("gives a tenant's subscriber the records of nodes where that tenant has no MQTT client", async () => {
    expect((await cluster.call(1, "PUT", "tenants/shop", {})).status).toBe(201)
    expect((await cluster.call(1, "PUT", "topics/tills?tenant=shop", { partitions, mqttFilter: "tills/#" })).status).toBe(201)
    const login = { username: "shop:ann", password: "any" }
    const subscriber = await connectAsync(`mqtt://127.0.0.1:${cluster.node(1).port}`, login)
    clients.push(subscriber)
    const heard: Array<string> = []
    await subscriber.on("message", (_, payload) => heard.push(String(payload))).subscribeAsync("tills/#", { qos: 1 })
    await fill("tills", { sasl: { mechanism: "plain", ...login } })
    await until(
      () => heard.length >= partitions,
      () => `the records of all partitions: ${heard}`
    )
    expect(heard.sort()).toEqual(values)
  })

  /** Writes a record to each partition; answers their offsets. */
  const fill = async (topic: string, more: Partial<kafkajs.KafkaConfig> = {}) => {
    const producer = client(3, more).producer()
    await producer.connect()
    const written = await producer.send({ topic, messages: values.map((value, partition) => ({ value, partition })) })
    await producer.disconnect()
    return written.map(({ baseOffset }) => baseOffset)
  }

  it("goes on without a node, whose partitions are back with it, but for those deleted meanwhile", async () => {
    const before = await leaders(1, "spread")
    await cluster.call(3, "PUT", "topics/deleted", { partitions })
    await fill("deleted")
    await cluster.node(3).kill9()
    await until(async () => (await leaders(1, "spread")).includes(-1), "its partitions have no leader")
    const admin = client(1).admin()
    await admin.connect()
    expect((await admin.describeCluster()).brokers.map(({ nodeId }) => nodeId)).toEqual([1, 2])
    await admin.deleteTopics({ topics: ["deleted"] })
    await admin.createTopics({ topics: [{ topic: "meanwhile", numPartitions: 4 }] })
    await admin.disconnect()
    expect(new Set(await leaders(2, "meanwhile"))).toEqual(new Set([1, 2]))
    await cluster.node(3).start()
    await look(3)
    await until(async () => String(await leaders(1, "spread")) === String(before), "all partitions have their leaders again")
    expect([...(await kafkajsClient.consume(access(3), "spread", "again", partitions))].sort()).toEqual(values)
    await cluster.call(3, "PUT", "topics/deleted", { partitions })
    expect(await fill("deleted")).toEqual(values.map(() => "0"))
  })

  describe.runIf(isFull)("through a node that owns nothing", () => {
    const all = [...readers, platformaticClient, ...(hasModule("kafka") ? [kafkaPythonClient] : [])]
    // It comes when partitions and groups have their nodes.
    beforeAll(async () => {
      for (const at of all.keys()) await cluster.call(1, "PUT", `topics/codecs-${at}`, {})
      await cluster.call(1, "PUT", "topics/shared", { partitions: 4 })
      await cluster.prepareGuest(4, { "cluster.observer": true, "kafka.tcp.port": 0 })
      await cluster.node(4).start()
      await look(4)
    })

    it.each(all.map((one, at) => [one.name, one, at] as const))("%s writes, reads, seeks and shares", async (_, one, at) => {
      const topic = `codecs-${at}`
      const batches = one.codecs.map((codec) => [codec, [`${codec} ${"x".repeat(200)}`, codec]] as const)
      const sent = batches.flatMap(([, texts]) => texts)
      await one.produce(access(4), topic, batches)
      expect(await one.consume(access(4), topic, topic, sent.length)).toEqual(sent)
      expect(await one.seek(access(4), topic, 3)).toEqual([0, sent.length, sent[3]])
      for (const [index, strategy] of one.strategies.entries()) {
        expect(await one.share(access(4), "shared", `shared-${at}-${index}`, 4, strategy)).toEqual([2, 2])
      }
    })
  })
})
