/**
 * Reads where the partitions of a mirror end, in the source and here.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { stopReasonOf } from "./history/undecided.js"
import { type CopiedTopic, type MirrorContext, replacementOf } from "./MirrorContext.js"
import { groupBy, type PartitionName, type SourceMetadata } from "./source/SourceCluster.js"
import { addressKey } from "../client/Connections.js"

export interface SourceEnd extends PartitionName {
  readonly endOffset: number
  readonly stableOffset: number
}

export const nameOf = ({ partition, topic }: PartitionName): string => `partition ${partition} of ${topic}`

export const refuseStopped = (topic: string, reason: string | undefined): void => {
  if (reason !== undefined) throw new Error(`the topic ${topic} is stopped: ${reason}`)
}

export const endsOf = async (
  context: MirrorContext,
  source: SourceMetadata,
  topics: Iterable<CopiedTopic> = context.copiedTopics().values()
): Promise<ReadonlyArray<SourceEnd>> => {
  const partitions = [...topics].flatMap((local) => {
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

export const copiedEndOf = async ({ host, topics }: MirrorContext, topic: Topic, partition: number): Promise<number> =>
  (topics.opened(topic.name, partition)?.shard ?? (await host.run(topics.look(topic, partition)))).committedOffset()
