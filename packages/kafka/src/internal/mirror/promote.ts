/**
 * The checks before a planned promotion: the source is quiet, and its topics, records, offsets, ACLs and schemas have all been copied.
 * Nothing can keep another cluster from taking writes, so its ends are read once more after the promotion.
 */
import { randomId } from "@effectmq/metadata/Controller"
import { copyAcls } from "./copyAcls.js"
import { groupsAt, offsetsAt, shardGroupIdsOf } from "./copyOffsets.js"
import { copySchemas } from "./copySchemas.js"
import { stopReasonOf } from "./history/undecided.js"
import { inChunks, type MirrorContext, replacementOf } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import { addressKey, groupBy, type PartitionName, type SourceMetadata } from "./source/SourceCluster.js"
import { syncTopics } from "./syncTopics.js"

interface SourceEnd extends PartitionName {
  readonly endOffset: number
  readonly stableOffset: number
}

/** The source counts as quiet if it has received nothing for this long. */
const quietMs = 1000
const pollMs = 20

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

const nameOf = ({ partition, topic }: PartitionName): string => `partition ${partition} of ${topic}`

/** Waits until `obstacle` returns undefined. At the deadline, it throws the last obstacle. */
export const waitUntil = async (deadlineMs: number, obstacle: () => Promise<string | undefined> | string | undefined) => {
  for (let found = await obstacle(); found !== undefined; found = await obstacle()) {
    if (performance.now() > deadlineMs) throw new Error(found)
    await sleep(pollMs)
  }
}

const refuseStopped = (topic: string, reason: string | undefined): void => {
  if (reason !== undefined) throw new Error(`the topic ${topic} is stopped: ${reason}`)
}

const endsOf = async (context: MirrorContext, source: SourceMetadata): Promise<ReadonlyArray<SourceEnd>> => {
  const partitions = [...context.copiedTopics().values()].flatMap((local) => {
    const { name: topic } = local.topic
    const remote = source.topicsByName.get(topic)
    refuseStopped(topic, stopReasonOf(local.state) ?? replacementOf(local, source))
    if (remote === undefined) throw new Error(`the source does not have the topic ${topic} any more: delete it here`)
    return remote.partitions.map(({ leader }, partition) => {
      if (leader === undefined) throw new Error(`${nameOf({ topic, partition })} has no leader in the source`)
      return { topic, partition, leader }
    })
  })
  const ofBroker = async (some: typeof partitions) => {
    const connection = await context.source.connectionTo(some[0].leader)
    const ends = await context.source.offsets(connection, some, "end")
    const stable = await context.source.offsets(connection, some, "stable")
    return some.map(({ partition, topic }, index) => ({ topic, partition, endOffset: ends[index], stableOffset: stable[index] }))
  }
  return (await Promise.all(Array.from(groupBy(partitions, ({ leader }) => addressKey(leader)).values(), ofBroker))).flat()
}

/** What the source has received since `before` was read, in words. */
const growthSince = async (context: MirrorContext, before: ReadonlyArray<SourceEnd>): Promise<string | undefined> => {
  const endsByName = new Map(before.map((end) => [nameOf(end), end.endOffset]))
  const grown = (await endsOf(context, await context.source.metadata())).find(
    (end) => endsByName.get(nameOf(end)) !== end.endOffset
  )
  return grown && `${nameOf(grown)} has grown from offset ${endsByName.get(nameOf(grown)) ?? 0} to ${grown.endOffset}`
}

const awaitRecords = async (context: MirrorContext, ends: ReadonlyArray<SourceEnd>, deadlineMs: number): Promise<void> => {
  const obstacleOf = async (end: SourceEnd): Promise<string | undefined> => {
    const local = context.copiedTopics().get(end.topic)
    refuseStopped(end.topic, local && stopReasonOf(local.state))
    if (local === undefined || local.state.unchecked !== undefined) return `the topic ${end.topic} is not being copied yet`
    try {
      const { host, topics } = context
      const shard = topics.opened(end.topic, end.partition)?.shard ?? (await host.run(topics.look(local.topic, end.partition)))
      const copied = shard.committedOffset()
      return copied === end.endOffset
        ? undefined
        : `${nameOf(end)} ends at offset ${copied} here, and at ${end.endOffset} in the source`
    } catch (error) {
      return `${nameOf(end)}: ${messageOf(error)}`
    }
  }
  for (const chunk of inChunks(ends, 64)) {
    await waitUntil(deadlineMs, async () => {
      const obstacle = (await Promise.all(chunk.map(obstacleOf))).find((one) => one !== undefined)
      // A copy that is ahead of the ends never equals them.
      if (obstacle !== undefined) await checkQuiet(context, ends).then(() => sleep(5 * pollMs))
      return obstacle
    })
  }
}

