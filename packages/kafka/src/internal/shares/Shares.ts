/**
 * Share groups on this node: the share partitions that it leads, and the calls between those and the coordinators of their groups.
 */
import { randomBytes } from "node:crypto"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import * as NodeRpc from "@effectmq/network/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/NodeRpcPeers"
import { type LoadShareCall, ShareRpcs, type StoreShareCall, shareChannel } from "@effectmq/schemas/rpc/ShareRpcs"
import * as Timeouts from "@effectmq/schemas/limits/Timeouts"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { shardGroupOf } from "../../groups/GroupSlots.js"
import { Groups } from "../../groups/Groups.js"
import type { Partition } from "../../topics/Partition.js"
import { Topics } from "../../topics/Topics.js"
import { groupTexts, type ShareSettings, shareSettings } from "../groups/groupConfigs.js"
import { limits } from "../limits.js"
import { shardGroupCalls } from "@effectmq/cluster/ShardGroupCalls"
import { SharePartition } from "./SharePartition.js"
import { loadShare, type ShareHome, storeShare } from "./shareStore.js"

export interface SharesService {
  settings(tenant: string, groupId: string): ShareSettings
  /** The caller enters it in the same turn. */
  open(partition: Partition, groupId: string): SharePartition
}

export class Shares extends Context.Tag("@effectmq/kafka/Shares")<Shares, SharesService>() {}

/** Shorter than the 30 seconds that clients wait for an answer. */
const callTimeoutMs = 20_000

const orUnavailable = <A, E>(call: Effect.Effect<A, E> | undefined): Effect.Effect<A | "unavailable"> =>
  call === undefined
    ? Effect.succeed("unavailable")
    : Effect.orElseSucceed(Timeouts.timeout(call, callTimeoutMs), () => "unavailable" as const)

const make = Effect.gen(function* () {
  const metadata = yield* Metadata
  const topics = yield* Topics
  const groups = yield* Groups
  const run = yield* FiberSet.makeRuntime<never>()
  const dropped = (yield* Meters).counter(
    "effectmq_kafka_share_dropped_total",
    "Records that share groups dropped at their delivery limit"
  )
  const homesByTenant = new Map<string, ShareHome>()
  const outstandingByTenant = new Map<string, number>()
  const sharesByPartition = new WeakMap<Partition, Map<string, SharePartition>>()

  const homeOf = (tenant: string) => {
    const known = homesByTenant.get(tenant)
    if (known !== undefined) return Effect.succeed(known)
    return Effect.tap(Effect.all({ topics: topics.of(tenant), groups: groups.of(tenant) }), (home) =>
      homesByTenant.set(tenant, home)
    )
  }
  const atHome = <A>(tenant: string, work: (home: ShareHome) => Effect.Effect<A>) =>
    Effect.orElseSucceed(Effect.flatMap(homeOf(tenant), work), () => "unavailable" as const)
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

  const settings: SharesService["settings"] = (tenant, groupId) => shareSettings(groupTexts(metadata.image(), tenant, groupId))

  const open: SharesService["open"] = (partition, groupId) => {
    const sharesByGroup = sharesByPartition.get(partition) ?? new Map<string, SharePartition>()
    sharesByPartition.set(partition, sharesByGroup)
    const known = sharesByGroup.get(groupId)
    if (known !== undefined) return known
    const { name: topic, tenant, topicId } = partition.topic
    const token = randomBytes(9).toString("base64")
    let sequence = 0
    const place = () => ({
      tenant,
      groupId,
      topic,
      topicId,
      partition: partition.index,
      leaderEpoch: partition.leaderEpoch,
      token,
      sequence: ++sequence
    })
    const coordinator = () => at(shardGroupOf(metadata.image(), tenant, groupId))
    let isWarned = false
    const share: SharePartition = new SharePartition(partition, {
      settings: () => settings(tenant, groupId),
      load: (call) => orUnavailable(coordinator()?.LoadShare({ ...place(), ...call })),
      store: (call) => orUnavailable(coordinator()?.StoreShare({ ...place(), ...call })),
      run,
      count: (more) => {
        const outstanding = (outstandingByTenant.get(tenant) ?? 0) + more
        outstandingByTenant.set(tenant, outstanding)
        return Math.max(0, limits.shareRecordsMax - outstanding)
      },
      dropped: (count) => {
        dropped.value += count
        const line = Effect.logWarning("a share group gives up records at its delivery limit")
        if (!isWarned) run(Effect.annotateLogs(line, { tenant, groupId, topic, partition: partition.index }))
        isWarned = true
      },
      forget: () => {
        if (sharesByGroup.get(groupId) === share) sharesByGroup.delete(groupId)
      }
    })
    sharesByGroup.set(groupId, share)
    return share
  }

  return Shares.of({ settings, open })
})

export const layer: Layer.Layer<Shares, never, Metadata | Topics | Groups | Meters> = Layer.scoped(Shares, make)
