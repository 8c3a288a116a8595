/**
 * RocketMQ's remoting protocol and its gRPC protocol.
 */
import { Producer, SimpleConsumer } from "rocketmq-client-nodejs"
import { askRoute, consume, queues, send } from "../../rocketmq/load.mjs"
import { pooled } from "../../scale/tasks.mjs"
import { type Bench, type Setup, unique } from "../Bench.ts"
import { type Cases, payloadSize } from "../Case.ts"
import { createTopic } from "../clients/kafka.ts"
import { flow, polling } from "../flows.ts"
import { jsonReadings } from "../readings.ts"

const setup: Setup = { settings: () => ({ "rocketmq.enabled": true, "rocketmq.tcp.port": 0 }) }

const ignore = () => {}
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/** The remoting client sends and pulls for a time, not for a number of messages. */
const stepSeconds = 0.05

const remoting = async (bench: Bench, bytes: number) => {
  const [port, { name }] = [await bench.port("rocketmq.tcp"), await createTopic(bench, queues)]
  await askRoute(port, name)
  return { send: () => send(port, name, stepSeconds, jsonReadings(bytes)(0)), pull: () => consume(port, name, stepSeconds) }
}

export const rocketMqCases: Cases = {
  "rocketmq-send": {
    what: "a message is sent by the remoting protocol, with 256 in flight",
    control: "kafka",
    size: payloadSize,
    setup,
    prepare: async (bench, bytes) => (await remoting(bench, bytes)).send
  },
  "rocketmq-pull": {
    what: "a message is pulled by the remoting protocol, 32 at a time",
    control: "kafka-replay",
    size: payloadSize,
    setup,
    prepare: async (bench, bytes) => {
      const client = await remoting(bench, bytes)
      for (let count = 0; count < 5000;) count += await client.send()
      return client.pull
    }
  },
  "rocketmq-grpc": {
    what: "a message is sent, received and acknowledged by gRPC, with 32 in flight",
    control: "rocketmq-send",
    size: payloadSize,
    setup,
    prepare: async (bench, bytes) => {
      const { name: topic } = await createTopic(bench)
      const options = { endpoints: `127.0.0.1:${await bench.port("rocketmq.tcp")}`, namespace: "", logger }
      const subscriptions = new Map([[topic, "*"]])
      const producer = new Producer({ ...options, topic })
      const consumer = new SimpleConsumer({ ...options, consumerGroup: unique("group"), subscriptions, awaitDuration: 1000 })
      for (const client of [producer, consumer]) {
        await client.startup()
        bench.onClose(() => client.shutdown())
      }
      const receive = async () => {
        const messages = await consumer.receive(32, 60_000)
        await Promise.all(messages.map((message) => consumer.ack(message)))
        return messages.length
      }
      // A new group begins at the end of the topic.
      await receive()
      const body = jsonReadings(bytes)(0)
      return flow(async () => (await pooled(32, 32, () => producer.send({ topic, body }))).length, polling(receive))
    }
  }
}
