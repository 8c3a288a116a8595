/**
 * Copies a topic from an external Kafka cluster, at least once.
 *
 * Invariant: a position is stored only after the records before it.
 */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import * as RecordBatch from "@effectmq/schemas/record/RecordBatch"
import type { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { groupBy } from "effect/Array"
import * as Effect from "effect/Effect"
import type { CopyPosition } from "../../positions/core/copyPositions.js"
import { slicesOf } from "@effectmq/runtime/scheduler/inSteps"
import { awaitsCleanup, isCopyBy } from "../../definitions/core/copyMarks.js"
import { attempt, type Connector, Outage } from "../../Connector.js"
import type { CopyTarget } from "../../positions/CopyTarget.js"
import type { Job } from "../../jobs/Job.js"
import type { Fetched } from "@effectmq/kafka/client/RemoteTopic"
import { errorNameOf } from "@effectmq/kafka/client/errorNameOf"
import { type CopiedRecord, KafkaPositions, remoteRecordOf } from "./KafkaPositions.js"
import { batchesOf, cursorOf } from "./kafkaBatches.js"
import { type Connection, kafkaLink, leaderOf, leadersMsMax, partitionFor, refreshed } from "./kafkaLink.js"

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
      topic: string,
      fetched: Fetched,
      position: CopyPosition
    ): Promise<CopyPosition> => {
      const from = position.next
      const { errorCode, partition } = fetched
      if (errorNameOf(errorCode) === "OFFSET_OUT_OF_RANGE") {
        const start = await connection.cluster.startOffset(leaderOf(connection, partition), partition)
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
          open.push(store(topic, partition, connection.leaders.length, cursor).catch((error) => error))
          if ((parts += 1 + cursor.headerCount) >= partsPerTurnMax) await settle()
        }
        next = Math.max(next, RecordBatch.batchEndOffset(batch))
      }
      await settle()
      return { next, last: last === undefined ? position.last : remoteRecordOf(last) }
    }

    /** A topic that was created for this connector gets the partitions and the cleanup policy of the remote topic. */
    const adaptTopic = async ({ cluster, leaders }: Connection): Promise<void> => {
      const topic = topicOf(job.host.metadata.image(), job.tenant, intoTopic)
      if (topic === undefined || !isCopyBy(topic, job.name)) return
      const policy = awaitsCleanup(topic) ? await cluster.cleanupPolicy() : undefined
      if (typeof policy === "object") job.note(`the cleanup policy of ${remoteTopic} cannot be read: ${policy.problem}`)
      const cleanup = typeof policy === "string" ? policy : undefined
      if (cleanup === undefined && topic.partitions >= leaders.length) return
      const problem = await job.host.adaptCopy(topic, { partitions: leaders.length, cleanup })
      if (problem !== undefined) job.note(problem)
    }

    /** Each leader is asked for all its partitions at once. The first in a request gets the most, so they take turns at the front. */
    const copy = async (connection: Connection, working: () => void, lags: Map<number, number>): Promise<never> => {
      const stored = new KafkaPositions(job, connection, group, target)
      const positions = new Map<number, CopyPosition>()
      const positionOf = (partition: number) => positions.get(partition) as CopyPosition
      const follow = async (partitions: Array<number>, untilMs: number) => {
        const leader = leaderOf(connection, partitions[0])
        do {
          partitions.push(partitions.shift() as number)
          const moved = new Map<number, CopyPosition>()
          const offsets = partitions.map((partition) => [partition, positionOf(partition).next] as const)
          const takeOne = async (fetched: Fetched) => {
            const before = positionOf(fetched.partition)
            const after = await take(connection, intoTopic, fetched, before)
            positions.set(fetched.partition, after)
            lags.set(fetched.partition, Math.max(0, fetched.stableOffset - after.next))
            if (after.next !== before.next) moved.set(fetched.partition, after)
          }
          const answers = await connection.cluster.fetch(leader, offsets)
          for (const some of slicesOf(answers, partitionsAtOnce)) {
            for (const result of await Promise.allSettled(some.map(takeOne)))
              if (result.status === "rejected") throw result.reason
          }
          await stored.save(moved)
          working()
        } while (performance.now() < untilMs && !connection.isClosed)
      }
      for (let [remoteCount, committedAtMs] = [0, performance.now()]; !connection.isClosed;) {
        const leaders = await refreshed(connection)
        if (leaders.length !== remoteCount) await adaptTopic(connection)
        remoteCount = leaders.length
        // With more local partitions, the shard groups divide the remote ones anew, and this feed is replaced.
        const isOutdated = target !== undefined && partitionsOf(intoTopic) !== target.topic.partitions
        const own = isOutdated ? [] : [...leaders.keys()].filter((partition) => target?.has(partition) !== false)
        const added = own.filter((partition) => !positions.has(partition))
        if (added.length > 0) for (const [partition, position] of await stored.resume(added)) positions.set(partition, position)
        if (performance.now() - committedAtMs > commitEveryMs) {
          await stored.save(positions)
          committedAtMs = performance.now()
        }
        if (own.length === 0) {
          working()
          await new Promise((resolve) => setTimeout(resolve, leadersMsMax).unref())
        }
        const byLeader = groupBy(own, (partition) => String(leaderOf(connection, partition).nodeId))
        await Promise.all(Object.values(byLeader).map((partitions) => follow(partitions, connection.leadersAtMs + leadersMsMax)))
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
      feed: (working) => attempt(() => link.use((connection) => copy(connection, working, lags), 0))
    }
    return copying
  })
