/**
 * Finds messages by their place, key or id. Keys have no index: a search reads the topic backwards, all queues in turn, up to a limit.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { decompressBatch } from "@effectmq/storage/DecompressBatch"
import { recordOf } from "@effectmq/topics/LogRecord"
import * as Effect from "effect/Effect"
import { endsOnly } from "../../consumers/ConsumerPorts.js"
import { placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import { DeliveryWriter } from "../../codec/DeliveryWriter.js"
import { locatorOf, parseLocator, tagOfTopic } from "../../codec/WireMessage.js"
import { fromRecord, identified, idOf, type Message } from "../../core/Message.js"
import { mayRead } from "../../broker/Topics.js"
import { clientName, groupOfRetryTopic } from "../../core/names.js"
import { refuse } from "../../core/Refusal.js"
import { type Handler, type Request, responseCode, success } from "../Request.js"
import { type Place, placesOf, queuesAtOnce } from "./queues.js"

const foundMax = 64
const foundBytesMax = 8 * 1024 * 1024
/** Counts the batches after unpacking. */
const searchBytesMax = 256 * 1024 * 1024
/** `mqadmin` waits longer. */
const searchMsMax = 10_000
const readBytes = 256 * 1024
const firstWindowRecords = 256

/** The offsets from `from` up to `to` of a queue. */
interface Range {
  readonly place: Place
  readonly from: number
  readonly to: number
}

class Search {
  readonly found: Array<Buffer> = []
  private foundBytes = 0
  private readBytes = 0
  private readonly untilMs = performance.now() + searchMsMax

  constructor(
    private readonly request: Request,
    private readonly topic: Topic,
    private readonly countMax: number,
    /** Bytes that every matching record contains. Only such records are decoded. */
    private readonly needle: Buffer,
    private readonly matches: (message: Message) => boolean
  ) {}

  get isCutShort(): boolean {
    return this.readBytes >= searchBytesMax || performance.now() > this.untilMs
  }

  get isOver(): boolean {
    return this.isCutShort || this.found.length >= this.countMax || this.foundBytes >= foundBytesMax
  }

  /** Answers how many bytes it has read. */
  scan({ from, place, to }: Range) {
    return Effect.gen({ self: this }, function* () {
      const before = this.readBytes
      for (let next = from; next < to && !this.isOver;) {
        const bytesMax = to - next === 1 ? 1 : readBytes
        const { batches, nextOffset } = yield* this.request.broker.consumers.Read({ ...place, from: next, bytesMax, waitMs: 0 })
        let turnEnd = this.readBytes
        for (const batch of batches) {
          if (this.readBytes >= turnEnd) {
            yield* nextTurnOf("rocketmq.admin-messages")
            turnEnd = this.readBytes + readBytes
          }
          if (!this.isOver) this.visit(batch, { place, from: next, to })
        }
        next = nextOffset > next ? nextOffset : to
      }
      return this.readBytes - before
    })
  }

  private visit(batch: Uint8Array, { from, place: { partition, topicId }, to }: Range): void {
    const { broker, session } = this.request
    const cursor = new RecordCursor(decompressBatch(batch))
    this.readBytes += cursor.bytes.length
    if (!cursor.bytes.includes(this.needle)) return
    while (cursor.next() && cursor.offset < to && !this.isOver) {
      if (cursor.offset < from || !cursor.bytes.subarray(cursor.start, cursor.end).includes(this.needle)) continue
      const message = identified(fromRecord(recordOf(cursor)), topicId, partition, cursor.offset)
      if (!this.matches(message)) continue
      // Rights may have changed during the search.
      const client = this.request.loggedIn()
      broker.topics.checkRetry(client, "subscribe", broker.topics.readable(client, this.topic.name), message)
      const topic = this.request.optional("topic") || clientName(this.topic.name)
      const writer = new DeliveryWriter({ topic, topicId, partition, storeHost: session.storeHost })
      const isRetry = groupOfRetryTopic(this.topic.name) !== undefined
      writer.write(cursor, locatorOf(isRetry, partition, cursor.offset, broker.topics.tagOf(this.topic)))
      this.foundBytes += writer.sizeBytes
      this.found.push(Buffer.from(writer.finish()))
    }
  }
}

