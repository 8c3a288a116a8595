/** Sends a topic to an external Kafka cluster, at least once. */
import { topicOf } from "@effectmq/metadata/core/image/Image"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Effect from "effect/Effect"
import {
  attempt,
  type Batch,
  type Connector,
  type LogRecord,
  type Objection,
  Outage,
  type Outcomes,
  Refusal
} from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { errorNameOf } from "@effectmq/kafka/client/errorNameOf"
import { type Connection, kafkaLink, leaderOf, partitionFor, refreshed } from "./kafkaLink.js"

/** The cluster objects to one of the records. */
const rejecting: ReadonlySet<string> = new Set([
  "MESSAGE_TOO_LARGE",
  "RECORD_LIST_TOO_LARGE",
  "INVALID_TIMESTAMP",
  "INVALID_RECORD"
])

export const kafkaSink = (job: Job, options: OptionsOf<"kafka">) =>
  Effect.gen(function* () {
    const partitionsOf = (name: string): number => topicOf(job.host.metadata.image(), job.tenant, name)?.partitions ?? 1
    const link = yield* kafkaLink(job, options)

    const send = async (connection: Connection, { name, partition, records }: Batch, outcomes: Outcomes): Promise<Objection> => {
      const [fromCount, toCount] = [partitionsOf(name), (await refreshed(connection)).length]
      const recordsByPartition = new Map<number, Array<LogRecord>>()
      for (const record of records) {
        const to = partitionFor(record.key, partition, fromCount, toCount)
        if (recordsByPartition.get(to)?.push(record) === undefined) recordsByPartition.set(to, [record])
      }
      const produce = async ([to, some]: readonly [number, ReadonlyArray<LogRecord>]): Promise<Objection> => {
        if (connection.leaders[to] === undefined) return new Outage(`partition ${to} of ${options.remoteTopic} has no leader`)
        const builder = new RecordBatchBuilder()
        for (const one of some) builder.append(one.timestampMs, one.key, one.value, one.encodedHeaders ?? one.headers)
        const errorCode = await connection.cluster.produce(leaderOf(connection, to), to, builder.finish())
        if (errorCode === 0) return void outcomes.stored(some)
        const reason = `the Kafka cluster answered ${errorNameOf(errorCode)}`
        return rejecting.has(errorNameOf(errorCode)) ? new Refusal(reason) : new Outage(reason)
      }
      // A failure closes all connections, so the answers of the other leaders are awaited first.
      const objections = (await Promise.allSettled(Array.from(recordsByPartition, produce))).map((result) => {
        if (result.status === "rejected") throw result.reason
        return result.value
      })
      const outage = objections.find((objection) => objection instanceof Outage)
      // A leader may have changed. The connections stay open, because other partitions have requests in flight.
      if (outage !== undefined) connection.leadersAtMs = Number.NEGATIVE_INFINITY
      return outage ?? objections.find((objection) => objection !== undefined)
    }

    const sending: Connector = {
      sink: {
        recordsMax: 5000,
        bytesMax: 512 * 1024,
        send: (batch, outcomes) => attempt(() => link.use((connection) => send(connection, batch, outcomes)))
      }
    }
    return sending
  })
