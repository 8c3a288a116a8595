/**
 * The topics of one tenant as Kafka sees them: found by name and by UUID, and their partitions, which are opened when they are first used.
 *
 * Invariant: a partition that is open belongs to the topic that the metadata has now; one made anew under an old name gets new ones.
 */
import type { DestinationSources } from "@effectmq/eventsource/deduplication/DestinationSources"
import { acknowledgingOf, inSyncMinOf } from "./assignment.js"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { Ownership } from "@effectmq/cluster/ownership/Ownership"
import { type Activations, ofPartition } from "@effectmq/cluster/ShardGroups"
import { leaderEpochOf, ownerOf } from "@effectmq/metadata/core/placement/Placement"
import { OpenAhead, openingsAtOnce } from "./OpenAhead.js"
import { OpeningTurns } from "../OpeningTurns.js"
import type { PartitionGroup } from "./PartitionGroup.js"
import { TopicList } from "./TopicList.js"
import type { Delta } from "@effectmq/metadata/core/image/Delta"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { sharesPartitions } from "@effectmq/metadata/core/placement/Placement"
import { wasRestored } from "@effectmq/metadata/core/cluster/recoveredImage"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { readOnlyReasonOf } from "@effectmq/metadata/core/image/MirroredTopics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { forEachInSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import {
  endsByLooks,
  type PartitionEnds,
  type TopicPartition,
  type TopicPartitionsService
} from "@effectmq/topics/TopicPartitions"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { compacts, retains, type Shard } from "@effectmq/storage/Shard"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { openPartitionIn } from "@effectmq/storage/topics/TopicShard"
import * as TopicShards from "@effectmq/storage/topics/TopicShards"
import * as Effect from "effect/Effect"
import { batchEpochOf } from "./leaderEpochs.js"
import { Partition } from "./Partition.js"
import { topicIdOf, topicUuid, uuidPrefixOf } from "./topicUuid.js"
import { ErrorCode } from "../codec/ErrorCode.js"

/** What the broker keeps for itself lies in topics with such names: nobody reads or writes there by Kafka. */
export const isOwn = isReservedTopic

const moved = definiteError({ reason: "not-owner", message: "the partition has moved to another node, or was deleted" })

const retainsAlike = (before: Topic, after: Topic): boolean =>
  before.cleanup === after.cleanup && before.retentionMs === after.retentionMs && before.retentionBytes === after.retentionBytes

export class TenantTopics {
  private readonly partitionsByTopic = new Map<string, Array<Partition | undefined>>()
  private readonly opening = new OpeningTurns(openingsAtOnce)
  readonly ahead: OpenAhead = new OpenAhead({
    isColdPartition: (topic, index) => this.isColdPartition(topic, index),
    open: (topic, index) => this.openInTurn(topic, index, "concurrent")
  })
  /** Each Produce looks its topics up several times, which in the image costs a microsecond. */
  private readonly foundByName = new Map<string, Topic>()
  private foundIn: Image["topicsByName"] | undefined = undefined
  private readonly listed: TopicList
  private clusterId = ""
  private prefix = ""

  constructor(
    readonly tenant: string,
    readonly nodeId: number,
    private readonly metadata: MetadataService,
    private readonly groups: Activations<PartitionGroup>,
    /** Partitions that other nodes have. */
    private readonly elsewhere?: Pick<TopicPartitionsService, "look" | "endsOf" | "deduplicate">
  ) {
    this.listed = new TopicList(tenant)
  }

  get(name: string): Topic | undefined {
    const image = this.metadata.image()
    if (image.topicsByName !== this.foundIn) {
      this.foundIn = image.topicsByName
      this.foundByName.clear()
    }
    const known = this.foundByName.get(name)
    if (known !== undefined || isOwn(name)) return known
    const topic = topicOf(image, this.tenant, name)
    if (topic !== undefined) this.foundByName.set(topic.name, topic)
    return topic
  }

  /** By name. */
  list(): ReadonlyArray<Topic> {
    return this.listed.all(this.metadata.image())
  }

  /** The number of partitions of the listed topics. */
  get partitionCount(): number {
    return this.listed.partitionCount(this.metadata.image())
  }

