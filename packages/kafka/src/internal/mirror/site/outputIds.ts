/**
 * Copies the source ids of the outputs of rules together with their batches. After a failover, the rule repeats its last outputs with the
 * same ids, and the partition leaves them out.
 *
 * Invariant: ids are read before their batch is appended, and are stored after it is durable. So a failure can cause a repeat, but no loss.
 */
import { sourceIdBytes } from "@effectmq/eventsource/SourceId"
import { batchEndOffset, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import * as Schema from "effect/Schema"
import type { Partition } from "../../../topics/Partition.js"
import { checksumIfRouted } from "../batches.js"
import type { MirrorContext } from "../MirrorContext.js"
import type { SourceConnection } from "../source/SourceConnection.js"
import { askSite } from "./askSite.js"

/** For each batch: its end offset, its checksum, and its ids. */
const SiteSources = Schema.Array(Schema.Tuple(Schema.Int, Schema.Int, Schema.String))

/** Every output of a rule has this header. Searching for it saves the question for all other batches. */
const chainHeader = Buffer.from("effectmq-rules")

const mayHaveOutputs = (batch: Buffer): boolean => readBatchHeader(batch).compression === "none" && batch.includes(chainHeader)

/** The connections to releases that do not know the question. */
const unanswered = new WeakSet<SourceConnection>()

const idsIn = (base64: string) => {
  const bytes = Buffer.from(base64, "base64")
  return Array.from({ length: Math.floor(bytes.length / sourceIdBytes) }, (_, index) =>
    bytes.toString("latin1", index * sourceIdBytes, (index + 1) * sourceIdBytes)
  )
}

/** Asks for the ids of batches that were fetched over this connection. If there are any, it returns the function that stores them. */
export const readOutputIds = async (
  context: MirrorContext,
  connection: SourceConnection,
  partition: Partition,
  batches: ReadonlyArray<Buffer>
): Promise<(() => void) | undefined> => {
  const isOfOtherBroker = context.copiedTopics().get(partition.topic.name)?.state.hasOwnFilter === true
  const outputs = isOfOtherBroker || unanswered.has(connection) ? [] : batches.filter(mayHaveOutputs)
  if (outputs.length === 0) return undefined
  const [firstEnd, lastEnd] = [batchEndOffset(outputs[0]), batchEndOffset(outputs[outputs.length - 1])]
  const path = `/sources/${partition.topic.name}/${partition.index}/${firstEnd}/${lastEnd}`
  const answer = await askSite(context, path, SiteSources, connection)
  if (answer === undefined) return void unanswered.add(connection)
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
