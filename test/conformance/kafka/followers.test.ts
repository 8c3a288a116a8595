/**
 * Fetching from followers [KIP-392], request by request, on three processes that encrypt their disks.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { newMasterKey } from "../../support/KnownSecrets.js"
import { startInRacks } from "../../support/RackCluster.js"
import { until } from "../../support/Until.js"
import { type Fields, RawKafkaClient } from "../RawKafkaClient.js"

let racks: Awaited<ReturnType<typeof startInRacks>>
const keyFolder = mkdtempSync(join(tmpdir(), "effectmq-key-"))

beforeAll(async () => {
  const keyFile = join(keyFolder, "master.key")
  writeFileSync(keyFile, newMasterKey())
  racks = await startInRacks({
    "kafka.autoCreateTopics": false,
    "cluster.nodeTimeoutSeconds": 10,
    "encryption.keyFile": keyFile
  })
}, 180_000)
afterAll(async () => {
  await racks?.cluster.remove()
  rmSync(keyFolder, { recursive: true })
})

const eventually = <A>(look: () => Promise<A>) => expect.poll(look, { timeout: 30_000 })

const connect = async (nodeId: number) => {
  const client = await RawKafkaClient.open(racks.cluster.node(nodeId).kafkaPort)
  onTestFinished(() => void client.socket.destroy())
  return client
}

/** Creates a topic with one record. Fetches name the rack of one of its followers. */
const setUp = async (topic: string, options: object = {}) => {
  expect((await racks.cluster.call(1, "PUT", `topics/${topic}`, { partitions: 1, ...options })).status).toBe(201)
  const { leaderEpoch, leaderId } = (await (await connect(1)).topic(topic)).partitions[0]
  const followerId = (leaderId % 3) + 1
  const [leader, follower] = [await connect(leaderId), await connect(followerId)]
  await until(async () => (await leader.produced(topic, 5000)) === 0, "the record is stored")
  const fetch = async (client: RawKafkaClient, fetchOffset = 0, { currentLeaderEpoch = leaderEpoch, ...more }: Fields = {}) => {
    const topics = [{ topic, partitions: [{ partition: 0, currentLeaderEpoch, fetchOffset, partitionMaxBytes: 1e6 }] }]
    const answer = await client.call("Fetch", 12, { maxWaitMs: 500, minBytes: 1, rackId: `zone-${followerId}`, topics, ...more })
    const partition = answer.responses[0]?.partitions[0]
    return { ...answer, ...partition, hasRecords: partition?.records?.length > 0 }
  }
  const sentBack = { errorCode: 0, preferredReadReplica: leaderId, hasRecords: false }
  return { fetch, follower, followerId, leader, leaderId, sentBack }
}

const served = { errorCode: 0, preferredReadReplica: -1, hasRecords: true }

it("the metadata name the racks", async () => {
  const { brokers } = await (await connect(2)).call("Metadata", 9, { topics: [] })
  expect(brokers).toMatchObject([1, 2, 3].map((nodeId) => ({ nodeId, rack: `zone-${nodeId}` })))
})

it("the leader redirects only consumers in a follower's rack, and serves one that returns without progress", async () => {
  const { fetch, follower, followerId, leader, leaderId, sentBack } = await setUp("redirected")
  for (const rackId of ["", "elsewhere", `zone-${leaderId}`]) {
    expect(await fetch(leader, 0, { rackId })).toMatchObject(served)
    await eventually(() => fetch(follower, 0, { rackId })).toMatchObject(
      rackId === "" ? { errorCode: ErrorCode.notLeaderOrFollower } : sentBack
    )
  }
  expect(await fetch(leader, 0, { currentLeaderEpoch: -1 })).toMatchObject(served)
  expect(await fetch(leader)).toMatchObject({ preferredReadReplica: followerId, hasRecords: false })
  expect(await fetch(leader)).toMatchObject(served)
})

it("the leader serves a topic in memory itself", async () => {
  const { fetch, follower, leader, sentBack } = await setUp("volatile", { engine: "memory" })
  expect(await fetch(leader)).toMatchObject(served)
  await eventually(() => fetch(follower)).toMatchObject(sentBack)
})

