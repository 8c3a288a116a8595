/**
 * Brings a prepared outcome to every participant of its transaction, wherever that is by then, and ends only when all have stored it.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { leaderEpochOf, ownerOf, consumerShardGroupOf } from "@effectmq/metadata/core/placement/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { NodeCallFailed } from "@effectmq/network/nodes/rpc/NodeCallFailed"
import type { Participant, SettleCall } from "@effectmq/schemas/rpc/TransactionRpcs"
import * as Effect from "effect/Effect"
import type { Producer, Transaction } from "./core/Transaction.js"

export interface DeliveryPorts {
  readonly metadata: MetadataService
  at(
    shardGroupId: number | undefined
  ): { Settle(call: SettleCall): Effect.Effect<ReadonlyArray<string | null>, NodeCallFailed> } | undefined
}

interface Location {
  readonly shardGroupId: number | undefined
  readonly epoch: number
}

/** undefined for a partition that the image does not have. */
export const locate = (image: Image, tenant: string, participant: Participant): Location | undefined => {
  if ("groupId" in participant) {
    const shardGroupId = consumerShardGroupOf(image, tenant, participant.groupId)
    return { shardGroupId, epoch: groupOf(image, shardGroupId)?.epoch ?? 0 }
  }
  const { partition } = participant
  const topic = topicOf(image, tenant, participant.topic)
  if (topic === undefined || partition >= topic.partitions) return undefined
  return { shardGroupId: ownerOf(image, topic, partition), epoch: leaderEpochOf(image, topic, partition) }
}

interface Failure {
  readonly participant: Participant
  readonly reason: string
}

type Outcome = Omit<SettleCall, "targets">

const pauseMsMin = 10
const pauseMsMax = 500
/** After about five seconds, and then once a minute. */
const isLogged = (round: number): boolean => round % 120 === 15

/** One round; those that it did not reach. */
const send = (
  { at, metadata }: DeliveryPorts,
  outcome: Outcome,
  participants: ReadonlyArray<Participant>,
  from: ActiveGroup
): Effect.Effect<ReadonlyArray<Failure>> =>
  Effect.gen(function* () {
    const failAll = (reason: string) => participants.map((participant) => ({ participant, reason }))
    const { tenant } = outcome
    // A partition counts as deleted only by metadata that are newer than the transaction.
    if (participants.some((one) => locate(metadata.image(), tenant, one) === undefined)) {
      const synced = yield* Effect.result(metadata.sync)
      if (synced._tag === "Failure") return failAll(synced.failure.message)
    }
    const image = metadata.image()
    // Leaders trust a call that names their epoch, so no former coordinator may make one.
    if ((groupOf(image, from.groupId)?.epoch ?? 0) > from.epoch) return failAll("the coordinator is moving")
    const targetsByGroup = new Map<number | undefined, Array<SettleCall["targets"][number]>>()
    for (const participant of participants) {
      const location = locate(image, tenant, participant)
      if (location === undefined) continue
      const targets = targetsByGroup.get(location.shardGroupId) ?? []
      targetsByGroup.set(location.shardGroupId, targets)
      targets.push({ participant, epoch: location.epoch })
    }
    const failures = yield* Effect.forEach(
      targetsByGroup,
      ([shardGroupId, targets]) => {
        const failed = (reasonAt: (index: number) => string | null): ReadonlyArray<Failure> =>
          targets.flatMap(({ participant }, index) => {
            const reason = reasonAt(index)
            return reason === null ? [] : [{ participant, reason }]
          })
        const calls = at(shardGroupId)
        if (calls === undefined) return Effect.succeed(failed(() => "its shard group has no owner"))
        return Effect.match(calls.Settle({ ...outcome, targets }), {
          onSuccess: (reasons) => failed((index) => reasons[index]),
          onFailure: ({ message }) => failed(() => message)
        })
      },
      { concurrency: "unbounded" }
    )
    return failures.flat()
  })

export const deliverOutcome = Effect.fnUntraced(function* (
  ports: DeliveryPorts,
  tenant: string,
  transactionalId: string,
  { marker, participants, phase, serial }: Transaction,
  from: ActiveGroup
) {
  const outcome = { ...(marker as Producer), tenant, serial, isCommit: phase === "PrepareCommit", coordinatorEpoch: from.epoch }
  let left = [...participants.values()]
  for (let round = 0; ; round++) {
    const failures = yield* send(ports, outcome, left, from)
    const [first] = failures
    if (first === undefined) return
    if (isLogged(round)) {
      const fields = { tenant, transactionalId, count: failures.length, ...first.participant, reason: first.reason }
      yield* Effect.annotateLogs(Effect.logWarning("a transaction cannot end yet; retrying"), fields)
    }
    left = failures.map(({ participant }) => participant)
    yield* Effect.sleep(backoffMs({ firstMs: pauseMsMin, maxMs: pauseMsMax }, round))
  }
})
