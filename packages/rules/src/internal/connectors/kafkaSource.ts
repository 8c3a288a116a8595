/**
 * Copies a topic from an external Kafka cluster, at least once.
 *
 * Invariant: an offset is committed to the remote group only after the records before it are stored here.
 */
import { topicOf } from "@effectmq/metadata/core/Image"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import * as RecordBatch from "@effectmq/schemas/record/RecordBatch"
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import { groupBy } from "effect/Array"
import * as Effect from "effect/Effect"
import { attempt, type Connector, Outage } from "../Connector.js"
import type { Job } from "../Job.js"
import { errorNameOf, type Fetched } from "./KafkaCluster.js"
import { type Connection, kafkaLink, leaderOf, leadersMsMax, partitionFor, refreshed } from "./kafkaLink.js"

/** Records and headers that are stored here in one turn. */
const partsPerTurnMax = 2000
const headersMax = 10_000
const abortMarker = 0

/** The whole batches of a fetch, each with whether a consumer of committed records sees it. */
function* batchesOf({ aborted, batches }: Fetched): Generator<readonly [batch: Buffer, isVisible: boolean]> {
  const waiting = aborted.toSorted((left, right) => right.firstOffset - left.firstOffset)
  const abortedProducers = new Set<number>()
  for (let at = 0; at + RecordBatch.batchHeaderSizeBytes <= batches.length; ) {
    const size = RecordBatch.batchSizeBytes(batches, at)
    if (at + size > batches.length) return
    const batch = batches.subarray(at, (at += size))
    if (RecordBatch.validateBatch(batch, 0, size, "stored") !== undefined)
      throw new Outage("a batch is damaged, or older than Kafka 0.11")
    while ((waiting.at(-1)?.firstOffset ?? Number.POSITIVE_INFINITY) < RecordBatch.batchEndOffset(batch)) {
      abortedProducers.add(waiting.pop()?.producerId as number)
    }
    const producerId = RecordBatch.batchProducerId(batch)
    if (RecordBatch.batchIsControl(batch)) {
      const marker = new RecordCursor(batch)
      if (marker.next() && marker.key?.readInt16BE(2) === abortMarker) abortedProducers.delete(producerId)
      yield [batch, false]
    } else yield [batch, !(RecordBatch.batchIsTransactional(batch) && abortedProducers.has(producerId))]
  }
}

export const kafkaSource = (job: Job, options: OptionsOf<"kafka">, intoTopic: string) =>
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

    /** Stores the records from the offset on, and returns the offset after them. */
    const take = async (connection: Connection, topic: string, fetched: Fetched, from: number): Promise<number> => {
      const { errorCode, partition } = fetched
      if (errorNameOf(errorCode) === "OFFSET_OUT_OF_RANGE") {
        const start = await connection.cluster.startOffset(leaderOf(connection, partition), partition)
        tally.skipped += Math.max(0, start - from)
        job.note(`partition ${partition} of ${remoteTopic} has no offset ${from}: it is read from ${start}`)
        return start
      }
      if (errorCode !== 0) throw new Outage(`the Kafka cluster answered ${errorNameOf(errorCode)}`)
      let [next, parts] = [from, 0]
      const open: Array<Promise<unknown>> = []
      const settle = async () => {
        const failure = (await Promise.all(open.splice(0))).find((one) => one !== undefined)
        if (failure !== undefined || connection.isClosed) throw failure ?? new Outage("the connection was closed")
        parts = 0
      }
      for (const [batch, isVisible] of batchesOf(fetched)) {
        const cursor = isVisible ? new RecordCursor(await decompressBatchAsync(batch)) : undefined
        while (cursor?.next() === true) {
          if (cursor.offset < next) continue
          open.push(store(topic, partition, connection.leaders.length, cursor).catch((error) => error))
          if ((parts += 1 + cursor.headerCount) >= partsPerTurnMax) await settle()
        }
        next = Math.max(next, RecordBatch.batchEndOffset(batch))
      }
      await settle()
      return next
    }

    /** Each leader is asked for all its partitions at once. The first in a request gets the most, so they take turns at the front. */
    const copy = async (
      connection: Connection,
      topic: string,
      working: () => void,
      lags: Map<number, number>
    ): Promise<never> => {
      const { cluster } = connection
      const offsets = await cluster.committedOffsets(group, (await refreshed(connection)).length)
      const follow = async (partitions: Array<number>, untilMs: number) => {
        const leader = leaderOf(connection, partitions[0])
        for (const partition of partitions)
          if (!offsets.has(partition)) offsets.set(partition, await cluster.startOffset(leader, partition))
        do {
          partitions.push(partitions.shift() as number)
          const moved: Array<readonly [number, number]> = []
          for (const fetched of await cluster.fetch(
            leader,
            partitions.map((partition) => [partition, offsets.get(partition) ?? 0])
          )) {
            const from = offsets.get(fetched.partition) ?? 0
            const next = await take(connection, topic, fetched, from)
            offsets.set(fetched.partition, next)
            lags.set(fetched.partition, Math.max(0, fetched.stableOffset - next))
            if (next !== from) moved.push([fetched.partition, next])
          }
          if (moved.length > 0) await cluster.commit(group, moved)
          working()
        } while (performance.now() < untilMs && !connection.isClosed)
      }
      while (!connection.isClosed) {
        const byLeader = groupBy((await refreshed(connection)).keys(), (partition) =>
          String(leaderOf(connection, partition).nodeId)
        )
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
      feed: (working) => attempt(() => link.use((connection) => copy(connection, intoTopic, working, lags), 0))
    }
    return copying
  })
