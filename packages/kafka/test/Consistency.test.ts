/**
 * The answers of a broker whose ownership of its shard group cannot be confirmed.
 */
import { type Confirmed, soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { type GroupController, ShardGroups } from "@effectmq/cluster/ShardGroups"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest"
import { apis } from "../src/Apis.js"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { type Fields, KafkaWorld, type TestClient } from "./support/KafkaWorld.js"

const node = { isOwner: true, isInDoubt: false, proofs: 0 }
const confirm = (done: Confirmed) => {
  node.proofs++
  setImmediate(() => done(node.isOwner ? undefined : new StorageError({ reason: "not-owner", message: "cut off" })))
}

const oneGroup = Layer.succeed(ShardGroups, {
  register: <A, E, R>(controller: GroupController<A, E, R>) =>
    Effect.map(
      controller({
        groupId: 1,
        epoch: 0,
        isDedicated: false,
        ownership: { ...soleOwnership, confirm, isInDoubt: () => node.isInDoubt },
        isLost: () => false,
        isFirst: () => true,
        onLeave: () => {},
        afterActivation: (effect) => effect,
        provide: () => {}
      }),
      (only) => ({ get: () => only, all: () => [only] })
    ),
  start: Effect.void,
  progress: () => [],
  beforeStop: () => {},
  replicaOf: () => undefined,
  pauseCommits: () => Effect.succeed([])
})

const partitions = [0, 1].map((index) => ({ partition: index, partitionIndex: index, timestamp: -1, offset: 0, leaderEpoch: 0 }))
const topics = [{ name: "t", topic: "t", partitions, partitionIndexes: [0, 1] }]
const member = { groupId: "g", generationId: 1, memberId: "m" }
const ofShares = { groupId: "g", topics: [{ topicName: "t", partitions: [] }] }

const requests: Readonly<Record<string, readonly [version: number, request: Fields]>> = {
  AlterShareGroupOffsets: [0, ofShares],
  ConsumerGroupDescribe: [0, { groupIds: ["g"] }],
  DeleteGroups: [2, { groupsNames: ["g"] }],
  DeleteRecords: [2, { topics, timeoutMs: 1000 }],
  DeleteShareGroupOffsets: [0, ofShares],
  DescribeGroups: [5, { groups: ["g"] }],
  DescribeProducers: [0, { topics }],
  DescribeShareGroupOffsets: [0, { groups: [{ groupId: "g", topics: null }] }],
  DescribeTransactions: [0, { transactionalIds: ["x"] }],
  JoinGroup: [5, { ...member, sessionTimeoutMs: 10_000, protocolType: "consumer", protocols: [] }],
  ListOffsets: [5, { replicaId: -1, topics }],
  OffsetDelete: [0, { groupId: "g", topics }],
  OffsetFetch: [7, { groupId: "g", topics }],
  OffsetForLeaderEpoch: [4, { topics }],
  ShareGroupDescribe: [1, { groupIds: ["g"] }],
  SyncGroup: [3, { ...member, assignments: [] }],
  WriteTxnMarkers: [1, { markers: [{ producerId: 1, producerEpoch: 0, transactionResult: false, topics, coordinatorEpoch: 0 }] }]
}

let world: KafkaWorld
let client: TestClient
beforeAll(async () => {
  world = await KafkaWorld.make({ groups: oneGroup })
  await world.createTopic("t", { partitions: 2 })
  client = world.connect()
})
afterAll(() => world.close())
beforeEach(() => void Object.assign(node, { isOwner: true, isInDoubt: false, proofs: 0 }))

const isSentElsewhere = async (name: string, version: number, request: Fields): Promise<boolean> => {
  const text = JSON.stringify(await client.call(name, version, request))
  return [ErrorCode.notCoordinator, ErrorCode.notLeaderOrFollower].some((code) => new RegExp(`"errorCode":${code}\\b`).test(text))
}

it.each(apis.flatMap(({ reads, table }) => (reads?.consistency === "confirmed" ? [table.name] : [])))(
  "%s is answered after one proof, and sends the client elsewhere without it",
  async (name) => {
    expect([await isSentElsewhere(name, ...requests[name]), node.proofs]).toEqual([false, 1])
    node.isOwner = false
    expect(await isSentElsewhere(name, ...requests[name])).toBe(true)
  }
)

it("a former coordinator marks the partitions of an OffsetFetch as unstable, which makes librdkafka ask again", async () => {
  node.isOwner = false
  const unstable = { committedOffset: -1, errorCode: ErrorCode.unstableOffsetCommit }
  const refusal = { errorCode: ErrorCode.notCoordinator, topics: [{ name: "t", partitions: [unstable, unstable] }] }
  expect(await client.call("OffsetFetch", 7, { groupId: "g", topics, requireStable: true })).toMatchObject(refusal)
  const groups = [{ groupId: "g", topics }]
  expect(await client.call("OffsetFetch", 8, { groups, requireStable: true })).toMatchObject({ groups: [refusal] })
  expect(await client.call("OffsetFetch", 7, { groupId: "g", topics })).toMatchObject({ ...refusal, topics: [] })
})

it.each([
  ["Heartbeat", 3, member],
  ["OffsetCommit", 7, { groupId: "g", generationIdOrMemberEpoch: 1, memberId: "m", topics }]
] as const)("%s needs a proof only while the node is in doubt", async (name, version, request) => {
  node.isOwner = false
  expect([await isSentElsewhere(name, version, request), node.proofs]).toEqual([false, 0])
  node.isInDoubt = true
  expect(await isSentElsewhere(name, version, request)).toBe(true)
})
