/**
 * The part of a rule or connector that one shard group runs.
 *
 * A feed's home is the group of its virtual host if it consumes a local queue, else that of its topic's first partition, else the
 * group that runs the cluster's single jobs. The copy of a Kafka topic runs in every group that has one of the local partitions.
 */
import { runsSingleJobs } from "@effectmq/metadata/core/placement/Groups"
import { type Image, topicOf } from "@effectmq/metadata/core/image/Image"
import { has, hostGroupOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { handedOverTopicsOf } from "../evaluation/filterHandover.js"
import type { JobSettings } from "../jobs/Job.js"
import type { RunningRule } from "../evaluation/RunningRule.js"
import { awaitedMirrorOf, inboundAwaitedMirrorOf } from "../jobs/secondSite.js"

export interface Placed {
  readonly job: { readonly tenant: string; readonly settings?: JobSettings }
  readonly rule?: RunningRule
  /** The stored topics that it reads. */
  readonly topics: ReadonlyArray<string>
  readonly feed: "of-queue" | "remote" | undefined
  /** The stored topic into which its feed copies a remote one. */
  readonly into?: string | undefined
}

export interface Share {
  readonly partitions: ReadonlyArray<readonly [Topic, number]>
  /** The partitions of bound topics in which a rule on MQTT filters takes over from another site. */
  readonly handedOver?: Share["partitions"]
  /** The partitions that it may read only once their mirror has ended. */
  readonly awaited?: Share["partitions"]
  readonly isHome: boolean
  readonly copy?: { readonly topic: Topic; readonly partitions: ReadonlyArray<number> }
}

const namesOf = (partitions: Share["partitions"] = []) => partitions.map(([{ topicId }, at]) => `${topicId}/${at}`)

export const signatureOf = ({ awaited, copy, handedOver, isHome, partitions }: Share): string =>
  `${isHome} ${namesOf(partitions)} ${namesOf(handedOver)} ${namesOf(awaited)} ${copy?.topic.topicId} ${copy?.topic.partitions} ${copy?.partitions}`

export const shareOf = (image: Image, groupId: number, { feed, into, job, rule, topics }: Placed): Share => {
  const ownPartitionsOf = (topic: Topic) => [...Array(topic.partitions).keys()].filter((at) => has(image, groupId, topic, at))
  const isWaiting = inboundAwaitedMirrorOf(image, job.tenant, job.settings ?? {}, into) !== undefined
  const copied = into === undefined || isWaiting ? undefined : topicOf(image, job.tenant, into)
  if (copied !== undefined) {
    const own = ownPartitionsOf(copied)
    return { partitions: [], isHome: own.length > 0, copy: { topic: copied, partitions: own } }
  }
  const partitionsWhere = (isAwaited: boolean) =>
    topics.flatMap((name) => {
      const topic = topicOf(image, job.tenant, name)
      if (topic === undefined || (awaitedMirrorOf(image, topic, job.settings ?? {}) !== undefined) !== isAwaited) return []
      return ownPartitionsOf(topic).map((at) => [topic, at] as const)
    })
  const partitions = partitionsWhere(false)
  const isHome = () => {
    if (!sharesPartitions(image)) return true
    if (feed === "of-queue") return hostGroupOf(image, job.tenant) === groupId
    return topics.length > 0 ? partitions.some(([, at]) => at === 0) : runsSingleJobs(image, groupId)
  }
  const handedOver = (rule === undefined ? [] : handedOverTopicsOf(image, rule)).flatMap((topic) =>
    ownPartitionsOf(topic).map((at) => [topic, at] as const)
  )
  return { partitions, handedOver, awaited: partitionsWhere(true), isHome: feed !== undefined && !isWaiting && isHome() }
}
