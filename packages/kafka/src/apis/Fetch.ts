/**
 * Fetch: gives out batches as they are stored. Where there is too little it waits, with one timer for the whole request.
 *
 * A session (KIP-227) belongs to its connection and ends with it: a client that comes back is told that its session is not known, and
 * begins a new one, as it would with any broker that has no room for sessions.
 *
 * No generator function is made per request, and no function literal is assigned to a field: V8 ties both to its old generation, and the
 * whole request, with its batches, would stay until a full collection.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { type Counter, Meters } from "@effectmq/metrics/Meters"
import { batchRecordCount } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { Broker } from "../cluster/Broker.js"
import { ApiTable, type RequestOf, type ResponseOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import {
  array,
  between,
  int16,
  int32,
  int64,
  int8,
  nullable,
  optional,
  records,
  since,
  string,
  struct,
  tagged,
  uuid
} from "../codec/Field.js"
import { type FetchEntry, FetchSet } from "../sessions/FetchSet.js"
import type { EntryRead, readEntry } from "../fetch/readEntry.js"
import { type Collected, collectReads } from "../fetch/collectReads.js"
import { dropIfOutdated, isCaughtUp, readableTopic } from "../fetch/keptEntries.js"
import { elementsAtOnceMax, encodeInSteps } from "../requests/encodeInSteps.js"
import { traceFetch } from "../fetch/observeConsumer.js"
import { RackReads } from "../fetch/replicas/RackReads.js"
import { isOverQuota, throttleReading, withinQuota } from "../fetch/throttleReading.js"
import { charge, nextTurn } from "../requests/turns.js"

export const table = new ApiTable({
  key: 1,
  name: "Fetch",
  versions: [0, 18],
  flexibleSince: 12,
  request: {
    clusterId: since(12, tagged(0, optional(nullable(string), null))),
    replicaId: between(0, 14, optional(int32, -1)),
    replicaState: since(15, tagged(1, struct({ replicaId: optional(int32, -1), replicaEpoch: optional(int64, -1) }))),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: since(3, optional(int32, 0x7fffffff)),
    isolationLevel: since(4, int8),
    sessionId: since(7, int32),
    sessionEpoch: since(7, optional(int32, -1)),
    topics: array({
      topic: between(0, 12, string),
      topicId: since(13, uuid),
      partitions: array({
        partition: int32,
        currentLeaderEpoch: since(9, optional(int32, -1)),
        fetchOffset: int64,
        lastFetchedEpoch: since(12, optional(int32, -1)),
        logStartOffset: since(5, optional(int64, -1)),
        partitionMaxBytes: int32,
        replicaDirectoryId: since(17, tagged(0, uuid)),
        highWatermark: since(18, tagged(1, optional(int64, 2 ** 63)))
      })
    }),
    forgottenTopicsData: since(7, array({ topic: between(0, 12, string), topicId: since(13, uuid), partitions: array(int32) })),
    rackId: since(11, string)
  },
  response: {
    throttleTimeMs: since(1, optional(int32)),
    errorCode: since(7, int16),
    sessionId: since(7, int32),
    responses: array({
      topic: between(0, 12, string),
      topicId: since(13, uuid),
      partitions: array({
        partitionIndex: int32,
        errorCode: int16,
        highWatermark: int64,
        lastStableOffset: since(4, int64),
        logStartOffset: since(5, int64),
        divergingEpoch: since(12, tagged(0, struct({ epoch: optional(int32, -1), endOffset: optional(int64, -1) }))),
        currentLeader: since(12, tagged(1, struct({ leaderId: optional(int32, -1), leaderEpoch: optional(int32, -1) }))),
        snapshotId: since(12, tagged(2, struct({ endOffset: optional(int64, -1), epoch: optional(int32, -1) }))),
        abortedTransactions: since(4, optional(nullable(array({ producerId: int64, firstOffset: int64 })))),
        preferredReadReplica: since(11, optional(int32, -1)),
        records: nullable(records)
      })
    }),
    nodeEndpoints: since(
      16,
      tagged(0, array({ nodeId: int32, host: string, port: int32, rack: optional(nullable(string), null) }))
    )
  }
})

type Request = RequestOf<typeof table>
type Response = ResponseOf<typeof table>
type TopicAnswer = Response["responses"][number]
type PartitionAnswer = TopicAnswer["partitions"][number]

/** Epochs of a session that say more than which request it is. */
const noSession = -1
const newSession = 0

const readCommitted = 1

const waitMsMax = 60_000
const entryUnits = 8

const refused = (errorCode: number): Response => ({ errorCode, sessionId: 0, responses: [] })

const answerOf = ({ index }: FetchEntry, read: EntryRead): PartitionAnswer => ({
  partitionIndex: index,
  errorCode: read.errorCode,
  highWatermark: read.endOffset,
  lastStableOffset: read.stableOffset ?? read.endOffset,
  logStartOffset: read.startOffset,
  abortedTransactions: read.aborted,
  preferredReadReplica: read.preferredReplica ?? -1,
  records: read.batches
})