  byUuid(uuid: string): Topic | undefined {
    const topicId = topicIdOf(this.uuidPrefix(), uuid)
    return topicId === undefined ? undefined : this.byId(topicId)
  }

  byId(topicId: number): Topic | undefined {
    return this.listed.withId(this.metadata.image(), topicId)
  }

  /** The number of the tenant's topics, including reserved ones. */
  get count(): number {
    return this.metadata.image().topicsByName.sizeOf(this.tenant)
  }

  get tenantCreatedAtMs(): number | undefined {
    return this.metadata.image().tenantsById.get(this.tenant)?.createdAtMs
  }

  uuidOf(topic: Pick<Topic, "topicId">): string {
    return topicUuid(this.uuidPrefix(), topic.topicId)
  }

  /** Whether this node leads the partition: else clients go to another. */
  leads(topic: Topic, index: number): boolean {
    return this.groupOf(topic, index) !== undefined
  }

  /** Whether a quorum of its replicas is as many as the topic asks for. */
  hasEnoughReplicas(topic: Topic, index: number): boolean {
    const wanted = inSyncMinOf(topic)
    return (
      wanted === 1 ||
      wanted <= acknowledgingOf(topic.engine, groupOf(this.metadata.image(), topic.owners?.[index])?.replicas.length ?? 1)
    )
  }

  /** Why a mirror keeps the topic from taking writes. Storage enforces that, and Kafka's APIs ask first to give a precise error. */
  readOnlyReason(topic: Topic): string | undefined {
    return readOnlyReasonOf(this.metadata.image(), topic)
  }

  /** Why the oldest records of the topic cannot be deleted on request. A topic that is only compacted exists to keep a record of each key. */
  trimProblem(topic: Topic): string | undefined {
    const isOnlyCompacted = compacts(topic.cleanup) && !retains(topic.cleanup)
    return this.readOnlyReason(topic) ?? (isOnlyCompacted ? "cannot delete records of a compact-only topic" : undefined)
  }

  leaderEpoch(topic: Topic, index: number): number {
    return leaderEpochOf(this.metadata.image(), topic, index)
  }

  /**
   * An id that no producer ever had. A node without a shard group draws one from above all that groups give. So does every node of a recovered
   * cluster: a group may have lost its newest record of used ids, while other groups' partitions still know those producers.
   */
  readonly newProducerId: Effect.Effect<number, StorageError | OffsetOutOfRange> = Effect.suspend(() => {
    const [first] = this.groups.all()
    if (first === undefined || wasRestored(this.metadata.image()))
      return Effect.succeed(2 ** 52 + Math.floor(Math.random() * 2 ** 51))
    return Effect.flatMap(first.producers(this.tenant), (store) => store.giveProducerId)
  })

  /** Closes the partitions whose topic was deleted, whose shard group has left this node, or that have left their group. With `only`, it looks at one group. */
  closeDeparted(names: Iterable<string> = this.partitionsByTopic.keys(), only?: Ownership): void {
    // All partitions of a group that has left are closed, so their topics need not be looked up.
    const mayStay = only === undefined || this.groups.all().some(({ ownership }) => ownership === only)
    for (const name of names) {
      const partitions = this.partitionsByTopic.get(name)
      if (partitions === undefined) continue
      let forgetting: Set<PartitionGroup | undefined> | undefined
      for (const partition of partitions) {
        if (partition === undefined || (only !== undefined && partition.ownership !== only)) continue
        const topic = mayStay ? this.latest(partition.topic) : undefined
        if (mayStay && this.groupOf(topic ?? partition.topic, partition.index) === partition.group) {
          if (topic !== undefined) continue
          const count = Math.max(partitions.length, partition.topic.partitions)
          if (forgetting?.has(partition.group) !== true) partition.group?.producersByTenant.get(this.tenant)?.forget(name, count)
          forgetting = (forgetting ?? new Set()).add(partition.group)
        }
        partitions[partition.index] = undefined
        partition.close()
      }
      if (partitions.every((partition) => partition === undefined)) this.partitionsByTopic.delete(name)
    }
  }

  /** Closes the partitions that a change of the shard groups has taken from this node. It looks up only the topics that have one. */
  closeRegrouped(): void {
    const hasLeft = (partition: Partition | undefined) =>
      partition !== undefined && this.groupOf(partition.topic, partition.index) !== partition.group
    this.partitionsByTopic.forEach((partitions, name) => {
      if (partitions.some(hasLeft)) this.closeDeparted([name])
    })
  }