it("a follower wakes a waiting session, and leaves offsets out of range to the leader", async () => {
  const { fetch, follower, leader, sentBack } = await setUp("followed")
  await eventually(() => fetch(follower)).toMatchObject({ ...served, highWatermark: 1, lastStableOffset: 1, logStartOffset: 0 })
  const { sessionId } = await fetch(follower, 1, { sessionEpoch: 0 })
  const waiting = fetch(follower, 1, { sessionId, sessionEpoch: 1, topics: [], maxWaitMs: 60_000 })
  await leader.produced("followed", 1)
  expect(await waiting).toMatchObject({ ...served, highWatermark: 2 })
  expect(await fetch(follower, 3)).toMatchObject(sentBack)
  expect(await fetch(leader, 3)).toMatchObject({ errorCode: ErrorCode.offsetOutOfRange })
  await leader.call("DeleteRecords", 2, { topics: [{ name: "followed", partitions: [{ partitionIndex: 0, offset: 1 }] }] })
  await eventually(() => fetch(follower)).toMatchObject(sentBack)
})

it("a follower serves the leader's decrypted bytes, and none of a deleted topic with the same name", async () => {
  const first = await setUp("reborn")
  await first.leader.produced("reborn", 7)
  await eventually(() => first.fetch(first.follower)).toMatchObject({ ...served, highWatermark: 2 })
  await racks.cluster.call(1, "DELETE", "topics/reborn")
  await eventually(() => first.fetch(first.follower)).toMatchObject({ errorCode: ErrorCode.unknownTopicOrPartition })
  const { fetch, leader, leaderId } = await setUp("reborn")
  const { records } = await fetch(leader, 0, { rackId: "" })
  for (const nodeId of racks.cluster.nodeIds.filter((one) => one !== leaderId)) {
    const follower = nodeId === first.followerId ? first.follower : await connect(nodeId)
    let answer: Fields
    await until(async () => (answer = await fetch(follower, 0, { rackId: `zone-${nodeId}` })).hasRecords, "the follower serves")
    expect(answer).toMatchObject({ highWatermark: 1, records })
  }
})

it("a follower applies quotas", async () => {
  const { fetch, follower, leader } = await setUp("limited")
  const setQuota = async (remove: boolean) => {
    const entries = [
      { entity: [{ entityType: "client-id", entityName: null }], ops: [{ key: "consumer_byte_rate", value: 5000, remove }] }
    ]
    expect((await leader.call("AlterClientQuotas", 1, { entries })).entries[0].errorCode).toBe(0)
  }
  await setQuota(false)
  await eventually(async () => (await fetch(follower)).throttleTimeMs).toBeGreaterThan(0)
  await setQuota(true)
})

it("a follower that is cut off sends its consumers back, and the leader keeps them", async () => {
  const { fetch, follower, followerId, leader, leaderId, sentBack } = await setUp("behind")
  await eventually(() => fetch(follower)).toMatchObject(served)
  racks.cluster.links.partition([followerId], "silent")
  await leader.produced("behind", 1)
  expect(await fetch(follower, 1, { maxWaitMs: 60_000 })).toMatchObject(sentBack)
  await eventually(async () => fetch(await connect(leaderId), 1)).toMatchObject(served)
  racks.cluster.links.heal()
  await racks.settled()
})

it("a follower refuses a consumer that loses its right", async () => {
  const { fetch, follower } = await setUp("secret")
  await eventually(() => fetch(follower)).toMatchObject(served)
  await racks.cluster.call(1, "POST", "acl/rules", { effect: "deny", action: "all", filter: "secret", who: {} })
  await eventually(() => fetch(follower)).toMatchObject({ errorCode: ErrorCode.topicAuthorizationFailed, hasRecords: false })
})

it("consumers stay with the leader if either node has the setting off", { timeout: 180_000 }, async () => {
  const { fetch } = await setUp("mixed")
  await racks.cluster.node(3).stop()
  await racks.cluster.node(3).start({ "kafka.fetchFromFollowers": false })
  await racks.settled()
  for (const [leaderId, followerId] of [
    [1, 3],
    [3, 1]
  ]) {
    await racks.reassign("mixed", 0, [leaderId, followerId, 2])
    const [leader, follower] = [await connect(leaderId), await connect(followerId)]
    const fetchInRack = async (client: RawKafkaClient) =>
      fetch(client, 0, {
        rackId: `zone-${followerId}`,
        currentLeaderEpoch: (await leader.topic("mixed")).partitions[0].leaderEpoch
      })
    await eventually(() => fetchInRack(follower)).toMatchObject({
      errorCode: 0,
      preferredReadReplica: leaderId,
      hasRecords: false
    })
    await eventually(() => fetchInRack(leader)).toMatchObject(served)
  }
})
