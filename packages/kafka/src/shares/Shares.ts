/**
 * Share groups on this node: the share partitions that it leads, and the calls between those and the coordinators of their groups.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { makeSlicesOf } from "@effectmq/messaging/scheduling/makeSlices"
import { systemTime } from "@effectmq/runtime/clock/Time"
import { Metadata } from "@effectmq/metadata/Metadata"
import { makeTenantMap } from "@effectmq/metadata/views/TenantMap"
import { Meters } from "@effectmq/metrics/Meters"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { type LoadShareCall, ShareRpcs, type StoreShareCall, shareChannel } from "@effectmq/schemas/rpc/ShareRpcs"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { Broker } from "../cluster/Broker.js"
import { consumerShardGroupOf } from "@effectmq/metadata/core/placement/Placement"
import { Groups } from "../groups/Groups.js"
import type { Partition } from "../topics/Partition.js"
import { Topics } from "../topics/Topics.js"
import { groupTexts, type ShareSettings, shareSettings } from "../groups/groupConfigs.js"
import { limits } from "../limits.js"
import { shardGroupCalls } from "@effectmq/cluster/ShardGroupCalls"
import { NodeShareHost, type ShareNode } from "./NodeShareHost.js"
import { ShareCallQueue } from "./ShareCallQueue.js"
import { SharePartition } from "./SharePartition.js"
import { callTimeoutMs, loadShare, type ShareHome, storeShare } from "../groups/shareStore.js"

export interface SharesService {
  settings(tenant: string, groupId: string): ShareSettings
  /** The caller enters it in the same turn. */
  open(partition: Partition, groupId: string): SharePartition
  /** The limit on the sessions of one connection. */
  sessionsMax(): number
}

export class Shares extends Context.Service<Shares, SharesService>()("@effectmq/kafka/Shares") {}

/** About the memory of an unsettled record. */
const unsettledRecordBytes = 150
/** A partition may have this many unsettled records even if other groups have used up the memory for them. */
const guaranteedRecords = 16
const expiriesPerTurnMax = 500
const tooManyUnsettled = "share groups get no new records until they settle some: see kafka.groups.unsettledRecordsMax"
const noMemoryForUnsettled = "share groups get few new records until they settle some: see node.memoryBytes"

const orUnavailable = <A, E>(call: Effect.Effect<A, E>): Effect.Effect<A | "unavailable"> =>
  Effect.orElseSucceed(Effect.timeout(call, callTimeoutMs), () => "unavailable" as const)