  /** Keeps the list of topics up to date without sorting it again, and drops the producers of partitions that were deleted or have changed their group. */
  follow(delta: Delta): void {
    this.listed.follow(delta)
    // A tenant that is deleted next never looks a topic up again.
    if (delta.topics.removed.size > 0) {
      this.foundIn = undefined
      this.foundByName.clear()
    }
    for (const topic of delta.topics.removed.values()) {
      if (topic.tenant !== this.tenant) continue
      for (const { producersByTenant } of this.groups.all()) producersByTenant.get(this.tenant)?.forgetUnopened(topic)
    }
    for (const { after, before } of delta.topics.changed.values()) {
      if (after.tenant !== this.tenant || after.owners === before.owners) continue
      for (let index = 0; index < before.partitions; index++) {
        if (after.owners?.[index] !== before.owners?.[index]) this.releaseProducers(after, index)
      }
    }
  }

  /** Only the owner keeps a partition's table. It does so during the seal of a move too, because the new group asks for its snapshot. */
  private releaseProducers(topic: Topic, index: number): void {
    const image = this.metadata.image()
    const ownerId = sharesPartitions(image) ? ownerOf(image, topic, index) : undefined
    if (ownerId === undefined) return
    const owner = this.groups.get(ownerId)
    for (const group of this.groups.all())
      if (group !== owner) group.producersByTenant.get(this.tenant)?.release(topic.name, index)
  }

  /** undefined where it is not open yet, or not there. */
  opened(name: string, index: number): Partition | undefined {
    return this.partitionsByTopic.get(name)?.[index]
  }

  /** The source ids by which an open partition recognises the messages that the broker passes on again. */
  sourcesOf({ index, isClosed, shard, topic }: Partition): Effect.Effect<DestinationSources | undefined, StorageError> {
    const sourced = isClosed ? undefined : this.elsewhere?.deduplicate?.(topic, index, shard)
    return sourced === undefined ? Effect.succeed(undefined) : Effect.map(sourced, ({ sources }) => sources)
  }

  /** There must be such a partition. */
  open(topic: Topic, index: number): Effect.Effect<Partition, StorageError | OffsetOutOfRange> {
    return Effect.suspend(() => {
      const known = this.opened(topic.name, index)
      if (known?.topic === topic && this.latest(topic) === topic) return Effect.succeed(known)
      if (!this.isColdPartition(topic, index)) return this.openInTurn(topic, index, "serial")
      return Effect.andThen(this.ahead.from(topic, index, true), this.openInTurn(topic, index, "concurrent"))
    })
  }

  get hasObjectStore(): boolean {
    return this.groups.all()[0]?.engines.all.some(({ isShared }) => isShared) === true
  }

  /** Whether this node leads the partition in an object store, and has not opened it. */
  isColdPartition(topic: Topic, index: number): boolean {
    if (index < 0 || index >= topic.partitions || this.opened(topic.name, index) !== undefined) return false
    return this.groupOf(topic, index)?.engines.all.some(({ isShared, name }) => isShared && name === topic.engine) === true
  }

  private openInTurn(
    topic: Topic,
    index: number,
    turn: "serial" | "concurrent"
  ): Effect.Effect<Partition, StorageError | OffsetOutOfRange> {
    return this.opening[turn](
      `${topic.name}/${index}`,
      Effect.suspend(() => {
        // The caller may have waited for its turn, while the topic was deleted and the next one of its name was opened.
        const opened = this.latest(topic) && this.opened(topic.name, index)
        return opened === undefined ? this.openNow(topic, index) : Effect.succeed(opened)
      })
    )
  }

  /** What a partition holds now, whichever node has it. */
  look(topic: Topic, index: number): Effect.Effect<Shard, StorageError | OffsetOutOfRange> {
    return this.leads(topic, index) || this.elsewhere === undefined
      ? Effect.map(this.open(topic, index), ({ shard }) => shard)
      : this.elsewhere.look(topic, index)
  }