const checkQuiet = async (context: MirrorContext, ends: ReadonlyArray<SourceEnd>): Promise<void> => {
  const growth = await growthSince(context, ends)
  if (growth !== undefined) throw new Error(`the source still receives records: ${growth}`)
}

const awaitOffsets = async (context: MirrorContext, deadlineMs: number): Promise<void> => {
  const offsetSync = { id: randomId(), shardGroupIds: shardGroupIdsOf(context.host.metadata.image()) }
  await context.changeMirror((mirror) => ({ ...mirror, offsetSync }))
  await waitUntil(deadlineMs, () => {
    const current = context.definitionIn()?.value.offsetSync
    if (current?.id !== offsetSync.id) throw new Error("the mirror was changed meanwhile")
    for (const { state, topic } of context.copiedTopics().values()) refuseStopped(topic.name, stopReasonOf(state))
    return current.shardGroupIds.length === 0
      ? undefined
      : "the offsets of the consumer groups are not all copied, or a partition is still compared with its source: see the mirror's status"
  })
}

const activeGroupsOf = async (context: MirrorContext, source: SourceMetadata): Promise<ReadonlyArray<string>> => {
  const ofBroker = async (broker: SourceMetadata["brokers"][number]) => {
    const connection = await context.source.connectionTo(broker)
    const active = (await groupsAt(context, connection)).filter(({ groupState }) => !["", "Empty", "Dead"].includes(groupState))
    const groupIds = active.map(({ groupId }) => groupId)
    return (await offsetsAt(context, connection, groupIds, { problems: [], requireStable: false })).map(({ groupId }) => groupId)
  }
  return context.options.groups?.length === 0 ? [] : [...new Set((await Promise.all(source.brokers.map(ofBroker))).flat())]
}

/** Ends the copying if all checks pass, and throws otherwise. Returns warnings for the operator. */
export const promote = async (context: MirrorContext, deadlineMs: number): Promise<ReadonlyArray<string>> => {
  const { copiesAcls, schemaRegistry } = context.options
  const copyCatalog = async (source: SourceMetadata, isFirst: boolean) => {
    const findings = [await syncTopics(context, source, isFirst)]
    if (isFirst && copiesAcls === true) findings.push(await copyAcls(context))
    if (isFirst && schemaRegistry !== undefined) findings.push(await copySchemas(context, schemaRegistry, new Set()))
    const [problem] = findings.flatMap(({ problems }) => problems)
    if (problem !== undefined) throw new Error(problem)
  }
  const source = await context.source.metadata()
  await copyCatalog(source, false)
  const ends = await endsOf(context, source)
  const quietAtMs = performance.now() + quietMs
  const open = ends.find(({ endOffset, stableOffset }) => stableOffset < endOffset)
  if (open !== undefined) throw new Error(`the source has an open transaction at offset ${open.stableOffset} in ${nameOf(open)}`)
  await awaitRecords(context, ends, deadlineMs)
  await copyCatalog(source, true)
  await awaitOffsets(context, deadlineMs)
  const activeGroups = await activeGroupsOf(context, source)
  await sleep(Math.max(0, quietAtMs - performance.now()))
  await checkQuiet(context, ends)
  await context.changeMirror((mirror) =>
    mirror.ending === undefined ? { ...mirror, offsetSync: undefined, ending: "promote" } : undefined
  )
  const growth = await growthSince(context, ends).catch((error) => `its ends cannot be read (${messageOf(error)})`)
  return [
    ...(growth === undefined ? [] : [`the source may have records that were not copied: ${growth}`]),
    ...activeGroups
      .slice(0, 100)
      .map((groupId) => `the group ${groupId} has members at the source, whose later commits are not copied`)
  ]
}
