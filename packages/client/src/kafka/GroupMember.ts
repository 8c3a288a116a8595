/**
 * One member of a consumer group: it fetches the records of its partitions, and commits what has been acknowledged.
 *
 * Invariant: a committed offset never passes a record that is not acknowledged.
 *
 * KafkaJS knows no topic ids, so it would continue a topic that was deleted and created again at the old offsets. A session therefore reads
 * the topic's id before it fetches, and marks its commits with that id (see `storedOffsets`). When the id changes, the session ends, and the
 * next one starts from the first record. Every broker must report the same id before the session reads from it.
 */
import kafkajs, {
  type Cluster,
  type Consumer,
  type ConsumerGroupJoinEvent,
  type EachBatchPayload,
  type KafkaMessage
} from "kafkajs"
import type { ClientError } from "../ClientError.js"
import type { StartPosition } from "../Topic.js"
import { backoffMs, settledWithin } from "../runtime/ClientRuntime.js"
import { confirmBrokers } from "./confirmBrokers.js"
import { Cursor, type OpenChunk } from "./Cursor.js"
import { fetchTopicId } from "./fetchTopicId.js"
import { classifyKafka, type KafkaConnections, KafkaSession } from "./KafkaConnections.js"
import { startOffsets } from "./startOffsets.js"
import { commitMetadataOf, storedOffsets } from "./storedOffsets.js"

const commitDelayMs = 100
const commitMsMax = 5000
const heartbeatMs = 1000
/** How often a member checks the id of its topic while it has nothing to commit. */
const verifyMs = 5000
const batchesMax = 2

export interface Records {
  readonly chunk: OpenChunk
  readonly messages: ReadonlyArray<KafkaMessage>
}

export interface MemberOptions {
  readonly topic: string
  readonly groupId: string
  readonly from: StartPosition
  readonly unacknowledgedMax: number
}

export class GroupMember {
  /** Set if the member has given up. */
  failure: ClientError | undefined
  isClosed = false
  /** Called when `take` may have records, or the member has ended. */
  onChange: (() => void) | undefined
  private readonly cursors = new Map<number, Cursor>()
  private batches: Array<{ readonly cursor: Cursor; readonly messages: ReadonlyArray<KafkaMessage>; takenCount: number }> = []
  private onRoom: (() => void) | undefined
  private session: KafkaSession<Consumer> | undefined
  private membership: { readonly memberId: string; readonly assigned: ReadonlyArray<number> } | undefined
  /** Whether KafkaJS has ended all its fetches for the next join. */
  private isDrained = false
  private positioned: Promise<void> = Promise.resolve()
  private committing: Promise<void> = Promise.resolve()
  private commitTimer: NodeJS.Timeout | undefined
  private restartTimer: NodeJS.Timeout | undefined
  private readonly verifyTimer = setInterval(() => void this.verify().catch(() => {}), verifyMs).unref()
  /** For the partitions in which the group has never had a position. */
  private starts = new Map<number, number>()
  /** The id of the topic that the session reads; empty until the first session has asked for it. */
  private topicId = ""
  /** The connections of the session. */
  private cluster: Cluster | undefined
  private failures = 0

  constructor(
    private readonly kafka: KafkaConnections,
    private readonly options: MemberOptions
  ) {}

  start(): void {
    const { groupId, topic } = this.options
    const session = new KafkaSession(this.kafka.runtime, (kafka) =>
      kafka.consumer({
        groupId,
        sessionTimeout: 10_000,
        rebalanceTimeout: 20_000,
        heartbeatInterval: heartbeatMs,
        // A member can rejoin or leave only after its fetch has returned.
        maxWaitTimeInMs: 500,
        // After a broker has closed a connection, KafkaJS fetches its partitions again only once it has new metadata.
        metadataMaxAge: 5000,
        allowAutoTopicCreation: false,
        // KafkaJS shows a consumer's connections only to its assigners.
        partitionAssigners: [
          (parts) => {
            this.cluster = parts.cluster
            return kafkajs.PartitionAssigners.roundRobin(parts)
          }
        ],
        retry: { retries: 3, initialRetryTime: 100, restartOnFailure: async () => false }
      })
    )
    this.session = session
    const consumer = session.client
    this.membership = undefined
    consumer.on(consumer.events.REBALANCING, () => {
      if (this.session === session) this.isDrained = true
    })
    consumer.on(consumer.events.GROUP_JOIN, (event) => this.joined(session, event))
    consumer.on(consumer.events.CRASH, ({ payload }) => this.crashed(session, payload.error))
    const run = async () => {
      await consumer.connect()
      await consumer.subscribe({ topic, fromBeginning: true })
      await this.identify(session)
      if (this.session !== session) return
      await consumer.run({ autoCommit: false, eachBatch: (payload) => this.received(session, payload) })
    }
    run().catch((error) => this.crashed(session, error))
  }

