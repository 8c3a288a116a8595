/**
 * Stores the `AuditTrail` in the internal topic `__effectmq_audit`, which is placed and replicated as any other. Each node sends its entries to the
 * owner of a chain's partition, so the cluster has one order and one newest hash for each chain.
 *
 * Provide it before the shard groups start.
 */
import { shardGroupCalls } from "@effectmq/cluster/ShardGroupCalls"
import { ofPartition, register } from "@effectmq/cluster/ShardGroups"
import { Controller, randomId, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { auditChains } from "@effectmq/schemas/admin/Audit"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { auditTopic } from "@effectmq/schemas/ReservedTopics"
import { AuditRpcs, auditChannel } from "@effectmq/schemas/rpc/AuditRpcs"
import { PartitionRefused } from "@effectmq/schemas/rpc/PartitionRpcs"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { AuditReader, type AuditReaderService } from "./AuditResource.js"
import { type AuditAppend, AuditPartition, readRecords } from "./AuditPartition.js"

export interface AuditTopicOptions {
  readonly retentionMs: number
  /** Of each chain. */
  readonly retentionBytes: number
}

type Failure = { readonly message: string }

const refused = (message: string) => new PartitionRefused({ reason: "elsewhere", message })

const served = (options: AuditTopicOptions) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const segmentBytes = Math.min(64 * 2 ** 20, Math.ceil(options.retentionBytes / 8))
    const shardOptions: ShardOptions = { durability: "fsync", cleanup: "delete", segmentBytes, ...options }
    const groups = yield* register(() =>
      Effect.map(ShardEngines, (engines) => ({ engines, partitions: auditChains.map(() => new AuditPartition()) }))
    )
    const using = <A>(partition: number, use: (shard: Shard, chain: AuditPartition) => Effect.Effect<A, Failure>) =>
      Effect.gen(function* () {
        const topic = topicOf(metadata.image(), defaultTenant, auditTopic)
        const group = topic && ofPartition(groups, metadata.image(), topic, partition)
        const chain = group?.partitions[partition]
        if (topic === undefined || group === undefined || chain === undefined) return yield* refused("its owner is not ready")
        const engine = yield* group.engines.engine(topic.engine)
        return yield* use(yield* engine.open({ tenant: defaultTenant, topic: auditTopic, partition }, shardOptions), chain)
      }).pipe(Effect.mapError(({ message }) => refused(message)))
    return {
      Append: (call: AuditAppend & { readonly partition: number }) =>
        using(call.partition, (shard, chain) => chain.append(shard, call)),
      Read: (call: { readonly partition: number; readonly fromOffset: number; readonly sinceMs?: number | undefined }) =>
        using(call.partition, (shard) => readRecords(shard, call.fromOffset, call.sinceMs))
    }
  })

type Served = Effect.Success<ReturnType<typeof served>>

interface Calls {
  "audit1.Append"(call: Parameters<Served["Append"]>[0]): Effect.Effect<void, Failure>
  "audit1.Read"(call: Parameters<Served["Read"]>[0]): ReturnType<AuditReaderService["read"]>
}

const make = (options: AuditTopicOptions) =>
  Effect.gen(function* () {
    const [metadata, controller, trail] = [yield* Metadata, yield* Controller, yield* AuditTrail]
    if (trail === undefined) return yield* Effect.die(new Error("AuditTopic.layer needs AuditRecorder.layer below it"))
    const own = yield* served(options)
    const local = { "audit1.Append": own.Append, "audit1.Read": own.Read }
    const handlers = AuditRpcs.toLayer(local)
    const callsAt = yield* shardGroupCalls({
      local,
      serve: Effect.flatMap(Layer.build(handlers), (context) => Effect.provide(NodeRpc.serve(AuditRpcs, auditChannel), context)),
      peers: NodeRpcPeers.peers(AuditRpcs, auditChannel, { callTimeoutMs: 10_000 })
    })

    const created = Effect.gen(function* () {
      if (topicOf(metadata.image(), defaultTenant, auditTopic) !== undefined) return
      const topic = { tenant: defaultTenant, name: auditTopic, partitions: auditChains.length }
      yield* Effect.catchTag(
        controller.submit({ _tag: "CreateTopic", ...(yield* stamp), ...topic }),
        "TopicExists",
        () => Effect.void
      )
    })

    const ownerOfChain = (partition: number): Effect.Effect<Calls, Failure> =>
      Effect.gen(function* () {
        yield* created
        const image = metadata.image()
        const topic = topicOf(image, defaultTenant, auditTopic)
        return callsAt(topic && ownerOf(image, topic, partition)) ?? (yield* refused("it has no owner now"))
      })

    const writer = randomId().slice(0, 16)
    for (const [partition, chain] of auditChains.entries()) {
      yield* Effect.forkScoped(
        trail.drain(chain, (firstSequence, entries) =>
          Effect.flatMap(ownerOfChain(partition), (owner) =>
            owner["audit1.Append"]({ partition, writer, firstSequence, entries })
          )
        )
      )
    }
    yield* Effect.addFinalizer(() =>
      Effect.andThen(Effect.sync(trail.summarise), Effect.forEach(auditChains, trail.stored, { concurrency: "unbounded" }))
    )
    return AuditReader.of({
      read: (chain, from) => {
        const partition = auditChains.indexOf(chain)
        return Effect.flatMap(ownerOfChain(partition), (owner) => owner["audit1.Read"]({ partition, ...from }))
      }
    })
  })

export const layer = (options: AuditTopicOptions): Layer.Layer<AuditReader, never, Metadata | Controller | ShardEngines> =>
  Layer.effect(AuditReader, make(options))
