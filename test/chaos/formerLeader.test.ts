/**
 * Three real nodes: a producer and a consumer return to a partition's former leader, which is cut off and knows nothing of its successor.
 */
import { expect, it, onTestFinished } from "vitest"
import { ErrorCode } from "../../packages/kafka/src/codec/ErrorCode.js"
import { batchOf, produceOf } from "../../packages/kafka/test/support/KafkaWorld.js"
import { fetchRequest } from "../../packages/kafka/test/support/Transacting.js"
import { RawKafkaClient } from "../conformance/RawKafkaClient.js"
import { ClusterProcesses } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"

const { kafkaStorageError, none, notLeaderOrFollower, offsetOutOfRange, outOfOrderSequenceNumber, requestTimedOut } = ErrorCode

it("only the current leader answers for a partition, and a former leader sends its clients away", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  const clients: Array<RawKafkaClient> = []
  onTestFinished(async () => {
    for (const { socket } of clients) socket.destroy()
    await cluster.remove()
  })
  const open = async (nodeId: number) => {
    const client = await RawKafkaClient.open(cluster.node(nodeId).kafkaPort)
    clients.push(client)
    return client
  }
  const call = async (nodeId: number, ...request: Parameters<RawKafkaClient["call"]>) => (await open(nodeId)).call(...request)
  const partitionAt = async (nodeId: number) =>
    (await call(nodeId, "Metadata", 12, { topics: [{ name: "ledger" }] })).topics[0].partitions[0]
  const produce = async (nodeId: number, baseSequence: number): Promise<number> => {
    const request = produceOf("ledger", batchOf(["v"], { producerId: 1, producerEpoch: 0, baseSequence }))
    return (await call(nodeId, "Produce", 9, request)).responses[0].partitionResponses[0].errorCode
  }
  const fetch = async (nodeId: number, offset: number): Promise<number> =>
    (await call(nodeId, "Fetch", 11, fetchRequest("ledger", offset))).responses[0].partitions[0].errorCode
  /** Returns the leader that has stored the batch. */
  const produceAtLeader = async (among: ReadonlyArray<number>, baseSequence: number): Promise<number> => {
    let leaderId = -1
    const isStored = async () => {
      leaderId = (await partitionAt(among[0])).leaderId
      return among.includes(leaderId) && (await produce(leaderId, baseSequence)) === none
    }
    await until(isStored, `batch ${baseSequence} is stored`, 60_000)
    return leaderId
  }

  expect((await cluster.call(1, "PUT", "topics/ledger", { partitions: 1 }, 60_000)).status).toBe(201)
  await until(async () => (await partitionAt(1))?.isrNodes.length === 3, "three replicas are in sync", 60_000)
  const former = await produceAtLeader(cluster.nodeIds, 0)
  const waiting = await open(former)
  await waiting.call("Metadata", 12, { topics: [] })
  cluster.links.partition([former], "silent")
  const others = cluster.nodeIds.filter((nodeId) => nodeId !== former)
  const current = await produceAtLeader(others, 1)

  const topics = [
    { topic: "ledger", name: "ledger", partitions: [{ partition: 0, partitionIndex: 0, leaderEpoch: 1000, timestamp: -1 }] }
  ]
  const codeAt = async (nodeId: number, api: string, version: number) =>
    (await call(nodeId, api, version, { replicaId: -1, topics })).topics[0].partitions[0].errorCode
  const readsAt = (nodeId: number, offset: number) => [
    fetch(nodeId, offset),
    codeAt(nodeId, "OffsetForLeaderEpoch", 3),
    codeAt(nodeId, "ListOffsets", 5)
  ]
  // The requests go together, because the former leader steps down a few seconds after the failover. On a slow machine it has done so already.
  const orSentAway = (code: Promise<number>) =>
    code.catch((error: Error) => (error.message.includes("the connection closed") ? notLeaderOrFollower : Promise.reject(error)))
  const [produced, ...read] = await Promise.all([produce(former, 2), ...readsAt(former, 2)].map(orSentAway))
  expect([kafkaStorageError, notLeaderOrFollower, requestTimedOut]).toContain(produced)
  expect(read).toEqual([notLeaderOrFollower, notLeaderOrFollower, notLeaderOrFollower])
  expect(await Promise.all(readsAt(current, 3))).toEqual([offsetOutOfRange, none, none])
  expect([await produce(current, 3), await produce(current, 2)]).toEqual([outOfOrderSequenceNumber, none])

  const isServedBy = (nodeId: number) =>
    partitionAt(nodeId).then(
      () => true,
      () => false
    )
  await until(() => waiting.isClosed, "the former leader disconnects its clients", 60_000)
  expect([await isServedBy(former), await isServedBy(current)]).toEqual([false, true])
  cluster.links.heal()
  await until(() => isServedBy(former), "the former leader accepts clients again", 60_000)
})
