/**
 * Pulls and offsets. Push consumers pull too, and wait here at the end of a queue.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { noteAllocated } from "@effectmq/runtime/memory/allocations"
import { endsOnly } from "../consumers/ConsumerPorts.js"
import { pollMsMax } from "../consumers/Consumers.js"
import { filterTurn, recordOf, turnBytesMax } from "@effectmq/topics/LogRecord"
import { type InTurn, inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { inTurnWithRoom, nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { RecordRun, runBytes } from "../consumers/RecordRuns.js"
import { type AnswerOf, placeOf } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import type { Outgoing } from "../codec/Command.js"
import { DeliveryWriter } from "../codec/DeliveryWriter.js"
import { locatorOf } from "../codec/WireMessage.js"
import { filterOf, filterText } from "../core/Filter.js"
import { fromRecord, identified } from "../core/Message.js"
import { groupOfRetryTopic } from "../core/names.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { chargingExcess, pace, takeForTurn } from "../consumers/pacedRead.js"
import { checkPartition, checkRead } from "../broker/Topics.js"
import { waitForEnds } from "./EndWaits.js"
import { type Handler, type Request, responseCode, success } from "./Request.js"

const pullFlag = { commits: 1, waits: 2, hasFilter: 4 } as const
const messagesMax = 1024
export const noRoomToWait = "the node has no memory for more pending pulls"
/** Each connection that stops reading holds an answer, so a small node gives shorter ones. */
const answerBytesMaxNow = ({ of }: Budget): number => of.pullAnswer.capped(1024 * 1024)

/** With less spare memory than this, a connection gets no further messages until its earlier answers have been sent. */
const spareBytesMin = 64 * 1024 * 1024

const isBehind = (connection: Request["client"]["connection"], { of }: Budget): boolean =>
  connection.saturated || (of.answers.bytesMax < spareBytesMin && connection.bufferedBytes() > longAnswerBytesMin)

const queueOf = (request: Request) => {
  const topic = request.broker.topics.readable(request.client, request.text("topic"))
  return { topic, place: placeOf(topic, checkPartition(topic, request.integer("queueId"))) }
}

const groupOf = (request: Request): string => request.client.group(request.text("consumerGroup"))

const withOffset = (offset: number): Outgoing => ({ ...success, fields: { offset: String(offset) } })

/** Clients compare tags again, so until the heartbeat with the current filter has come they can be given everything. */
const subscribedFilter = (request: Request, flags: number, group: string): string => {
  const type = request.optional("expressionType") || "TAG"
  if ((flags & pullFlag.hasFilter) !== 0) return filterText(type, request.optional("subscription") ?? "")
  const known = request.session.subscriptions.get(request.client)?.get(`${group}/${request.text("topic")}`)
  if (known !== undefined && known.version >= request.integer("subVersion", 0)) return known.filter
  return type === "TAG" ? "" : refuse("noSubscription", "no heartbeat has brought this subscription yet")
}

/** A read from a cache never lets the event loop turn, so the long answers of many pulls would keep timers and sockets waiting. */
const longAnswerBytesMin = 128 * 1024
/** An answer that is expected to be short can still be one long message, and a small node collects garbage after a few dozen of those. */
export const shortReadsPerTurn = 32
const turnsByBroker = new WeakMap<Request["broker"], { readonly long: InTurn; readonly short: InTurn }>()

/** Lets one long read pass in each turn of the event loop. Short reads wait for a turn only once their share of the memory is used up. */
const turnOfRead = (broker: Request["broker"], expectedBytes: number): Effect.Effect<void> => {
  const isLong = expectedBytes >= longAnswerBytesMin
  if (!isLong && takeForTurn(broker.budget.of.pullsPerTurn, longAnswerBytesMin)) return Effect.void
  const turns = turnsByBroker.get(broker) ?? { long: inTurns(1), short: inTurns(shortReadsPerTurn) }
  turnsByBroker.set(broker, turns)
  return (isLong ? turns.long : turns.short)(nextTurnOf("rocketmq.pull"))
}

