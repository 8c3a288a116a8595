/**
 * Fetches the partitions that this node owns, with one loop for each broker of the source.
 *
 * A loop has one response in memory, and sends its next request only when that response is durable. The loops of a mirror share one
 * budget of bytes and one rate.
 */
import { mayWriteTopic } from "@effectmq/messaging/topics/TopicRights"
import { servingGroupOf, sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { Permissions } from "@effectmq/security/Authorizer"
import { table as fetchTable } from "../apis/Fetch.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { zeroUuid } from "../codec/Field.js"
import { wholeBatches } from "./batches.js"
import { type BrokerAddress, addressKey } from "../client/Connections.js"
import { Diverged } from "./history/LogReader.js"
import { SourceEpochs } from "./history/SourceEpochs.js"
import { SourceHistories } from "./history/SourceHistories.js"
import { isUndecided } from "./history/undecided.js"
import { type CopiedTopic, isCopyable, type MirrorContext, replacementOf } from "./MirrorContext.js"
import { messageOf } from "./MirrorHost.js"
import { type FetchedPartition, PartitionCopy, type SourceLog } from "./PartitionCopy.js"
import { Pauses } from "./Pauses.js"
import { readOutputIds } from "./site/outputIds.js"
import { SourceSwitches } from "./site/SourceSwitches.js"
import { epochEndOf } from "./source/epochEndOf.js"
import { groupBy, type SourceMetadata } from "./source/SourceCluster.js"
import type { BrokerConnection } from "../client/BrokerConnection.js"
import { sourceError } from "./source/SourceError.js"

interface Assignment {
  readonly copy: PartitionCopy
  readonly sourceTopicId: string
  readonly leader: BrokerAddress
  readonly leaderEpoch: number
}

interface Wanted extends Assignment {
  readonly fetchOffset: number
}

const mebibyte = 1024 * 1024
const budgetBytes = 32 * mebibyte
const responseBytesMax = 8 * mebibyte
const partitionBytesMax = 4 * mebibyte
/** For the fetches that only look for the records of an open transaction. */
const probeBytesMax = 16 * 1024
/** All reads ahead of a partition together stay within `partitionBytesMax`, unless single batches are larger. */
const aheadBytesMax = 256 * 1024
const verifyBytesMax = mebibyte
const waitMs = 500
/** A verification shares its broker's connection, and its requests queue behind a fetch that waits. */
const waitMsWhileVerifying = 10
/** A source that throttles the mirror answers without records for a while. */
const emptyAnswersMax = 60
const retryMs = 500
/** After a smaller response the loop pauses briefly, so that a trickle of records is not fetched one by one. */
const smallResponseBytes = 256 * 1024
const fetchByIdSince = 13

/** The records of a bound topic reach the subscribers of its filter. */
export const mayCopyInto = (permissions: Permissions, topic: Topic): boolean =>
  mayWriteTopic(permissions, topic) && (topic.mqttFilter === undefined || permissions.publishesAll?.(topic.mqttFilter) === true)

export const copyKey = ({ topicId }: Topic, partition: number): string => `${topicId}/${partition}`

/** One Fetch. Returns each partition that was answered, once. */
const request = async (
  connection: BrokerConnection,
  wanted: ReadonlyArray<Wanted>,
  { maxBytes, maxWaitMs }: { readonly maxBytes: number; readonly maxWaitMs: number }
) => {
  const hasIds = wanted.every(({ sourceTopicId }) => sourceTopicId !== zeroUuid)
  const version = connection.versionOf(fetchTable, [5, hasIds ? fetchByIdSince : fetchByIdSince - 1])
  const keyOf = (name: string, topicId: string) => (version >= fetchByIdSince ? topicId : name)
  const byTopic = groupBy(wanted, ({ copy, sourceTopicId }) => keyOf(copy.partition.topic.name, sourceTopicId))
  const { errorCode, responses } = await connection.call(fetchTable, [version, version], {
    maxWaitMs,
    minBytes: 1,
    maxBytes,
    isolationLevel: 0,
    sessionId: 0,
    topics: Array.from(byTopic.values(), (some) => ({
      topic: some[0].copy.partition.topic.name,
      topicId: some[0].sourceTopicId,
      partitions: some.map(({ copy, fetchOffset, leaderEpoch }) => ({
        partition: copy.partition.index,
        currentLeaderEpoch: leaderEpoch,
        fetchOffset,
        logStartOffset: -1,
        partitionMaxBytes: Math.min(partitionBytesMax, maxBytes)
      }))
    })),
    forgottenTopicsData: [],
    rackId: ""
  })
  if (errorCode !== ErrorCode.none) throw sourceError(fetchTable.name, errorCode)
  const answersByKey = new Map(
    responses.flatMap(({ partitions, topic, topicId }) =>
      partitions.map((answer) => [`${keyOf(topic, topicId)}/${answer.partitionIndex}`, answer] as const)
    )
  )
  return wanted.flatMap((one) => {
    const { index, topic } = one.copy.partition
    const answer = answersByKey.get(`${keyOf(topic.name, one.sourceTopicId)}/${index}`)
    return answer === undefined ? [] : [[one, answer] as const]
  })
}

export class Fetchers {
  /** By `copyKey`. */
  readonly copiesByKey = new Map<string, PartitionCopy>()
  /** By topic id, why a topic must be stopped, until the metadata say so. */
  readonly stopsByTopicId = new Map<number, string>()
  /** A fetch has failed or a partition has no leader, so the source's leaders may have changed. */
  needsMetadata = false
  private assignmentsByBroker = new Map<string, Array<Assignment>>()
  private readonly fetchingBrokers = new Set<string>()
  private readonly pauses = new Pauses()
  /** The rate limit allows no fetch before this time. */
  private notBeforeMs = 0
  private readonly epochs: SourceEpochs
  private readonly histories: SourceHistories
  private readonly switches: SourceSwitches
  /** Verifications run one after another, which bounds their memory. The other partitions are copied meanwhile. */
  private verifications: Promise<void> = Promise.resolve()
  private verifyingOn: BrokerConnection | undefined

  constructor(private readonly context: MirrorContext) {
    this.epochs = new SourceEpochs(context)
    this.histories = new SourceHistories(context)
    this.switches = new SourceSwitches(context)
  }

  /** Opens the partitions that this node has gained, and forgets those that it has lost. */
  async openPartitions(): Promise<void> {
    const { context, copiesByKey } = this
    for (const [key, { partition }] of copiesByKey) if (partition.isClosed) copiesByKey.delete(key)
    let failure: unknown
    const steps = new Steps("kafka.mirror-fetchers")
    for (const { topic } of context.copiedTopics().values()) {
      for (let index = 0; index < topic.partitions && context.isCopying; index++) {
        if (steps.isDue()) await steps.pause()
        if (copiesByKey.has(copyKey(topic, index)) || !context.topics.leads(topic, index)) continue
        try {
          const partition = await context.host.run(context.topics.open(topic, index))
          copiesByKey.set(copyKey(topic, index), new PartitionCopy(context, this.epochs, this.histories, partition))
        } catch (error) {
          failure ??= error
        }
      }
    }
    if (failure !== undefined) throw failure
  }

  /** Gives each partition to the loop of its leader. The loops keep their old partitions until all are assigned. */
  async assign(source: SourceMetadata): Promise<void> {
    const copied = this.context.copiedTopics()
    const [assignmentsByBroker, steps] = [new Map<string, Array<Assignment>>(), new Steps("kafka.mirror-fetchers")]
    for (const copy of this.copiesByKey.values()) {
      if (steps.isDue()) await steps.pause()
      const local = copied.get(copy.partition.topic.name)
      const assignment = local && isCopyable(local.state) ? this.assignmentOf(copy, local, source) : undefined
      if (assignment === undefined) continue
      const key = addressKey(assignment.leader)
      if (assignmentsByBroker.get(key)?.push(assignment) === undefined) assignmentsByBroker.set(key, [assignment])
    }
    this.assignmentsByBroker = assignmentsByBroker
    for (const key of this.assignmentsByBroker.keys()) if (!this.fetchingBrokers.has(key)) void this.fetchFrom(key)
  }

  /** Whether the source has the copied history of every partition in these shard groups, including those that are not open here yet. */
  areAllVerified(source: SourceMetadata, shardGroupIds: ReadonlyArray<number>): boolean {
    const { context, copiesByKey } = this
    const image = context.host.metadata.image()
    const isElsewhere = (topic: Topic, index: number): boolean => {
      const groupId = sharesPartitions(image) ? servingGroupOf(image, topic, index) : undefined
      return groupId !== undefined && !shardGroupIds.includes(groupId)
    }
    const isDone = (topic: Topic, index: number): boolean =>
      index >= topic.partitions || isElsewhere(topic, index) || copiesByKey.get(copyKey(topic, index))?.isVerified === true
    return [...context.copiedTopics().values()].every(({ topic }) =>
      source.topicsByName.get(topic.name)?.partitions.every((_, index) => isDone(topic, index))
    )
  }

  close(): void {
    this.pauses.wakeAll()
  }

  private assignmentOf(copy: PartitionCopy, local: CopiedTopic, source: SourceMetadata): Assignment | undefined {
    const replacement = replacementOf(local, source)
    const remote = source.topicsByName.get(local.topic.name)
    // Metadata from before the local topic was opened may lack the source's topic, or show its predecessor.
    if ((replacement !== undefined || remote === undefined) && source.requestedAtMs < copy.openedAtMs) {
      this.needsMetadata = true
      return undefined
    }
    if (replacement !== undefined) this.stopsByTopicId.set(local.topic.topicId, replacement)
    const { leader, leaderEpoch = -1 } = remote?.partitions[copy.partition.index] ?? {}
    if (remote !== undefined && leader !== undefined) return { copy, sourceTopicId: remote.topicId, leader, leaderEpoch }
    copy.distrust()
    if (remote === undefined) copy.problem = "the source does not have the topic, or does not show it to the mirror"
    else if (copy.partition.index >= remote.partitions.length) copy.problem = "the source does not have this partition"
    else {
      copy.problem = "it has no leader in the source"
      // A source that has just restarted elects its leaders well before the next periodic refresh.
      this.needsMetadata = true
    }
    return undefined
  }

  private async fetchFrom(brokerKey: string): Promise<void> {
    const { context } = this
    this.fetchingBrokers.add(brokerKey)
    for (let round = 0; context.isCopying; round++) {
      const all = this.assignmentsByBroker.get(brokerKey)
      if (all === undefined) break
      const nowMs = performance.now()
      const pauseMs = Math.max(this.notBeforeMs - nowMs, context.quota.waitMs())
      const due = pauseMs > 0 ? [] : this.dueOf(all, nowMs)
      if (due.length === 0) {
        await this.pauses.sleep(Math.min(pauseMs || 100, 1000))
        continue
      }
      // The first partitions of a request can fill the response, so they take turns.
      const first = Math.floor(((round * 0.618) % 1) * due.length)
      for (const { copy } of due) copy.isBusy = true
      const bytes = await this.fetch([...due.slice(first), ...due.slice(0, first)]).catch((error) => {
        for (const { copy } of due) this.fail(copy, error)
        return 0
      })
      for (const { copy } of due) copy.isBusy = false
      this.charge(bytes, nowMs)
      if (bytes < smallResponseBytes && context.isCopying) await this.pauses.sleep(10 + due.length / 10)
    }
    this.fetchingBrokers.delete(brokerKey)
  }

  /** Counts the bytes of a request that began at `sinceMs` towards the rate limit. */
  private charge(bytes: number, sinceMs: number): void {
    const { host, options } = this.context
    const { bytesPerSecondMax = Number.POSITIVE_INFINITY } = options
    this.notBeforeMs = Math.max(this.notBeforeMs, sinceMs) + (1000 * bytes) / bytesPerSecondMax
    host.copiedBytes.value += bytes
  }

  private dueOf(all: ReadonlyArray<Assignment>, nowMs: number): ReadonlyArray<Assignment> {
    const quotaRefusal = this.context.quota.refusal()
    return all.filter(({ copy }) => {
      const { index, isClosed, topic } = copy.partition
      if (copy.isBusy || copy.isVerifying || isClosed || copy.retryAtMs > nowMs) return false
      if (this.stopsByTopicId.has(topic.topicId)) return false
      const state = this.context.copiedTopics().get(topic.name)?.state
      if (state === undefined || !isCopyable(state) || isUndecided(state, index)) return false
      const refusal =
        quotaRefusal ?? this.context.refusalTo(`write the topic ${topic.name}`, (permissions) => mayCopyInto(permissions, topic))
      if (refusal !== undefined) this.fail(copy, new Error(refusal))
      return refusal === undefined
    })
  }

  /** Returns the bytes of the records in the response. */
  private async fetch(due: ReadonlyArray<Assignment>): Promise<number> {
    const { options, quota, source } = this.context
    const connection = await source.connectionTo(due[0].leader, "fetch")
    const wanted: Array<Wanted> = []
    for (const assignment of due) {
      try {
        wanted.push({ ...assignment, fetchOffset: await assignment.copy.nextOffset(connection, assignment.leaderEpoch) })
      } catch (error) {
        this.fail(assignment.copy, error)
      }
    }
    if (wanted.length === 0) return 0
    await this.readHistories(connection, wanted)
    const allBytesMax = this.context.memory.capped(budgetBytes)
    const share =
      Math.min(allBytesMax, options.bytesPerSecondMax ?? allBytesMax, quota.fetchBytesMax()) /
      Math.max(this.fetchingBrokers.size, 1)
    const answers = await request(connection, wanted, {
      maxBytes: Math.ceil(Math.min(responseBytesMax, share)),
      maxWaitMs: this.verifyingOn === connection ? waitMsWhileVerifying : waitMs
    })
    const filled = answers.flatMap(([{ copy }, { records }]) => ((records?.length ?? 0) > 0 ? [copy.partition] : []))
    await this.switches.beforeAppend(connection, filled)
    await Promise.all(
      answers.map(([one, answer]) => this.take(one, answer, connection).catch((error) => this.fail(one.copy, error)))
    )
    return answers.reduce((sum, [, { records }]) => sum + (records?.length ?? 0), 0)
  }

  private async readHistories(connection: BrokerConnection, wanted: ReadonlyArray<Wanted>): Promise<void> {
    const due = wanted.filter(({ copy }) => copy.needsHistory)
    if (due.length === 0) return
    const names = due.map(({ copy }) => copy.partition.topic.name)
    const historyOf = await this.histories.read(connection, names)
    for (const { copy, leaderEpoch } of due) copy.takeHistory(historyOf(copy.partition, leaderEpoch))
  }

  private async take(wanted: Wanted, answer: FetchedPartition & { readonly errorCode: number }, connection: BrokerConnection) {
    const { copy } = wanted
    if (answer.errorCode === ErrorCode.offsetOutOfRange) {
      const names = [{ topic: copy.partition.topic.name, partition: copy.partition.index }]
      const [startOffset] = await this.context.source.offsets(connection, names, "start")
      const [endOffset] = await this.context.source.offsets(connection, names, "end")
      return copy.takeRange(startOffset, endOffset)
    }
    if (answer.errorCode !== ErrorCode.none) throw sourceError(fetchTable.name, answer.errorCode)
    const outcome = await copy.take(answer, this.sourceLogOf(wanted, connection, probeBytesMax))
    copy.problem = undefined
    if (outcome !== "unverified") return
    copy.isVerifying = true
    this.verifications = this.verifications.then(() => this.verify(wanted, connection))
  }

  private async verify(wanted: Wanted, connection: BrokerConnection): Promise<void> {
    const { options, source } = this.context
    const { copy } = wanted
    const names = [{ topic: copy.partition.topic.name, partition: copy.partition.index }]
    const maxBytes = Math.min(verifyBytesMax, options.bytesPerSecondMax ?? verifyBytesMax)
    this.verifyingOn = connection
    try {
      // A new leader refuses to tell its end until its high watermark has caught up [KIP-207], which the verification relies on.
      await source.offsets(connection, names, "end")
      const [startOffset] = await source.offsets(connection, names, "start")
      await copy.verify(this.sourceLogOf(wanted, connection, maxBytes), startOffset)
    } catch (error) {
      this.fail(copy, error)
    }
    this.verifyingOn = undefined
    copy.isVerifying = false
  }

  private sourceLogOf(wanted: Wanted, connection: BrokerConnection, readBytesMax: number): SourceLog {
    const { context } = this
    const { partition } = wanted.copy
    const read = async (fetchOffset: number, maxBytes: number) => {
      for (let count = 1; ; count++) {
        if (!context.isCopying || partition.isClosed) throw new Error("the partition is not copied here any more")
        const askedAtMs = performance.now()
        const [[, answer] = []] = await request(connection, [{ ...wanted, fetchOffset }], { maxBytes, maxWaitMs: 0 })
        if (answer === undefined || answer.errorCode !== ErrorCode.none)
          throw sourceError(fetchTable.name, answer?.errorCode ?? ErrorCode.unknownTopicOrPartition)
        this.charge(answer.records?.length ?? 0, askedAtMs)
        const batches = wholeBatches(answer.records ?? Buffer.alloc(0))
        const nextOffset = batches.length === 0 ? fetchOffset : batchEndOffset(batches[batches.length - 1])
        const isWithheld = batches.length === 0 && fetchOffset < answer.highWatermark && count < emptyAnswersMax
        const pauseMs = Math.max(this.notBeforeMs - performance.now(), isWithheld ? retryMs : 0)
        if (pauseMs > 0 && context.isCopying) await this.pauses.sleep(pauseMs)
        if (!isWithheld) return { batches, nextOffset, endOffset: answer.highWatermark }
      }
    }
    const name = { topic: partition.topic.name, partition: partition.index }
    return {
      read: (offset) => read(offset, readBytesMax),
      readAhead: (offset) => read(offset, aheadBytesMax),
      outputIdsOf: (batches) => readOutputIds(context, connection, partition, batches),
      epochEndOf: (leaderEpoch) => epochEndOf(connection, name, { leaderEpoch, currentLeaderEpoch: wanted.leaderEpoch })
    }
  }

  private fail(copy: PartitionCopy, error: unknown): void {
    const { index, topic } = copy.partition
    copy.distrust()
    copy.problem = messageOf(error)
    copy.retryAtMs = performance.now() + retryMs
    this.needsMetadata = true
    if (error instanceof Diverged) this.stopsByTopicId.set(topic.topicId, `partition ${index}: ${error.message}`)
  }
}