  /** The offsets of up to a few thousand partitions, in their order, whichever nodes have them. */
  endsOf(wanted: ReadonlyArray<TopicPartition>): Effect.Effect<ReadonlyArray<PartitionEnds>> {
    return Effect.gen({ self: this }, function* () {
      const { elsewhere } = this
      const ends = new Array<PartitionEnds>(wanted.length)
      const [remote, others]: Array<Array<number>> = [[], []]
      const pause = makePause("kafka.tenant-topics")
      let last:
        | { readonly topic: Topic; readonly group: PartitionGroup; readonly used?: ReadonlySet<number> | undefined }
        | undefined
      for (let at = 0; at < wanted.length; at++) {
        const [topic, index] = wanted[at]
        const partition = this.opened(topic.name, index)
        if (partition?.topic.topicId === topic.topicId) {
          ends[at] = { startOffset: partition.shard.startOffset(), endOffset: partition.shard.committedOffset() }
          continue
        }
        // In a cluster, that service also reads this node's partitions, without loading their producers.
        if (elsewhere?.endsOf !== undefined) {
          remote.push(at)
          continue
        }
        const group = this.groupOf(topic, index)
        if (group !== undefined && (last?.topic !== topic || last.group !== group))
          last = { topic, group, used: yield* Effect.tap(TopicShards.usedPartitions(group.engines, topic), pause) }
        if (group !== undefined && last?.used?.has(index) === false) ends[at] = { startOffset: 0, endOffset: 0 }
        else others.push(at)
      }
      const pick = (places: ReadonlyArray<number>) => places.map((at) => wanted[at])
      const looked = yield* endsByLooks(pick(others), (topic, index) => this.look(topic, index))
      const asked = remote.length === 0 || elsewhere?.endsOf === undefined ? [] : yield* elsewhere.endsOf(pick(remote))
      for (const [index, at] of others.entries()) ends[at] = looked[index]
      for (const [index, at] of remote.entries()) ends[at] = asked[index]
      return ends
    })
  }

  /** undefined where it cannot be opened, which is logged. */
  openOrLog(topic: Topic, index: number): Effect.Effect<Partition | undefined> {
    return Effect.map(this.openOrCode(topic, index), (opened) => (typeof opened === "number" ? undefined : opened))
  }

  /** Returns the error code for the client if it cannot be opened. A partition that has moved meanwhile is no fault of the disk. */
  openOrCode(topic: Topic, index: number): Effect.Effect<Partition | number> {
    return Effect.catch(this.open(topic, index), (error) => {
      const hasMoved = (error._tag === "StorageError" && error.reason === "not-owner") || !this.leads(topic, index)
      const line = (hasMoved ? Effect.logDebug : Effect.logError)("a partition cannot be opened")
      return Effect.as(
        Effect.annotateLogs(line, { topic: topic.name, index, error: error.message }),
        hasMoved ? ErrorCode.notLeaderOrFollower : ErrorCode.kafkaStorageError
      )
    })
  }

  /** These topics have changed: other options hold at once, and what was deleted, or is another node's, is closed. */
  applyChanges(names: ReadonlyArray<string>): Effect.Effect<void, StorageError> {
    return this.opening.exclusive(this.whenChanged(names))
  }

  /** By topic, the partitions of this node in which something may be stored; asking makes none. */
  stored(topics: ReadonlyArray<Topic>): Effect.Effect<ReadonlyMap<string, ReadonlySet<number>>, StorageError> {
    const enginesOf = ({ engine, formerEngines = [] }: Topic) => [engine, ...formerEngines]
    const used = new Set(topics.flatMap(enginesOf))
    return Effect.gen({ self: this }, function* () {
      const indexesByTopic = new Map<string, Set<number>>()
      for (const engine of this.groups
        .all()
        .flatMap(({ engines }) => engines.all)
        .filter(({ name }) => used.has(name))) {
        yield* visitInSteps("kafka.tenant-topics", yield* engine.list, ({ partition, tenant, topic: name }) => {
          const topic = tenant === this.tenant ? this.get(name) : undefined
          if (topic === undefined || partition >= topic.partitions || !this.leads(topic, partition)) return
          if (enginesOf(topic).includes(engine.name))
            indexesByTopic.set(name, (indexesByTopic.get(name) ?? new Set<number>()).add(partition))
        })
      }
      return indexesByTopic
    })
  }

