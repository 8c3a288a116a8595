/**
 * A node among others: what its clients are told of theirs, and what it leaves to them.
 */
import { consumerSlot, slotCount } from "@effectmq/metadata/core/placement/Placement"
import * as Effect from "effect/Effect"
import { afterEach, describe, expect, it } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { KafkaServer } from "../src/KafkaServer.js"
import { type Fields, KafkaWorld, type TestClient } from "./support/KafkaWorld.js"

let world: KafkaWorld | undefined
afterEach(async () => {
  await world?.close()
  world = undefined
})

const other = { nodeId: 2, name: "node-2", addresses: [{ listener: "kafka.tcp", host: "other", port: 9192 }] }

/** Asks until it is so. */
const asked = async (ask: () => Promise<Fields>, isSo: (answer: Fields) => boolean): Promise<Fields> => {
  for (let count = 0; count < 1000; count++) {
    const answer = await ask()
    if (isSo(answer)) return answer
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  throw new Error("it never came to that")
}

const partitionsOf = async (client: TestClient, name: string): Promise<ReadonlyArray<Fields>> =>
  (await client.call("Metadata", 9, { topics: [{ name }] })).topics[0].partitions

describe("a node among others", () => {
  it("gives a client only the addresses of its own listener", async () => {
    const logs: Array<string> = []
    world = await KafkaWorld.make({
      isRegistered: true,
      onLog: (message) => logs.push(message),
      listeners: [
        { kind: "tcp", host: "0.0.0.0", port: 9094, name: "outside" },
        { kind: "tcp", host: "10.0.0.1", port: 9096, name: "lonely" }
      ],
      kafka: { advertised: { host: "node1" }, advertisedByListener: [{ name: "outside", host: "localhost", port: 19092 }] }
    })
    const addresses = [
      ...other.addresses,
      { listener: "kafka.outside.tcp", host: "localhost", port: 19102 },
      { listener: "kafka.lonely.tls", host: "other", port: 9096 }
    ]
    await world.registerNode({ ...other, addresses })
    const [inside, outside] = [world.connect(), world.connect({}, 9094)]
    const lonely = world.connect({ localAddress: "10.0.0.1" }, 9096)
    const configsOf = async (client: TestClient) => {
      const resources = [{ resourceType: 4, resourceName: "1", configurationKeys: null }]
      const { results } = await client.call("DescribeConfigs", 4, { resources })
      return Object.fromEntries(results[0].configs.map(({ name, value }: Fields) => [name, value]))
    }
    const configs = await asked(
      () => configsOf(outside),
      (answer) => answer["advertised.listeners"].includes("PLAINTEXT")
    )
    expect(configs).toMatchObject({
      "advertised.listeners": "OUTSIDE://localhost:19092,PLAINTEXT://node1:9092,LONELY://10.0.0.1:9096",
      "listener.security.protocol.map": "OUTSIDE:PLAINTEXT,PLAINTEXT:PLAINTEXT,LONELY:PLAINTEXT"
    })

    const textOf = ({ host, port }: Fields) => `${host}:${port}`
    for (const [client, expected] of [
      [inside, ["node1:9092", "other:9192"]],
      [outside, ["localhost:19092", "localhost:19102"]]
    ] as const) {
      expect((await client.call("Metadata", 9, { topics: [] })).brokers.map(textOf)).toEqual(expected)
      expect((await client.call("DescribeCluster", 0, {})).brokers.map(textOf)).toEqual(expected)
      const coordinator = await asked(
        () => client.call("FindCoordinator", 3, { key: "group", keyType: 0 }),
        ({ errorCode }) => errorCode === ErrorCode.none
      )
      expect(textOf(coordinator)).toBe(expected[coordinator.nodeId - 1])
    }

    // The other node has a listener of this name only with TLS.
    expect((await lonely.call("Metadata", 9, { topics: [] })).brokers.map(textOf)).toEqual(["10.0.0.1:9096"])
    await world.createTopic("spread", { partitions: 2 })
    const leadersOf = async (client: TestClient) => (await partitionsOf(client, "spread")).map(({ leaderId }) => leaderId).sort()
    expect([await leadersOf(outside), await leadersOf(lonely)]).toEqual([
      [1, 2],
      [-1, 1]
    ])
    expect(logs.filter((line) => line.includes("node 2 has no listener kafka.lonely.tcp"))).toHaveLength(1)
  })

  it("keeps what it holds, tells who leads the rest, and refuses what is theirs", async () => {
    world = await KafkaWorld.make()
    const client = world.connect()
    await world.createTopic("before", { partitions: 2 })
    await client.produce("before", ["kept"])
    await world.createTopic("local", { partitions: 1 })
    await client.produce("local", ["kept"])
    const group = { groupId: "mine", memberId: "", generationIdOrMemberEpoch: -1 }
    const commit = { ...group, topics: [{ name: "before", partitions: [{ partitionIndex: 0, committedOffset: 1 }] }] }
    expect((await client.call("OffsetCommit", 8, commit)).topics[0].partitions[0].errorCode).toBe(ErrorCode.none)

    await world.registerNode(other)
    const { brokers } = await asked(
      () => client.call("Metadata", 9, { topics: [] }),
      (answer) => answer.brokers.length === 2
    )
    expect(brokers[1]).toMatchObject({ nodeId: 2, host: "other", port: 9192 })
    const isPlaced = (partitions: Fields) => partitions.every(({ errorCode }: Fields) => errorCode === ErrorCode.none)
    const before = await asked(() => partitionsOf(client, "before") as Promise<Fields>, isPlaced)
    expect(before[0]).toMatchObject({ leaderId: 1, replicaNodes: [1] })

    await world.createTopic("after", { partitions: 2 })
    const after = await partitionsOf(client, "after")
    const theirs = after.findIndex(({ leaderId }) => leaderId === 2)
    expect(after.map(({ leaderId }) => leaderId).sort()).toEqual([1, 2])
    expect((await client.produce("after", ["x"], { partition: 1 - theirs })).errorCode).toBe(ErrorCode.none)
    expect((await client.produce("after", ["x"], { partition: theirs })).errorCode).toBe(ErrorCode.notLeaderOrFollower)
    const topics = [{ name: "after", partitions: [{ partitionIndex: theirs, timestamp: -1 }] }]
    const { topics: offsets } = await client.call("ListOffsets", 5, { replicaId: -1, isolationLevel: 0, topics })
    expect(offsets[0].partitions[0].errorCode).toBe(ErrorCode.notLeaderOrFollower)

    // Of the groups it keeps those that it knows.
    const find = (key: string) => client.call("FindCoordinator", 3, { key, keyType: 0 })
    const found = await asked(
      () => find("mine"),
      ({ errorCode }) => errorCode === ErrorCode.none
    )
    expect(found.nodeId).toBe(1)
    const slot = (id: string) => consumerSlot("default", id, slotCount)
    const names = Array.from({ length: 50 }, (_, at) => `g${at}`).filter((id) => slot(id) !== slot("mine"))
    const nodeIds = await Promise.resolve(names).then(async (ids) => {
      const answers: Array<number> = []
      for (const id of ids) answers.push((await find(id)).nodeId)
      return answers
    })
    expect(new Set(nodeIds)).toEqual(new Set([1, 2]))
    const notHere = names[nodeIds.indexOf(2)] as string
    const heartbeat = await client.call("Heartbeat", 4, { groupId: notHere, generationId: 1, memberId: "m" })
    expect(heartbeat.errorCode).toBe(ErrorCode.notCoordinator)
    const operations = await world.run(Effect.flatMap(KafkaServer, (server) => server.groups("default")))
    await expect(world.run(operations.reset(notHere, "before", { to: "earliest" }))).rejects.toThrow("node 2 coordinates")
    await world.run(operations.reset("mine", "local", { to: "earliest" }))
  })
})
