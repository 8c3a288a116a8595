/**
 * Apache's Node client, which speaks gRPC.
 */
import {
  type FilterExpression,
  type MessageListener,
  type MessageView,
  Producer,
  type ProducerOptions,
  PushConsumer,
  SimpleConsumer
} from "rocketmq-client-nodejs"
import { until } from "../../support/Until.js"
import type { AccessKey } from "./RemotingClient.js"

const ignore = () => undefined
const logger = { info: ignore, warn: ignore, error: ignore, debug: ignore }

export const grpcClients = (port: () => number, key?: AccessKey) => {
  const started: Array<{ shutdown(): Promise<void> }> = []
  const options = () => ({
    endpoints: `127.0.0.1:${port()}`,
    namespace: "",
    logger,
    requestTimeout: 20_000,
    ...(key && { sessionCredentials: { accessKey: key.accessKey, accessSecret: key.secretKey } })
  })
  const start = async <A extends Producer | SimpleConsumer | PushConsumer>(client: A) => {
    // At its shutdown the client takes all listeners off a stream that is still open, which then throws if the broker is killed.
    const createStream = client.createTelemetryStream.bind(client)
    client.createTelemetryStream = (endpoints) => {
      const stream = createStream(endpoints)
      const removeAll = stream.removeAllListeners.bind(stream)
      return Object.assign(stream, { removeAllListeners: () => removeAll().on("error", ignore) })
    }
    started.push(client)
    await client.startup()
    return client
  }
  return {
    producer: (topic: string, more: Partial<ProducerOptions> = {}) => start(new Producer({ ...options(), topic, ...more })),
    simple: (consumerGroup: string, topic: string, filter: FilterExpression | string = "*") =>
      start(new SimpleConsumer({ ...options(), consumerGroup, subscriptions: new Map([[topic, filter]]), awaitDuration: 1000 })),
    push: (consumerGroup: string, topic: string, consume: MessageListener["consume"]) =>
      start(
        new PushConsumer({ ...options(), consumerGroup, subscriptions: new Map([[topic, "*"]]), messageListener: { consume } })
      ),
    stop: () => Promise.allSettled(started.splice(0).map((client) => client.shutdown()))
  }
}

/** Receives until it has that many. */
export const receive = async (consumer: SimpleConsumer, count: number, invisibleMs = 60_000): Promise<Array<MessageView>> => {
  const messages: Array<MessageView> = []
  const isEnough = async () => messages.push(...(await consumer.receive(count - messages.length, invisibleMs))) >= count
  await until(isEnough, () => `${count} messages, of which ${messages.length} came`, 40_000)
  return messages
}

export const bodiesOf = (messages: ReadonlyArray<MessageView>): Array<string> => messages.map(({ body }) => String(body))

const varint = (value: number): Array<number> => (value < 128 ? [value] : [(value & 127) | 128, ...varint(value >> 7)])

/** A field of Protobuf that has a length. */
export const field = (number: number, ...parts: ReadonlyArray<Buffer | string>): Buffer => {
  const content = Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part) : part)))
  return Buffer.concat([Buffer.from([number * 8 + 2, ...varint(content.length)]), content])
}
