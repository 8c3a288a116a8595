/**
 * Sends a connector's dead letters to its target again, at least once, over a connection of their own. They do not pass through the
 * connector's source, so its other readers get no copy. A message keeps its partition and offset, and has the time of its dead letter.
 */
import { streamKeyOf } from "@effectmq/messaging/bound/StreamRecord"
import { headerText } from "@effectmq/messaging/messages/MessageHeaders"
import type { Destination } from "@effectmq/messaging/publisher/BrokerPublisher"
import { streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { type ConnectorOptions, sentTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { TopicRecord } from "@effectmq/topics/TopicReader"
import * as Effect from "effect/Effect"
import { attempt, exchangeHeader, type LogRecord, Outage, Refusal, type Sink } from "../Connector.js"
import { joinParts } from "../jobs/deadLetterParts.js"
import type { Job } from "../jobs/Job.js"
import { Delivery } from "./Delivery.js"

export interface Resending {
  /** The dead-letter topic. */
  readonly topic: Topic
  /** The records will be removed from it, so those that cannot be sent must be stored again. */
  readonly isTrimmed: boolean
  readonly counts: { sent: number; rejected: number; kept: number; skipped: number }
}

interface Letter extends LogRecord {
  /** Its header `dead-letter-source`. */
  readonly source: string
  /** Identifies its dead letter, in digits. */
  readonly id: string
  /** Present if the connector has brought the message from another system. */
  readonly destination: Destination | undefined
}

const recordsMax = 500
const addedHeaders = ["by", "source", "reason"].map((name) => `dead-letter-${name}`)

/** Undefined for a record that cannot be sent. */
const letterOf = (job: Job, options: ConnectorOptions, { topicId }: Topic, record: TopicRecord): Letter | undefined => {
  const { headers, key, timestampMs, value } = record
  const added = headers.slice(-addedHeaders.length)
  const [by, source = ""] = added.map((header) => headerText(header.value))
  // A part that could not be joined has further headers behind these.
  if (by !== `connector ${job.name}` || addedHeaders.some((name, at) => added[at]?.name !== name)) return undefined
  const [, name = "", partition = 0, offset = record.offset] = /^([\w.-]+)\/(\d+)\/(\d+)$/.exec(source) ?? []
  const letter = {
    ...{ key, value, timestampMs, headers: headers.slice(0, -addedHeaders.length), source, destination: undefined },
    ...{ partition: Number(partition), offset: Number(offset), topic: name },
    id: [topicId, record.partition, record.offset].map((number) => String(number).padStart(10, "0")).join("")
  }
  const keyText = streamKeyOf(record)
  if (options.type === "kafka" && options.intoTopic !== undefined)
    return { ...letter, destination: { to: "topic", topic: options.intoTopic, key } }
  if (options.type === "shovel" && source.startsWith("queue ")) {
    // Release 0.10.0 did not store the exchange. A guess could send the message to no queue.
    const exchange = headerText(headers.findLast((header) => header.name === exchangeHeader)?.value)
    if ((options.to.queue ?? options.to.exchange ?? exchange) === undefined) return undefined
    return { ...letter, address: { exchange: exchange ?? "", routingKey: key?.toString() ?? "" } }
  }
  if (options.type === "mqtt" && name !== sentTopicOf(job.name, options)) {
    // A received message has its remote topic as the source, and its local topic as the key.
    return keyText?.endsWith(source) === true ? { ...letter, destination: { to: "mqtt", topic: keyText } } : undefined
  }
  if (name === "") return undefined
  const filter = topicOf(job.host.metadata.image(), job.tenant, name)?.mqttFilter
  return filter === undefined ? letter : { ...letter, topic: streamTopicOf(filter, name, keyText) }
}

/** A sink takes records of one partition in ascending order. */
const batchesOf = (letters: ReadonlyArray<Letter>): ReadonlyArray<ReadonlyArray<Letter>> =>
  [...Map.groupBy(letters, ({ destination, partition }) => (destination === undefined ? partition : -1)).values()].flatMap(
    (some) => {
      const starts = some.flatMap(({ offset }, at) => (at === 0 || offset <= some[at - 1].offset ? [at] : []))
      return starts.map((start, at) => some.slice(start, starts[at + 1]))
    }
  )

export const openResending = (
  job: Job,
  options: ConnectorOptions,
  sink: Sink | undefined,
  { counts, isTrimmed, topic }: Resending
) => {
  const publish = async ({ headers, value }: Letter, destination: Destination) => {
    const failure = await job.publish(destination, { payload: value, headers, isDurable: true })
    if (failure?.code === "unavailable") throw new Outage(failure.reason)
    return failure && new Refusal("the destination rejected a message", failure.reason)
  }

  const deliver = (letters: ReadonlyArray<Letter>) => {
    const [{ destination, id, offset, partition }] = letters
    // The target has seen these offsets before, so each batch is presented as a log of its own.
    const batch = { name: sentTopicOf(job.name, options) ?? topic.name, logId: id, partition, from: offset }
    const toSink = destination === undefined ? sink : undefined
    const rejected = new Set<LogRecord>()
    const delivery = new Delivery<Letter>(job, letters, {
      attemptsMax: toSink?.attemptsMax,
      classifiedTogether: toSink?.classifiedTogether,
      sendsSingly: toSink === undefined || toSink.sendsSingly,
      send: (records, outcomes) => {
        if (toSink !== undefined) return toSink.send({ ...batch, records }, outcomes)
        const [letter] = records
        return attempt(async () => {
          if (letter.destination === undefined) throw new Outage("the connector no longer sends messages")
          const refusal = await publish(letter, letter.destination)
          if (refusal === undefined) outcomes.stored([letter])
          return refusal
        })
      },
      storeDeadLetter: (letter, { reason, summary }) => {
        rejected.add(letter)
        return job.reject(letter, letter.source, reason, summary)
      },
      onSettled: (settled) => {
        for (const letter of settled) counts[rejected.has(letter) ? "rejected" : "sent"]++
      }
    })
    return delivery.run(() => undefined)
  }

  const keep = ({ headers, key, partition, timestampMs, value }: TopicRecord) =>
    attempt(async () => {
      const by = headerText(headers.findLast(({ name }) => name === addedHeaders[0])?.value)
      counts[by === `connector ${job.name}` ? "skipped" : "kept"]++
      if (!isTrimmed) return
      const sender = { tenant: job.tenant, clientId: job.sender.clientId, cause: "dead-letter" } as const
      const content = { payload: value, headers, timestampMs, isDurable: true }
      const failure = await job.publish({ to: "topic", topic: topic.name, key, partition }, content, sender)
      if (failure !== undefined) throw new Outage(`a dead letter cannot be stored again: ${failure.reason}`)
    })

  return {
    recordsMax: sink === undefined || sink.sendsSingly === true ? 1 : Math.min(sink.recordsMax, recordsMax),
    /** Fails at the first outage, without a retry. */
    send: (records: ReadonlyArray<TopicRecord>): Effect.Effect<void, Outage> =>
      Effect.gen(function* () {
        const joined = joinParts(records)
        const letters = joined.map(({ whole }) => letterOf(job, options, topic, whole))
        yield* Effect.forEach(batchesOf(letters.filter((letter) => letter !== undefined)), deliver, { discard: true })
        yield* Effect.forEach(
          joined.flatMap(({ stored }, at) => (letters[at] === undefined ? stored : [])),
          keep,
          { discard: true }
        )
      })
  }
}