/** Like `broker.run`, in a turn of the connection. A pull that waits for its turn has no fiber yet. */
const runInTurn = <A>(
  { broker, session }: Request,
  read: () => Effect.Effect<A, { readonly message: string }>,
  done: (result: A | Refusal) => void
): (() => void) => {
  /** It holds the fiber, and with that the batches that were read, so it is dropped as soon as the pull has ended. */
  let interrupt: (() => void) | undefined
  let hasEnded = false
  const end = (): void => {
    hasEnded = true
    interrupt = undefined
    // A pull that waits begins in a later turn, because it could end at once too, or be cancelled next.
    if (session.turns.waitingCount > 0) inTurnWithRoom("rocketmq.pull", () => leave())
    else queueMicrotask(() => leave())
  }
  const leave = session.turns.enter({ tenant: "" }, () => {
    const interruptRead = broker.run(read, (result) => {
      end()
      done(result)
    })
    if (!hasEnded) interrupt = interruptRead
  })
  return () => {
    if (hasEnded) return
    if (interrupt === undefined) return leave()
    interrupt()
    end()
  }
}

/** Not an Effect: most pulls are answered at once, from the rest of an earlier read. For one that must read it answers how to cancel it. */
export const pull = (
  request: Request,
  mayWait: boolean,
  done: (result: Outgoing | Refusal) => void
): (() => void) | undefined => {
  const { broker, client, session } = request
  const group = groupOf(request)
  const { place, topic } = queueOf(request)
  const flags = request.integer("sysFlag", 0)
  const subscribed = subscribedFilter(request, flags, group)
  const filter = filterOf(subscribed)
  const from = request.integer("queueOffset")
  const countMax = Math.max(1, Math.min(messagesMax, request.integer("maxMsgNums")))
  const waitMs = (flags & pullFlag.waits) === 0 ? 0 : Math.min(pollMsMax, request.integer("suspendTimeoutMillis", 0))
  const committed = (flags & pullFlag.commits) === 0 ? -1 : request.integer("commitOffset")
  if (committed >= 0) {
    // The client commits again every few seconds.
    broker.run(
      () => broker.consumers.Commit({ ...place, group, offset: committed, isLazy: true }),
      () => undefined
    )
  }
  const answerBytesMax = answerBytesMaxNow(broker.budget)
  const expectedBytes = Math.min(answerBytesMax, countMax * session.messageBytes)
  const reader = `${place.topicId} ${place.partition} ${group}`
  let isHeldBack = false
  let isPaced = false
  let isCancelled = false

  const answerFrom = (run: RecordRun): Outgoing => {
    const { endOffset, startOffset } = run.read
    const answer = (code: number, next: number, body?: Buffer): Outgoing => ({
      code,
      fields: {
        suggestWhichBrokerId: "0",
        nextBeginOffset: String(next),
        minOffset: String(startOffset),
        maxOffset: String(endOffset)
      },
      body
    })
    const mustWait = isHeldBack || isBehind(client.connection, broker.budget) || (!isPaced && broker.budget.intake.isLimited)
    if (mustWait && from >= startOffset && from < endOffset) {
      // The client pulls again when it has read the answers before this one.
      broker.runs.keep(reader, run)
      return answer(responseCode.noMatch, from)
    }
    if (run.isOver) {
      const nearest = Math.max(startOffset, Math.min(endOffset, from))
      return answer(nearest === from ? responseCode.noMessage : responseCode.offsetMoved, nearest)
    }
    const { partition, topicId } = place
    const retryGroup = groupOfRetryTopic(topic.name)
    const delivery = { topic: request.text("topic"), topicId, partition, storeHost: session.storeHost }
    let bodyBytes = 0
    const writer = new DeliveryWriter(delivery)
    const topicTag = broker.topics.tagOf(topic)
    const mayFilterOn = filterTurn(subscribed)
    const { cursor } = run
    let turnBytes = 0
    for (let goesOn = true; goesOn && writer.count < countMax && writer.sizeBytes < answerBytesMax && run.next();) {
      turnBytes += cursor.end - cursor.start
      goesOn = turnBytes < turnBytesMax
      if (filter !== undefined || retryGroup !== undefined) {
        const record = recordOf(cursor)
        const message = identified(fromRecord(record), topicId, partition, cursor.offset)
        goesOn &&= mayFilterOn(record)
        if (filter?.(message.properties) === false) continue
        broker.topics.checkRetry(request.client, "subscribe", topic, message)
      }
      bodyBytes += Math.max(0, cursor.valueEnd - cursor.valueStart)
      writer.write(cursor, locatorOf(retryGroup === group, partition, cursor.offset, topicTag))
    }
    broker.runs.keep(reader, run)
    if (writer.count === 0) return answer(responseCode.noMatch, run.nextOffset)
    session.messageBytes = Math.ceil(writer.sizeBytes / writer.count)
    broker.delivered.value += writer.count
    request.client.login.account.sent(writer.count, bodyBytes)
    noteAllocated(writer.sizeBytes)
    return answer(responseCode.success, run.nextOffset, writer.finish())
  }

  const kept = broker.budget.intake.isLimited ? undefined : broker.runs.take(reader, from)
  if (kept !== undefined) return void done(broker.attempt(() => answerFrom(kept)))
  // A filter may match little.
  let wantedBytes = Math.max(expectedBytes, filter !== undefined || broker.runs.hasRoom ? runBytes : 1)
  const answerRead = (read: AnswerOf<"Read">) => {
    // Rights may have changed while it waited.
    const current = request.loggedIn()
    checkRead(current, broker.topics.find(client.tenant, topic.name) ?? topic)
    current.group(group)
    return answerFrom(new RecordRun(read, from))
  }
  const read = (bytesMax: number) =>
    Effect.suspend(() => {
      // Other pulls of the connection may have been answered while this one waited.
      isHeldBack ||= isBehind(client.connection, broker.budget)
      return broker.consumers.Read({ ...place, from, bytesMax: isHeldBack ? 0 : bytesMax, waitMs: 0 })
    })
  /** A read waits for the intake while memory is short, and otherwise for its turn. If that changes meanwhile, it waits for the other. */
  const fetch = (): ReturnType<typeof read> => {
    isHeldBack = isBehind(client.connection, broker.budget)
    if (isHeldBack) return read(0)
    isPaced = broker.budget.intake.isLimited
    // A pull that has met a shortage reads nothing ahead, also if the shortage ends while it waits.
    if (isPaced) wantedBytes = Math.max(expectedBytes, 1)
    return Effect.flatMap(isPaced ? pace(broker.budget.intake, expectedBytes) : turnOfRead(broker, expectedBytes), () => {
      if (isPaced !== broker.budget.intake.isLimited) return fetch()
      return isPaced ? chargingExcess(broker.budget.intake, expectedBytes, read(wantedBytes)) : read(wantedBytes)
    })
  }
  const answer = (read: AnswerOf<"Read"> | Refusal) =>
    done(read instanceof Refusal ? read : broker.attempt(() => answerRead(read)))
  let cancelFetch: (() => void) | undefined
  // Also a pull that does not wait asks for the ends first, so that a queue that is offline takes no turn from the others.
  const cancelWait = waitForEnds(broker, { ...place, from, waitMs: mayWait ? waitMs : 0 }, (ends) => {
    // The pull is refused, because an empty answer would make the client pull again at once.
    if (!mayWait && waitMs > 0 && !(ends instanceof Refusal) && ends.endOffset === from) done(new Refusal("busy", noRoomToWait))
    else if (ends instanceof Refusal || ends.endOffset <= from) answer(ends)
    else if (!isCancelled) cancelFetch = runInTurn(request, fetch, answer)
  })
  return () => {
    isCancelled = true
    cancelWait()
    cancelFetch?.()
  }
}

