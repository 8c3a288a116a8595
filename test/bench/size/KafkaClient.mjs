/**
 * A Kafka client that addresses partitions directly, with one connection to each node. It encodes requests by the broker's own tables.
 */
import assert from "node:assert/strict"
import { apis } from "@effectmq/kafka/Apis"
import { WireReader } from "@effectmq/kafka/codec/WireReader"
import { WireWriter } from "@effectmq/kafka/codec/WireWriter"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { dial } from "../dial.mjs"
import { retried } from "./Run.mjs"

const versions = {
  AddPartitionsToTxn: 0,
  AlterClientQuotas: 0,
  ConsumerGroupDescribe: 0,
  ConsumerGroupHeartbeat: 1,
  CreateTopics: 4,
  DeleteGroups: 0,
  DeleteTopics: 3,
  DescribeGroups: 0,
  EndTxn: 0,
  Fetch: 4,
  FindCoordinator: 0,
  IncrementalAlterConfigs: 1,
  InitProducerId: 0,
  JoinGroup: 2,
  LeaveGroup: 0,
  ListGroups: 0,
  ListOffsets: 1,
  Metadata: 1,
  OffsetCommit: 2,
  OffsetFetch: 3,
  Produce: 7,
  ShareAcknowledge: 1,
  ShareFetch: 1,
  ShareGroupDescribe: 1,
  ShareGroupHeartbeat: 1,
  SyncGroup: 0
}

/** With their topics, this many stay within the broker's limits for the elements of a request and for the bytes of a commit. */
const partitionsPerRequestMax = 90_000
const partitionsPerCommitMax = 25_000
/** An acknowledged partition is three elements: itself, a batch and a type. */
const partitionsPerAcknowledgeMax = 39_000

const chunks = (items, length) =>
  Array.from({ length: Math.ceil(items.length / length) }, (_, at) => items.slice(at * length, (at + 1) * length))

const builder = new RecordBatchBuilder()

export const batchOf = (keys, valueBytes, producerId) => {
  const value = Buffer.alloc(valueBytes, "v")
  for (const key of keys) builder.append(Date.now(), String(key), value)
  return builder.finish(producerId === undefined ? {} : { producerId, producerEpoch: 0, baseSequence: 0 })
}

const grouped = (items, keyOf) => {
  const groups = new Map()
  for (const item of items) if (groups.get(keyOf(item))?.push(item) === undefined) groups.set(keyOf(item), [item])
  return [...groups]
}

const byTopic = (partitions, entryOf) => grouped(partitions, ({ topic }) => topic).map(([topic, own]) => entryOf(topic, own))

export const checked = (rows) => {
  for (const { errorCode } of rows) assert.equal(errorCode, 0, `Kafka error ${errorCode}`)
  return rows
}

class Link {
  #waiting = []
  #chunks = []
  #missingBytes = 0

  constructor(socket) {
    this.socket = socket
    this.socket.on("error", () => {})
    this.socket.on("close", () => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error("the broker closed a Kafka connection"))
    })
    this.socket.on("data", (chunk) => {
      this.#chunks.push(chunk)
      this.#missingBytes -= chunk.length
      if (this.#missingBytes > 0) return
      let held = Buffer.concat(this.#chunks)
      for (; held.length >= 4 && held.length >= 4 + held.readInt32BE(0); held = held.subarray(4 + held.readInt32BE(0))) {
        this.#waiting.shift().resolve(held.subarray(8, 4 + held.readInt32BE(0)))
      }
      this.#chunks = [held]
      this.#missingBytes = held.length < 4 ? 0 : 4 + held.readInt32BE(0) - held.length
    })
  }

  async call(name, request, version = versions[name]) {
    const { table } = apis.find((api) => api.table.name === name)
    const isFlexible = version >= table.flexibleSince
    const writer = new WireWriter().begin(version, isFlexible)
    writer.uint32(0)
    writer.uint16(table.key)
    writer.uint16(version)
    writer.uint32(0)
    writer.uint16(0)
    if (isFlexible) writer.uint8(0)
    table.request.write(writer, request)
    // The writer does not copy large batches. It lists them with the positions at which they belong.
    const parts = writer.shared.flatMap(({ at, bytes }, index) => [
      writer.buffer.subarray(writer.shared[index - 1]?.at ?? 0, at),
      bytes
    ])
    const bytes = Buffer.concat([...parts, writer.buffer.subarray(writer.shared.at(-1)?.at ?? 0, writer.position)])
    bytes.writeInt32BE(bytes.length - 4)
    this.socket.write(bytes)
    const frame = await new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }))
    const reader = new WireReader(frame).begin(version, isFlexible)
    if (isFlexible) reader.skipTags()
    return table.response.read(reader)
  }
}

export class KafkaClient {
  #linksByPort = new Map()

  /** With `isUnsplit`, a request names all its partitions, as that of a real consumer does. With `tlsPort`, all requests go there. */
  constructor(run, { isUnsplit = false, tlsPort } = {}) {
    this.run = run
    this.tlsPort = tlsPort
    this.partitionsPerRequestMax = isUnsplit ? Number.MAX_SAFE_INTEGER : partitionsPerRequestMax
    this.partitionsPerCommitMax = isUnsplit ? Number.MAX_SAFE_INTEGER : partitionsPerCommitMax
    run.closers.push(() => this.disconnect())
  }