const make = Effect.gen(function* () {
  const metadata = yield* Metadata
  const topics = yield* Topics
  const groups = yield* Groups
  const { options } = yield* Broker
  const run = yield* FiberSet.makeRuntime<never>()
  const dropped = (yield* Meters).counter(
    "effectmq_kafka_share_dropped_total",
    "Records that share groups dropped at their delivery limit"
  )
  const homesByTenant = yield* makeTenantMap<ShareHome>(metadata)
  const outstandingByTenant = new Map<string, number>()
  /** Tenants that use the same group id share an entry. Their partitions differ. */
  const sharesByGroup = new Map<string, Map<Partition, SharePartition>>()
  const queuesByShardGroup = new Map<number | undefined, ShareCallQueue>()
  const expiries = makeSlicesOf("kafka.shares", systemTime, expiriesPerTurnMax)
  const expireSoon = (expire: () => void): void => {
    const step = (): boolean => {
      expire()
      return false
    }
    expiries.run({ step })
  }

  const queueOf = (tenant: string, groupId: string): ShareCallQueue => {
    const shardGroup = consumerShardGroupOf(metadata.image(), tenant, groupId)
    const queue = queuesByShardGroup.get(shardGroup) ?? new ShareCallQueue()
    queuesByShardGroup.set(shardGroup, queue)
    return queue
  }

  const atHome = <A>(tenant: string, work: (home: ShareHome) => Effect.Effect<A>): Effect.Effect<A | "unavailable"> => {
    const known = homesByTenant.get(tenant)
    if (known !== undefined) return work(known)
    const opened = Effect.tap(Effect.all({ topics: topics.of(tenant), groups: groups.of(tenant) }), (home) =>
      Effect.sync(() => homesByTenant.set(tenant, home))
    )
    return orUnavailable(Effect.flatMap(opened, work))
  }
  const handlers = {
    LoadShare: (call: LoadShareCall) => atHome(call.tenant, (home) => loadShare(home, call)),
    StoreShare: (call: StoreShareCall) => atHome(call.tenant, (home) => storeShare(home, call))
  }
  const at = yield* shardGroupCalls({
    local: handlers,
    serve: Effect.flatMap(Layer.build(ShareRpcs.toLayer(handlers)), (context) =>
      Effect.provide(NodeRpc.serve(ShareRpcs, shareChannel), context)
    ),
    peers: NodeRpcPeers.peers(ShareRpcs, shareChannel, { callTimeoutMs })
  })

  const callCoordinator = <A, E>(
    { groupId, tenant }: Pick<LoadShareCall, "groupId" | "tenant">,
    call: (coordinator: NonNullable<ReturnType<typeof at>>) => Effect.Effect<A, E>
  ): Effect.Effect<A | "unavailable"> => {
    const coordinator = at(consumerShardGroupOf(metadata.image(), tenant, groupId))
    if (coordinator === undefined) return Effect.succeed("unavailable")
    // The handlers have their own time limit, and do not fail.
    return coordinator === handlers ? Effect.orDie(call(coordinator)) : orUnavailable(call(coordinator))
  }

  const settings: SharesService["settings"] = (tenant, groupId) => shareSettings(groupTexts(metadata.image(), tenant, groupId))

  const warnings = new ClientLines(() => performance.now())
  const unsettled = (yield* MemoryBudget).of.unsettledRecords
  /** Returns how many more records a partition of the tenant may have unsettled, which has `own` now. */
  const countUnsettled = (tenant: string, more: number, own: number): number => {
    unsettled.change(more * unsettledRecordBytes)
    const outstanding = (outstandingByTenant.get(tenant) ?? 0) + more
    if (outstanding === 0) outstandingByTenant.delete(tenant)
    else outstandingByTenant.set(tenant, outstanding)
    const { unsettledRecordsMax: max = limits.shareRecordsMax } = options.current
    if (outstanding >= max && warnings.take(tooManyUnsettled, tenant) > 0)
      run(Effect.annotateLogs(Effect.logWarning(tooManyUnsettled), { tenant, max }))
    const fitting = Math.floor(unsettled.freeBytes / unsettledRecordBytes)
    if (fitting <= 0 && warnings.take(noMemoryForUnsettled, tenant) > 0)
      run(Effect.annotateLogs(Effect.logWarning(noMemoryForUnsettled), { tenant, unsettled: outstanding }))
    return Math.max(0, Math.min(max - outstanding, Math.max(fitting, guaranteedRecords - own)))
  }

  const node: ShareNode = {
    settings,
    load: (call) => callCoordinator(call, (to) => to.LoadShare(call)),
    store: (call) => callCoordinator(call, (to) => to.StoreShare(call)),
    run,
    expireSoon,
    countUnsettled,
    dropped,
    forget: (partition, groupId) => {
      const sharesByPartition = sharesByGroup.get(groupId)
      sharesByPartition?.delete(partition)
      if (sharesByPartition?.size === 0) sharesByGroup.delete(groupId)
    }
  }

  const open: SharesService["open"] = (partition, groupId) => {
    const sharesByPartition = sharesByGroup.get(groupId) ?? new LargeMap<Partition, SharePartition>()
    sharesByGroup.set(groupId, sharesByPartition)
    const known = sharesByPartition.get(partition)
    if (known !== undefined) return known
    const host = new NodeShareHost(node, partition, groupId, queueOf(partition.topic.tenant, groupId))
    const share = new SharePartition(partition, host)
    sharesByPartition.set(partition, share)
    return share
  }

  const sessionsMax = () => options.current.shareSessionsPerConnectionMax ?? limits.shareSessionsMax

  return Shares.of({ settings, open, sessionsMax })
})

export const layer: Layer.Layer<Shares, never, Broker | Metadata | Topics | Groups | Meters> = Layer.effect(Shares, make)