export const commitOffset: Handler = (request) => {
  const offset = request.integer("commitOffset")
  if (offset < 0) refuse("invalid", "an offset cannot be negative")
  return Effect.as(
    request.broker.consumers.Commit({ ...queueOf(request).place, group: groupOf(request), offset, isLazy: false }),
    success
  )
}

/**
 * Java clients of release 4 take any error in answer to an offset query for "no offset", and start at the end of the queue. After a timeout they
 * ask again. So the broker keeps trying for longer than the 5 s for which they wait.
 */
const beyondClientTimeout = Schedule.max([Schedule.spaced(500), Schedule.during(30_000)])

export const groupOffset: Handler = (request) =>
  Effect.gen(function* () {
    const { consumers, rules } = request.broker
    const { place } = queueOf(request)
    const offset = yield* consumers.Position({ ...place, group: groupOf(request) })
    if (offset >= 0) return withOffset(offset)
    const mayBeginAtZero = request.optional("setZeroIfNotFound") !== "false"
    if (mayBeginAtZero && rules.firstOffset(yield* consumers.Read({ ...place, ...endsOnly })) === 0) return withOffset(0)
    return { code: responseCode.notFound, remark: "the group has no offset in this queue" }
  }).pipe(Effect.retry(beyondClientTimeout))

export const queueEnd =
  (end: "startOffset" | "endOffset"): Handler =>
  (request) =>
    Effect.map(request.broker.consumers.Read({ ...queueOf(request).place, ...endsOnly }), (ends) => withOffset(ends[end]))

export const offsetAtTime: Handler = (request) =>
  Effect.map(request.broker.consumers.OffsetAt({ ...queueOf(request).place, timeMs: request.integer("timestamp") }), withOffset)
