/**
 * Topics in the storage engine that each asks for, and their way to another one.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { connect } from "amqplib"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { HdfsDouble } from "../../packages/storage/test/HdfsDouble.js"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { doubleAccess, s3Settings } from "../support/S3Topics.js"
import { until } from "../support/Until.js"
import { type Broker, isStandIn, startBroker } from "./broker.js"
import { RawClient, unique } from "./RawClient.js"
import { RawKafkaClient } from "./RawKafkaClient.js"

describe.skipIf(isStandIn)("storage engines of topics", () => {
  const lines: Array<string> = []
  let broker: Broker
  let s3: S3Double
  let hdfs: HdfsDouble
  beforeAll(async () => {
    s3 = await S3Double.start()
    hdfs = await HdfsDouble.start()
    const stores = { ...s3Settings(doubleAccess(s3), "engines"), "storage.hdfs.url": hdfs.url, "storage.hdfs.user": "broker" }
    broker = await startBroker({ ...stores, "kafka.tcp.port": 0, "amqp.tcp.port": 0, "log.level": "info" }, (line) =>
      lines.push(line)
    )
  })
  afterAll(async () => {
    await broker?.stop()
    await s3?.stop()
    await hdfs?.stop()
  })

  const api = async (method: string, path: string, body?: unknown) => {
    const url = `http://127.0.0.1:${broker.adminPort}/api/v1/${path}`
    const response = await fetch(url, body === undefined ? { method } : { method, body: JSON.stringify(body) })
    return { status: response.status, body: JSON.parse((await response.text()) || "{}") }
  }
  const portOf = async (name: string): Promise<number> => {
    const { listeners } = (await api("GET", "status")).body
    return listeners.find((listener: { name: string }) => listener.name === name).port
  }
  const kafka = async () => RawKafkaClient.open(await portOf("kafka.tcp"))

  it.each(["memory", "file", "rocksdb", "s3", "hdfs"])("serves MQTT, Kafka and AMQP clients from %s", async (engine) => {
    const name = unique()
    expect((await api("PUT", `topics/${name}`, { engine, mqttFilter: `${name}/#` })).body.engine).toBe(engine)
    const [mqtt, producer] = [await RawClient.connect(broker.port, 5), await kafka()]
    const amqp = await connect(`amqp://guest:guest@127.0.0.1:${await portOf("amqp.tcp")}`)
    const channel = await amqp.createConfirmChannel()
    await mqtt.publish(`${name}/x`, "1", 1)
    expect(await producer.produced(name, 2)).toBe(ErrorCode.none)
    channel.publish("amq.topic", `${name}.x`, Buffer.from("333"), { persistent: true })
    await channel.waitForConfirms()
    // The confirm has waited for the topic.
    expect((await api("GET", `topics/${name}/partitions`)).body[0].endOffset).toBe(3)
    await channel.assertQueue(name, { durable: true, arguments: { "x-queue-type": "stream" } })
    await channel.prefetch(10)
    const sizes: Array<number | undefined> = []
    await channel.consume(name, (message) => void sizes.push(message?.content.length), {
      arguments: { "x-stream-offset": "first" }
    })
    await until(() => sizes.length >= 3, "all three are read")
    expect(sizes).toEqual([1, 2, 3])
    const { queue } = await channel.assertQueue(unique(), { durable: true, arguments: { "x-effectmq-engine": engine } })
    channel.sendToQueue(queue, Buffer.from("queued"), { persistent: true })
    await channel.waitForConfirms()
    expect(await channel.get(queue)).toMatchObject({ content: Buffer.from("queued") })
    await amqp.close()
    producer.socket.destroy()
    mqtt.destroy()
  })

  it("refuses an engine that the broker does not have, by name, from the admin API and from Kafka clients", async () => {
    const name = unique()
    const refused = await api("PUT", `topics/${name}`, { engine: "tape" })
    expect([refused.status, refused.body.message]).toEqual([400, expect.stringContaining("no storage engine tape")])
    await api("PUT", `topics/${name}`, {})
    expect((await api("PATCH", `topics/${name}`, { engine: "tape" })).status).toBe(400)
    const client = await kafka()
    const configs = [{ name: "effectmq.engine", value: "tape" }]
    const topics = [{ name: unique(), numPartitions: 1, replicationFactor: 1, assignments: [], configs }]
    const { errorCode, errorMessage } = (await client.call("CreateTopics", 5, { topics, timeoutMs: 1000 })).topics[0]
    expect(errorCode).not.toBe(ErrorCode.none)
    expect(errorMessage).toContain("no storage engine tape")
    client.socket.destroy()
  })

  it("moves a topic to other engines while MQTT and Kafka clients go on, and loses and doubles nothing", async () => {
    const name = unique()
    await api("PUT", `topics/${name}`, { mqttFilter: `${name}/#` })
    const [publisher, producer, consumer] = [await RawClient.connect(broker.port, 5), await kafka(), await kafka()]
    await producer.topic(name)
    let isOver = false
    const sent: Array<string> = []
    const publishing = (async () => {
      for (let number = 0; !isOver; number++) {
        await publisher.publish(`${name}/x`, `mqtt-${number}`, 1)
        sent.push(`mqtt-${number}`)
      }
    })()
    const producing = (async () => {
      for (let number = 0; !isOver; number++) {
        const batch = new RecordBatchBuilder()
        batch.append(Date.now(), "key", Buffer.from(`kafka-${number}`))
        const topicData = [{ name, partitionData: [{ index: 0, records: [batch.finish({})] }] }]
        const answer = await producer.call("Produce", 9, { acks: -1, timeoutMs: 1000, topicData })
        expect(answer.responses[0].partitionResponses[0].errorCode).toBe(ErrorCode.none)
        sent.push(`kafka-${number}`)
      }
    })()
    const read: Array<string> = []
    let offset = 0
    let isAllSent = false
    const reading = (async () => {
      while (!isAllSent || read.length < sent.length) {
        const partitions = [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 100_000 }]
        const request = { maxWaitMs: 50, minBytes: 1, isolationLevel: 0, topics: [{ topic: name, partitions }] }
        const { errorCode, records } = (await consumer.call("Fetch", 4, request)).responses[0].partitions[0]
        expect(errorCode).toBe(ErrorCode.none)
        for (let at = 0; at < records.length;) {
          const end = at + 12 + records.readInt32BE(at + 8)
          forEachRecord(records.subarray(at, end), (record) => {
            if (record.offset < offset) return
            expect(record.offset).toBe(offset++)
            read.push(String(record.value))
          })
          at = end
        }
      }
    })()
    for (const [from, to] of [
      ["file", "rocksdb"],
      ["rocksdb", "s3"],
      ["s3", "memory"],
      ["memory", "file"]
    ]) {
      const count = sent.length
      await until(() => sent.length > count + 20, "some are sent")
      expect((await api("PATCH", `topics/${name}`, { engine: to })).body.engine).toBe(to)
      await until(() => lines.some((line) => line.includes(`moved from ${from} to ${to}`)), `the topic is in ${to}`)
    }
    isOver = true
    await Promise.all([publishing, producing])
    isAllSent = true
    await reading
    expect([...read].sort()).toEqual([...sent].sort())
    expect((await api("GET", `topics/${name}`)).body.engine).toBe("file")
    for (const client of [producer, consumer]) client.socket.destroy()
    publisher.destroy()
  })
})