/** Adds the request's partitions to the set, and removes those that it forgets. A full request forgets all that it does not name. */
const follow = Effect.fnUntraced(function* (set: FetchSet, request: Request, call: Call, { isFull, read }: PollOptions) {
  const { forgottenTopicsData, isolationLevel, topics } = request
  const { budget } = call.session
  const hasKeptEntries = isFull && set.size > 0
  if (isFull) set.beginRound()
  set.isCommittedOnly = isolationLevel === readCommitted
  for (const { partitions, topic, topicId } of forgottenTopicsData) {
    for (const index of partitions) {
      if (budget.charge(entryUnits)) yield* nextTurn(call)
      set.forget(topic, topicId, index)
    }
  }
  for (const { partitions, topic, topicId } of topics) {
    const readable = hasKeptEntries ? readableTopic(call.client, topic, topicId) : undefined
    for (const { currentLeaderEpoch, fetchOffset, partition, partitionMaxBytes } of partitions) {
      if (budget.charge(entryUnits)) yield* nextTurn(call)
      const entry = set.want(topic, topicId, partition)
      entry.offset = fetchOffset
      entry.bytesMax = partitionMaxBytes
      entry.leaderEpoch = currentLeaderEpoch
      if (hasKeptEntries) dropIfOutdated(entry, readable, call.client)
      // A reader for a rack may redirect the client, even from a partition that has nothing new.
      if (!hasKeptEntries || read !== undefined || !isCaughtUp(entry)) set.ready.add(entry)
    }
  }
  for (const entry of hasKeptEntries ? set.entries() : []) {
    if (budget.charge(1)) yield* nextTurn(call)
    if (set.isLeftOut(entry)) set.forget(entry.topic, entry.topicId, entry.index)
  }
})

/** Until something new is there, or the time is over. */
const wait = (set: FetchSet, waitMs: number): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    const stop = () => {
      set.onReady = undefined
      stopTimer()
    }
    const end = () => {
      stop()
      resume(Effect.void)
    }
    const stopTimer = systemTime.after(waitMs, end)
    // What is committed in the same turn goes out together.
    const onReady = () => {
      set.onReady = undefined
      systemTime.afterTick(end)
    }
    set.onReady = onReady
    return Effect.sync(stop)
  })

/** The partitions of an answer, by topic. */
class Answers {
  private readonly byTopic = new Map<string, { topic: string; topicId: string; partitions: Array<PartitionAnswer> }>()

  /** `isFull`: every partition is answered, not only those with something to tell. */
  addRead(entry: FetchEntry, read: EntryRead, isFull: boolean): void {
    const { endOffset, errorCode, sizeBytes, stableOffset = endOffset, startOffset } = read
    const isErrorOrRedirect = errorCode !== ErrorCode.none || read.preferredReplica !== undefined
    const isNews = isErrorOrRedirect || endOffset !== entry.toldEnd || startOffset !== entry.toldStart
    if (!isFull && sizeBytes === 0 && !isNews && stableOffset === entry.toldStable) return
    const { topic, topicId } = entry
    let one = this.byTopic.get(topic || topicId)
    if (one === undefined) {
      one = { topic, topicId, partitions: [] }
      this.byTopic.set(topic || topicId, one)
    }
    one.partitions.push(answerOf(entry, read))
    entry.toldEnd = endOffset
    entry.toldStart = startOffset
    entry.toldStable = stableOffset
  }

  addUnread(entry: FetchEntry): void {
    const { followed, partition } = entry
    const endOffset = partition?.shard.committedOffset() ?? followed?.offsets.endOffset ?? -1
    const startOffset = partition?.shard.startOffset() ?? followed?.offsets.startOffset ?? -1
    const stableOffset = partition?.stableOffset() ?? followed?.offsets.stableOffset ?? -1
    this.addRead(entry, { errorCode: ErrorCode.none, startOffset, endOffset, stableOffset, batches: [], sizeBytes: 0 }, true)
  }

  topics(): ReadonlyArray<TopicAnswer> {
    return [...this.byTopic.values()]
  }
}

const answer = (set: FetchSet, { readByEntry }: Collected, isFull: boolean): ReadonlyArray<TopicAnswer> => {
  const answers = new Answers()
  for (const [entry, read] of readByEntry) answers.addRead(entry, read, isFull)
  if (isFull) for (const entry of set.entries()) if (!readByEntry.has(entry)) answers.addUnread(entry)
  return answers.topics()
}

/** The same for many partitions. */
const answerInSteps = Effect.fnUntraced(function* (set: FetchSet, { readByEntry }: Collected, isFull: boolean, call: Call) {
  const { budget } = call.session
  const answers = new Answers()
  for (const [entry, read] of readByEntry) {
    if (budget.charge(entryUnits)) yield* nextTurn(call)
    answers.addRead(entry, read, isFull)
  }
  for (const entry of isFull ? set.entries() : []) {
    if (budget.charge(entryUnits)) yield* nextTurn(call)
    if (!readByEntry.has(entry)) answers.addUnread(entry)
  }
  return yield* encodeInSteps(call, table, ["responses"], answers.topics())
})

