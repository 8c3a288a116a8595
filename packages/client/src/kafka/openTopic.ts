/**
 * Creates a topic if necessary, and publishes to it.
 */
import * as JsonCodec from "@effectmq/schemas/record/JsonCodec"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import type { Codec } from "effect/Schema"
import type { Admin, Message } from "kafkajs"
import type { ClientError } from "../ClientError.js"
import type { PublishOptions, SubscribeOptions, Topic, TopicOptions } from "../Topic.js"
import { checkedCount } from "../runtime/ClientRuntime.js"
import { encodeAll } from "../runtime/encodeAll.js"
import { traceHeaders } from "../runtime/traceContext.js"
import { classifyKafka, type KafkaConnections } from "./KafkaConnections.js"
import { subscribe } from "./subscribe.js"
import { requestBytesMax, TopicWriter } from "./TopicWriter.js"

/** The most that a record or a header adds to its contents on the wire. */
const overheadBytes = 24

const ensureTopic = async <A>(admin: Admin, topic: string, { configs, partitions = -1, retention }: TopicOptions<A>) => {
  const retentionMs = retention === undefined ? undefined : Math.ceil(Duration.toMillis(retention))
  const all = {
    ...configs,
    ...(retentionMs !== undefined && { "retention.ms": Number.isFinite(retentionMs) ? retentionMs : -1 })
  }
  const configEntries = Object.entries(all).map(([name, value]) => ({ name, value: String(value) }))
  try {
    await admin.createTopics({ topics: [{ topic, numPartitions: partitions, configEntries }], waitForLeaders: false })
  } catch (error) {
    // A reader may use a topic that it may not create.
    if (classifyKafka(error)._tag !== "AccessDenied" || !(await admin.listTopics()).includes(topic)) throw error
  }
}

export const openTopic = <A, I>(
  kafka: KafkaConnections,
  name: string,
  schema: Codec<A, I>,
  options: TopicOptions<A>
): Effect.Effect<Topic<A>, ClientError> =>
  Effect.gen(function* () {
    const { runtime } = kafka
    if (options.partitions !== undefined) yield* checkedCount("partitions", options.partitions, 2 ** 31 - 1)
    yield* runtime.retrying(`open the topic ${name}`, classifyKafka, () =>
      kafka.withAdmin((admin) => ensureTopic(admin, name, options))
    )
    const codec = JsonCodec.make(schema)
    const writer = new TopicWriter(kafka, name)
    const action = `publish to ${name}`

    /** Requests follow each other, so that the records of a key stay in order. */
    const send = (
      values: ReadonlyArray<A>,
      payloads: ReadonlyArray<Buffer>,
      key: string | undefined,
      headers: Record<string, string>
    ) => {
      let headerBytes = overheadBytes
      for (const header in headers) headerBytes += Buffer.byteLength(header + headers[header]) + overheadBytes
      const sendFrom = (start: number): Effect.Effect<void, ClientError> => {
        const messages: Array<Message> = []
        let sizeBytes = 0
        for (let index = start; index < values.length; index++) {
          const message = { key: key ?? options.key?.(values[index]) ?? null, value: payloads[index], headers }
          const bytes = message.value.length + Buffer.byteLength(message.key ?? "") + headerBytes
          if (messages.length > 0 && sizeBytes + bytes > requestBytesMax) break
          messages.push(message)
          sizeBytes += bytes
        }
        const sent = runtime.retrying(action, classifyKafka, () => writer.write(messages, sizeBytes))
        const next = start + messages.length
        return next === values.length ? sent : Effect.flatMap(sent, () => sendFrom(next))
      }
      return values.length === 0 ? Effect.void : sendFrom(0)
    }

    const publishBatch = (iterable: Iterable<A>, { headers, key }: PublishOptions = {}) => {
      const values = Array.from(iterable)
      return Effect.flatMap(traceHeaders, (trace) =>
        Effect.flatMap(encodeAll(codec, values), (payloads) => send(values, payloads, key, { ...trace, ...headers }))
      )
    }

    return {
      name,
      publish: (value, publishOptions) => publishBatch([value], publishOptions),
      publishBatch,
      subscribe: (group: string, given: SubscribeOptions = {}) =>
        subscribe(kafka, name, codec, group, { onInvalid: Effect.fail, ...given })
    }
  })
