/**
 * Copies a topic from an external Kafka cluster, at least once.
 *
 * Invariant: a position is stored only after the records before it.
 */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import * as RecordBatch from "@effectmq/schemas/record/RecordBatch"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import * as Effect from "effect/Effect"
import type { CopyPosition } from "../../positions/core/copyPositions.js"
import { slicesOf } from "@effectmq/runtime/scheduler/inSteps"
import { awaitsCleanup, isCopyBy } from "../../definitions/core/copyMarks.js"
import { attempt, type Connector, Outage, outageOf } from "../../Connector.js"
import type { CopyTarget } from "../../positions/CopyTarget.js"
import type { Job } from "../../jobs/Job.js"
import type { Fetched, Leader } from "@effectmq/kafka/client/RemoteTopic"
import { errorNameOf } from "@effectmq/kafka/client/errorNameOf"
import { type CopiedRecord, KafkaPositions, remoteRecordOf } from "./KafkaPositions.js"
import { batchesOf, cursorOf } from "./kafkaBatches.js"
import { type Connection, kafkaLink, partitionFor } from "./kafkaLink.js"
import { type CopyResults, LeaderFetchers } from "./LeaderFetchers.js"

/** Records and headers that are stored here in one turn. */
const partsPerTurnMax = 2000
/** So many partitions of a fetch are stored at once, and share a sync. */
const partitionsAtOnce = 8
const headersMax = 10_000
/** Kafka forgets the offsets of a group without members some time after their last commit. */
const commitEveryMs = 10 * 60_000