const recordsIn = ({ readByEntry }: Collected): number => {
  let count = 0
  for (const { batches, messageCount } of readByEntry.values()) {
    if (messageCount !== undefined) count += messageCount
    else for (const batch of batches) count += batchRecordCount(batch)
  }
  return count
}

interface PollOptions {
  readonly bytesMax: number
  readonly isFull: boolean
  readonly read: typeof readEntry | undefined
  readonly sentBytes: Counter
}

/** Clients take an empty answer to a full fetch to mean that no session has begun. */
const throttled = (set: FetchSet, call: Call, isFull: boolean): Response => {
  if (isFull && call.session.fetches === set) call.session.fetches = undefined
  return { errorCode: ErrorCode.none, sessionId: isFull ? 0 : set.id, responses: [], throttleTimeMs: throttleReading(call, 0) }
}

const poll = Effect.fnUntraced(function* (set: FetchSet, request: Request, call: Call, options: PollOptions, sent: Counter) {
  const { bytesMax, isFull, read, sentBytes } = options
  yield* follow(set, request, call, options)
  if (call.session.fetches === set && !set.reserve(call.session.elementsMax)) {
    call.session.fetches = undefined
    set.id = 0
    if (!isFull) return refused(ErrorCode.fetchSessionIdNotFound)
  }
  const deadlineMs = performance.now() + Math.min(Math.max(request.maxWaitMs, 0), waitMsMax)
  for (;;) {
    if (isOverQuota(call)) return throttled(set, call, isFull)
    const collected = yield* collectReads(set, call, withinQuota(call, Math.min(Math.max(request.maxBytes, 0), bytesMax)), read)
    // Another connection may have used the quota meanwhile. What was read stays ready for the next fetch.
    if (isOverQuota(call)) return throttled(set, call, isFull)
    const leftMs = deadlineMs - performance.now()
    if (collected.isDue || collected.sizeBytes >= request.minBytes || leftMs <= 0) {
      const recordCount = recordsIn(collected)
      call.client.account?.sent(recordCount, collected.sizeBytes)
      sent.value += recordCount
      sentBytes.value += collected.sizeBytes
      traceFetch(call, collected)
      const throttleTimeMs = throttleReading(call, collected.sizeBytes)
      const isLong = (isFull ? set.size : collected.readByEntry.size) > elementsAtOnceMax
      const responses = isLong ? yield* answerInSteps(set, collected, isFull, call) : answer(set, collected, isFull)
      return { errorCode: ErrorCode.none, sessionId: set.id, responses, throttleTimeMs }
    }
    collected.readByEntry.clear()
    for (const giveBack of call.session.borrowedReads.splice(0)) giveBack()
    yield* set.hasChanged ? charge(call) : wait(set, leftMs)
  }
})

export const fetch = api(
  table,
  Effect.map(Effect.all([Broker, Meters, RackReads]), ([broker, meters, rackReads]): Handler<typeof table> => {
    const sent = meters.counter("effectmq_kafka_records_out_total", "Records fetched by Kafka clients")
    const [sameRack, otherRack, unknownRack] = ["same", "other", "unknown"].map((rack) =>
      meters.counter(
        "effectmq_kafka_fetched_bytes_total",
        "Bytes of batches fetched by Kafka consumers, by their rack relative to this node",
        { rack }
      )
    )
    const optionsOf = ({ rackId }: Request, call: Call, isFull: boolean): PollOptions => {
      const rack = rackId === "" ? undefined : broker.rack()
      return {
        bytesMax: broker.options.current.fetchBytesMax,
        isFull,
        read: rackId === "" ? undefined : rackReads?.readerFor(rackId, call),
        sentBytes: rack === undefined ? unknownRack : rack === rackId ? sameRack : otherRack
      }
    }
    let lastId = 0
    const serve = (set: FetchSet, request: Request, call: Call, isFull: boolean) =>
      Effect.ensuring(
        poll(set, request, call, optionsOf(request, call, isFull), sent),
        Effect.sync(() => call.session.fetches === set || set.close())
      )
    return (request, call) => {
      const { session } = call
      const { sessionEpoch, sessionId } = request
      if (sessionEpoch === noSession || sessionEpoch === newSession) {
        // A full request ends the session that it names.
        if (sessionId !== 0 && session.fetches?.id === sessionId) session.endFetches()
        const isLasting = sessionEpoch === newSession
        if (!isLasting && session.fetches?.id === 0) return serve(session.fetches, request, call, true)
        const set = new FetchSet(isLasting ? (lastId = (lastId % 0x7fffffff) + 1) : 0, session.budget.memory)
        if (isLasting || session.fetches === undefined) session.beginFetches(set)
        return serve(set, request, call, true)
      }
      const set = session.fetches
      if (set === undefined || sessionId === 0 || set.id !== sessionId) return refused(ErrorCode.fetchSessionIdNotFound)
      if (set.epoch !== sessionEpoch) return refused(ErrorCode.invalidFetchSessionEpoch)
      set.epoch = set.epoch === 0x7fffffff ? 1 : set.epoch + 1
      return serve(set, request, call, false)
    }
  })
)
