/** Sends a topic to an external Kafka cluster, at least once. */
import { topicOf } from "@effectmq/metadata/core/Image"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as Effect from "effect/Effect"
import { attempt, type Batch, type Connector, type LogRecord, Outage, offerInHalves, type Rejection } from "../Connector.js"
import type { Job } from "../Job.js"
import { errorNameOf } from "./KafkaCluster.js"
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
    const { tally } = job
    const partitionsOf = (name: string): number => topicOf(job.host.metadata.image(), job.tenant, name)?.partitions ?? 1
    const link = yield* kafkaLink(job, options)

    const send = async (connection: Connection, { name, partition, records }: Batch): Promise<ReadonlyArray<Rejection>> => {
      const [fromCount, toCount] = [partitionsOf(name), (await refreshed(connection)).length]
      const recordsByPartition = new Map<number, Array<LogRecord>>()
      for (const record of records) {
        const to = partitionFor(record.key, partition, fromCount, toCount)
        if (recordsByPartition.get(to)?.push(record) === undefined) recordsByPartition.set(to, [record])
      }
      const rejections: Array<Rejection> = []
      const offer = async (to: number, some: ReadonlyArray<LogRecord>) => {
        const builder = new RecordBatchBuilder()
        for (const one of some) builder.append(one.timestampMs, one.key, one.value, one.encodedHeaders ?? one.headers)
        const errorCode = await connection.cluster.produce(leaderOf(connection, to), to, builder.finish())
        if (errorCode === 0) return undefined
        const reason = `the Kafka cluster answered ${errorNameOf(errorCode)}`
        if (!rejecting.has(errorNameOf(errorCode))) throw new Outage(reason)
        return reason
      }
      await Promise.all(
        Array.from(recordsByPartition, ([to, all]) =>
          offerInHalves(
            all,
            (some) => offer(to, some),
            (record, reason) => rejections.push([record, reason])
          )
        )
      )
      tally.sent += records.length - rejections.length
      return rejections
    }

    const sending: Connector = {
      sink: {
        recordsMax: 5000,
        bytesMax: 512 * 1024,
        send: (batch) => attempt(() => link.use((connection) => send(connection, batch)))
      }
    }
    return sending
  })