  /**
   * Removes what is stored of a topic that was deleted. Where nodes share partitions each of them does so as it hears of it, and this only
   * waits until this node has.
   */
  removeStored(topic: Topic): Effect.Effect<void, StorageError> {
    return sharesPartitions(this.metadata.image()) ? this.opening.exclusive(Effect.void) : this.removeHere(topic)
  }

  /** Whoever wants the topic that comes next under that name waits meanwhile. */
  removeHere(topic: Topic): Effect.Effect<void, StorageError> {
    const remove = Effect.gen({ self: this }, function* () {
      this.closeDeparted([topic.name])
      yield* Effect.validate(this.groups.all(), ({ engines }) => TopicShards.remove(engines, topic), {
        concurrency: "unbounded"
      }).pipe(Effect.mapError(([first]) => first))
    })
    return this.opening.exclusive(remove)
  }

  private groupOf(topic: Topic, index: number): PartitionGroup | undefined {
    return ofPartition(this.groups, this.metadata.image(), topic, index)
  }

  /** The topic as it is now; undefined if it was deleted, even if another topic has its name. */
  latest({ name, topicId }: Pick<Topic, "name" | "topicId">): Topic | undefined {
    const topic = this.get(name)
    return topic?.topicId === topicId ? topic : undefined
  }

  private readonly openNow = Effect.fnUntraced(function* (this: TenantTopics, given: Topic, index: number) {
    // The caller may have waited for its turn, and opening a shard sets its retention.
    const topic = this.latest(given)
    const group = topic && this.groupOf(topic, index)
    if (topic === undefined || group === undefined) return yield* Effect.fail(moved)
    const engine = yield* group.engines.engine(topic.engine)
    const shard = yield* openPartitionIn(engine, topic, index)
    const store = yield* group.producers(this.tenant)
    const producers = yield* store.table(topic.topicId, shard, engine.isShared, engine.name === "memory")
    const latest = this.latest(topic)
    if (latest === undefined || this.groupOf(latest, index) !== group) {
      if (latest !== undefined) this.releaseProducers(latest, index)
      return yield* Effect.fail(moved)
    }
    producers.retention = latest
    const partition = new Partition(topic, index, shard, producers, batchEpochOf(this.leaderEpoch(topic, index), engine))
    partition.leaderEpoch = this.leaderEpoch(topic, index)
    partition.ownership = group.ownership
    partition.isShared = engine.isShared === true
    partition.group = group
    const partitions = this.partitionsByTopic.get(topic.name) ?? new Array<Partition | undefined>(topic.partitions)
    partitions[index] = partition
    this.partitionsByTopic.set(topic.name, partitions)
    return partition
  })

  /** A partition that cannot take its new options does not hold up the others. */
  private whenChanged(names: ReadonlyArray<string>): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      this.closeDeparted(names)
      const partitions = names.flatMap((name) => this.partitionsByTopic.get(name) ?? []).filter((one) => one !== undefined)
      const errors: Array<StorageError> = []
      yield* forEachInSteps("kafka.tenant-topics", partitions, (partition) =>
        Effect.catch(this.update(partition), (error) => Effect.succeed(errors.push(error)))
      )
      if (errors.length > 0) yield* Effect.fail(errors[0])
    })
  }

  private update(partition: Partition): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const topic = this.latest(partition.topic)
      if (topic === undefined || partition.topic === topic || partition.isClosed) return
      // The engine applies a new retention at once, and cannot wait for the next regular snapshot of the producers.
      if (!retainsAlike(partition.topic, topic)) partition.producers.beforeTrim(partition.shard.committedOffset())
      partition.topic = topic
      partition.producers.retention = topic
      const engine = yield* (partition.group as PartitionGroup).engines.engine(topic.engine)
      partition.leaderEpoch = this.leaderEpoch(topic, partition.index)
      partition.batchEpoch = batchEpochOf(partition.leaderEpoch, engine)
      yield* openPartitionIn(engine, topic, partition.index)
    })
  }

  private uuidPrefix(): string {
    const clusterId = this.metadata.image().cluster?.clusterId ?? ""
    if (clusterId !== this.clusterId || this.prefix === "") {
      this.clusterId = clusterId
      this.prefix = uuidPrefixOf(clusterId)
    }
    return this.prefix
  }
}
