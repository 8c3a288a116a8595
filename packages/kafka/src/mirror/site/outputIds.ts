/**
 * Copies the source ids of the outputs of rules and of dead letters together with their batches. After a failover, a job repeats its last
 * outputs with the same ids, and the partition leaves them out.
 *
 * Invariant: ids are read before their batch is appended, and are stored after it is durable. So a failure can cause a repeat, but no loss.
 */
import { sourceIdBytes } from "@effectmq/eventsource/deduplication/SourceId"
import { batchEndOffset, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { compressionOf } from "@effectmq/storage/topics/TopicCompression"
import * as Schema from "effect/Schema"
import type { Partition } from "../../topics/Partition.js"
import { checksumIfRouted } from "../batches.js"
import type { MirrorContext } from "../MirrorContext.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"
import { SourceError } from "../source/SourceError.js"
import { askSite, hasSiteAnswered } from "./askSite.js"

/** For each batch: its end offset, its checksum, and its ids. */
const SiteSources = Schema.Array(Schema.Tuple([Schema.Int, Schema.Int, Schema.String]))

/** Every output of a job has one of these headers. Searching for them saves the question for all other batches. */
const outputHeaders = [Buffer.from("effectmq-rules"), Buffer.from("dead-letter-by")]

/** The source compresses outputs only in a topic with `compression.type`, and such a batch cannot be searched. */
const mayHaveOutputs = (batch: Buffer, isCompressedTopic: boolean): boolean =>
  readBatchHeader(batch).compression === "none" ? outputHeaders.some((name) => batch.includes(name)) : isCompressedTopic

/** Records wait this long for their ids. After that they are copied without, because a missing record is worse than a repeated one. */
const waitMsMax = 10_000
/** An earlier release may log each question as a denial. */
const askAgainMs = 2000

/** The connections whose last question has failed, with times of the monotonic clock. */
const failures = new WeakMap<BrokerConnection, { readonly sinceMs: number; readonly nextAtMs: number }>()

/** Throws after an error that may pass, so that the batches are fetched again. */
const askForIds = async (
  context: MirrorContext,
  connection: BrokerConnection,
  path: string
): Promise<typeof SiteSources.Type> => {
  if (performance.now() < (failures.get(connection)?.nextAtMs ?? 0)) return []
  const answer = await askSite(context, path, SiteSources, connection).catch((error) =>
    error instanceof SourceError ? error : Promise.reject(error)
  )
  if (answer !== undefined && !(answer instanceof SourceError)) {
    failures.delete(connection)
    return answer
  }
  const nowMs = performance.now()
  const sinceMs = failures.get(connection)?.sinceMs ?? nowMs
  const mustWait = (answer !== undefined || hasSiteAnswered(context)) && nowMs - sinceMs < waitMsMax
  failures.set(connection, { sinceMs, nextAtMs: mustWait ? 0 : nowMs + askAgainMs })
  if (mustWait) throw answer ?? new Error("the source does not tell the source ids of its records yet")
  return []
}

const idsIn = (base64: string) => {
  const bytes = Buffer.from(base64, "base64")
  return Array.from({ length: Math.floor(bytes.length / sourceIdBytes) }, (_, index) =>
    bytes.toString("latin1", index * sourceIdBytes, (index + 1) * sourceIdBytes)
  )
}

/** Asks for the ids of batches that were fetched over this connection. If there are any, it returns the function that stores them. */
export const readOutputIds = async (
  context: MirrorContext,
  connection: BrokerConnection,
  partition: Partition,
  batches: ReadonlyArray<Buffer>
): Promise<(() => void) | undefined> => {
  const isOfOtherBroker = context.copiedTopics().get(partition.topic.name)?.state.hasOwnFilter === true
  const isCompressedTopic = compressionOf(partition.topic) !== undefined
  const outputs = isOfOtherBroker ? [] : batches.filter((batch) => mayHaveOutputs(batch, isCompressedTopic))
  if (outputs.length === 0) return undefined
  const [firstEnd, lastEnd] = [batchEndOffset(outputs[0]), batchEndOffset(outputs[outputs.length - 1])]
  const path = `/sources/${partition.topic.name}/${partition.index}/${firstEnd}/${lastEnd}`
  const answer = await askForIds(context, connection, path)
  const answersByEnd = new Map(answer.map((one) => [one[0], one]))
  const copied = outputs.flatMap((batch) => {
    const [{ crc, recordCount }, offset] = [readBatchHeader(batch), batchEndOffset(batch)]
    const [, sourceCrc, base64 = ""] = answersByEnd.get(offset) ?? []
    const sourceIds = idsIn(base64)
    if (sourceIds.length === 0 || sourceIds.length > recordCount) return []
    return sourceCrc === crc || sourceCrc === checksumIfRouted(batch) ? [{ offset, crc, sourceIds }] : []
  })
  if (copied.length === 0) return undefined
  const sources = await context.host.run(context.topics.sourcesOf(partition))
  return () => {
    if (!partition.isClosed) sources?.adopt(copied)
  }
}
