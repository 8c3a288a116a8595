/**
 * Gives a sink the records of one partition, from the stored position on, for as long as the partition is in this group.
 *
 * Invariant: the position passes a record only after the sink has taken it, or its dead letter is stored. It is kept in the partition's
 * own shard group, so the two fail over together. A crash goes back to the last position that was written.
 */
import { nextTurn } from "@effectmq/schemas/Ticks"
import { streamTopicOf } from "@effectmq/messaging/core/StreamTopic"
import type { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { streamKeyOf } from "@effectmq/messaging/bound/StreamRecord"
import { type ReadLimits, TopicReader, type TopicRecord } from "@effectmq/topics/TopicReader"
import { Metadata } from "@effectmq/metadata/Metadata"
import { TopicHandle } from "@effectmq/metadata/TopicHandle"
import type { InTurn } from "@effectmq/schemas/limits/FairQueue"
import { ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { openPartitionIn } from "@effectmq/storage/TopicShard"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { attempt, type LogRecord, Outage, outageOf, PositionLost, type Sink } from "./Connector.js"
import { finishFirst } from "./finishFirst.js"
import type { Job } from "./Job.js"
import { firstLifeOf, LogLife } from "./LogLife.js"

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

const lifeOf = ({ lives, opening, positions, witness }: GroupPositions, shard: Shard, topic: () => Topic) =>
  opening(
    Effect.gen(function* () {
      const inMemory = topic().engine === "memory" ? yield* witness : undefined
      const life = lives.get(shard) ?? (yield* LogLife.open(shard, topic, positions, inMemory))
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

/** Waits until a read from there may give more. */
const more = (reader: TopicReader, shard: Shard, from: number) =>
  Effect.async<void>((resume) => {
    if (reader.hasMore(from)) return resume(Effect.void)
    const stop = shard.onCommitted(() => {
      stop()
      resume(Effect.void)
    })
    return Effect.sync(stop)
  })

export const followPartition = (job: Job, sink: Sink, given: Topic, partition: number, group: GroupPositions) =>
  job.retried((working) =>
    Effect.gen(function* () {
      const { name, topicId } = given
      const { positions, savers } = group
      const { settings, tally } = job
      const handle = new TopicHandle(yield* Metadata, given)
      const topic = () => handle.latest
      const engine = yield* Effect.mapError((yield* ShardEngines).engine(topic().engine), outageOf)
      const shard = yield* Effect.mapError(openPartitionIn(engine, topic(), partition), outageOf)
      const life = yield* lifeOf(group, shard, topic)
      const place = { name, logId: `${life.id}${topicId}`, partition }
      const isOwn = job.kind === "connector" && name === ownTopicOf(job.name)
      const stored = positions.get(topicId, partition, settings.run)
      let position = stored ?? settings.startOffsets[topicId]?.[partition] ?? shard.startOffset()
      // A position, or a start offset, holds only in the life of the log in which it was taken.
      const lifeReader = `${settings.run}/life`
      const lifeBefore = positions.get(topicId, partition, lifeReader) ?? (stored === undefined ? life.id : firstLifeOf(given))
      const isSameLife = lifeBefore === life.id
      if (!isSameLife) {
        position = Math.min(position, shard.startOffset())
        positions.set(topicId, partition, position, settings.run)
      }
      positions.set(topicId, partition, life.id, lifeReader)
      // The log has lost its end, which only a weaker durability than fsync allows.
      if (position > shard.committedOffset()) position = engine.name === "memory" ? shard.startOffset() : shard.committedOffset()
      if (sink.ranges !== undefined && settings.isPaused !== true) {
        position = yield* sink.ranges.lastFrom(place, position, stored !== undefined && isSameLife)
      }

      if (sink.position !== undefined && settings.isPaused !== true) {
        position = Math.min(position, (yield* sink.position(place)) ?? position)
      }

      const lag = () => Math.max(0, shard.committedOffset() - Math.max(position, shard.startOffset()))
      const saveNow = () => {
        life.save()
        if (settings.isPaused !== true) positions.set(topicId, partition, position, settings.run)
      }
      const save = Effect.map(Effect.ignore(life.observe()), saveNow)
      const trim = Effect.suspend(() =>
        isOwn && position > shard.startOffset() ? Effect.ignore(shard.trim(position)) : Effect.void
      )
      yield* Effect.acquireRelease(
        Effect.sync(() => {
          tally.lags.add(lag)
          savers.add(saveNow)
        }),
        () =>
          Effect.sync(() => {
            saveNow()
            savers.delete(saveNow)
            tally.lags.delete(lag)
          })
      )
      if (settings.isPaused === true) return yield* Effect.repeat(save, Schedule.spaced(saveEveryMs))
      yield* Effect.forkScoped(Effect.repeat(Effect.zipRight(save, trim), Schedule.spaced(saveEveryMs)))

      const reader = new TopicReader(given, partition, shard)
      const readBatch = (limits: ReadLimits) => batchOf(reader, topic(), position, limits)
      let ahead: { readonly from: number; readonly read: Effect.Effect.Success<ReturnType<typeof batchOf>> } | undefined
      // A read that fails here is repeated, and reported, when its turn comes.
      const readAhead = (from: number) =>
        Effect.ignore(Effect.map(batchOf(reader, topic(), from, sink), (read) => (ahead = { from, read })))
      const passRemoved = () => {
        const removed = shard.startOffset() - position
        if (removed <= 0) return
        position += removed
        if (isOwn && topic().retentionMs === undefined && topic().retentionBytes === undefined) return
        tally.skipped += removed
        job.note(`retention removed offsets of ${name} before they were read`)
      }
      // Every kind of sink gets its batches from here. The check precedes each read and each attempt to send.
      const admitted = Effect.suspend(() => {
        const refusal = job.refusalOfTopic(topic())
        return refusal === undefined ? Effect.void : Effect.fail(new Outage(refusal))
      })
      const step = Effect.gen(function* () {
        yield* admitted
        // The end of a range that was claimed holds even if retention has taken its beginning.
        const from = position
        passRemoved()
        let read = ahead?.from === position ? ahead.read : yield* readBatch(sink)
        ahead = undefined
        yield* life.observe()
        if (read.records.length > 0 && (sink.ranges ?? sink.position) !== undefined) {
          // A claim or a position must not outlast the anchor, nor records that a weaker durability has yet to sync.
          life.save()
          yield* Effect.mapError(positions.store(topicId, partition, life.id, lifeReader), outageOf)
        }
        if (read.records.length > 0 && sink.ranges !== undefined) {
          const until = yield* sink.ranges.claim(place, from, read.until)
          if (until <= position) read = { records: [], until, isFull: true }
          else if (until !== read.until) read = yield* readBatch({ end: until })
          position = from
        }
        return { ...read, from }
      })
      const deliver = Effect.gen(function* () {
        const { from, isFull, records, until } = yield* step
        const pass = () => {
          if (job.kind === "connector") tally.received += records.length
          position = until
        }
        // The position advances within the send, so that it also does when the reader is being stopped.
        const sendAndPass = Effect.tap(sink.send({ ...place, from, records }), (rejections) => {
          if (rejections.length === 0) pass()
        })
        const send = Effect.catchIf(
          Effect.zipRight(admitted, finishFirst(sendAndPass, group.isLost)),
          (outage) => outage instanceof PositionLost,
          Effect.succeed
        )
        const sent = sink.turns === undefined ? job.retried(() => send) : send
        const overlapped =
          sink.readsAhead === true && isFull ? Effect.zipLeft(sent, readAhead(until), { concurrent: true }) : sent
        const rejections = records.length === 0 ? [] : yield* overlapped
        if (rejections instanceof Outage) return yield* Effect.fail(rejections)
        const rejected = rejections.map(([record, reason]) =>
          job.retried(() => attempt(() => job.reject(record, `${name}/${partition}/${record.offset}`, reason)))
        )
        yield* Effect.all(rejected, { concurrency: "unbounded", discard: true })
        if (records.length === 0 || rejections.length > 0) pass()
        if (isFull && sink.savesEachBatch === true) saveNow()
        return isFull
      })
      working()
      for (let isBehind = false; ; ) {
        if (ahead === undefined) yield* more(reader, shard, position)
        if (!isBehind && sink.gatherMs !== undefined) yield* Effect.sleep(sink.gatherMs)
        // A sink that takes turns gives up its turn and its batch while it waits.
        const { turns } = sink
        isBehind = yield* turns === undefined ? deliver : job.retried(() => turns.run(deliver, job))
        yield* nextTurn
      }
    }).pipe(Effect.scoped)
  )
