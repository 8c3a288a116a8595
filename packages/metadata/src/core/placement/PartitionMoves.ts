/**
 * Moves of single partitions between shard groups. The new group copies the partition, seals it for the last records, and finishes the move.
 *
 * Invariants
 * - `finish` is taken only from the current owner of the new group, for the seal under which it read the last records.
 * - A group removes a copy only while the metadata name it as left over.
 */
import { UnknownTopic } from "@effectmq/schemas/metadata/MetadataError"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import type { PartitionPlaced } from "@effectmq/schemas/metadata/MetadataEvent"
import type { PartitionCopy, Topic } from "@effectmq/schemas/metadata/Topic"
import { groupOf, isImplicit } from "./Groups.js"
import { type Image, topicWithId } from "../image/Image.js"
import { type DecideOne, defined, done, refuse } from "../deciders/Outcome.js"
import { isInternalTopic, isStream, moveOf } from "./Placement.js"
import { checkNodes, placeAsAssigned, replicasOnceAssigned } from "./TopicReplicas.js"
import { invalidBecause } from "../deciders/validate.js"

type Placed = typeof PartitionPlaced.Type

export const withPartition = (topic: Topic, { copies: own, epochOffset, owner, partition, replicas }: Placed): Topic => {
  const { copies: before = [], epochOffsets: offsets, owners = [], replicas: _, ...rest } = topic
  const copies = [...before.filter((copy) => copy.partition !== partition), ...own]
  const epochOffsets =
    epochOffset === 0 ? offsets : owners.map((_, at) => (at === partition ? epochOffset : (offsets?.[at] ?? 0)))
  return {
    ...rest,
    owners: owners.map((groupId, at) => (at === partition ? owner : groupId)),
    ...defined({ replicas, epochOffsets, copies: copies.length === 0 ? undefined : copies })
  }
}

const topicFor = (image: Image, { name, partition, tenant, topicId }: CommandOf<"MovePartition" | "AdvanceMove">) => {
  const topic = topicWithId(image, tenant, name, topicId)
  return topic !== undefined && partition >= 0 && partition < topic.partitions ? topic : undefined
}

/** The partition where it is, with this copy; every other copy is left over, but that of `without`. */
const placed = (
  image: Image,
  topic: Topic,
  partition: number,
  copy: PartitionCopy | undefined,
  without = copy?.groupId
): Placed => {
  const others = (topic.copies ?? []).filter(
    (one) => one.partition === partition && one.groupId !== without && groupOf(image, one.groupId) !== undefined
  )
  return {
    _tag: "PartitionPlaced",
    tenant: topic.tenant,
    name: topic.name,
    partition,
    owner: topic.owners?.[partition] ?? 0,
    epochOffset: topic.epochOffsets?.[partition] ?? 0,
    copies: [
      ...others.filter((one) => one.groupId !== copy?.groupId).map(({ groupId }) => ({ partition, groupId })),
      ...(copy ? [copy] : [])
    ],
    ...defined({ replicas: topic.replicas })
  }
}

export const movePartition: DecideOne<"MovePartition"> = (image, command, _passedMs, configured) => {
  const { name, partition, replicas, tenant } = command
  const topic = topicFor(image, command)
  if (topic === undefined) return refuse(new UnknownTopic({ tenant, name }))
  const own = groupOf(image, topic.owners?.[partition])
  const move = moveOf(topic, partition)
  if (replicas === undefined || String(replicas) === String(own?.target))
    return move === undefined ? done() : done(placed(image, topic, partition, undefined))
  const refused = (reason: string) => refuse(invalidBecause("assignment", String(replicas.slice(0, 10)), reason))
  if (own === undefined || isImplicit(own))
    return refused("the partition cannot move: its node is not in a cluster, or has not registered its shard group yet")
  if (isInternalTopic(name) || isStream(image, topic))
    return refused("a stream stays with its virtual host, which `effectmq cluster` moves")
  const target = checkNodes(image, replicas) ?? placeAsAssigned(image, [replicas], configured)
  if ("_tag" in target) return refuse(target)
  const groupId = target.owners[0] as number
  if (groupId === move?.groupId) return done()
  return done(...target.groups.map((group) => ({ _tag: "GroupPut", ...group }) as const), {
    ...placed(image, topic, partition, { partition, groupId, from: own.groupId }),
    ...defined({ replicas: topic.replicas ?? replicasOnceAssigned(image, topic) })
  })
}

/** The topic has at least the replicas that all its partitions have from now on. */
const finished = (image: Image, topic: Topic, { groupId, partition }: PartitionCopy, from: number): Placed => {
  const copies = (topic.owners ?? []).map((owner, at) => groupOf(image, at === partition ? groupId : owner)?.copies ?? 1)
  const before = placed(image, topic, partition, { partition, groupId: from }, groupId)
  const epochOffset = before.epochOffset + (groupOf(image, from)?.epoch ?? 0) + 1
  return { ...before, owner: groupId, epochOffset, replicas: copies.reduce((least, one) => Math.min(least, one)) }
}

export const advanceMove: DecideOne<"AdvanceMove"> = (image, command) => {
  const { engine, epoch, groupId, name, partition, sealedAt, step, tenant } = command
  const topic = topicFor(image, command)
  if (topic === undefined) return refuse(new UnknownTopic({ tenant, name }))
  const refused = (reason: string) => refuse(invalidBecause("step", step, reason))
  if (groupOf(image, groupId)?.epoch !== epoch) return refused(`shard group ${groupId} has another owner by now`)
  const move = moveOf(topic, partition)
  if (step === "forget")
    return move?.groupId === groupId ? refused("the copy is wanted again") : done(placed(image, topic, partition, move, groupId))
  if (move?.from === undefined || (groupId !== move.groupId && (step !== "resume" || groupId !== move.from)))
    return refused("the partition does not move so any more")
  const open = { partition, groupId: move.groupId, from: move.from }
  if (step === "seal") return done(placed(image, topic, partition, { ...open, sealedAt: image.version + 1 }))
  // The new group ends any seal before it begins anew, also one that is not in its image yet.
  if (step === "resume")
    return move.sealedAt === undefined || (groupId === move.from && sealedAt !== move.sealedAt)
      ? done()
      : done(placed(image, topic, partition, open))
  if (sealedAt === undefined || sealedAt !== move.sealedAt) return refused("the partition was served again meanwhile")
  if (engine !== topic.engine) return refused("the topic has another engine by now")
  return done(isStream(image, topic) ? placed(image, topic, partition, undefined) : finished(image, topic, move, move.from))
}
