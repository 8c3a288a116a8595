/**
 * Transactions on this node, as the handlers use them. A transactional id has a slot as a consumer group of its name would, and its
 * coordinator is in the shard group of that slot. docs/architecture/transactions.md has the whole way.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { type Activations, register } from "@effectmq/cluster/ShardGroups"
import { sharesPartitions, consumerShardGroupOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import { makeTenantMap } from "@effectmq/metadata/views/TenantMap"
import { Meters } from "@effectmq/metrics/Meters"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import * as NodeRpcPeers from "@effectmq/network/nodes/rpc/NodeRpcPeers"
import type { Live } from "@effectmq/schemas/config/Live"
import {
  type EnlistCall,
  type Enlisted,
  type SettleCall,
  TransactionRpcs,
  transactionChannel
} from "@effectmq/schemas/rpc/TransactionRpcs"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { ErrorCode } from "../codec/ErrorCode.js"
import { isStorable } from "../groups/core/GroupRecords.js"
import { Groups } from "../groups/Groups.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import { defaultTransactionOptions, type TransactionOptions } from "../options/TransactionOptions.js"
import { Topics } from "../topics/Topics.js"
import { shardGroupCalls } from "@effectmq/cluster/ShardGroupCalls"
import type { Command } from "./core/decide.js"
import { TransactionFence } from "./core/TransactionFence.js"
import { deliverOutcome } from "./deliverOutcome.js"
import { type Participants, settleParticipants } from "./settleParticipants.js"
import type { Reply } from "./TransactionCoordinator.js"
import { activateTransactions, type TransactionGroup } from "./TransactionGroup.js"

export interface TransactionsService {
  options(): TransactionOptions
  /** The shard group that has the slot of a transactional id or consumer group, if it is active here. */
  hostOf(tenant: string, name: string): TransactionGroup | undefined
  hosts(): ReadonlyArray<TransactionGroup>
  /** To the coordinator of the id, if that is here. */
  submit(tenant: string, transactionalId: string, command: Command, connectionId?: number): Effect.Effect<Reply>
  /** To the coordinator, wherever it is. Whoever then writes asks `fence` first, in the same turn. */
  enlist(call: EnlistCall): Effect.Effect<Enlisted>
  fence(tenant: string): TransactionFence
  /** For callers that are no Effects. */
  run(effect: Effect.Effect<void>): void
}

export class Transactions extends Context.Service<Transactions, TransactionsService>()("@effectmq/kafka/Transactions") {}

const unavailable: Enlisted = { errorCode: ErrorCode.coordinatorNotAvailable, serial: 0 }
/** Longer than a write waits for its replicas. */
const callTimeoutMs = 25_000

const make = (live: Live<KafkaOptions>) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const topics = yield* Topics
    const groups = yield* Groups
    const run = yield* FiberSet.makeRuntime<never>()
    const options = () => live.current.transactions ?? defaultTransactionOptions
    const fencesByTenant = yield* makeTenantMap<TransactionFence>(metadata)
    const participantsByTenant = yield* makeTenantMap<Participants>(metadata)
    let local: Activations<TransactionGroup> | undefined

    const hostOf: TransactionsService["hostOf"] = (tenant, name) => {
      const image = metadata.image()
      return sharesPartitions(image) ? local?.get(consumerShardGroupOf(image, tenant, name)) : local?.all()[0]
    }

    const fence: TransactionsService["fence"] = (tenant) => {
      const known = fencesByTenant.get(tenant) ?? new TransactionFence()
      fencesByTenant.set(tenant, known)
      return known
    }

    const submit: TransactionsService["submit"] = (tenant, id, command, connectionId = -1) =>
      Effect.suspend(() => {
        // Bytes that are not UTF-8 grow when they are decoded, so an id that fitted its request may not fit its key.
        if (!isStorable(id)) return Effect.succeed("invalidRequest")
        const host = hostOf(tenant, id)
        if (host === undefined) return Effect.succeed("notCoordinator")
        return Effect.matchEffect(host.open(tenant), {
          onSuccess: ({ coordinator }) =>
            awaitCallback<Reply>((resume) =>
              coordinator.submit(id, command, connectionId, (reply) => resume(Effect.succeed(reply)))
            ),
          onFailure: (error) =>
            Effect.as(Effect.logError("the transactions of a tenant cannot be opened", error), "coordinatorNotAvailable" as const)
        })
      })

    const participantsOf = (tenant: string) =>
      Effect.gen(function* () {
        const here = participantsByTenant.get(tenant) ?? {
          metadata,
          topics: yield* topics.of(tenant),
          groups: yield* groups.of(tenant),
          fence: fence(tenant),
          hostOf: (groupId: string) => hostOf(tenant, groupId)
        }
        participantsByTenant.set(tenant, here)
        return here
      })

    const handlers = {
      Enlist: ({ adds, participants, producerEpoch, producerId, tenant, transactionalId }: EnlistCall) =>
        Effect.map(
          submit(tenant, transactionalId, {
            kind: adds ? "add" : "verify",
            producer: { producerId, producerEpoch },
            participants
          }),
          (reply): Enlisted =>
            typeof reply === "string"
              ? { errorCode: ErrorCode[reply], serial: 0 }
              : { errorCode: ErrorCode.none, serial: reply.serial }
        ),
      Settle: (call: SettleCall) =>
        Effect.matchEffect(participantsOf(call.tenant), {
          onSuccess: (here) => settleParticipants(here, call),
          onFailure: ({ message }) => Effect.succeed(call.targets.map(() => message))
        })
    }
    const at = yield* shardGroupCalls({
      local: handlers,
      serve: Effect.flatMap(Layer.build(TransactionRpcs.toLayer(handlers)), (context) =>
        Effect.provide(NodeRpc.serve(TransactionRpcs, transactionChannel), context)
      ),
      peers: NodeRpcPeers.peers(TransactionRpcs, transactionChannel, { callTimeoutMs })
    })

    local = yield* register(
      (group) =>
        activateTransactions(group, {
          engine: live.current.engine,
          metadata,
          options,
          newProducerId: (tenant) => Effect.flatMap(topics.of(tenant), ({ newProducerId }) => newProducerId),
          deliver: (...outcome) => deliverOutcome({ metadata, at }, ...outcome)
        }),
      live.current.nodeId
    )
    const hosts = () => local?.all() ?? []

    const meters = yield* Meters
    meters.gauge("effectmq_kafka_transactions_open", "Transactions that this node coordinates and that have not ended", () =>
      hosts()
        .flatMap(({ openByTenant }) => [...openByTenant.values()])
        .reduce((sum, { coordinator }) => sum + coordinator.openCount, 0)
    )

    const enlist: TransactionsService["enlist"] = (call) =>
      Effect.suspend(() => {
        const calls = at(consumerShardGroupOf(metadata.image(), call.tenant, call.transactionalId))
        return calls === undefined ? Effect.succeed(unavailable) : Effect.orElseSucceed(calls.Enlist(call), () => unavailable)
      })

    return Transactions.of({ options, hostOf, hosts, submit, enlist, fence, run })
  })

export const layer = (
  options: Live<KafkaOptions>
): Layer.Layer<Transactions, never, Metadata | ShardEngines | Topics | Groups | Meters> =>
  Layer.effect(Transactions, make(options))