  disconnect() {
    for (const { socket } of this.#linksByPort.values()) socket.destroy()
  }

  /** By default it asks the first node that runs. */
  call(name, request = {}, nodeId = undefined, version = undefined) {
    const { kafka: port } = nodeId === undefined ? this.run.nodes[0] : this.run.cluster.nodes[nodeId - 1]
    if (this.#linksByPort.get(port)?.socket.destroyed !== false)
      this.#linksByPort.set(port, new Link(dial(this.tlsPort ?? port, this.tlsPort !== undefined)))
    return this.#linksByPort.get(port).call(name, request, version)
  }

  async create(names, numPartitions, given = {}) {
    const configs = Object.entries(given).map(([name, value]) => ({ name, value: String(value) }))
    const topics = names.map((name) => ({ name, numPartitions, replicationFactor: -1, assignments: [], configs }))
    checked((await this.call("CreateTopics", { topics, timeoutMs: 120_000, validateOnly: false })).topics)
  }

  /** Of all topics, unless some are named. Each has `topic`, `index` and `leaderId`. */
  async partitions(names) {
    const { topics } = await this.call("Metadata", { topics: names?.map((name) => ({ name })) ?? null })
    return topics
      .filter(({ name }) => !name.startsWith("__"))
      .flatMap(({ name, partitions }) =>
        partitions.map(({ leaderId, partitionIndex }) => ({ topic: name, index: partitionIndex, leaderId }))
      )
  }

  async #atLeaders(partitions, ask) {
    const answers = grouped(partitions, ({ leaderId }) => leaderId).flatMap(([leaderId, own]) =>
      chunks(own, this.partitionsPerRequestMax).map(async (some) => ask(some, leaderId))
    )
    return checked((await Promise.all(answers)).flat())
  }

  produce(partitions, records) {
    return this.#atLeaders(partitions, async (own, leaderId) => {
      const topicData = byTopic(own, (name, some) => ({
        name,
        partitionData: some.map(({ index }) => ({ index, records: [records] }))
      }))
      const { responses } = await this.call("Produce", { acks: -1, timeoutMs: 30_000, topicData }, leaderId)
      return responses.flatMap(({ partitionResponses }) => partitionResponses)
    })
  }

  /** The timestamp -1 asks for the end offsets. */
  offsets(partitions, timestamp = -1) {
    return this.#atLeaders(partitions, async (own, leaderId) => {
      const topics = byTopic(own, (name, some) => ({
        name,
        partitions: some.map(({ index }) => ({ partitionIndex: index, timestamp }))
      }))
      return (await this.call("ListOffsets", { replicaId: -1, topics }, leaderId)).topics.flatMap((topic) => topic.partitions)
    })
  }

  fetch(partitions, fetchOffset, maxWaitMs = 0) {
    return this.#atLeaders(partitions, async (own, leaderId) => {
      const entryOf = ({ index }) => ({ partition: index, fetchOffset, partitionMaxBytes: 2 ** 20 })
      const topics = byTopic(own, (topic, some) => ({ topic, partitions: some.map(entryOf) }))
      const { responses } = await this.call("Fetch", { maxWaitMs, minBytes: 1, isolationLevel: 0, topics }, leaderId)
      return responses.flatMap((topic) => topic.partitions)
    })
  }

  async coordinatorOf(groupId) {
    return checked([await this.call("FindCoordinator", { key: groupId })])[0].nodeId
  }

  async configureGroup(resourceName, name, value) {
    const resources = [{ resourceType: 32, resourceName, configs: [{ name, configOperation: 0, value: String(value) }] }]
    checked((await this.call("IncrementalAlterConfigs", { resources, validateOnly: false })).responses)
  }

  async commit(groupId, partitions, committedOffset, { memberEpoch = -1, memberId = "" } = {}) {
    const nodeId = await this.coordinatorOf(groupId)
    const entryOf = ({ index }) => ({ partitionIndex: index, committedOffset, committedMetadata: "" })
    for (const chunk of chunks(partitions, this.partitionsPerCommitMax)) {
      const topics = byTopic(chunk, (name, some) => ({ name, partitions: some.map(entryOf) }))
      const answer = await this.call(
        "OffsetCommit",
        { groupId, generationIdOrMemberEpoch: memberEpoch, memberId, topics },
        nodeId
      )
      checked(answer.topics.flatMap((topic) => topic.partitions))
    }
  }

  /** The number of offsets that the group has committed, or that the answer has for these partitions. */
  async committedCount(groupId, partitions = undefined) {
    const wanted = partitions && byTopic(partitions, (name, some) => ({ name, partitionIndexes: some.map(({ index }) => index) }))
    const nodeId = await this.coordinatorOf(groupId)
    const [{ topics }] = checked([await this.call("OffsetFetch", { groupId, topics: wanted ?? null }, nodeId)])
    return topics.reduce((count, { partitions }) => count + partitions.length, 0)
  }

  async delete(topicNames) {
    checked((await this.call("DeleteTopics", { topicNames, timeoutMs: 120_000 })).responses)
  }

  async newProducerId() {
    return checked([await this.call("InitProducerId", { transactionalId: null, transactionTimeoutMs: 60_000 })])[0].producerId
  }
}

