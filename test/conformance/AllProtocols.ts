/**
 * A broker process with clients of every protocol.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { connect } from "amqplib"
import { connectAsync, type IClientOptions } from "mqtt"
import { expect } from "vitest"
import { BrokerProcess, freePort, type Settings } from "../support/BrokerProcess.js"
import { RawKafkaClient } from "./RawKafkaClient.js"

const ignore = () => undefined

export const allProtocols = async (settings: Settings = {}) => {
  const [kafkaPort, amqpPort] = [await freePort(), await freePort()]
  const broker = await BrokerProcess.start({ settings: { ...settings, "kafka.tcp.port": kafkaPort, "amqp.tcp.port": amqpPort } })
  const kafka: RawKafkaClient["call"] = async (...request) => {
    const client = await RawKafkaClient.open(kafkaPort)
    return client.call(...request).finally(() => client.socket.destroy())
  }
  return {
    broker,
    kafka,
    kafkaPort,
    amqpPort,
    putTopic: async (name: string, config: object) => {
      const answer = await fetch(`${broker.adminUrl}/api/v1/topics/${name}`, { method: "PUT", body: JSON.stringify(config) })
      expect(answer.ok, await answer.text()).toBe(true)
    },
    mqtt: async (options: IClientOptions = {}) =>
      (await connectAsync(`mqtt://127.0.0.1:${broker.port}`, { protocolVersion: 5, reconnectPeriod: 0, ...options })).on(
        "error",
        ignore
      ),
    amqp: async () =>
      (await connect(`amqp://guest:guest@127.0.0.1:${amqpPort}`, { noDelay: true })).on("error", ignore).createConfirmChannel(),
    /** Answers the error code. */
    produce: async (name: string, value: string, headers: Readonly<Record<string, string | Buffer>> = {}): Promise<number> => {
      const batch = new RecordBatchBuilder()
      batch.append(
        Date.now(),
        "key",
        Buffer.from(value),
        Object.entries(headers).map(([name, value]) => ({ name, value }))
      )
      const topicData = [{ name, partitionData: [{ index: 0, records: [batch.finish({})] }] }]
      return (await kafka("Produce", 9, { acks: -1, timeoutMs: 30_000, topicData })).responses[0].partitionResponses[0].errorCode
    },
    /** The topic's first record, or the error code. */
    first: async (topic: string) => {
      const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 }] }]
      const { responses } = await kafka("Fetch", 4, { maxWaitMs: 10_000, minBytes: 1, isolationLevel: 0, topics })
      const { errorCode, records } = responses[0].partitions[0]
      if (errorCode !== 0) return { errorCode }
      const cursor = new RecordCursor(records)
      cursor.next()
      return {
        value: String(cursor.value),
        headers: Object.fromEntries(cursor.headers().map(({ name, value }) => [name, value]))
      }
    }
  }
}