const messageAt = (request: Request, topic: Topic, partition: number, offset: number) => {
  const search = new Search(request, topic, 1, Buffer.alloc(0), () => true)
  const range = { place: placeOf(topic, partition), from: offset, to: offset + 1 }
  return Effect.as(partition < topic.partitions ? search.scan(range) : Effect.void, search.found)
}

/** Clients before release 5 send only the id. */
const topicToView = (request: Request, topicTag: number | undefined): Topic => {
  const { broker, client } = request
  const name = request.optional("topic")
  if (name) return broker.topics.readable(client, name)
  const tagged = broker.topics.all(client.tenant).filter((one) => tagOfTopic(one) === topicTag && mayRead(client, one))
  return tagged.length === 1 ? tagged[0] : refuse("invalid", "the id does not identify a topic, so the field topic is needed")
}

export const viewMessage: Handler = (request) => {
  const { isRetry, offset, partition, topicTag } = parseLocator(request.text("offset"))
  const topic = topicToView(request, topicTag)
  const missing = { code: responseCode.error, remark: `topic ${topic.name} has no message with this id` }
  if (isRetry && groupOfRetryTopic(topic.name) === undefined) return Effect.succeed(missing)
  return Effect.map(messageAt(request, topic, partition, offset), ([body]) =>
    body === undefined ? missing : { ...success, body }
  )
}

const rangeOf = (request: Request, place: Place) =>
  Effect.gen(function* () {
    const { consumers } = request.broker
    const [beginMs, endMs] = [request.integer("beginTimestamp", 0), request.integer("endTimestamp", Number.MAX_SAFE_INTEGER)]
    const { endOffset, startOffset } = yield* consumers.Read({ ...place, ...endsOnly })
    const from = beginMs <= 0 ? startOffset : yield* consumers.OffsetAt({ ...place, timeMs: beginMs })
    const to = endMs >= agreedNowMs() ? endOffset : yield* consumers.OffsetAt({ ...place, timeMs: Math.max(0, endMs + 1) })
    return { place, from, to, windowRecords: firstWindowRecords }
  })

const searchBackwards = (request: Request, topic: Topic, key: string, isId: boolean) =>
  Effect.gen(function* () {
    const matches = ({ properties }: Message) =>
      isId ? properties.get("UNIQ_KEY") === key : properties.get("KEYS")?.split(" ").includes(key) === true
    const search = new Search(
      request,
      topic,
      Math.max(1, Math.min(foundMax, request.integer("maxNum", foundMax))),
      Buffer.from(key),
      matches
    )
    let ranges = yield* Effect.forEach(placesOf(topic), (place) => rangeOf(request, place), queuesAtOnce)
    while (ranges.length > 0 && !search.isOver) {
      for (const range of ranges) {
        const from = Math.max(range.from, range.to - range.windowRecords)
        // Small records get a larger window, so that each turn reads a few megabytes.
        if ((yield* search.scan({ ...range, from })) < 8 * readBytes) range.windowRecords *= 2
        range.to = from
      }
      ranges = ranges.filter(({ from, to }) => from < to)
    }
    if (search.found.length === 0 && search.isCutShort)
      refuse("busy", `the key is not among the newest messages of ${topic.name}, and a search reads no more: give a time range`)
    return search.found
  })

export const findMessages: Handler = (request) =>
  Effect.gen(function* () {
    const { broker, client } = request
    const topic = broker.topics.readable(client, request.text("topic"))
    const key = request.text("key") || refuse("invalid", "the key is empty")
    const isId = request.optional("_UNIQUE_KEY_QUERY") === "true"
    // The id that a record of another protocol is given holds its place.
    const [partition, offset] = [Number.parseInt(key.slice(12, 16), 16), Number.parseInt(key.slice(16), 16)]
    const isPlace =
      isId && partition >= 0 && offset >= 0 && Number.isSafeInteger(offset) && key === idOf(topic.topicId, partition, offset)
    const found = yield* isPlace
      ? messageAt(request, topic, partition, offset)
      : broker.inSearchTurn(searchBackwards(request, topic, key, isId))
    if (found.length === 0) return { code: responseCode.notFound, remark: "no message has this key" }
    const fields = { indexLastUpdateTimestamp: String(agreedNowMs()), indexLastUpdatePhyoffset: "0" }
    return { ...success, fields, body: Buffer.concat(found) }
  })
