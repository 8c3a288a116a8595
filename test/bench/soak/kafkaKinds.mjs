/** The objects of Kafka clients. */
import assert from "node:assert/strict"
import { batchOf, checked, GroupMember, KafkaClient, ShareSessions } from "../size/KafkaClient.mjs"
import { eventually, login } from "./Site.mjs"

class LoggedInClient extends KafkaClient {
  #loginsByNode = new Map()

  async #logIn(nodeId) {
    const authBytes = Buffer.from(`\0${this.run.username}\0${login.password}`)
    await super.call("SaslHandshake", { mechanism: "PLAIN" }, nodeId, 1)
    checked([await super.call("SaslAuthenticate", { authBytes }, nodeId, 0)])
  }

  async call(name, request, nodeId = this.run.nodes[0].id, version = undefined) {
    if (!this.#loginsByNode.has(nodeId)) this.#loginsByNode.set(nodeId, this.#logIn(nodeId))
    await this.#loginsByNode.get(nodeId)
    return super.call(name, request, nodeId, version)
  }
}

export const connectKafka = ({ defer, node, nodes, username = login.username }) =>
  new LoggedInClient({ nodes: [node], cluster: { nodes }, closers: { push: defer }, username })

/** Writes a record to each partition, and returns the partitions. */
export const produce = (kafka, topic, producerId) =>
  eventually(async () => {
    const partitions = await kafka.partitions([topic])
    assert(partitions.length > 0, "the topic is not known yet")
    await kafka.produce(partitions, batchOf(["key"], 1000, producerId))
    return partitions
  })

/** A topic with records, which is deleted after `use`. */
const topic = (use, configs) => async (life) => {
  const kafka = connectKafka(life)
  await kafka.create([life.name], 2, configs)
  await use(kafka, await produce(kafka, life.name), life)
  await kafka.delete([life.name])
}

const call = async (kafka, ...request) => checked([await kafka.call(...request)])[0]

/** A member that has not left must time out first. */
const deleteGroup = (kafka, groupId) =>
  eventually(async () => {
    const { results } = await kafka.call("DeleteGroups", { groupsNames: [groupId] }, await kafka.coordinatorOf(groupId))
    const groupIdNotFound = 69
    checked(results.filter(({ errorCode }) => errorCode !== groupIdNotFound))
  })

const group = (type, use) =>
  topic(async (kafka, partitions, life) => {
    const { isAbrupt, name } = life
    const member = new GroupMember(kafka, { groupId: name, memberId: name, subscription: { subscribedTopicNames: [name] }, type })
    await eventually(async () => {
      Object.assign(member, { memberEpoch: 0, topicPartitions: [] })
      await member.sendAllFields()
      assert.equal(member.partitionCount, partitions.length)
      await use(member, partitions, life)
      if (!isAbrupt) await member.leave()
    })
    await deleteGroup(kafka, name)
  })

export const setAndRemoveQuota = async (kafka, entityName) => {
  const entity = [{ entityType: "client-id", entityName }]
  for (const remove of [false, true]) {
    const entries = [{ entity, ops: [{ key: "producer_byte_rate", value: 1_000_000, remove }] }]
    checked((await kafka.call("AlterClientQuotas", { entries, validateOnly: false })).entries)
  }
}

export const kafkaKinds = {
  "kafka-topic": topic(async (kafka, partitions, life) => {
    await kafka.fetch(partitions, 0)
    // The topic is deleted under this waiting fetch.
    if (life.isAbrupt) void Promise.allSettled([connectKafka(life).fetch(partitions, 1, 60_000)])
  }),
  "kafka-idempotent-producer": topic(
    async (kafka, _, { name }) => produce(kafka, name, await eventually(() => kafka.newProducerId())),
    { "cleanup.policy": "compact" }
  ),
  "kafka-fetch-session": topic(async (kafka, [{ index, leaderId }], { isAbrupt, name }) => {
    const topics = [{ topic: name, partitions: [{ partition: index, fetchOffset: 0, partitionMaxBytes: 10_000 }] }]
    const request = { maxWaitMs: 0, minBytes: 0, isolationLevel: 0, topics, forgottenTopicsData: [] }
    const { sessionId } = await call(kafka, "Fetch", { ...request, sessionId: 0, sessionEpoch: 0 }, leaderId, 7)
    if (!isAbrupt) await call(kafka, "Fetch", { ...request, sessionId, sessionEpoch: -1 }, leaderId, 7)
  }),
  "kafka-classic-group": topic(async (kafka, partitions, { isAbrupt, name: groupId }) => {
    await eventually(async () => {
      const nodeId = await kafka.coordinatorOf(groupId)
      const protocols = [{ name: "range", metadata: Buffer.alloc(10) }]
      const join = {
        groupId,
        sessionTimeoutMs: 3000,
        rebalanceTimeoutMs: 3000,
        memberId: "",
        protocolType: "consumer",
        protocols
      }
      const { generationId, memberId } = await call(kafka, "JoinGroup", join, nodeId)
      const assignments = [{ memberId, assignment: Buffer.alloc(10) }]
      await call(kafka, "SyncGroup", { groupId, generationId, memberId, assignments }, nodeId)
      await kafka.commit(groupId, partitions, 1, { memberEpoch: generationId, memberId })
      if (!isAbrupt) await call(kafka, "LeaveGroup", { groupId, memberId }, nodeId)
    })
    await deleteGroup(kafka, groupId)
  }),
  "kafka-consumer-group": group("Consumer", (member) => member.acknowledge()),
  "kafka-share-group": group("Share", async (member, partitions, { isAbrupt, name }) => {
    const [{ topicId }] = member.topicPartitions
    const sessions = new ShareSessions(
      member,
      partitions.map((one) => ({ ...one, topicId }))
    )
    await sessions.fetch()
    await produce(member.kafka, name)
    const acquired = await sessions.fetch({ maxWaitMs: 500 })
    if (isAbrupt) return
    await sessions.accept(acquired)
    await sessions.close()
  }),
  "kafka-transaction": topic((kafka, _, { isAbrupt, name: transactionalId }) =>
    eventually(async () => {
      const { nodeId } = await call(kafka, "FindCoordinator", { key: transactionalId, keyType: 1 }, undefined, 1)
      const producer = await call(kafka, "InitProducerId", { transactionalId, transactionTimeoutMs: 3000 }, nodeId)
      const added = {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producer.producerId,
        v3AndBelowProducerEpoch: producer.producerEpoch,
        v3AndBelowTopics: [{ name: transactionalId, partitions: [0, 1] }]
      }
      await kafka.call("AddPartitionsToTxn", added, nodeId)
      if (!isAbrupt) await call(kafka, "EndTxn", { ...producer, transactionalId, committed: true }, nodeId)
    })
  ),
  "kafka-quota": (life) => setAndRemoveQuota(connectKafka(life), life.name)
}
