/**
 * `compression.type` applies to the records of every protocol.
 */
import { batchCompression } from "@effectmq/schemas/record/RecordBatch"
import { afterAll, beforeAll, expect, it } from "vitest"
import { until } from "../support/Until.js"
import { allProtocols } from "./AllProtocols.js"

type World = Awaited<ReturnType<typeof allProtocols>>

let world: World
beforeAll(async () => {
  world = await allProtocols()
})
afterAll(() => world?.broker.remove())

const telemetry = JSON.stringify(Array.from({ length: 50 }, (_, sensor) => ({ sensor, temperature: 21.5 })))

const createTopic = async ({ kafka }: World, name: string, settings: Readonly<Record<string, string>>) => {
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
  const { topics } = await kafka("CreateTopics", 5, {
    timeoutMs: 30_000,
    topics: [{ name, numPartitions: 1, replicationFactor: 1, configs }]
  })
  expect(topics[0].errorCode).toBe(0)
}

const codecAt = async ({ kafka }: World, topic: string, fetchOffset: number) => {
  const topics = [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1 }] }]
  const { responses } = await kafka("Fetch", 11, { maxWaitMs: 10_000, minBytes: 1, isolationLevel: 0, topics })
  return batchCompression(responses[0].partitions[0].records)
}

it.each(["gzip", "snappy", "lz4", "zstd"])("stores messages of MQTT, AMQP and rules with %s", async (codec) => {
  await createTopic(world, codec, { "compression.type": codec, "effectmq.mqtt.filter": `${codec}/#` })
  await createTopic(world, `${codec}-stream`, { "compression.type": codec })
  const rule = { sql: `SELECT payload FROM "rule/${codec}"`, actions: [{ to: "topic", topic: codec }] }
  const answer = await fetch(`${world.broker.adminUrl}/api/v1/rules/${codec}`, { method: "PUT", body: JSON.stringify(rule) })
  expect(answer.ok, await answer.text()).toBe(true)
  const [publisher, channel] = [await world.mqtt(), await world.amqp()]
  for (const stream of [codec, `${codec}-stream`]) await channel.assertQueue(stream, { arguments: { "x-queue-type": "stream" } })
  await publisher.publishAsync(`${codec}/a`, telemetry, { qos: 1 })
  channel.publish("amq.topic", `${codec}.a`, Buffer.from(telemetry), { persistent: true })
  channel.sendToQueue(`${codec}-stream`, Buffer.from(telemetry))
  await channel.waitForConfirms()
  await publisher.publishAsync(`${codec}/a`, "too short", { qos: 1 })
  await publisher.publishAsync(`rule/${codec}`, telemetry, { qos: 1 })
  const stored = await Promise.all([0, 1, 2, 3].map((offset) => codecAt(world, codec, offset)))
  expect(stored).toEqual([codec, codec, "none", codec])
  expect(await codecAt(world, `${codec}-stream`, 0)).toBe(codec)

  const read: Array<string> = []
  await channel.prefetch(10)
  await channel.consume(codec, (message) => read.push(String(message?.content)), { arguments: { "x-stream-offset": "first" } })
  await until(() => read.length === 4, "the records of the stream")
  expect(read).toEqual([telemetry, telemetry, "too short", expect.stringContaining("temperature")])
})
