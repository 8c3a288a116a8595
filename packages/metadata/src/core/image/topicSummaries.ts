/**
 * What the parts of a node need to know about all topics. A node may have 100,000 topics, and many parts ask at a start, at a takeover or after
 * each change. So the answers are shared, and a change computes again only the part of them that it touches.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { groupOf } from "../placement/Groups.js"
import type { Image } from "./Image.js"
import { isInternalTopic, isUndecided, sharesPartitions } from "../placement/Placement.js"
import { Table } from "./Table.js"

type TopicSummary<S> = (image: Pick<Image, "topicsByName">) => S

/** Makes a function that lists the matching topics of all tenants, by tenant and name. It is for a test that few topics pass. */
export const topicsWhere = (isWanted: (topic: Topic) => boolean): TopicSummary<ReadonlyArray<Topic>> => {
  const summaryOf = Table.summary(
    (topics: ReadonlyArray<Topic>) => topics.filter(isWanted),
    (parts) => ([] as Array<Topic>).concat(...parts)
  )
  return ({ topicsByName }) => summaryOf(topicsByName)
}

/** Makes a function that counts the keys that `visit` names for each topic. It is for few distinct keys. */
const countsOf = <K>(visit: (topic: Topic, count: (key: K) => void) => void): TopicSummary<ReadonlyMap<K, number>> => {
  const summaryOf = Table.summary(
    (topics: ReadonlyArray<Topic>) => {
      const counts = new Map<K, number>()
      const count = (key: K) => void counts.set(key, (counts.get(key) ?? 0) + 1)
      for (const topic of topics) visit(topic, count)
      return counts
    },
    (parts) => {
      const counts = new Map<K, number>()
      for (const part of parts) for (const [key, count] of part) counts.set(key, (counts.get(key) ?? 0) + count)
      return counts
    }
  )
  return ({ topicsByName }) => summaryOf(topicsByName)
}

export const internalTopics = topicsWhere(({ name }) => isInternalTopic(name))

export const topicsWithFilter = topicsWhere(({ mqttFilter }) => mqttFilter !== undefined)

/** The topics that have a partition on its way to another shard group. */
export const topicsWithCopies = topicsWhere(({ copies }) => copies !== undefined)

/** The topics that have chosen their number of replicas. */
export const topicsWithReplicas = topicsWhere(({ replicas }) => replicas !== undefined)

/** The number of topics in each engine, without the internal topics. */
export const topicCountsByEngine = countsOf<string>(({ engine, name }, count) => {
  if (!isInternalTopic(name)) count(engine)
})

/** The number of partitions by the shard group that their topic names, without the internal topics. The group may no longer exist. */
export const partitionCountsByGroup = countsOf<number>(({ name, owners = [] }, count) => {
  if (!isInternalTopic(name)) for (const groupId of owners) count(groupId)
})

const topicsWithoutOwners = countsOf<true>(({ owners, partitions }, count) => {
  if ((owners?.length ?? 0) < partitions) count(true)
})

/** The summaries that a new leader or a new owner of a shard group asks for at once. */
export const takeoverSummaries: ReadonlyArray<TopicSummary<unknown>> = [
  internalTopics,
  topicsWithFilter,
  topicsWithCopies,
  topicsWithReplicas,
  topicCountsByEngine,
  partitionCountsByGroup,
  topicsWithoutOwners
]

/** Whether `isUndecided` holds for any topic. */
export const hasUndecidedTopic = (image: Image): boolean =>
  sharesPartitions(image) &&
  (topicsWithoutOwners(image).size > 0 ||
    [...partitionCountsByGroup(image).keys()].some((groupId) => groupOf(image, groupId) === undefined) ||
    internalTopics(image).some((topic) => isUndecided(image, topic)))

/** The topics that have one of these ids. It reads all topics once. */
export const topicsWithIds = ({ topicsByName }: Image, topicIds: ReadonlySet<number>): ReadonlyMap<number, Topic> => {
  const found = topicIds.size === 0 ? [] : topicsByName.filter(({ topicId }) => topicIds.has(topicId))
  return new Map(found.map((topic) => [topic.topicId, topic]))
}
