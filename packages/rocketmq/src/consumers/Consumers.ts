/**
 * Consuming stored topics through any node, for a protocol whose clients do not look for owners: long polls, group members, committed offsets,
 * leases on single records, and records that are held back. Each call goes to the shard group that has its partition or its slot.
 *
 * Consumer groups and held records share the slots of Kafka's groups, and so are placed, replicated and moved as those are.
 */
import { shardGroupCalls } from "@effectmq/cluster/ShardGroupCalls"
import { type ActiveGroup, register } from "@effectmq/cluster/ShardGroups"
import { generalGroupsOf, groupOf } from "@effectmq/metadata/core/placement/Groups"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { consumerShardGroupOf, ownerOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { makeTenantRetirement } from "@effectmq/metadata/views/TenantRetirement"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import { cursorsTopic, heldTopic } from "@effectmq/schemas/ReservedTopics"
import {
  type AnswerOf,
  type CallOf,
  type ConsumerCall,
  type ConsumerRefused,
  ConsumerRpcs,
  consumerChannel,
  refused,
  unavailable
} from "@effectmq/schemas/rpc/ConsumerRpcs"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import { fetchLimits, fetchWaitMsMax, topicPartitions } from "@effectmq/topics/TopicPartitions"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { admitCall, type SlotCall } from "./admitCall.js"
import { LeaseHandover } from "./LeaseHandover.js"
import { pacedRead, takeForTurn } from "./pacedRead.js"
import type { Calls, ConsumerPorts, ConsumerRules } from "./ConsumerPorts.js"
import { Coordinator, type GroupCall } from "./Coordinator.js"
import { Cursors } from "./Cursors.js"
import { HeldRecords } from "@effectmq/messaging/delayed/HeldRecords"
import type { PartitionWriters } from "@effectmq/topics/PartitionWriters"
import { asConsumerCalls, partitionReads, refusalOf } from "./partitionReads.js"
import { inTurns, type InTurn } from "@effectmq/runtime/scheduler/FairQueue"

/** One tenant in one shard group. */
export interface ConsumerHome {
  readonly tenant: string
  readonly coordinator: Coordinator
  readonly held: HeldRecords
}

export interface Consumers extends Calls<Exclude<ConsumerCall, "Unresolved">> {
  /** Of all shard groups that answer. */
  unresolved(tenant: string, producers: ReadonlyArray<string>): Effect.Effect<AnswerOf<"Unresolved">>
  /** Changes when the partition gets another owner. */
  epochOf(place: Omit<CallOf<"OffsetAt">, "timeMs">): string
  /** Those of this node. */
  homes(): ReadonlyArray<ConsumerHome>
}

/** The longest `waitMs`. */
export const pollMsMax = fetchWaitMsMax

/** About the most that one read returns. */
const readBytes = 1024 * 1024

/** From one shard group of another node at once. */
const remoteReadsMax = ({ of }: Budget): number => Math.max(2, Math.min(16, of.remoteReads.countOf(readBytes)))
/** For the `SharedReader`s of this node, from one shard group at once. */
const sharedReadsMax = ({ of }: Budget): number => Math.max(2, of.sharedReads.countOf(readBytes))
const repeats = Schedule.max([Schedule.spaced(100), Schedule.recurs(25)])

type NodeParts = Omit<ConsumerPorts, "ownership" | "run">

const activate = (parts: NodeParts, { handover, ownership }: ActiveGroup) =>
  Effect.gen(function* () {
    const engines = yield* ShardEngines
    const ports: ConsumerPorts = { ...parts, ownership, run: yield* FiberSet.makeRuntime<never>() }
    const engine = engines.engine(engines.all.some(({ name }) => name === "file") ? "file" : "memory")
    const homesByTenant = new Map<string, ConsumerHome>()
    const leases = yield* LeaseHandover.make(handover)
    const opening = inTurns(1)
    const retirement = yield* makeTenantRetirement({
      metadata: parts.metadata,
      opening,
      forget: (tenant) => homesByTenant.delete(tenant),
      // The held records go last, because their shard makes the next activation open the tenant.
      remove: (tenant) =>
        Effect.gen(function* () {
          for (const topic of [cursorsTopic, heldTopic]) yield* (yield* engine).remove({ tenant, topic, partition: 0 })
        })
    })

    const openAnew = (tenant: string) =>
      Effect.gen(function* () {
        retirement.used(tenant)
        const known = homesByTenant.get(tenant)
        if (known !== undefined) return known
        const shardOf = (topic: string) =>
          Effect.flatMap(engine, (one) => one.open({ tenant, topic, partition: 0 }, { durability: "fsync", cleanup: "compact" }))
        const cursors = yield* Cursors.open(yield* shardOf(cursorsTopic), () => ports.rules.offsetsMax())
        const coordinator = new Coordinator(tenant, cursors, ports)
        const held = yield* retirement.scoped(tenant, HeldRecords.open(tenant, yield* shardOf(heldTopic), ports))
        yield* retirement.scoped(
          tenant,
          Effect.addFinalizer(() => Effect.sync(() => cursors.close()))
        )
        yield* leases.restore(tenant, coordinator)
        const home = { tenant, coordinator, held }
        homesByTenant.set(tenant, home)
        return home
      }).pipe(Effect.mapError(unavailable), opening, Effect.uninterruptible)

    const maintain = Effect.sync(() => {
      for (const { coordinator } of homesByTenant.values()) coordinator.maintain()
    })
    /** Held records fall due also when no client comes. */
    const openStored = Effect.gen(function* () {
      for (const { tenant, topic } of yield* (yield* engine).list) if (topic === heldTopic) yield* openAnew(tenant)
    }).pipe(
      Effect.tapError((error) => Effect.logError("stored consumer groups cannot be opened; trying again", error)),
      Effect.retry(Schedule.spaced(5000))
    )
    const sweep = Effect.suspend(() => Effect.forEach([...homesByTenant.values()], ({ coordinator }) => coordinator.sweep))
    const left = yield* Deferred.make<never, ConsumerRefused>()
    yield* Effect.addFinalizer(() => Effect.andThen(maintain, Deferred.fail(left, refused("elsewhere", "the group has moved"))))
    yield* Effect.addFinalizer(() => leases.save(Array.from(homesByTenant.values(), ({ coordinator }) => coordinator)))
    yield* Effect.forkScoped(maintain.pipe(repeatEvery(1000)))
    yield* Effect.forkScoped(Effect.andThen(openStored, sweep.pipe(repeatEvery(10_000))))
    const open = (tenant: string) => {
      retirement.used(tenant)
      const home = homesByTenant.get(tenant)
      return home === undefined ? openAnew(tenant) : Effect.succeed(home)
    }
    return { homesByTenant, open, left, ownership }
  })

/** The calls of `ConsumerRpcs`. */
type RpcCall = Exclude<ConsumerCall, "Read" | "OffsetAt">

/** The calls that this node answers. */
const serve = (parts: NodeParts) =>
  Effect.gen(function* () {
    const { metadata } = parts
    const local = yield* register((group) => activate(parts, group))
    const hostOf = (shardGroupId: number | undefined) => {
      const host = sharesPartitions(metadata.image()) ? local.get(shardGroupId) : local.all()[0]
      return host === undefined ? Effect.fail(refused("elsewhere", "the shard group is not available")) : Effect.succeed(host)
    }
    const slotHostOf = (tenant: string, name: string) =>
      Effect.suspend(() => hostOf(consumerShardGroupOf(metadata.image(), tenant, name)))
    const inSlot = <A>(
      tag: SlotCall,
      tenant: string,
      name: string,
      use: (home: ConsumerHome) => Effect.Effect<A, ConsumerRefused>
    ) =>
      Effect.flatMap(slotHostOf(tenant, name), (host) =>
        Effect.flatMap(Effect.andThen(admitCall(host.ownership, tag), host.open(tenant)), use)
      )
    const ofGroup =
      <Tag extends GroupCall>(tag: Tag) =>
      (call: CallOf<Tag> & CallOf<"Describe">) =>
        inSlot(tag, call.tenant, call.group, ({ coordinator }) => (coordinator as Calls<GroupCall>)[tag](call))
    const calls: Calls<RpcCall> = {
      Report: ofGroup("Report"),
      Commit: ofGroup("Commit"),
      Position: ofGroup("Position"),
      Lock: ofGroup("Lock"),
      Settle: ofGroup("Settle"),
      Describe: ofGroup("Describe"),
      Reset: ofGroup("Reset"),
      Receive: (call) =>
        Effect.flatMap(slotHostOf(call.tenant, call.group), ({ left }) =>
          Effect.raceFirst(ofGroup("Receive")(call), Deferred.await(left))
        ),
      Hold: (call) => inSlot("Hold", call.tenant, call.id, ({ held }) => held.hold(call)),
      Resolve: (call) => inSlot("Resolve", call.tenant, call.id, ({ held }) => held.resolve(call)),
      Unresolved: ({ producers, shardGroupId, tenant }) =>
        Effect.map(
          Effect.suspend(() => hostOf(shardGroupId)),
          (host) => host.homesByTenant.get(tenant)?.held.unresolved(new Set(producers)) ?? []
        )
    }
    return { calls, homes: () => local.all().flatMap(({ homesByTenant }) => [...homesByTenant.values()]) }
  })

export const makeConsumers = (rules: ConsumerRules, writers: PartitionWriters) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const budget = yield* MemoryBudget
    const partitions = yield* topicPartitions
    const localReads = yield* partitionReads
    let callsAt: (shardGroupId: number | undefined) => unknown = () => undefined
    const readsAt = (shardGroupId: number | undefined) => {
      if (callsAt(shardGroupId) === calls) return localReads
      const reads = partitions.readsAt(shardGroupId)
      return reads && asConsumerCalls(reads)
    }
    const once = <Tag extends ConsumerCall>(
      tag: Tag,
      shardGroupId: number | undefined,
      call: CallOf<Tag>
    ): Effect.Effect<AnswerOf<Tag>, ConsumerRefused> => {
      const owner = tag === "Read" || tag === "OffsetAt" ? readsAt(shardGroupId) : callsAt(shardGroupId)
      if (owner === undefined) return Effect.fail(refused("elsewhere", "no node serves the shard group"))
      return Effect.mapError((owner as Calls)[tag](call), refusalOf)
    }
    const routed =
      <Tag extends ConsumerCall>(tag: Tag, shardGroupOf: (call: CallOf<Tag>) => number | undefined) =>
      (call: CallOf<Tag>): Effect.Effect<AnswerOf<Tag>, ConsumerRefused> => {
        const attempt = Effect.suspend(() => once(tag, shardGroupOf(call), call))
        const isWorthRepeat = ({ reason }: ConsumerRefused) => reason === "elsewhere"
        return Effect.catchIf(attempt, isWorthRepeat, () => Effect.retry(attempt, { while: isWorthRepeat, schedule: repeats }))
      }
    const byPartition = ({ partition, tenant, topic: name }: Omit<CallOf<"OffsetAt">, "timeMs">) => {
      const topic = topicOf(metadata.image(), tenant, name)
      return topic && ownerOf(metadata.image(), topic, partition)
    }
    const byGroup = ({ group, tenant }: CallOf<"Describe">) => consumerShardGroupOf(metadata.image(), tenant, group)
    const byId = ({ id, tenant }: { readonly id: string; readonly tenant: string }) => byGroup({ tenant, group: id })

    const read = routed("Read", byPartition)
    const turnsByShardGroup = new Map<number | undefined, InTurn>()
    /** Another node's answers wait in its memory until they are sent, so few reads are under way. One that waits should ask for no bytes. */
    const Read = (call: CallOf<"Read">): Effect.Effect<AnswerOf<"Read">, ConsumerRefused> =>
      Effect.suspend(() => {
        const shardGroupId = byPartition(call)
        if (call.bytesMax === 0 || callsAt(shardGroupId) === calls) return read(call)
        const turns = turnsByShardGroup.get(shardGroupId) ?? inTurns(remoteReadsMax(budget))
        turnsByShardGroup.set(shardGroupId, turns)
        return turns(read(call))
      })
    const sharedTurnsByShardGroup = new Map<number | undefined, InTurn>()
    /** Any number of groups may read at once. The intake is checked in a read's turn, so that the reads before it have been counted. */
    const sharedRead: typeof Read = (call) =>
      Effect.suspend(() => {
        if (call.bytesMax === 0) return Read(call)
        const shardGroupId = byPartition(call)
        const turns = sharedTurnsByShardGroup.get(shardGroupId) ?? inTurns(sharedReadsMax(budget))
        sharedTurnsByShardGroup.set(shardGroupId, turns)
        // Reads from memory finish at once, so hundreds of them and their collections would otherwise share one turn of the event loop.
        const turnWithRoom = Effect.suspend(() =>
          takeForTurn(budget.of.sharedReads, readBytes) ? Effect.void : nextTurnOf("rocketmq.shared-read")
        )
        return turns(Effect.andThen(turnWithRoom, pacedRead(budget.intake, Read(call))))
      })
    const { calls, homes } = yield* serve({ budget, rules, metadata, writers, Read: sharedRead })
    callsAt = yield* shardGroupCalls({
      local: calls,
      serve: Effect.flatMap(Layer.build(ConsumerRpcs.toLayer(calls)), (context) =>
        Effect.provide(NodeRpc.serve(ConsumerRpcs, consumerChannel, fetchLimits), context)
      ),
      peers: NodeRpcPeers.peers(ConsumerRpcs, consumerChannel, fetchLimits)
    })

    const consumers: Consumers = {
      Read,
      OffsetAt: routed("OffsetAt", byPartition),
      Report: routed("Report", byGroup),
      Commit: routed("Commit", byGroup),
      Position: routed("Position", byGroup),
      Lock: routed("Lock", byGroup),
      Receive: routed("Receive", byGroup),
      Settle: routed("Settle", byGroup),
      Describe: routed("Describe", byGroup),
      Reset: routed("Reset", byGroup),
      Hold: routed("Hold", byId),
      Resolve: routed("Resolve", byId),
      unresolved: (tenant, producers) => {
        const image = metadata.image()
        const ids = sharesPartitions(image) ? generalGroupsOf(image).map(({ groupId }) => groupId) : [0]
        const asked = ids.map((shardGroupId) =>
          Effect.timeout(once("Unresolved", shardGroupId, { tenant, shardGroupId, producers }), 3000)
        )
        return Effect.map(Effect.partition(asked, Effect.sandbox, { concurrency: "unbounded" }), ([found]) => found.flat())
      },
      epochOf: (place) => {
        const shardGroupId = byPartition(place)
        return `${shardGroupId} ${shardGroupId === undefined ? "" : groupOf(metadata.image(), shardGroupId)?.epoch}`
      },
      homes
    }
    return consumers
  })
