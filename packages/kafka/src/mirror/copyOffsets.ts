/**
 * Copies the committed offsets of the consumer groups that this node coordinates.
 *
 * Invariants
 * - No offset is committed beyond the copied end of its partition, or for a group that has members here.
 * - An offset that a local consumer has committed is only ever moved forward. One that the mirror has committed follows the source both ways.
 */
import { choosesGroup } from "@effectmq/schemas/metadata/MirrorPatterns"
import { groupsOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { table as listGroups } from "../apis/ListGroups.js"
import { table as offsetFetch } from "../apis/OffsetFetch.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { commitStamp } from "../groups/core/GroupOffsets.js"
import { coordinatorOf } from "../cluster/GroupSlots.js"
import type { Coordinators } from "../groups/Coordinators.js"
import { listed, naming } from "./comparison/differences.js"
import { isUndecided } from "./history/undecided.js"
import { inChunks, isCopyable, type MirrorContext, replacementOf } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import { groupBy, type PartitionName, type SourceMetadata } from "./source/SourceCluster.js"
import type { BrokerConnection } from "../client/BrokerConnection.js"
import { sourceError } from "./source/SourceError.js"
import type { Findings } from "./syncTopics.js"

interface SourceOffset extends PartitionName {
  readonly groupId: string
  readonly offset: number
  readonly metadata: string
}

/** The leader epoch that marks a copied offset. The source's own epoch would mean nothing here. */
const copiedEpoch = -2
/** A copied offset is committed again at this age, so that it does not expire while the source keeps it. */
const refreshMs = 30 * 60_000
const groupsPerRequest = 200
const batchedSince = 8
const noMember = { memberId: "", instanceId: undefined, generation: -1 }

/** The ids of the shard groups that can coordinate consumer groups, or of those that one node owns. A node alone has the id 0. */
export const shardGroupIdsOf = (image: Image, nodeId?: number): ReadonlyArray<number> =>
  sharesPartitions(image) ? groupsOf(image).flatMap(({ groupId, owner }) => ((nodeId ?? owner) === owner ? [groupId] : [])) : [0]

/** A broker lists the groups that it coordinates. Share groups have no offsets of this kind. */
export const groupsAt = async (context: MirrorContext, connection: BrokerConnection) => {
  const { errorCode, groups } = await connection.call(listGroups, [0, 4], { statesFilter: [], typesFilter: [] })
  if (errorCode !== ErrorCode.none) throw sourceError(listGroups.name, errorCode)
  return groups.filter(({ groupId, protocolType }) => protocolType !== "share" && choosesGroup(context.options, groupId))
}

/** The offsets in the mirror's topics. With `requireStable`, an offset that a transaction is about to replace is a problem. */
export const offsetsAt = async (
  context: MirrorContext,
  connection: BrokerConnection,
  groupIds: ReadonlyArray<string>,
  { problems, requireStable }: { readonly problems: Array<string>; readonly requireStable: boolean }
): Promise<ReadonlyArray<SourceOffset>> => {
  const isBatched = connection.versionOf(offsetFetch, [2, batchedSince]) === batchedSince
  const offsets: Array<SourceOffset> = []
  for (const chunk of inChunks(groupIds, isBatched ? groupsPerRequest : 1)) {
    const request = {
      groupId: chunk[0],
      topics: null,
      groups: chunk.map((groupId) => ({ groupId, topics: null })),
      requireStable
    }
    const answer = await connection.call(offsetFetch, [2, batchedSince], request)
    for (const { errorCode, groupId, topics } of isBatched ? answer.groups : [{ ...answer, groupId: chunk[0] }]) {
      let failure = errorCode
      for (const { name: topic, partitions } of topics.filter(({ name }) => context.copiedTopics().has(name))) {
        for (const { committedOffset: offset, errorCode, metadata, partitionIndex: partition } of partitions) {
          failure ||= errorCode
          if (errorCode === ErrorCode.none && offset >= 0)
            offsets.push({ groupId, topic, partition, offset, metadata: metadata ?? "" })
        }
      }
      if (failure !== ErrorCode.none) problems.push(`group ${groupId}: ${sourceError(offsetFetch.name, failure).message}`)
    }
  }
  return offsets
}

const isDue = (groups: Coordinators, { groupId, metadata, offset, partition, topic }: SourceOffset): boolean => {
  const local = groups.group(groupId)?.offsets.get(topic, partition)
  if (local === undefined) return true
  if (local.leaderEpoch !== copiedEpoch) return offset > local.offset
  return offset !== local.offset || metadata !== local.metadata || agreedNowMs() - local.committedMs > refreshMs
}

/** Lowers each offset to the copied end, and leaves out those of topics that are not copied now. */
const withinCopies = async (context: MirrorContext, offsets: ReadonlyArray<SourceOffset>, problems: Array<string>) => {
  // It is read after the offsets, so they cannot belong to a topic that was created again.
  const source = await context.source.metadata([...new Set(offsets.map(({ topic }) => topic))])
  const lowered: Array<SourceOffset> = []
  const lower = async (some: ReadonlyArray<SourceOffset>) => {
    const [{ partition, topic }] = some
    const local = context.copiedTopics().get(topic)
    if (local === undefined || !isCopyable(local.state) || partition < 0 || partition >= local.topic.partitions) return
    if (isUndecided(local.state, partition)) return
    if (!source.topicsByName.has(topic) || replacementOf(local, source) !== undefined) return
    const shard =
      context.topics.opened(topic, partition)?.shard ?? (await context.host.run(context.topics.look(local.topic, partition)))
    for (const one of some) lowered.push({ ...one, offset: Math.min(one.offset, shard.committedOffset()) })
  }
  const byPartition = [...groupBy(offsets, ({ partition, topic }) => `${topic}/${partition}`).values()]
  for (const chunk of inChunks(byPartition, 64))
    await Promise.all(
      chunk.map((some) => lower(some).catch((error) => problems.push(`topic ${some[0].topic}: ${messageOf(error)}`)))
    )
  return lowered
}

const commit = (context: MirrorContext, groups: Coordinators, groupId: string, offsets: ReadonlyArray<SourceOffset>) =>
  new Promise<void>((resolve, reject) => {
    const commits = offsets.flatMap((one) => {
      const topic = context.copiedTopics().get(one.topic)?.topic
      if (topic === undefined || !isDue(groups, one)) return []
      const committed = {
        offset: one.offset,
        leaderEpoch: copiedEpoch,
        metadata: one.metadata,
        ...commitStamp(topic, agreedNowMs())
      }
      return [{ topic: topic.name, partition: one.partition, committed }]
    })
    const group = groups.group(groupId)
    const isInUse = group?.classic.isDeserted === false || (group?.modern?.size ?? 0) > 0 || group?.modern?.type === "share"
    if (commits.length === 0 || isInUse || !context.isCopying) return resolve()
    const refusal =
      context.refusalTo("use the group", (permissions) => permissions.subscribe(`$groups/${groupId}`)) ??
      groups.commit(groupId, noMember, commits, (error) => (error === undefined ? resolve() : reject(error)))
    if (refusal !== undefined) reject(new Error(`its offsets cannot be committed: ${refusal}`))
  })

const differencesOf = (groups: Coordinators, offsets: ReadonlyArray<SourceOffset>) => {
  const localOf = ({ groupId, partition, topic }: SourceOffset) => groups.group(groupId)?.offsets.get(topic, partition)?.offset
  const inWords = (one: SourceOffset) => `${one.topic}/${one.partition} has ${localOf(one) ?? "none"} instead of ${one.offset}`
  const differing = offsets.filter((one) => localOf(one) !== one.offset)
  return [...groupBy(differing, ({ groupId }) => groupId)].flatMap(([groupId, some]) =>
    naming("offsets", `the group ${groupId} has other offsets here`, some.map(inWords))
  )
}

/**
 * One round. If a promotion has asked for it and all went well, this node's shard groups are struck from that request. That also needs
 * `areCopiesVerified`, because equal end offsets do not show that a restored source has the same records.
 */
export const copyOffsets = async (
  context: MirrorContext,
  source: SourceMetadata,
  areCopiesVerified: (shardGroupIds: ReadonlyArray<number>) => boolean
): Promise<Findings> => {
  const { host, identity, topics } = context
  const image = host.metadata.image()
  const ownIds = shardGroupIdsOf(image, topics.nodeId)
  const sync = context.definitionIn(image)?.value.offsetSync
  const requireStable = sync?.shardGroupIds.some((id) => ownIds.includes(id)) === true
  const groups = await host.run(host.groups.of(identity.tenant))
  const problems: Array<string> = []
  const isOwn = (groupId: string) => coordinatorOf(image, topics.nodeId, identity.tenant, groupId) === topics.nodeId
  const brokers = context.options.groups?.length === 0 || ownIds.length === 0 ? [] : source.brokers
  const found = await Promise.all(
    brokers.map(async (broker) => {
      try {
        const connection = await context.source.connectionTo(broker)
        const groupIds = (await groupsAt(context, connection)).map(({ groupId }) => groupId).filter(isOwn)
        return await offsetsAt(context, connection, groupIds, { problems, requireStable })
      } catch (error) {
        problems.push(`consumer groups: ${messageOf(error)}`)
        return []
      }
    })
  )
  const due = found.flat().filter((offset) => isDue(groups, offset))
  const lowered = due.length === 0 ? [] : await withinCopies(context, due, problems)
  await Promise.all(
    Array.from(
      groupBy(lowered, ({ groupId }) => groupId),
      ([groupId, some]) =>
        commit(context, groups, groupId, some).catch((error) => problems.push(`group ${groupId}: ${messageOf(error)}`))
    )
  )
  const differences = differencesOf(groups, found.flat())
  if (requireStable && problems.length === 0 && context.isCopying && areCopiesVerified(ownIds)) {
    await context.changeMirror((mirror) => {
      if (mirror.offsetSync === undefined || mirror.offsetSync.id !== sync?.id) return undefined
      const shardGroupIds = mirror.offsetSync.shardGroupIds.filter((id) => !ownIds.includes(id))
      const all = listed([...(mirror.offsetSync.differences ?? []), ...differences])
      return { ...mirror, offsetSync: { ...mirror.offsetSync, shardGroupIds, differences: all } }
    })
  }
  return { problems, warnings: [], differences }
}
