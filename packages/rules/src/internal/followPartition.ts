/**
 * Gives a sink the records of one partition, from the stored position on, for as long as the partition is in this group.
 *
 * Invariant: the position passes a record only after the sink has taken it, or its dead letter is stored. It is kept in the partition's
 * own shard group, so the two fail over together. A crash goes back to the last position that was written.
 */
import type { StreamPositions } from "@effectmq/messaging/StreamPositions"
import { topicOf } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { ownTopicOf } from "@effectmq/schemas/metadata/Connector"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { shardOptionsOf } from "@effectmq/storage/TopicShard"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { BatchReader } from "./BatchReader.js"
import { attempt, Outage, outageOf, type Sink } from "./Connector.js"
import type { Job } from "./Job.js"
import { marksOf } from "./LogMarks.js"

export interface GroupPositions {
  readonly positions: StreamPositions
  /** Each writes where a running reader is now. */
  readonly savers: Set<() => void>
}

const saveEveryMs = 1000

/** Another installation gives the same topic ids, and a topic in memory begins anew with each process. */
const logIdOf = ({ createdAtMs, engine, topicId }: Topic): string =>
  `${engine === "memory" ? Math.floor(performance.timeOrigin) : createdAtMs}${topicId}`

export const followPartition = (job: Job, sink: Sink, given: Topic, partition: number, { positions, savers }: GroupPositions) =>
  job.retried((working) =>
    Effect.gen(function* () {
      const { name, tenant, topicId } = given
      const { settings, tally } = job
      const metadata = yield* Metadata
      const topic = () => topicOf(metadata.image(), tenant, name) ?? given
      const engine = yield* Effect.mapError((yield* ShardEngines).engine(topic().engine), outageOf)
      const shard = yield* Effect.mapError(engine.open({ tenant, topic: name, partition }, shardOptionsOf(topic())), outageOf)
      const place = { name, logId: logIdOf(topic()), partition }
      const isOwn = job.kind === "connector" && name === ownTopicOf(job.name)
      const stored = positions.get(topicId, partition, settings.run)
      let position = stored ?? settings.startOffsets[topicId]?.[partition] ?? shard.startOffset()
      const markOf: (position: number) => Effect.Effect<number | undefined, Outage> =
        engine.name === "memory" ? marksOf(shard) : () => Effect.succeed(undefined)
      const markReader = `${settings.run}/mark`
      if (engine.name === "memory") {
        const [before, now] = [positions.get(topicId, partition, markReader), yield* markOf(position)]
        // A start offset gets its mark at once, also while paused.
        if (before === undefined) positions.set(topicId, partition, now, markReader)
        else if (before !== now) position = Math.min(position, shard.startOffset())
      }
      // The log has lost its end, which only a weaker durability than fsync allows.
      if (position > shard.committedOffset()) position = engine.name === "memory" ? shard.startOffset() : shard.committedOffset()
      if (sink.ranges !== undefined && settings.isPaused !== true) {
        position = yield* sink.ranges.lastFrom(place, position, stored !== undefined)
      }

      const lag = () => Math.max(0, shard.committedOffset() - Math.max(position, shard.startOffset()))
      let mark: number | undefined = yield* markOf(position)
      const saveNow = () => {
        if (settings.isPaused === true) return
        positions.set(topicId, partition, position, settings.run)
        positions.set(topicId, partition, mark, markReader)
      }
      const save = Effect.sync(saveNow)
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
      if (settings.isPaused === true) return yield* Effect.never
      yield* Effect.forkScoped(Effect.repeat(Effect.zipRight(save, trim), Schedule.spaced(saveEveryMs)))

      const reader = new BatchReader(shard, topic)
      const passRemoved = () => {
        const removed = shard.startOffset() - position
        if (removed <= 0) return
        position += removed
        if (isOwn && topic().retentionMs === undefined && topic().retentionBytes === undefined) return
        tally.skipped += removed
        job.note(`retention removed offsets of ${name} before they were read`)
      }
      const step = Effect.gen(function* () {
        const refusal = job.refusalOfTopic(topic())
        if (refusal !== undefined) return yield* Effect.fail(new Outage(refusal))
        // The end of a range that was claimed holds even if retention has taken its beginning.
        const from = position
        passRemoved()
        let read = yield* reader.read(position, sink)
        if (read.records.length > 0 && sink.ranges !== undefined) {
          const until = yield* sink.ranges.claim(place, from, read.until)
          if (until <= position) read = { records: [], until, isFull: true }
          else if (until !== read.until) read = yield* reader.read(position, sink, until)
          position = from
        }
        return { ...read, from }
      })
      const deliver = Effect.gen(function* () {
        const { from, isFull, records, until } = yield* step
        const nextMark: number | undefined = yield* markOf(until)
        const send = sink.send({ ...place, from, records })
        const rejections = records.length === 0 ? [] : yield* sink.turns === undefined ? job.retried(() => send) : send
        const rejected = rejections.map(([record, reason]) =>
          job.retried(() => attempt(() => job.reject(record, `${name}/${partition}/${record.offset}`, reason)))
        )
        yield* Effect.all(rejected, { concurrency: "unbounded", discard: true })
        if (job.kind === "connector") tally.received += records.length
        position = until
        mark = nextMark
        return isFull
      })
      working()
      for (let isBehind = false; ; ) {
        yield* reader.more(position)
        if (!isBehind && sink.gatherMs !== undefined) yield* Effect.sleep(sink.gatherMs)
        // A sink that takes turns gives up its turn and its batch while it waits.
        const { turns } = sink
        isBehind = yield* turns === undefined ? deliver : job.retried(() => turns.withPermits(1)(deliver))
        yield* nextTurn
      }
    }).pipe(Effect.scoped)
  )

const nextTurn = Effect.async<void>((resume) => void setImmediate(() => resume(Effect.void)))
