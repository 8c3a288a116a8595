/**
 * Reads one partition for a fetch: whole batches as they are stored, or the error that the client is to hear.
 */
import type { AbortedRange } from "@effectmq/storage/shards/TransactionIndex"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { abortedInFetch } from "./abortedInFetch.js"
import { codeIfLeading } from "../requests/codeIfLeading.js"
import { answeredBatches, before, type Reading, readRecords, readSifted } from "./fetchBatches.js"
import { isOffsetsView, readViewedLog, viewedLogOf } from "./offsetsView.js"
import type { Client } from "../sessions/Session.js"
import { epochErrorCode } from "../topics/leaderEpochs.js"
import type { Partition } from "../topics/Partition.js"
import { mayRead, unknownTopicCode } from "../access/rights.js"
import { storageErrorCode } from "../topics/storageErrorCode.js"
import type { FetchEntry } from "../sessions/FetchSet.js"

export interface EntryRead {
  readonly errorCode: number
  readonly startOffset: number
  /** One past the last record that can be read. */
  readonly endOffset: number
  /** The last stable offset; absent: `endOffset`. */
  readonly stableOffset?: number
  /** For `read_committed`: the transactions among the batches that the client must pass over. */
  readonly aborted?: ReadonlyArray<AbortedRange> | undefined
  readonly batches: ReadonlyArray<Uint8Array>
  readonly sizeBytes: number
  /** Set if `batches` is one message set of the old format. */
  readonly messageCount?: number | undefined
  /** There are records behind these, which waiting would not add to them. */
  readonly hasMore?: boolean
  /** The node from which the consumer should fetch instead [KIP-392]. */
  readonly preferredReplica?: number | undefined
}

const none: ReadonlyArray<Uint8Array> = []

const failed = (errorCode: number, startOffset = -1, endOffset = -1): EntryRead => ({
  errorCode,
  startOffset,
  endOffset,
  batches: none,
  sizeBytes: 0
})

const open = (entry: FetchEntry, client: Client): Effect.Effect<number> => {
  const { topics } = client
  const { index, topic: name, topicId } = entry
  const topic = name === "" ? topics.byUuid(topicId) : topics.get(name)
  if (topic === undefined) return Effect.succeed(name === "" ? ErrorCode.unknownTopicId : unknownTopicCode(client, "read", name))
  if (!mayRead(client, topic)) return Effect.succeed(ErrorCode.topicAuthorizationFailed)
  if (index < 0 || index >= topic.partitions) return Effect.succeed(ErrorCode.unknownTopicOrPartition)
  if (!topics.leads(topic, index)) return Effect.succeed(ErrorCode.notLeaderOrFollower)
  return Effect.map(topics.openOrCode(topic, index), (partition) => {
    if (typeof partition === "number") return partition
    entry.follow(partition)
    return ErrorCode.none
  })
}

/** Where the index reaches, the client drops what was aborted, as with Kafka. Before that, it is left out here. */
const readStable = (partition: Partition, offset: number, limit: number, bytesMax: number, call: Call): Reading => {
  const { transactions } = partition.producers
  const sifted = () => readSifted(partition, offset, limit, bytesMax, call)
  if (offset < transactions.startOffset) return sifted()
  return Effect.flatMap(readRecords(partition.shard, offset, limit, bytesMax, call), (result) => {
    if (offset < transactions.startOffset) return sifted()
    return Effect.succeed(abortedInFetch(transactions, offset, before(limit, result)))
  })
}

const read = (entry: FetchEntry, call: Call, bytesMax: number): Effect.Effect<EntryRead> => {
  const { isCommittedOnly, offset, partition } = entry
  if (partition === undefined || partition.isClosed) return Effect.succeed(failed(ErrorCode.unknownTopicOrPartition))
  if (!mayRead(call.client, partition.topic)) return Effect.succeed(failed(ErrorCode.topicAuthorizationFailed))
  const { shard } = partition
  const startOffset = shard.startOffset()
  const endOffset = shard.committedOffset()
  const epochError = epochErrorCode(partition.leaderEpoch, entry.leaderEpoch)
  if (epochError !== ErrorCode.none) return Effect.succeed(failed(epochError, startOffset, endOffset))
  if (offset < startOffset) return Effect.succeed(failed(ErrorCode.offsetOutOfRange, startOffset, endOffset))
  // The offset may come from a newer leader.
  if (offset > endOffset)
    return Effect.map(codeIfLeading(partition, ErrorCode.offsetOutOfRange, call), (code) => failed(code, startOffset, endOffset))
  const stableOffset = partition.stableOffset()
  const limit = isCommittedOnly ? stableOffset : endOffset
  if (offset >= limit || bytesMax <= 0) {
    const hasMore = offset < limit
    return Effect.succeed({
      errorCode: ErrorCode.none,
      startOffset,
      endOffset,
      stableOffset,
      batches: none,
      sizeBytes: 0,
      hasMore
    })
  }
  const reading = isCommittedOnly
    ? readStable(partition, offset, limit, bytesMax, call)
    : readRecords(shard, offset, limit, bytesMax, call)
  return Effect.match(reading, {
    onSuccess: (result): EntryRead => {
      const { aborted, nextOffset } = result
      const { batches, hasMore, sizeBytes } = answeredBatches(result, { isCommittedOnly, offset }, limit)
      // Records that were committed during the read must not lie beyond the high watermark.
      const highWatermark = Math.max(endOffset, nextOffset)
      return {
        errorCode: ErrorCode.none,
        startOffset,
        endOffset: highWatermark,
        stableOffset,
        aborted,
        batches,
        sizeBytes,
        hasMore
      }
    },
    onFailure: (error) => {
      if (error._tag === "OffsetOutOfRange") return failed(ErrorCode.offsetOutOfRange, startOffset, endOffset)
      const errorCode = storageErrorCode(error)
      // Consumers try again without a word.
      if (errorCode !== ErrorCode.notLeaderOrFollower) {
        call.log("warn", "a partition cannot be read", { ...shard.id, offset, error: error.message })
      }
      return failed(errorCode, startOffset, endOffset)
    }
  })
}

const readView = (entry: FetchEntry, call: Call, bytesMax: number): Effect.Effect<EntryRead> => {
  const shard = viewedLogOf(call.client, entry.index)
  if (typeof shard === "number") return Effect.succeed(failed(shard))
  entry.followLog(shard)
  const [startOffset, endOffset] = [shard.startOffset(), shard.committedOffset()]
  if (entry.offset < startOffset || entry.offset > endOffset)
    return Effect.succeed(failed(ErrorCode.offsetOutOfRange, startOffset, endOffset))
  return Effect.match(readViewedLog(shard, entry, bytesMax, call), {
    onSuccess: (found) => ({ errorCode: ErrorCode.none, startOffset, endOffset: shard.committedOffset(), ...found }),
    onFailure: (error) => failed(error._tag === "OffsetOutOfRange" ? ErrorCode.offsetOutOfRange : storageErrorCode(error))
  })
}

/** At least one batch where there is one, unless `bytesMax` is 0. */
export const readEntry = (entry: FetchEntry, call: Call, bytesMax: number): Effect.Effect<EntryRead> =>
  entry.partition !== undefined && !entry.partition.isClosed
    ? read(entry, call, bytesMax)
    : isOffsetsView(call.client, entry.topic, entry.topicId)
      ? readView(entry, call, bytesMax)
      : Effect.flatMap(open(entry, call.client), (errorCode) =>
          errorCode === ErrorCode.none ? read(entry, call, bytesMax) : Effect.succeed(failed(errorCode))
        )
