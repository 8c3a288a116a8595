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

it("only the current leader calls a batch out of order, or an offset out of range", async () => {
  const cluster = await ClusterProcesses.start({ nodes: 3, hasAllProtocols: true })
  const clients = new Map<number, RawKafkaClient>()
  onTestFinished(async () => {
    for (const { socket } of clients.values()) socket.destroy()
    await cluster.remove()
  })
  for (const nodeId of cluster.nodeIds) clients.set(nodeId, await RawKafkaClient.open(cluster.node(nodeId).kafkaPort))
  const call = (nodeId: number, ...request: Parameters<RawKafkaClient["call"]>) =>
    (clients.get(nodeId) as RawKafkaClient).call(...request)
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
  cluster.links.partition([former], "silent")
  const others = cluster.nodeIds.filter((nodeId) => nodeId !== former)
  const current = await produceAtLeader(others, 1)

  // The second attempt finds the former leader after it has noticed that it cannot write.
  for (let attempt = 0; attempt < 2; attempt++)
    expect([kafkaStorageError, notLeaderOrFollower, requestTimedOut]).toContain(await produce(former, 2))
  expect([await fetch(former, 2), await fetch(current, 3)]).toEqual([notLeaderOrFollower, offsetOutOfRange])
  const laterEpoch = { topics: [{ topic: "ledger", partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 1000 }] }] }
  const epochCodeAt = async (nodeId: number) =>
    (await call(nodeId, "OffsetForLeaderEpoch", 3, { replicaId: -1, ...laterEpoch })).topics[0].partitions[0].errorCode
  expect([await epochCodeAt(former), await epochCodeAt(current)]).toEqual([notLeaderOrFollower, none])
  expect([await produce(current, 3), await produce(current, 2)]).toEqual([outOfOrderSequenceNumber, none])
})
