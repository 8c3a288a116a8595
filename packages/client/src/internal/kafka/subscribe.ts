/**
 * The records of a group member as a `Stream` of decoded values.
 */
import { isRight, type JsonCodec } from "@effectmq/schemas/record/JsonCodec"
import * as Chunk from "effect/Chunk"
import * as Effect from "effect/Effect"
import * as Either from "effect/Either"
import * as ExecutionStrategy from "effect/ExecutionStrategy"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { IHeaders, KafkaMessage } from "kafkajs"
import { type ClientError, InvalidRecord } from "../../ClientError.js"
import type { Delivery, InvalidRecordHandler, SubscribeOptions } from "../../Topic.js"
import { checkedCount } from "../ClientRuntime.js"
import { parentOf } from "../traceContext.js"
import { type Cursor, GroupMember, type Records } from "./GroupMember.js"
import type { KafkaConnections } from "./KafkaConnections.js"

/** The deliveries of a larger chunk would survive collections of the young generation. */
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
  Effect.async<Records, Option.Option<ClientError>>((resume) => {
    const look = () => {
      const records = member.isClosed ? undefined : member.take(countMax)
      if (records === undefined && member.failure === undefined && !member.isClosed) return
      member.onChange = undefined
      resume(records === undefined ? Effect.fail(Option.fromNullable(member.failure)) : Effect.succeed(records))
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
  let rest: Records | undefined

  const deliveryOf = (cursor: Cursor, message: KafkaMessage, value: A): Delivery<A> => {
    const offset = Number(message.offset)
    const headers = textOf(message.headers)
    return {
      value,
      key: message.key?.toString(),
      headers,
      partition: cursor.partition,
      offset,
      timestampMs: Number(message.timestamp),
      parent: parentOf(headers["traceparent"]),
      ack: Effect.sync(() => member.ack(cursor, offset))
    }
  }

  /** Adds deliveries up to the first record that does not decode at once, and returns that. V8 runs this loop faster outside a generator. */
  const decodeFrom = ({ cursor, messages }: Records, start: number, chunk: Array<Delivery<A>>) => {
    for (let index = start; index < messages.length; index++) {
      const message = messages[index]
      const payload = message.value
      if (payload === null) member.ack(cursor, Number(message.offset))
      else {
        const decoding = decode(payload)
        if (!isRight(decoding)) return { index, message, payload, decoding }
        chunk.push(deliveryOf(cursor, message, decoding.right))
      }
    }
    return undefined
  }

  const pull = Effect.gen(function* () {
    countMax = Date.now() - handedOutAtMs < chunkMs ? Math.min(chunkRecordsMax, 2 * countMax) : Math.ceil(countMax / 4)
    const records = rest ?? (yield* nextRecords(member, countMax))
    rest = undefined
    const { cursor, messages } = records
    const chunk: Array<Delivery<A>> = []
    for (let slow = decodeFrom(records, 0, chunk); slow !== undefined; slow = decodeFrom(records, slow.index + 1, chunk)) {
      const { decoding, index, message, payload } = slow
      const decoded = yield* Effect.either(decoding)
      if (Either.isRight(decoded)) chunk.push(deliveryOf(cursor, message, decoded.right))
      else if (chunk.length > 0) {
        rest = { cursor, messages: messages.slice(index) }
        break
      } else {
        const place = { topic, partition: cursor.partition, offset: Number(message.offset), key: message.key?.toString() }
        yield* Effect.asSomeError(onInvalid(new InvalidRecord({ ...place, payload, cause: decoded.left })))
        member.ack(cursor, place.offset)
      }
    }
    // A small chunk that is handled quickly says nothing about a large one.
    countMax = messages.length
    handedOutAtMs = Date.now()
    return Chunk.unsafeFromArray(chunk)
  })
  return Stream.repeatEffectChunkOption<Delivery<A>, ClientError | E, R>(pull)
}

export const subscribe = <A, E, R>(
  kafka: KafkaConnections,
  topic: string,
  codec: JsonCodec<A>,
  group: string,
  { from = "earliest", onInvalid, unacknowledgedMax = 10_000 }: SubscribeOptions & InvalidRecordHandler<E, R>
): Stream.Stream<Delivery<A>, ClientError | E, R> =>
  Stream.unwrapScoped(
    Effect.gen(function* () {
      const { runtime } = kafka
      yield* checkedCount("unacknowledgedMax", unacknowledgedMax, 10_000_000)
      // KafkaJS assigns only the topics of the group's leader, so each topic needs its own group. No topic name has an @.
      const member = new GroupMember(kafka, { topic, groupId: `${group}@${topic}`, from, unacknowledgedMax })
      // The member ends with the stream or with the client, whichever is first.
      const scope = yield* Effect.acquireRelease(Scope.fork(runtime.scope, ExecutionStrategy.sequential), Scope.close)
      yield* Scope.addFinalizer(
        scope,
        Effect.promise(() => member.close())
      )
      if (!member.isClosed) member.start()
      return deliveries(member, topic, codec, onInvalid)
    })
  )
