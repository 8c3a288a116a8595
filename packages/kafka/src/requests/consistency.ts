/**
 * Every API declares in `Apis.ts` whether it reads the state of a shard group, and how consistent its answer then is. This file enforces
 * those declarations. A group or partition whose ownership is not confirmed is answered as if another node had it, so that the client looks
 * for its coordinator or leader again.
 */
import { type Confirmed, type Consistency, needsProof, type Ownership } from "@effectmq/cluster/ownership/Ownership"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import type { Answer, Api, Call } from "./Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { PendingAnswer } from "./PendingAnswer.js"
import type { Partition } from "../topics/Partition.js"

export interface DeclaredApi<R> extends Api<R> {
  /** Absent if the API reads no state of a shard group. */
  readonly reads: { readonly of: "coordinator" | "partition" | "transaction"; readonly consistency: Consistency } | undefined
}

/** A call whose API has declared what it needs before it reads a partition. */
interface PartitionCall extends Call {
  /** The outcome of each proof, so that a request for many partitions of one group waits only once. */
  readonly proofs?: { readonly consistency: Consistency; readonly local: Outcomes; readonly shared: Outcomes }
}

type Outcomes = Map<Ownership, boolean>

const extended = <A extends object>(call: Call, fields: A): Call & A =>
  Object.create(call, Object.getOwnPropertyDescriptors(fields))

const asEffect = <A>(answer: Answer<A>): Effect.Effect<A | undefined> =>
  answer instanceof PendingAnswer ? answer.effect : Effect.isEffect(answer) ? answer : Effect.succeed(answer)

const isProven = (call: Call, prove: (done: Confirmed) => void): Effect.Effect<boolean> =>
  awaitCallback((resume) =>
    prove((error) => {
      if (error !== undefined)
        call.log("info", "refused a Kafka request, because another node may have taken over", { error: error.message })
      resume(Effect.succeed(error === undefined))
    })
  )

/** The API reads only the metadata, or nothing. */
export const withoutGroupState = <R>(api: Api<R>): DeclaredApi<R> => ({ ...api, reads: undefined })

/** The API asks `client.coordinates` before it reads a consumer group or a transactional id. */
export const atCoordinator = <R>(consistency: Consistency, api: Api<R>): DeclaredApi<R> => ({
  ...api,
  reads: { of: "coordinator", consistency },
  make: Effect.map(api.make, (handler) => (request, call) => {
    const { client } = call
    const owned = client.groups.ownerships()
    if (!owned.some((ownership) => needsProof(ownership, consistency))) return handler(request, call)
    const proofs = Effect.filter(owned, (ownership) => isProven(call, (done) => ownership.confirm(done)), {
      concurrency: "unbounded"
    })
    return Effect.flatMap(proofs, (proven) => {
      const coordinates = (groupId: string) => proven.includes(client.groups.ownershipOf(groupId) as Ownership)
      return asEffect(handler(request, extended(call, { client: { ...client, coordinates } })))
    })
  })
})

/**
 * The API calls `admitRead` before it reads a partition. Produce and Fetch do not, because they are the hot path: they call
 * `Partition.confirmLeader` for the few answers that make a client skip records or give up.
 */
export const atPartition = <R>(consistency: Consistency, api: Api<R>): DeclaredApi<R> => ({
  ...api,
  reads: { of: "partition", consistency },
  make:
    consistency === "written" || consistency === "outdated"
      ? api.make
      : Effect.map(
          api.make,
          (handler) => (request, call) =>
            handler(request, extended(call, { proofs: { consistency, local: new Map(), shared: new Map() } }))
        )
})

/** The API submits a command to `TransactionCoordinator`, which answers after a write or a proof of ownership. */
export const atTransactionCoordinator = <R>(api: Api<R>): DeclaredApi<R> => ({
  ...api,
  reads: { of: "transaction", consistency: "written" }
})

/** Returns the partition once it may be read with the consistency that the call's API has declared, and otherwise an error code. */
export const admitRead = (partition: Partition, call: PartitionCall): Effect.Effect<Partition | number> =>
  Effect.suspend((): Effect.Effect<Partition | number> => {
    const { isShared, ownership } = partition
    if (call.proofs === undefined || !needsProof(ownership, call.proofs.consistency)) return Effect.succeed(partition)
    const outcomes = isShared ? call.proofs.shared : call.proofs.local
    const verdict = () => (outcomes.get(ownership) === true && !partition.isClosed ? partition : ErrorCode.notLeaderOrFollower)
    if (outcomes.has(ownership)) return Effect.succeed(verdict())
    const prove = (done: Confirmed) => (isShared ? ownership.confirmByMetadata(done) : ownership.confirm(done))
    return Effect.map(isProven(call, prove), (outcome): Partition | number => {
      outcomes.set(ownership, outcome)
      return verdict()
    })
  })