/** A member of a consumer group (KIP-848) or a share group. `type` is `Consumer` or `Share`. */
export class GroupMember {
  memberEpoch = 0
  /** The last assignment that it has received. */
  topicPartitions = []

  /** `subscription` has the fields of the heartbeat that name the topics. */
  constructor(kafka, { groupId, memberId, subscription, type }) {
    Object.assign(this, { groupId, kafka, memberId, subscription, type })
  }

  get partitionCount() {
    return this.topicPartitions.reduce((count, { partitions }) => count + partitions.length, 0)
  }

  async #call(api, request) {
    return this.kafka.call(`${this.type}Group${api}`, request, await this.kafka.coordinatorOf(this.groupId))
  }

  async heartbeat(fields = {}) {
    const { groupId, memberEpoch, memberId } = this
    const [answer] = checked([await this.#call("Heartbeat", { groupId, memberId, memberEpoch, ...fields })])
    this.memberEpoch = answer.memberEpoch
    this.topicPartitions = answer.assignment?.topicPartitions ?? this.topicPartitions
  }

  /** A client sends all fields when it joins, and after an error. */
  sendAllFields() {
    return this.heartbeat({ ...this.subscription, rebalanceTimeoutMs: 300_000, topicPartitions: this.topicPartitions })
  }

  acknowledge() {
    return this.heartbeat({ topicPartitions: this.topicPartitions })
  }

  async untilAssigned(partitionCount) {
    await retried(async () => {
      await this.heartbeat()
      assert.equal(this.partitionCount, partitionCount)
    }, 30)
  }

  async describe() {
    return checked((await this.#call("Describe", { groupIds: [this.groupId], includeAuthorizedOperations: false })).groups)[0]
  }

  leave() {
    return this.heartbeat({ memberEpoch: -1 })
  }
}

/** The share sessions of one member, one with each leader. Each partition has `topicId`, `index` and `leaderId`. */
export class ShareSessions {
  #epochsByNode = new Map()

  constructor(member, partitions) {
    Object.assign(this, { member, partitions })
  }

  /** `rows` are the partitions to name. Returns the partitions of the answer. */
  async #call(api, leaderId, rows, fields) {
    const { groupId, kafka, memberId } = this.member
    const shareSessionEpoch = this.#epochsByNode.get(leaderId) ?? 0
    this.#epochsByNode.set(leaderId, shareSessionEpoch + 1)
    const entryOf = ({ acquiredRecords = [], index }) => ({
      partitionIndex: index,
      acknowledgementBatches: acquiredRecords.map((run) => ({ ...run, acknowledgeTypes: [1] }))
    })
    const topics = grouped(rows, ({ topicId }) => topicId).map(([topicId, own]) => ({ topicId, partitions: own.map(entryOf) }))
    const [{ responses }] = checked([
      await kafka.call(api, { groupId, memberId, shareSessionEpoch, topics, ...fields }, leaderId)
    ])
    return responses.flatMap(({ partitions, topicId }) =>
      checked(partitions).map(({ acquiredRecords, partitionIndex }) => ({
        topicId,
        index: partitionIndex,
        leaderId,
        acquiredRecords
      }))
    )
  }

  async #atLeaders(rows, ask) {
    return (await Promise.all(grouped(rows, ({ leaderId }) => leaderId).map(([leaderId, own]) => ask(own, leaderId)))).flat()
  }

  /** Opens the sessions if necessary. Returns the partitions in which it has acquired records. */
  async fetch({ maxRecords = 2 ** 31 - 1, maxWaitMs = 0 } = {}) {
    const fields = { maxRecords, maxWaitMs, minBytes: 1, batchSize: 500, forgottenTopicsData: [] }
    const rows = await this.#atLeaders(this.partitions, (own, leaderId) =>
      this.#call("ShareFetch", leaderId, this.#epochsByNode.has(leaderId) ? [] : own, fields)
    )
    return rows.filter(({ acquiredRecords }) => acquiredRecords.length > 0)
  }

  /** Fetches until it has acquired records in all partitions. */
  async acquireAll() {
    let acquired = []
    for (const endMs = performance.now() + 300_000; acquired.length < this.partitions.length;) {
      assert(performance.now() < endMs, `only ${acquired.length} partitions have delivered records`)
      acquired = acquired.concat(await this.fetch({ maxWaitMs: 500 }))
    }
    return acquired
  }

  accept(acquired) {
    return this.#atLeaders(acquired, async (own, leaderId) => {
      for (const some of chunks(own, partitionsPerAcknowledgeMax)) await this.#call("ShareAcknowledge", leaderId, some)
    })
  }

  async close() {
    await this.#atLeaders(this.partitions, (_, leaderId) =>
      this.#call("ShareAcknowledge", leaderId, [], { shareSessionEpoch: -1 })
    )
    this.#epochsByNode.clear()
  }
}
