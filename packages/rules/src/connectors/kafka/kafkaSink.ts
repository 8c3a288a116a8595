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
  outageOf,
  type Outcomes,
  Refusal
} from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { errorNameOf } from "@effectmq/kafka/client/errorNameOf"
import { type Connection, kafkaLink, partitionFor } from "./kafkaLink.js"
import { noLeader } from "./PartitionLeaders.js"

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
      const leaders = await connection.leaders.get()
      const [fromCount, toCount] = [partitionsOf(name), leaders.length]
      const recordsByPartition = new Map<number, Array<LogRecord>>()
      for (const record of records) {
        const to = partitionFor(record.key, partition, fromCount, toCount)
        if (recordsByPartition.get(to)?.push(record) === undefined) recordsByPartition.set(to, [record])
      }
      const produce = async ([to, some]: readonly [number, ReadonlyArray<LogRecord>]): Promise<Objection> => {
        const leader = leaders[to]
        if (leader === undefined) return noLeader(options.remoteTopic, to)
        const builder = new RecordBatchBuilder()
        for (const one of some) builder.append(one.timestampMs, one.key, one.value, one.encodedHeaders ?? one.headers)
        const errorCode = await connection.cluster.produce(leader, to, builder.finish())
        if (errorCode === 0) return void outcomes.stored(some)
        const reason = `the Kafka cluster answered ${errorNameOf(errorCode)}`
        return rejecting.has(errorNameOf(errorCode)) ? new Refusal(reason) : new Outage(reason)
      }
      // A rejection would make the link close the connections to all leaders, on which other partitions have requests in flight.
      const objections = await Promise.all(Array.from(recordsByPartition, (entry) => produce(entry).catch(outageOf)))
      const outage = objections.find((objection) => objection instanceof Outage)
      if (outage !== undefined) await connection.leaders.doubt()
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
