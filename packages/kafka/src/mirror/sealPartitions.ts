/**
 * Prepares the partitions of this node for local writes, after the copying has ended: aborts their open transactions, whose coordinator
 * is in the other cluster, forgets their producers, and records where the copied records end.
 *
 * Every step can be repeated after a crash. The end is recorded before the first abort marker, which is not a part of the shared history.
 */
import type { PartitionSeal } from "@effectmq/schemas/metadata/ClusterMirror"
import { ownTopicPrefix } from "@effectmq/schemas/metadata/Connector"
import type { Partition } from "../topics/Partition.js"
import { copyKey } from "./Fetchers.js"
import { abortMarkerAt } from "./lostMarkers.js"
import type { CopiedTopic, MirrorContext } from "./MirrorContext.js"
import { appendAtOffsets, forgetProducers, type PartitionCopy } from "./PartitionCopy.js"
import { groupBy } from "./source/SourceCluster.js"

interface Sealing {
  readonly partition: Partition
  readonly seal: PartitionSeal
}

export const unsealedOf = ({ state, topic }: CopiedTopic): ReadonlyArray<number> =>
  [...Array(topic.partitions).keys()].filter((index) => (state.seals?.[index] ?? { isPending: true }).isPending === true)

const record = (context: MirrorContext, sealings: ReadonlyArray<Sealing>): Promise<void> => {
  const byTopicId = groupBy(sealings, ({ partition }) => partition.topic.topicId)
  return context.changeTopics(
    Array.from(byTopicId.values(), ([{ partition }]) => partition.topic),
    ({ state, topic }) => {
      const seals = Array.from({ length: topic.partitions }, (_, index) => state.seals?.[index] ?? null)
      // A former owner may lack records that its successor has.
      for (const { partition, seal } of byTopicId.get(topic.topicId) ?? []) {
        const isDone = seals[partition.index] !== null && seals[partition.index]?.isPending !== true
        if (!partition.isClosed && !isDone) seals[partition.index] = seal
      }
      const isOrdinary = state.isOrdinary ?? (topic.name.startsWith(ownTopicPrefix) ? false : undefined)
      // The size of the state is limited, so the seals take the room of the fields that only copying needs.
      return { ...state, isOrdinary, seals, sourceEpochs: undefined, sourceHistories: undefined, resumedAt: undefined }
    }
  )
}

const abortTransactions = (partition: Partition): Promise<void> => {
  const producerIds = [...partition.producers.transactions.firstOffsetsByProducer.keys()]
  return appendAtOffsets(
    partition,
    producerIds.map((producerId, index) => abortMarkerAt(partition.shard.endOffset() + index, producerId))
  )
}

export const sealPartitions = async (context: MirrorContext, copiesByKey: ReadonlyMap<string, PartitionCopy>): Promise<void> => {
  const sealings: Array<Sealing> = []
  for (const copied of context.copiedTopics().values()) {
    const { state, topic } = copied
    for (const index of unsealedOf(copied)) {
      const copy = copiesByKey.get(copyKey(topic, index))
      if (!context.topics.leads(topic, index) || copy?.isBusy === true) continue
      const partition = context.topics.opened(topic.name, index) ?? (await context.host.run(context.topics.open(topic, index)))
      const { producers, shard } = partition
      if (shard.endOffset() !== shard.committedOffset()) continue
      if (producers.unrecoveredOffset !== undefined) throw new Error(`partition ${index} of ${topic.name} waits for its tier`)
      const openCount = producers.transactions.firstOffsetsByProducer.size
      const seal = state.seals?.[index] ?? {
        endOffset: shard.endOffset(),
        ...(copy?.contact && { sourceEndOffset: copy.contact.endOffset, contactAtMs: copy.contact.atMs }),
        ...(openCount > 0 && { abortedTransactions: openCount, isPending: true })
      }
      sealings.push({ partition, seal })
    }
  }
  const isPending = ({ seal }: Sealing) => seal.isPending === true
  await record(context, sealings.filter(isPending))
  const finish = async ({ partition, seal }: Sealing): Promise<Sealing> => {
    const current = context.copiedTopics().get(partition.topic.name)
    // Another owner may have sealed the partition meanwhile, and it may have local producers by now.
    if (context.isClosed || partition.isClosed || current === undefined || !unsealedOf(current).includes(partition.index))
      throw new Error(`partition ${partition.index} of ${partition.topic.name} has moved while it was being sealed`)
    await abortTransactions(partition)
    await forgetProducers(partition)
    return { partition, seal: { ...seal, isPending: undefined } }
  }
  const outcomes = await Promise.allSettled(sealings.map(finish))
  await record(
    context,
    outcomes.flatMap((outcome) => (outcome.status === "fulfilled" ? [outcome.value] : []))
  )
  for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason
}
