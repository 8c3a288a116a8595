/**
 * The receiving side of an outcome: appends markers to this node's partitions, and commits or drops the pending offsets of its groups.
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import type { SettleCall } from "@effectmq/schemas/rpc/TransactionRpcs"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type { TenantTopics } from "../topics/TenantTopics.js"
import type { Written } from "../groups/CoordinatorLog.js"
import type { Coordinators } from "../groups/Coordinators.js"
import { isOfDeletedTopic } from "../groups/offsets/isOfDeletedTopic.js"
import type { TransactionFence } from "./core/TransactionFence.js"
import type { PendingOffset } from "./core/TransactionRecords.js"
import { locate } from "./deliverOutcome.js"
import type { TransactionGroup } from "./TransactionGroup.js"

/** What this node has of the call's tenant. */
export interface Participants {
  readonly metadata: MetadataService
  readonly topics: TenantTopics
  readonly groups: Coordinators
  readonly fence: TransactionFence
  /** The shard group of a consumer group, if it is active here. */
  hostOf(groupId: string): TransactionGroup | undefined
}

type Settling = Effect.Effect<string | null, StorageError | OffsetOutOfRange>

const elsewhere = "it has another leader"
/** A coordinator that closes answers no more. */
const answerMsMax = 20_000

const written = (write: (done: Written) => void): Settling =>
  awaitCallback((resume) => write((error) => resume(Effect.succeed(error?.message ?? null))))

const settlePartition = (
  here: Participants,
  call: SettleCall,
  name: string,
  index: number,
  isLeader: () => boolean
): Settling => {
  const { fence, topics } = here
  const topic = topics.get(name)
  if (topic === undefined || !topics.leads(topic, index)) return Effect.succeed(elsewhere)
  const opened = topics.opened(name, index)
  return Effect.flatMap(opened === undefined ? topics.open(topic, index) : Effect.succeed(opened), (partition) =>
    awaitCallback((resume) => {
      if (partition.isClosed || !isLeader()) resume(Effect.succeed(elsewhere))
      else if (!fence.admitsMarker(call.producerId, call.serial)) resume(Effect.succeed(null))
      // The transactions of a mirrored topic are ended by the source's markers, or by its promotion.
      else if (topics.readOnlyReason(partition.topic) !== undefined) resume(Effect.succeed(null))
      else partition.appendMarker(call, (error) => resume(Effect.succeed(error?.message ?? null)))
    })
  )
}

const settleGroup = (here: Participants, call: SettleCall, groupId: string, isLeader: () => boolean): Settling => {
  const { fence, groups, hostOf, metadata } = here
  const { isCommit, producerId, serial, tenant } = call
  const host = hostOf(groupId)
  if (host === undefined) return Effect.succeed(elsewhere)
  const isOfPresentTopic = ({ committed, topic }: PendingOffset) => !isOfDeletedTopic(metadata.image(), tenant, topic, committed)
  const commit = (offsets: ReadonlyArray<PendingOffset>, done: Written) =>
    // The id may have become a share group's meanwhile, which would take the offsets' metadata for its state.
    groups.group(groupId)?.modern?.type === "share"
      ? done(undefined)
      : groups.storeOffsets(groupId, offsets.filter(isOfPresentTopic), done)
  return Effect.flatMap(host.open(tenant), ({ pending }) => {
    if (hostOf(groupId) !== host || !isLeader() || !groups.has(groupId)) return Effect.succeed(elsewhere)
    // Pending offsets know their serial. The fence is told for those that are still on their way here.
    fence.admitsMarker(producerId, serial)
    return written((done) => pending.settle(groupId, producerId, serial, isCommit ? commit : undefined, done)).pipe(
      Effect.timeoutOrElse({ duration: answerMsMax, orElse: () => Effect.succeed("the group does not answer") })
    )
  })
}

export const settleParticipants = (here: Participants, call: SettleCall): Effect.Effect<ReadonlyArray<string | null>> =>
  Effect.forEach(
    call.targets,
    ({ epoch, participant }) => {
      const isLeader = () => locate(here.metadata.image(), call.tenant, participant)?.epoch === epoch
      const settling =
        "groupId" in participant
          ? settleGroup(here, call, participant.groupId, isLeader)
          : settlePartition(here, call, participant.topic, participant.partition, isLeader)
      return Effect.catch(settling, ({ message }) => Effect.succeed(message))
    },
    { concurrency: "unbounded" }
  )
