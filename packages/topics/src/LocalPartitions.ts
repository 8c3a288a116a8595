/**
 * The calls of `PartitionRpcs` on the partitions of this node's groups.
 */
import { type Consistency, needsProof, requireOwnership } from "@effectmq/cluster/ownership/Ownership"
import { ofPartition, register } from "@effectmq/cluster/ShardGroups"
import { topicWithId } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { byShardId, byTopicId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { holdWhileWaiting, waitingCallBytes } from "@effectmq/runtime/memory/holdWhileWaiting"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { type Append, type Ends, type EndsOfMany, type Fetch, PartitionRefused } from "@effectmq/schemas/rpc/PartitionRpcs"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import type { ReadOptions, ReadResult, Shard } from "@effectmq/storage/Shard"
import { ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { openPartition } from "@effectmq/storage/topics/TopicShard"
import { usedPartitions } from "@effectmq/storage/topics/TopicShards"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { ForwardedAppends } from "./ForwardedAppends.js"
import type { Deduplicate } from "./PartitionSources.js"
import type { ShardEnds } from "./RemoteShard.js"

type PartitionId = typeof Ends.payloadSchema.Type

const refusalOf = (error: StorageError | OffsetOutOfRange): PartitionRefused =>
  error._tag === "StorageError"
    ? new PartitionRefused({ reason: error.reason, message: error.message, isOutcomeUnknown: error.isOutcomeUnknown })
    : new PartitionRefused({ reason: "trimmed", message: `offset ${error.offset} is out of range` })

const unconfirmed = ({ message }: StorageError) => new PartitionRefused({ reason: "elsewhere", message })

const notHere = (name: string, partition: number): string => `the node does not have partition ${partition} of ${name}`

const isInSharedStore = ({ all }: ShardEnginesService, topic: Topic): boolean =>
  all.some((engine) => engine.name === topic.engine && engine.isShared === true)

/** A read takes up to about a mebibyte. */
const readsAtOnceMax = ({ of }: Budget): number => Math.min(64, of.partitionReads.countOf(1024 * 1024))

const whenCommitted = (
  waiting: Allowance,
  shard: Shard,
  isReady: () => boolean,
  waitMs: number
): Effect.Effect<void, StorageError> =>
  awaitCallback((resume) => {
    if (isReady()) return resume(Effect.void)
    if (waiting.isFull)
      return resume(Effect.fail(definiteError({ reason: "full", message: "the node has no memory for more waiting reads" })))
    const uncount = holdWhileWaiting(waiting, waitingCallBytes)
    const stop = () => {
      uncount()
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
    Effect.map(ShardEngines, (engines) => ({
      engines,
      groupId,
      ownership,
      shardsByTopic: new LargeWeakMap<Topic, Array<Shard>>(byTopicId)
    }))
  )
  type Group = NonNullable<ReturnType<typeof groups.get>>
  const appends = new ForwardedAppends()
  const readersByShard = new LargeWeakMap<Shard, CommittedReader>(byShardId)
  const budget = yield* MemoryBudget
  const reads = new FairQueue({ runningMax: () => readsAtOnceMax(budget) })

  const fetch = (shard: Shard, { bytesMax, from, waitMs }: typeof Fetch.payloadSchema.Type) =>
    Effect.gen(function* () {
      const reader = readersByShard.get(shard) ?? new CommittedReader(shard)
      readersByShard.set(shard, reader)
      const isInside = from >= shard.startOffset() && from <= shard.committedOffset()
      if (isInside && waitMs > 0) yield* whenCommitted(budget.of.waitingRequests, shard, () => reader.hasMore(from), waitMs)
      const nothing: ReadResult = { batches: [], nextOffset: from }
      const { batches, nextOffset } =
        isInside && bytesMax > 0 && reader.hasMore(from)
          ? yield* Effect.catchTag(reads.run(reader.read(from, { bytesMax })), "OffsetOutOfRange", () => Effect.succeed(nothing))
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
        return Effect.fail(new PartitionRefused({ reason: "elsewhere", message: notHere(name, partition) }))
      }
      const isShared = isInSharedStore(group.engines, topic)
      return Effect.gen(function* () {
        const shard = yield* Effect.mapError(openPartition(group.engines, topic, partition), refusalOf)
        const needed = typeof consistency === "function" ? consistency(shard) : consistency
        if (needsProof(group.ownership, needed))
          yield* Effect.mapError(requireOwnership(group.ownership, needed, { isShared }), unconfirmed)
        return yield* Effect.mapError(use(shard, topic, group.groupId), refusalOf)
      })
    })

  /** Returns the reason if the ownership cannot be confirmed. */
  const confirm = ({ ownership }: Group, isShared: boolean): Effect.Effect<string | undefined> =>
    needsProof(ownership, "confirmed")
      ? Effect.match(requireOwnership(ownership, "confirmed", { isShared }), {
          onSuccess: () => undefined,
          onFailure: ({ message }) => message
        })
      : Effect.succeed(undefined)

  /** A shard in a local engine stays the same for as long as its topic is unchanged, so the group remembers it. */
  const openOrReason = (group: Group, topic: Topic, partition: number): Effect.Effect<Shard | string> =>
    Effect.match(openPartition(group.engines, topic, partition), {
      onFailure: ({ message }) => message,
      onSuccess: (shard) => {
        if (isInSharedStore(group.engines, topic)) return shard
        const shards = group.shardsByTopic.get(topic) ?? new Array<Shard>(topic.partitions)
        group.shardsByTopic.set(topic, shards)
        shards[partition] = shard
        return shard
      }
    })

  const endsOfMany = ({
    topics,
    withDetails
  }: typeof EndsOfMany.payloadSchema.Type): Effect.Effect<typeof EndsOfMany.successSchema.Type> =>
    Effect.gen(function* () {
      const startOffsets: Array<number> = []
      const committedOffsets: Array<number> = []
      const refusals: Array<{ readonly index: number; readonly message: string }> = []
      const [sizesBytes, localStartOffsets, tieredEndOffsets]: Array<Array<number>> = [[], [], []]
      const doubtsByGroup = new Map<Group, Map<boolean, string | undefined>>()
      const pause = makePause("topics.local-partitions")
      for (const { partitions, tenant, topic: name, topicId } of topics) {
        let image = metadata.image()
        let topic = topicWithId(image, tenant, name, topicId)
        const storedByGroup = new Map<Group, ReadonlySet<number> | undefined>()
        for (const partition of partitions) {
          if (image !== metadata.image()) {
            image = metadata.image()
            topic = topicWithId(image, tenant, name, topicId)
            storedByGroup.clear()
          }
          const exists = topic !== undefined && Number.isInteger(partition) && partition >= 0 && partition < topic.partitions
          const group = topic !== undefined && exists ? ofPartition(groups, image, topic, partition) : undefined
          let found: Shard | string | undefined = notHere(name, partition)
          if (topic !== undefined && group !== undefined) {
            const known = group.shardsByTopic.get(topic)?.[partition]
            if (known === undefined && !storedByGroup.has(group))
              storedByGroup.set(group, yield* Effect.tap(usedPartitions(group.engines, topic), pause))
            const isUnused = storedByGroup.get(group)?.has(partition) === false
            found = known ?? (isUnused ? undefined : yield* Effect.tap(openOrReason(group, topic, partition), pause))
            const isShared = known === undefined && isInSharedStore(group.engines, topic)
            const doubts = doubtsByGroup.get(group) ?? new Map<boolean, string | undefined>()
            doubtsByGroup.set(group, doubts)
            if (!doubts.has(isShared)) doubts.set(isShared, yield* confirm(group, isShared))
            found = doubts.get(isShared) ?? found
          }
          if (typeof found === "string") refusals.push({ index: startOffsets.length, message: found })
          const shard = typeof found === "string" ? undefined : found
          startOffsets.push(shard?.startOffset() ?? 0)
          committedOffsets.push(shard?.committedOffset() ?? 0)
          if (withDetails !== true) continue
          sizesBytes.push(shard?.sizeBytes() ?? 0)
          localStartOffsets.push(shard?.localStartOffset?.() ?? shard?.startOffset() ?? 0)
          tieredEndOffsets.push(shard?.tieredEndOffset?.() ?? 0)
        }
      }
      const details = withDetails === true ? { sizesBytes, localStartOffsets, tieredEndOffsets } : undefined
      return { startOffsets, committedOffsets, refusals, details }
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
    EndsOfMany: endsOfMany,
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
