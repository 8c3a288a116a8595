/**
 * Real clients of every protocol on one node, which note what they receive.
 */
import { type ConfirmChannel, connect, type Options } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync, type IClientOptions, type IPublishPacket } from "mqtt"
import { expect } from "vitest"

const ignore = () => undefined

export interface Ports {
  readonly port: number
  readonly kafkaPort: number
  readonly amqpPort: number
  readonly adminPort: number
}

export const clientsOf = ({ adminPort, amqpPort, kafkaPort, port }: Ports) => {
  const ends: Array<() => unknown> = []
  const kafka = (clientId = "kafkajs") =>
    new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], clientId, logLevel: logLevel.NOTHING, retry: { initialRetryTime: 50 } })
  const mqtt = async (options: IClientOptions = {}) => {
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0, ...options })
    ends.push(() => client.end(true))
    return client.on("error", ignore)
  }
  const amqpConnection = async (name = "amqplib") => {
    const options = { noDelay: true, clientProperties: { connection_name: name } }
    const connection = (await connect(`amqp://guest:guest@127.0.0.1:${amqpPort}`, options)).on("error", ignore)
    ends.push(() => connection.close().catch(ignore))
    return connection
  }
  return {
    mqtt,
    amqpConnection,
    amqp: async (name?: string) => (await (await amqpConnection(name)).createConfirmChannel()).on("error", ignore),
    api: async (method: string, path: string, body?: object, headers: Record<string, string> = {}) => {
      const answer = await fetch(`http://127.0.0.1:${adminPort}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) })
      const text = await answer.text()
      expect(answer.ok, text).toBe(true)
      return text === "" ? undefined : JSON.parse(text)
    },
    subscribe: async (filter: string, options: IClientOptions = {}) => {
      const packets: Array<IPublishPacket> = []
      const client = (await mqtt(options)).on("message", (_topic, _payload, packet) => packets.push(packet))
      await client.subscribeAsync(filter, { qos: 1 })
      return packets
    },
    producer: async (clientId?: string, idempotent = false) => {
      const producer = kafka(clientId).producer({ idempotent, createPartitioner: Partitioners.DefaultPartitioner })
      await producer.connect()
      ends.push(() => producer.disconnect())
      return producer
    },
    /** In a group of its own, which commits what it has read. */
    consume: async (topic: string, groupId = topic) => {
      const records: Array<{ readonly key: string; readonly value: string; readonly headers: Record<string, string> }> = []
      const consumer = kafka().consumer({ groupId, maxWaitTimeInMs: 100 })
      await consumer.subscribe({ topic, fromBeginning: true })
      ends.push(() => consumer.disconnect())
      await consumer.run({
        eachMessage: async ({ message: { headers = {}, key, value } }) => {
          const texts = Object.fromEntries(Object.entries(headers).map(([name, one]) => [name, String(one)]))
          records.push({ key: String(key), value: String(value), headers: texts })
        }
      })
      return records
    },
    close: () => Promise.all(ends.splice(0).map((end) => end()))
  }
}

/** Whether the broker confirms it. */
export const confirmed = (channel: ConfirmChannel, exchange: string, key: string, body: string, options: Options.Publish = {}) =>
  new Promise<boolean>((resolve) => channel.publish(exchange, key, Buffer.from(body), options, (error) => resolve(!error)))