export const kafkaSource = (job: Job, options: OptionsOf<"kafka">, intoTopic: string, target: CopyTarget | undefined) =>
  Effect.gen(function* () {
    const { remoteTopic, group = `effectmq-${job.name}-${job.settings.run}` } = options
    const { tally } = job
    const partitionsOf = (name: string): number => topicOf(job.host.metadata.image(), job.tenant, name)?.partitions ?? 1
    const link = yield* kafkaLink(job, options)

    const store = async (topic: string, partition: number, remoteCount: number, cursor: RecordCursor): Promise<void> => {
      const { key, offset, timestampMs, value } = cursor
      if (cursor.headerCount > headersMax)
        throw new Outage(`offset ${offset} of partition ${partition} has more than ${headersMax} headers`)
      const headers = cursor.headers()
      const destination = {
        to: "topic",
        topic,
        key,
        partition: partitionFor(key, partition, remoteCount, partitionsOf(topic))
      } as const
      const content = { payload: value, headers, isDurable: true, timestampMs: timestampMs < 0 ? undefined : timestampMs }
      const failure = await job.publish(destination, content)
      if (failure !== undefined && failure.code !== "invalid") throw new Outage(failure.reason)
      tally.received++
      if (failure === undefined) tally.sent++
      else await job.reject({ key, value, headers }, `${remoteTopic}/${partition}/${offset}`, failure.reason)
    }

    /** Stores the records from the position on, and returns the position after them. */
    const take = async (
      connection: Connection,
      leader: Leader,
      remoteCount: number,
      fetched: Fetched,
      position: CopyPosition
    ): Promise<CopyPosition> => {
      const from = position.next
      const { errorCode, partition } = fetched
      if (errorNameOf(errorCode) === "OFFSET_OUT_OF_RANGE") {
        const start = await connection.cluster.startOffset(leader, partition)
        tally.skipped += Math.max(0, start - from)
        job.note(`partition ${partition} of ${remoteTopic} has no offset ${from}: it is read from ${start}`)
        return { next: start }
      }
      if (errorCode !== 0) throw new Outage(`the Kafka cluster answered ${errorNameOf(errorCode)}`)
      let [next, parts] = [from, 0]
      let last: CopiedRecord | undefined
      const open: Array<Promise<unknown>> = []
      const settle = async () => {
        const failure = (await Promise.all(open.splice(0))).find((one) => one !== undefined)
        if (failure !== undefined || connection.isClosed) throw failure ?? new Outage("the connection was closed")
        parts = 0
      }
      for (const [batch, isVisible] of batchesOf(fetched)) {
        const cursor = isVisible ? await cursorOf(batch) : undefined
        while (cursor?.next() === true) {
          if (cursor.offset < next) continue
          last = { key: cursor.key, offset: cursor.offset, timestampMs: cursor.timestampMs, value: cursor.value }
          open.push(store(intoTopic, partition, remoteCount, cursor).catch((error) => error))
          if ((parts += 1 + cursor.headerCount) >= partsPerTurnMax) await settle()
        }
        next = Math.max(next, RecordBatch.batchEndOffset(batch))
      }
      await settle()
      return { next, last: last === undefined ? position.last : remoteRecordOf(last) }
    }

    /** A topic that was created for this connector gets the partitions and the cleanup policy of the remote topic. */
    const adaptTopic = async ({ cluster }: Connection, remoteCount: number): Promise<void> => {
      const topic = topicOf(job.host.metadata.image(), job.tenant, intoTopic)
      if (topic === undefined || !isCopyBy(topic, job.name)) return
      const policy = awaitsCleanup(topic) ? await cluster.cleanupPolicy() : undefined
      if (typeof policy === "object") job.note(`the cleanup policy of ${remoteTopic} cannot be read: ${policy.problem}`)
      const cleanup = typeof policy === "string" ? policy : undefined
      if (cleanup === undefined && topic.partitions >= remoteCount) return
      const problem = await job.host.adaptCopy(topic, { partitions: remoteCount, cleanup })
      if (problem !== undefined) job.note(problem)
    }

    /** With more local partitions, the shard groups divide the remote ones anew, and this feed is replaced. */
    const isOutdated = (): boolean => target !== undefined && partitionsOf(intoTopic) !== target.topic.partitions

    /** Copies this shard group's partitions until the number of partitions changes on either side. */
    const copyPartitions = async (connection: Connection, remoteCount: number, working: () => void): Promise<void> => {
      const stored = new KafkaPositions(job, connection, group, target)
      const savedAtMsByPartition = new Map<number, number>()
      const startedAtMs = performance.now()
      const copyFetch = async (leader: Leader, positions: ReadonlyMap<number, CopyPosition>): Promise<CopyResults> => {
        const results = new Map<number, CopyPosition | Outage>()
        const unsaved = new Map<number, CopyPosition>()
        const takeOne = async (fetched: Fetched) => {
          const { partition, stableOffset } = fetched
          const before = positions.get(partition)
          if (before === undefined) return
          const after = await take(connection, leader, remoteCount, fetched, before).catch(outageOf)
          results.set(partition, after)
          if (after instanceof Outage) return
          working()
          lags.set(partition, Math.max(0, stableOffset - after.next))
          const nowMs = performance.now()
          if (after.next === before.next && nowMs - (savedAtMsByPartition.get(partition) ?? startedAtMs) < commitEveryMs) return
          unsaved.set(partition, after)
          savedAtMsByPartition.set(partition, nowMs)
        }
        const offsets = Array.from(positions, ([partition, { next }]) => [partition, next] as const)
        for (const some of slicesOf(await connection.cluster.fetch(leader, offsets), partitionsAtOnce))
          await Promise.all(some.map(takeOne))
        await stored.save(unsaved)
        return results
      }
      const wasOutdated = isOutdated()
      const all = Array.from({ length: remoteCount }, (_, partition) => partition)
      const own = wasOutdated ? [] : all.filter((partition) => target?.has(partition) !== false)
      if (own.length === 0) working()
      const fetchers = new LeaderFetchers(job, connection, own, {
        resume: (leader, partitions) => stored.resume(leader, partitions),
        copy: copyFetch,
        isCurrent: (leaders) => leaders.length === remoteCount && isOutdated() === wasOutdated
      })
      connection.onClose = () => fetchers.wake()
      await fetchers.run().finally(() => stored.close())
    }

    const copy = async (connection: Connection, working: () => void): Promise<never> => {
      while (!connection.isClosed) {
        const remoteCount = (await connection.leaders.get()).length
        await adaptTopic(connection, remoteCount)
        await copyPartitions(connection, remoteCount, working)
      }
      throw new Outage("the connection was closed")
    }

    const lags = new Map<number, number>()
    const lag = () => [...lags.values()].reduce((sum, one) => sum + one, 0)
    yield* Effect.acquireRelease(
      Effect.sync(() => tally.lags.add(lag)),
      () => Effect.sync(() => tally.lags.delete(lag))
    )
    const copying: Connector = {
      feed: (working) => attempt(() => link.use((connection) => copy(connection, working), 0))
    }
    return copying
  })