  /** The next records of one partition. Each must be acknowledged with `ack`. */
  take(countMax: number): Records | undefined {
    const [batch] = this.batches
    let room = this.options.unacknowledgedMax
    for (const { openCount } of this.cursors.values()) room -= openCount
    if (batch === undefined || room <= 0) return undefined
    const messages = batch.messages.slice(batch.takenCount, batch.takenCount + Math.min(countMax, room))
    batch.takenCount += messages.length
    if (batch.takenCount === batch.messages.length) {
      this.batches.shift()
      this.onRoom?.()
    }
    return { chunk: batch.cursor.handOut(messages), messages }
  }

  ack(chunk: OpenChunk, index: number): void {
    if (!chunk.ack(index)) return
    this.scheduleCommit()
    this.onChange?.()
  }

  /** Commits and leaves the group, so that the other members take over at once. */
  async close(): Promise<void> {
    if (this.isClosed) return
    this.isClosed = true
    clearTimeout(this.restartTimer)
    clearTimeout(this.commitTimer)
    clearInterval(this.verifyTimer)
    this.onChange?.()
    await settledWithin(
      commitMsMax,
      this.committing.then(() => this.commit())
    )
    await this.endSession()
  }

  private endSession(): Promise<void> | undefined {
    const { session } = this
    this.session = undefined
    this.keepOnly([])
    return session?.close()
  }

  private keepOnly(partitions: ReadonlyArray<number>): void {
    for (const partition of this.cursors.keys()) if (!partitions.includes(partition)) this.cursors.delete(partition)
    this.batches = this.batches.filter(({ cursor }) => this.cursors.has(cursor.partition))
    this.onRoom?.()
    this.onChange?.()
  }

  private joined(session: KafkaSession<Consumer>, { payload }: ConsumerGroupJoinEvent): void {
    // The member was closed while it joined.
    if (this.session !== session) return void session.close()
    const assigned = payload.memberAssignment[this.options.topic] ?? []
    const { memberId } = payload
    const before = this.membership ?? { memberId, assigned: [] }
    const kept = memberId === before.memberId ? before.assigned.filter((partition) => assigned.includes(partition)) : []
    // After a fetch has failed, KafkaJS joins while other fetches are in flight. Their batches would arrive behind the records that are
    // dropped here, and committing them would skip those records. A new session starts from the committed offsets.
    if (!this.isDrained && kept.length < before.assigned.length) {
      return this.crashed(session, new Error("the member has lost partitions during a fetch"))
    }
    this.isDrained = false
    this.membership = { memberId, assigned }
    this.keepOnly(kept)
    for (const cursor of this.cursors.values()) cursor.expected = -1
    this.positioned = this.position(session.client, assigned).catch((error) => this.crashed(session, error))
  }

  private async currentTopicId(): Promise<string> {
    const { groupId, topic } = this.options
    return fetchTopicId(await (this.cluster as Cluster).findGroupCoordinator({ groupId }), topic)
  }

  /** Binds the session to the topic that has the name now. `from` applies only to the first topic that the member finds. */
  private async identify(session: KafkaSession<Consumer>): Promise<void> {
    const { from, topic } = this.options
    const topicId = await this.currentTopicId()
    if (this.session !== session) return
    const cluster = this.cluster as Cluster
    confirmBrokers(cluster, async (broker) => {
      if ((await fetchTopicId(broker, topic)) === topicId) return
      const error = new Error("the brokers disagree about the id of the topic")
      this.crashed(session, error)
      throw error
    })
    const isFirst = this.topicId === "" && from !== "earliest"
    const starts = new Map(isFirst ? await startOffsets(cluster, topic, from) : [])
    if (isFirst && from === "latest") await this.dropAddedPartitions(starts, topicId)
    if (this.session !== session || topicId === this.topicId) return
    this.topicId = topicId
    this.starts = starts
  }

  /** A partition that was added while the group was stopped has only records that are new to the group, so it is read from its start. */
  private async dropAddedPartitions(starts: Map<number, number>, topicId: string): Promise<void> {
    const { groupId, topic } = this.options
    const stored = await this.kafka.withAdmin((admin) => storedOffsets(admin, { groupId, topic, topicId }))
    const known = [...stored].flatMap(([partition, offset]) => (offset === undefined ? [] : partition))
    const last = known.reduce((highest, partition) => Math.max(highest, partition), -1)
    if (last >= 0) for (const partition of starts.keys()) if (partition > last) starts.delete(partition)
  }

