/**
 * Opens the shards of a tenant, replays the stores that are kept in memory, and makes its space from them.
 */
import { HeapWatch } from "@effectmq/metrics/process/HeapWatch"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { EngineName } from "@effectmq/schemas/Ids"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { compressionOf } from "@effectmq/storage/topics/TopicCompression"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import type { Arrivals } from "../log/Arrivals.js"
import { heardSince } from "../cluster/forwarding/heardSince.js"
import type { PeerGroups } from "../cluster/PeerGroups.js"
import { peersTopic } from "../cluster/PeerStore.js"
import { openPeerStore } from "../cluster/openPeerStore.js"
import { RouteTable, type RouteTimer } from "../routing/core/RouteTable.js"
import { blockedLine } from "../delayed/Blocked.js"
import { Delayed, type DelayedLimits } from "../delayed/Delayed.js"
import { GroupStore } from "../shared/GroupStore.js"
import type { FeedQueues } from "../log/FeedQueues.js"
import { MessageLog } from "../log/MessageLog.js"
import type { Pipeline } from "../pipeline/Pipeline.js"
import { Retained } from "../retained/Retained.js"
import type { RetainedLimits } from "../retained/RetainedLimits.js"
import { StreamPositions } from "../bound/StreamPositions.js"
import { Streams } from "../bound/Streams.js"
import { type SpaceParts, TenantSpace, type TenantSpaceOptions } from "../space/TenantSpace.js"
import type { Time } from "@effectmq/runtime/clock/Time"

import type { OtherPartitions } from "../bound/BoundTopics.js"
import { logShardCount, openCompacted, openLog, type ShardSettings } from "./spaceShards.js"

/** The part of `MessagingOptions` that a space is opened with. */
interface OpeningOptions extends ShardSettings, TenantSpaceOptions {
  readonly engine: EngineName
  readonly logShards: number
  readonly retained: RetainedLimits
  readonly delayed: DelayedLimits
  readonly willRecordsBytesMax?: number | undefined
}

/** What the spaces of one shard group have in common. */
export interface OpeningParts {
  readonly groupId: number
  /** The options can change at any time. */
  readonly options: () => OpeningOptions
  readonly engines: typeof ShardEngines.Service
  readonly metadata: MetadataService
  readonly elsewhere: OtherPartitions | undefined
  /** It is undefined on a node without a cluster. */
  readonly peers: Pick<PeerGroups, "join"> | undefined
  readonly pipeline: Pipeline | undefined
  readonly arrivals: Arrivals
  readonly feedQueues: FeedQueues
  readonly routeTimer: RouteTimer
  readonly time: Time
  readonly random: () => number
  readonly run: (effect: Effect.Effect<void>) => void
}

export const openSpace = (tenant: string, parts: OpeningParts): Effect.Effect<TenantSpace, StorageError> =>
  Effect.gen(function* () {
    const { arrivals, elsewhere, engines, feedQueues, groupId, metadata, options, peers, pipeline, random, run, time } = parts
    const engine = yield* engines.engine(options().engine)
    const shard = (topic: string) => openCompacted(engine, tenant, topic, options())
    const configured = options().logShards
    const sourceCount = logShardCount(yield* engine.list, tenant) ?? configured
    if (sourceCount !== configured) {
      yield* Effect.logWarning("an existing log keeps its number of shards; the configured number is ignored").pipe(
        Effect.annotateLogs({ tenant, shards: sourceCount, configured })
      )
    }
    const budget = yield* MemoryBudget
    const forwarded = { pending: 0 }
    const logShards = yield* openLog(engine, tenant, { sourceCount, forwarded }, options())
    const routes = new RouteTable(sourceCount, parts.routeTimer)
    const log: MessageLog = new MessageLog(
      logShards,
      time,
      run,
      (publish) => space.committed(publish),
      arrivals,
      forwarded,
      budget
    )
    const owner = { tenant, groupId, time, metadata }
    const store = peers && (yield* openPeerStore(yield* shard(peersTopic), owner, () => options().willRecordsBytesMax))
    const [hasPeers, outageSinceMs] = [store !== undefined, store?.incompleteSinceMs]
    const retained = yield* Retained.open(yield* shard("__retained"), time, options().retained, hasPeers, outageSinceMs)
    const heap = yield* HeapWatch
    // The budget knows which tenants to refuse. The heap's own limit applies to all, also in a composition without a budget.
    const refusesState = (isMovable = true) => {
      const use = heap.nearlyFull()
      return (use !== undefined && use.isBudget !== true) || budget.refusesState(tenant, isMovable)
    }
    retained.isHeapFull = refusesState
    const delayed = yield* Delayed.open(yield* shard("__delayed"), time, options().delayed)
    delayed.isHeapFull = retained.isHeapFull
    delayed.groupId = groupId
    delayed.onBlocked = ({ id, message }, cause) =>
      run(Effect.annotateLogs(Effect.logWarning(blockedLine), { tenant, id, topic: message.topic, cause }))
    delayed.catchUp = (done) => run(Effect.map(Effect.isSuccess(metadata.sync), done))
    const groupStore = yield* GroupStore.open(yield* shard("__groups"), time, log.ends())
    const positions = yield* StreamPositions.open(yield* shard("__streams"), time)
    const streams = new Streams(tenant, engines, routes, time, { positions, run }, elsewhere, compressionOf)
    const checks = { refusesState, isFinalized: () => isFinalized(metadata.image()) }
    const makeSpace = (peersOf?: SpaceParts["peersOf"]) =>
      new TenantSpace(
        { tenant, routes, log, retained, delayed, streams, groupStore, time, random, pipeline, peersOf, ...checks },
        { ...options(), feedQueues }
      )
    const space: TenantSpace = peers && store ? peers.join(store, yield* heardSince(log, store), makeSpace) : makeSpace()
    return space
  }).pipe(Effect.catchTag("OffsetOutOfRange", (error) => Effect.die(trimmedWhileOpening(error))))

const trimmedWhileOpening = (error: OffsetOutOfRange) =>
  new Error(`a compacted shard lost offset ${error.offset} while it was being read`)
