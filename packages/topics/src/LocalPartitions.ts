/**
 * The calls of `PartitionRpcs` on the partitions of this node's groups.
 */
import { type Consistency, needsProof, requireOwnership } from "@effectmq/cluster/Ownership"
import { ofPartition, register } from "@effectmq/cluster/ShardGroups"
import { topicWithId } from "@effectmq/metadata/core/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { systemTime } from "@effectmq/queues/Time"
import { inTurns } from "@effectmq/schemas/limits/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type Append, type Ends, type Fetch, PartitionRefused } from "@effectmq/schemas/rpc/PartitionRpcs"
import { CommittedReader } from "@effectmq/storage/CommittedReader"
import type { ReadOptions, ReadResult, Shard } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { openPartition } from "@effectmq/storage/TopicShard"
import * as Effect from "effect/Effect"
import { ForwardedAppends } from "./internal/ForwardedAppends.js"
import type { Deduplicate } from "./internal/PartitionSources.js"
import type { ShardEnds } from "./RemoteShard.js"

type PartitionId = typeof Ends.payloadSchema.Type

const refusalOf = (error: StorageError | OffsetOutOfRange): PartitionRefused =>
  error._tag === "StorageError"
    ? new PartitionRefused({ reason: error.reason, message: error.message, isOutcomeUnknown: error.isOutcomeUnknown })
    : new PartitionRefused({ reason: "trimmed", message: `offset ${error.offset} is out of range` })

const unconfirmed = ({ message }: StorageError) => new PartitionRefused({ reason: "elsewhere", message })

const readsAtOnceMax = 64

const whenCommitted = (shard: Shard, isReady: () => boolean, waitMs: number): Effect.Effect<void> =>
  Effect.async((resume) => {
    if (isReady()) return resume(Effect.void)
    const stop = () => {
      stopListening()
      stopTimer()
    }
    const wake = () => {
      stop()
      resume(Effect.void)
    }
    const stopListening = shard.onCommitted(wake)
    const stopTimer = systemTime.after(waitMs, wake)
    return Effect.sync(stop)
  })

export const localPartitions = Effect.gen(function* () {
  const metadata = yield* Metadata
  const groups = yield* register(({ groupId, ownership }) =>
    Effect.map(ShardEngines, (engines) => ({ engines, groupId, ownership }))
  )
  const appends = new ForwardedAppends()
  const readersByShard = new WeakMap<Shard, CommittedReader>()
  const inTurn = inTurns(readsAtOnceMax)

  const fetch = (shard: Shard, { bytesMax, from, waitMs }: typeof Fetch.payloadSchema.Type) =>
    Effect.gen(function* () {
      const reader = readersByShard.get(shard) ?? new CommittedReader(shard)
      readersByShard.set(shard, reader)
      const isInside = from >= shard.startOffset() && from <= shard.committedOffset()
      if (isInside && waitMs > 0) yield* whenCommitted(shard, () => reader.hasMore(from), waitMs)
      const nothing: ReadResult = { batches: [], nextOffset: from }
      const { batches, nextOffset } =
        isInside && bytesMax > 0 && reader.hasMore(from)
          ? yield* Effect.catchTag(inTurn(reader.read(from, { bytesMax })), "OffsetOutOfRange", () => Effect.succeed(nothing))
          : nothing
      const sizeBytes = Math.round(shard.sizeBytes())
      return { batches, nextOffset, startOffset: shard.startOffset(), endOffset: shard.committedOffset(), sizeBytes }
    })

  const using = <A>(
    { partition, tenant, topic: name, topicId }: PartitionId,
    consistency: Consistency | ((shard: Shard) => Consistency),
    use: (shard: Shard, topic: Topic, groupId: number) => Effect.Effect<A, StorageError | OffsetOutOfRange>
  ): Effect.Effect<A, PartitionRefused> =>
    Effect.suspend(() => {
      const image = metadata.image()
      const topic = topicWithId(image, tenant, name, topicId)
      const group = topic && ofPartition(groups, image, topic, partition)
      if (topic === undefined || group === undefined || partition >= topic.partitions) {
        return Effect.fail(
          new PartitionRefused({ reason: "elsewhere", message: `the node does not have partition ${partition} of ${name}` })
        )
      }
      const isShared = group.engines.all.some((engine) => engine.name === topic.engine && engine.isShared === true)
      return Effect.gen(function* () {
        const shard = yield* Effect.mapError(openPartition(group.engines, topic, partition), refusalOf)
        const needed = typeof consistency === "function" ? consistency(shard) : consistency
        if (needsProof(group.ownership, needed))
          yield* Effect.mapError(requireOwnership(group.ownership, needed, { isShared }), unconfirmed)
        return yield* Effect.mapError(use(shard, topic, group.groupId), refusalOf)
      })
    })
  return {
    // An append reads nothing that could be outdated, and waiting for a proof could change the order of appends.
    Append: (call: typeof Append.payloadSchema.Type, deduplicateByGroup?: ReadonlyMap<number, Deduplicate>) =>
      using(call, "outdated", (shard, topic, groupId) =>
        Effect.gen(function* () {
          const deduplicate = call.sourceIds && deduplicateByGroup?.get(groupId)
          const target = deduplicate === undefined ? shard : yield* deduplicate(topic, call.partition, shard)
          return { baseOffsets: yield* appends.append(target, call) }
        })
      ),
    Ends: (id: PartitionId) =>
      using(id, "confirmed", (shard) =>
        Effect.succeed<ShardEnds>({
          startOffset: shard.startOffset(),
          committedOffset: shard.committedOffset(),
          sizeBytes: shard.sizeBytes(),
          localStartOffset: shard.localStartOffset?.(),
          tieredEndOffset: shard.tieredEndOffset?.()
        })
      ),
    Read: (call: PartitionId & ReadOptions & { readonly fromOffset: number }) =>
      using(call, "outdated", (shard) => shard.read(call.fromOffset, call)),
    // A consumer whose offset is not in the partition resets its position to one of the ends in the answer.
    Fetch: (call: typeof Fetch.payloadSchema.Type) =>
      using(
        call,
        (shard) => (call.from >= 0 && call.from <= shard.committedOffset() ? "outdated" : "confirmed"),
        (shard) => fetch(shard, call)
      ),
    OffsetForTimestamp: (call: PartitionId & { readonly timestampMs: number }) =>
      using(call, "confirmed", (shard) => Effect.map(shard.offsetForTimestamp(call.timestampMs), (offset) => ({ offset })))
  }
})
