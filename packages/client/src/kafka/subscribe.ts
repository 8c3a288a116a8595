/**
 * The records of a group member as a `Stream` of decoded values.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { isDone, type JsonCodec } from "@effectmq/schemas/record/JsonCodec"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { IHeaders } from "kafkajs"
import { type ClientError, InvalidRecord } from "../ClientError.js"
import type { Delivery, InvalidRecordHandler, SubscribeOptions } from "../Topic.js"
import { checkedCount } from "../runtime/ClientRuntime.js"
import { parentOf } from "../runtime/traceContext.js"
import { GroupMember, type Records } from "./GroupMember.js"
import type { KafkaConnections } from "./KafkaConnections.js"

/** Each chunk costs about a hundred steps of the stream, and the deliveries of a much larger one would survive garbage collections. */
const chunkRecordsMax = 256
/** Records of a chunk cannot be taken back when their partition moves to another member, so a chunk holds about this much work. */
const chunkMs = 50

const textOf = (headers: IHeaders = {}): Record<string, string> => {
  const texts: Record<string, string> = {}
  for (const name in headers) {
    const value = headers[name]
    texts[name] = String((Array.isArray(value) ? value.at(-1) : value) ?? "")
  }
  return texts
}

const nextRecords = (member: GroupMember, countMax: number) =>
  awaitCallback<Records, ClientError | Cause.Done>((resume) => {
    const look = () => {
      const records = member.isClosed ? undefined : member.take(countMax)
      if (records === undefined && member.failure === undefined && !member.isClosed) return
      member.onChange = undefined
      if (records !== undefined) resume(Effect.succeed(records))
      else resume(member.failure === undefined ? Cause.done() : Effect.fail(member.failure))
    }
    member.onChange = look
    look()
    return Effect.sync(() => {
      member.onChange = undefined
    })
  })

const deliveries = <A, E, R>(
  member: GroupMember,
  topic: string,
  { decode }: JsonCodec<A>,
  onInvalid: InvalidRecordHandler<E, R>["onInvalid"]
): Stream.Stream<Delivery<A>, ClientError | E, R> => {
  let countMax = 1
  let handedOutAtMs = 0
  /** The rest of a chunk, from a record that does not decode. The records before it are delivered first. */
  let rest: (Records & { readonly start: number }) | undefined
  /** Records that were sent together have equal timestamps, and parsing one is slow. */
  let timestamp = "0"
  let timestampMs = 0

  const deliveryOf = ({ chunk, messages }: Records, index: number, value: A): Delivery<A> => {
    const message = messages[index]
    if (message.timestamp !== timestamp) {
      timestamp = message.timestamp
      timestampMs = Number(timestamp)
    }
    const headers = textOf(message.headers)
    return {
      value,
      key: message.key?.toString(),
      headers,
      partition: chunk.cursor.partition,
      offset: chunk.offsets[index],
      timestampMs,
      parent: parentOf(headers["traceparent"]),
      ack: Effect.sync(() => member.ack(chunk, index))
    }
  }

  /** Adds deliveries up to the first record that does not decode at once, and returns that. V8 runs this loop faster outside a generator. */
  const decodeFrom = (records: Records, start: number, decoded: Array<Delivery<A>>) => {
    for (let index = start; index < records.messages.length; index++) {
      const payload = records.messages[index].value
      if (payload === null) member.ack(records.chunk, index)
      else {
        const decoding = decode(payload)
        if (!isDone(decoding)) return { index, payload, decoding }
        decoded.push(deliveryOf(records, index, decoding.value))
      }
    }
    return undefined
  }

  const pull = Effect.gen(function* () {
    countMax = Date.now() - handedOutAtMs < chunkMs ? Math.min(chunkRecordsMax, 2 * countMax) : Math.ceil(countMax / 4)
    const start = rest?.start ?? 0
    const { chunk, messages } = rest ?? (yield* nextRecords(member, countMax))
    const records = { chunk, messages }
    rest = undefined
    const decoded: Array<Delivery<A>> = []
    for (
      let slow = decodeFrom(records, start, decoded);
      slow !== undefined;
      slow = decodeFrom(records, slow.index + 1, decoded)
    ) {
      const { decoding, index, payload } = slow
      const result = yield* Effect.result(decoding)
      if (Result.isSuccess(result)) decoded.push(deliveryOf(records, index, result.success))
      else if (decoded.length > 0) {
        rest = { ...records, start: index }
        break
      } else {
        const place = {
          topic,
          partition: chunk.cursor.partition,
          offset: chunk.offsets[index],
          key: messages[index].key?.toString()
        }
        yield* onInvalid(new InvalidRecord({ ...place, payload, cause: result.failure }))
        member.ack(chunk, index)
      }
    }
    // A small chunk that is handled quickly says nothing about a large one.
    countMax = messages.length - start
    handedOutAtMs = Date.now()
    return decoded
  })
  return Stream.fromIterableEffectRepeat(pull)
}

export const subscribe = <A, E, R>(
  kafka: KafkaConnections,
  topic: string,
  codec: JsonCodec<A>,
  group: string,
  { from = "earliest", onInvalid, unacknowledgedMax = 10_000 }: SubscribeOptions & InvalidRecordHandler<E, R>
): Stream.Stream<Delivery<A>, ClientError | E, R> =>
  Stream.unwrap(
    Effect.gen(function* () {
      const { runtime } = kafka
      yield* checkedCount("unacknowledgedMax", unacknowledgedMax, 10_000_000)
      // KafkaJS assigns only the topics of the group's leader, so each topic needs its own group. No topic name has an @.
      const member = new GroupMember(kafka, { topic, groupId: `${group}@${topic}`, from, unacknowledgedMax })
      // The member ends with the stream or with the client, whichever is first.
      const scope = yield* Effect.acquireRelease(Scope.fork(runtime.scope, "sequential"), Scope.close)
      yield* Scope.addFinalizer(
        scope,
        Effect.promise(() => member.close())
      )
      if (!member.isClosed) member.start()
      return deliveries(member, topic, codec, onInvalid)
    })
  )
