/**
 * Gives a sink the records of one partition, from the stored position on, for as long as the partition is in this group.
 *
 * Invariant: the position passes a record only after the sink has taken it, or its dead letter is stored. It is kept in the partition's
 * own shard group, so the two fail over together. A crash goes back to the last position that was written.
 */
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import { streamTopicOf } from "@effectmq/messaging/topics/core/StreamTopic"
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { streamKeyOf } from "@effectmq/messaging/bound/StreamRecord"
import { decodedSizeOf, type ReadLimits, TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"
import { Metadata } from "@effectmq/metadata/Metadata"
import { TopicHandle } from "@effectmq/metadata/views/TopicHandle"
import type { InTurn } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as Effect from "effect/Effect"
import { BatchTurn } from "../memory/BatchTurn.js"
import { type LogRecord, Outage, outageOf, type Sink } from "../Connector.js"
import { decompressionPace } from "../memory/decompressionPace.js"
import { deliverBatch } from "./deliverBatch.js"
import type { Job } from "../jobs/Job.js"
import { LogLife } from "../positions/LogLife.js"
import { ReaderPosition } from "../positions/ReaderPosition.js"
import { recoverDeadLetters } from "./recoverDeadLetters.js"

export interface GroupPositions {
  readonly positions: StreamPositions
  /** Each writes where a running reader is now. */
  readonly savers: Set<() => void>
  /** All readers of a shard share one. */
  readonly lives: WeakMap<Shard, LogLife>
  /** See `LogLife`. It is opened for the first log in memory. */
  readonly witness: Effect.Effect<StreamPositions, Outage>
  readonly opening: InTurn
  /** Another node may own the group, so no position can be stored any more. */
  readonly isLost: () => boolean
}

const saveEveryMs = 1000
/** Limits the questions to a target that closes each connection at once. */
const askAgainMs = 1000

const lifeOf = ({ lives, opening, positions, witness }: GroupPositions, shard: Shard, topic: () => Topic) =>
  opening(
    Effect.gen(function* () {
      const inMemory = topic().engine === "memory" ? yield* witness : undefined
      const history = (yield* ShardEngines).historyOf?.(topic().topicId, shard.id.partition)
      const life = lives.get(shard) ?? (yield* LogLife.open(shard, topic, positions, inMemory, history))
      lives.set(shard, life)
      return life
    })
  )

const withTopics = (records: ReadonlyArray<TopicRecord>, { mqttFilter, name }: Topic): ReadonlyArray<LogRecord> => {
  const topicsByKey = new Map<string | undefined, string>()
  const topicOfKey = (filter: string, key: string | undefined): string => {
    if (!topicsByKey.has(key)) topicsByKey.set(key, streamTopicOf(filter, name, key))
    return topicsByKey.get(key) as string
  }
  return records.map((record) =>
    Object.assign(record, { topic: mqttFilter === undefined ? name : topicOfKey(mqttFilter, streamKeyOf(record)) })
  )
}

const batchOf = (reader: TopicReader, topic: Topic, from: number, limits: ReadLimits) =>
  reader.read(from, limits).pipe(
    Effect.mapError(
      (error) => new Outage(`${topic.name} cannot be read: ${"offset" in error ? "retention was faster" : error.message}`)
    ),
    Effect.filterOrFail(
      ({ nextOffset }) => nextOffset >= (limits.end ?? 0),
      () => new Outage(`${topic.name} has not yet committed up to offset ${limits.end}`)
    ),
    Effect.map(({ isFull, nextOffset, records }) => ({ isFull, until: nextOffset, records: withTopics(records, topic) }))
  )

const sizeOf = (records: ReadonlyArray<LogRecord>): number => records.reduce((sum, record) => sum + decodedSizeOf(record), 0)

const endingAt = ({ records }: { readonly records: ReadonlyArray<LogRecord> }, until: number) => ({
  isFull: true,
  until,
  records: records.filter(({ offset }) => offset < until)
})

/** Waits until a read from there may give more. */
const more = (reader: TopicReader, shard: Shard, from: number) =>
  Effect.callback<void>((resume) => {
    if (reader.hasMore(from)) return resume(Effect.void)
    const stop = shard.onCommitted(() => {
      stop()
      // The reader must not run inside the shard's commit, ahead of the publishers' acknowledgements.
      queueMicrotask(() => resume(Effect.void))
    })
    return Effect.sync(stop)
  })

/** What a reader shows of itself, also between its attempts. */
interface Gauge {
  lag: () => number
  report(position: ReaderPosition): void
}

const follow = (job: Job, sink: Sink, given: Topic, partition: number, group: GroupPositions, gauge: Gauge) =>
  job.retried((working) =>
    Effect.gen(function* () {
      const { positions, savers } = group
      const { settings } = job
      const handle = new TopicHandle(yield* Metadata, given)
      const topic = () => handle.latest
      const engine = yield* Effect.mapError((yield* ShardEngines).engine(topic().engine), outageOf)
      const shard = yield* Effect.mapError(openPartitionIn(engine, topic(), partition), outageOf)
      const life = yield* lifeOf(group, shard, topic)
      const position = new ReaderPosition(job, sink, { topic, shard, life, positions })
      gauge.lag = () => Math.max(0, shard.committedOffset() - Math.max(position.offset, shard.startOffset()))
      yield* position.resume(() => gauge.report(position))
      /** Ends with the connection over which the sink last confirmed its position. */
      let disconnection = sink.disconnection?.()

      const saveNow = () => position.save()
      const save = Effect.map(Effect.ignore(life.observe()), saveNow)
      const trim = Effect.suspend(() => {
        const until =
          position.isOwn && position.uncopiedRefusals.length === 0 ? position.trim.next(position.offset, agreedNowMs()) : 0
        return until > shard.startOffset() ? Effect.ignore(shard.trim(until)) : Effect.void
      })
      yield* Effect.acquireRelease(
        Effect.sync(() => savers.add(saveNow)),
        () =>
          Effect.sync(() => {
            saveNow()
            savers.delete(saveNow)
          })
      )
      if (settings.isPaused === true) return yield* save.pipe(repeatEvery(saveEveryMs))
      yield* Effect.forkScoped(Effect.andThen(save, trim).pipe(repeatEvery(saveEveryMs)))

      const turn = new BatchTurn(job, sink)
      // A sink that takes turns bounds the memory of its batches itself, and other connectors would wait for its turn during a pause.
      const { turns } = sink
      const pace = turns === undefined ? decompressionPace(job, (ms) => turn.prolongTurn(ms)) : undefined
      const reader = new TopicReader(given, partition, shard, pace)
      const limitsNow = () => (turns === undefined ? { recordsMax: sink.recordsMax, bytesMax: turn.bytesMax } : sink)
      const readBatch = (limits: ReadLimits) => batchOf(reader, topic(), position.offset, limits)
      let ahead: { readonly from: number; readonly read: Effect.Success<ReturnType<typeof batchOf>> } | undefined
      // A read that fails here is repeated, and reported, when its turn comes.
      const readAhead = (from: number) =>
        Effect.ignore(Effect.map(batchOf(reader, topic(), from, limitsNow()), (read) => (ahead = { from, read })))
      const release = Effect.sync(() => {
        ahead = undefined
        reader.release()
        turn.leave()
      })
      yield* Effect.addFinalizer(() => release)
      // Every kind of sink gets its batches from here. The check precedes each read and each attempt to send.
      const admitted = Effect.suspend(() => {
        const refusal = job.refusalOfTopic(topic())
        return refusal === undefined ? Effect.void : Effect.fail(new Outage(refusal))
      })
      const step = Effect.gen(function* () {
        yield* admitted
        yield* position.follow()
        // The end of a range that was claimed holds even if retention has taken its beginning.
        const from = position.offset
        position.passRemoved()
        let read = ahead?.from === position.offset ? ahead.read : yield* readBatch(limitsNow())
        ahead = undefined
        if (turns === undefined && !turn.hold(sizeOf(read.records), reader.heldBytes))
          read = { records: [], until: position.offset, isFull: false }
        if (read.until > position.until) read = endingAt(read, position.until)
        const end = sink.endOf?.(read.records)
        if (end !== undefined) read = endingAt(read, end)
        yield* life.observe()
        if (read.records.length === 0) return { ...read, from }
        yield* position.expose(read.until)
        const until = yield* position.claim(from, read.until)
        if (until <= position.offset) read = { records: [], until, isFull: true }
        else if (until !== read.until) read = yield* readBatch({ end: until })
        if (sink.ranges !== undefined) position.offset = from
        return { ...read, from }
      })
      /** The end of a batch that the sink has yet to commit. */
      let prepared: Parameters<ReaderPosition["pass"]> | undefined
      const commit = Effect.gen(function* () {
        if (prepared === undefined) return
        yield* sink.commit?.(position.place) ?? Effect.void
        position.pass(...prepared)
        prepared = undefined
      })
      const deliver = Effect.gen(function* () {
        const { from, isFull, records, until } = yield* step
        const pass = (next: LogRecord | undefined) => {
          const offset = next?.offset ?? until
          const lastTaken = records.findLast((record) => record.offset < offset)?.offset
          if (sink.commit === undefined || lastTaken === undefined) position.pass(offset, lastTaken)
          else prepared = [offset, lastTaken]
        }
        const evidence = yield* position.evidenceFor(records, until)
        const { checksumsFrom, place, sharedIdsFrom } = position
        const batch = { ...place, from, checksumsFrom, sharedIdsFrom, evidenceAt: evidence?.textAt, records }
        const readsAhead = sink.readsAhead === true && isFull
        // The reservation stays, because the next read fetches those buffers again. A read that may be running must not be disturbed.
        const dropBuffers = () => {
          if (readsAhead || reader.heldBytes <= 2 * sizeOf(records)) return false
          reader.release()
          return true
        }
        const sent = deliverBatch(job, sink, batch, { admitted, dropBuffers, isLost: group.isLost, pass })
        if (records.length === 0) pass(undefined)
        else yield* readsAhead ? Effect.zipWith(sent, readAhead(until), (one) => one, { concurrent: true }) : sent
        evidence?.settle()
        if (position.isOwn) position.trim.noteSent(records)
        if (records.length > 0) disconnection = sink.disconnection?.()
        if (isFull && sink.savesEachBatch === true) saveNow()
        return isFull
      })
      // In a quiet topic, no further batch would reveal that a failover of the target has lost the last ones.
      const idle = Effect.gen(function* () {
        const arrival = () => more(reader, shard, position.offset)
        for (let isRepeated = false; disconnection !== undefined && !reader.hasMore(position.offset); isRepeated = true) {
          const due = isRepeated ? Effect.andThen(Effect.sleep(askAgainMs), disconnection) : disconnection
          if (yield* Effect.raceFirst(Effect.as(arrival(), true), Effect.as(due, false))) return
          yield* position.askSink(true)
          disconnection = sink.disconnection?.()
        }
        yield* arrival()
      })
      yield* recoverDeadLetters(job, sink, position, {
        admitted,
        isLost: group.isLost,
        startOffset: () => shard.startOffset(),
        read: (from) => batchOf(reader, topic(), from, sink)
      })
      working()
      for (let isBehind = false; ;) {
        if (!isBehind || !turn.mayStay || (ahead === undefined && !reader.hasMore(position.offset))) yield* release
        if (ahead === undefined) yield* idle
        if (!isBehind && sink.gatherMs !== undefined) yield* Effect.sleep(sink.gatherMs)
        // A sink that takes turns gives up its turn and its batch while it waits.
        isBehind = yield* turns === undefined
          ? Effect.andThen(turn.enter(), deliver)
          : job.retried(() => turns.run(Effect.ensuring(deliver, release), job))
        yield* commit
        yield* nextTurnOf("rules.follow-partition")
      }
    }).pipe(Effect.scoped)
  )

/** The lag also counts between attempts, so that a target which refuses the first request does not seem to be up to date. */
export const followPartition = (job: Job, sink: Sink, topic: Topic, partition: number, group: GroupPositions) =>
  Effect.suspend(() => {
    const key = `${topic.topicId}/${partition}`
    let reported: ReaderPosition | undefined
    const gauge: Gauge = { lag: () => Number.NaN, report: (position) => job.positionsByPartition.set(key, (reported = position)) }
    const lag = () => gauge.lag()
    return Effect.acquireUseRelease(
      Effect.sync(() => job.tally.lags.add(lag)),
      () => follow(job, sink, topic, partition, group, gauge),
      () =>
        Effect.sync(() => {
          job.tally.lags.delete(lag)
          if (job.positionsByPartition.get(key) === reported) job.positionsByPartition.delete(key)
        })
    )
  })