  /** False if the session has ended, as it does when the topic has another id. */
  private async verify(): Promise<boolean> {
    const { session } = this
    if (session === undefined || this.membership === undefined) return false
    const topicId = await this.currentTopicId()
    if (topicId !== this.topicId) this.crashed(session, new Error("the topic was deleted and created again"))
    return this.session === session
  }

  /** Commits the start offsets, so that the group keeps them even if it has read nothing when this member ends. */
  private async position(consumer: Consumer, assigned: ReadonlyArray<number>): Promise<void> {
    const { cursors, membership, starts, topicId } = this
    const { groupId, topic } = this.options
    const stored = await this.kafka.withAdmin((admin) => storedOffsets(admin, { groupId, topic, topicId }))
    if (this.session?.client !== consumer || !(await this.verify())) return
    for (const partition of stored.keys()) starts.delete(partition)
    const positions = new Map(stored)
    const fresh = assigned.filter((partition) => stored.get(partition) === undefined)
    if (fresh.length > 0) {
      const first = await startOffsets(this.cluster as Cluster, topic, { offset: 0 })
      for (const partition of fresh) positions.set(partition, starts.get(partition) ?? first.get(partition) ?? 0)
      const metadata = commitMetadataOf(topicId)
      const offsets = fresh.map((partition) => ({ topic, partition, offset: String(positions.get(partition)), metadata }))
      if (this.membership !== membership) return
      await consumer.commitOffsets(offsets)
      for (const offset of offsets) if (starts.delete(offset.partition) || stored.has(offset.partition)) consumer.seek(offset)
    }
    if (this.membership !== membership || this.session?.client !== consumer) return
    for (const partition of assigned) {
      if (!cursors.has(partition)) cursors.set(partition, new Cursor(partition, positions.get(partition)))
    }
  }

  private async received(session: KafkaSession<Consumer>, { batch, heartbeat, isStale }: EachBatchPayload): Promise<void> {
    await this.positioned
    while (this.session === session && this.batches.length >= batchesMax) {
      const hasRoom = new Promise<void>((resolve) => {
        this.onRoom = resolve
      })
      await settledWithin(heartbeatMs, hasRoom)
      await heartbeat()
    }
    if (this.session !== session || isStale()) return
    this.failures = 0
    const [first, last] = [Number(batch.messages[0]?.offset), Number(batch.messages.at(-1)?.offset)]
    const known = this.cursors.get(batch.partition)
    // A fetch that goes back without a join, or a log that ends before the cursor, shows that the log has begun again.
    const hasBegunAgain = known === undefined || first < known.expected || Number(batch.highWatermark) < known.fetched
    const cursor = hasBegunAgain ? new Cursor(batch.partition) : known
    this.cursors.set(batch.partition, cursor)
    if (batch.messages.length === 0) return
    cursor.expected = last + 1
    const { fetched } = cursor
    const messages = first >= fetched ? batch.messages : batch.messages.filter(({ offset }) => Number(offset) >= fetched)
    if (messages.length === 0) return
    cursor.fetched = last + 1
    this.batches.push({ cursor, messages, takenCount: 0 })
    this.onChange?.()
  }

  private crashed(session: KafkaSession<Consumer>, cause: unknown): void {
    if (this.session !== session || this.isClosed) return
    const error = classifyKafka(cause)
    if (error._tag === "Unavailable") {
      const { groupId, topic } = this.options
      this.kafka.runtime.warn("a subscription reconnects", { topic, groupId, reason: error.message })
      this.restartTimer = setTimeout(() => this.start(), backoffMs(this.failures++))
    } else this.failure = error
    void this.endSession()
  }

  private scheduleCommit(): void {
    if (this.commitTimer !== undefined || this.isClosed) return
    this.commitTimer = setTimeout(() => {
      this.committing = this.commit().then(() => {
        this.commitTimer = undefined
        if (this.uncommitted().length > 0) this.scheduleCommit()
      })
    }, commitDelayMs)
  }

  private uncommitted() {
    return [...this.cursors.values()]
      .map((cursor) => ({ cursor, position: cursor.position }))
      .filter(({ cursor, position }) => position > cursor.committed)
  }

  private async commit(): Promise<void> {
    const { groupId, topic } = this.options
    const { session } = this
    if (this.uncommitted().length === 0 || session === undefined) return
    try {
      if (!(await this.verify())) return
      const moved = this.uncommitted()
      const metadata = commitMetadataOf(this.topicId)
      await session.client.commitOffsets(
        moved.map(({ cursor, position }) => ({ topic, partition: cursor.partition, offset: String(position), metadata }))
      )
      for (const { cursor, position } of moved) cursor.committed = position
    } catch (error) {
      const reason = classifyKafka(error).message
      this.kafka.runtime.warn("the position of a group is not committed yet", { topic, groupId, reason })
    }
  }
}
