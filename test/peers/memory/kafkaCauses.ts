/**
 * The ways in which Kafka clients make a broker hold memory. The requests that no ordinary client would repeat fast enough are written out.
 */
import { CompressionTypes } from "kafkajs"
import { expect, vi } from "vitest"
import { ShareMember } from "../../../packages/kafka/test/support/ShareMember.js"
import type { Fields } from "../../conformance/RawKafkaClient.js"
import { type Cause, destroying, int32, range, silentConnections, simultaneousSenders, unreadResponses } from "./Cause.js"
import type { World } from "./World.js"

const int16 = (value: number) => int32(value).subarray(2)
const string = (text: string) => Buffer.concat([int16(text.length), Buffer.from(text)])

const request = (apiKey: number, version: number, ...parts: ReadonlyArray<Buffer>): Buffer => {
  const body = Buffer.concat([int16(apiKey), int16(version), int32(1), string(""), ...parts])
  return Buffer.concat([int32(body.length), body])
}

/** Returns a function that sends a request on one connection, and resolves to the response. */
const caller = (world: World, port: number) => {
  const waiting: Array<(response: Buffer) => void> = []
  let received = Buffer.alloc(0)
  const socket = world.socket(port).on("data", (chunk: Buffer) => {
    received = Buffer.concat([received, chunk])
    while (received.length >= 4 && received.length >= 4 + received.readInt32BE(0)) {
      waiting.shift()?.(received.subarray(0, 4 + received.readInt32BE(0)))
      received = received.subarray(4 + received.readInt32BE(0))
    }
  })
  return (bytes: Buffer) =>
    new Promise<Buffer>((resolve) => {
      waiting.push(resolve)
      socket.write(bytes)
    })
}

/** Names of groups that the first node coordinates, so that it gets all the load. */
const groupsOfFirstNode = async (world: World, count: number): Promise<ReadonlyArray<string>> => {
  const [{ kafkaPort }] = world.nodes
  const [call, groups] = [caller(world, kafkaPort), [] as Array<string>]
  const ask = async (group: string) => {
    const response = await call(request(10, 0, string(group)))
    if (response.readInt32BE(response.length - 4) === kafkaPort) groups.push(group)
  }
  await world.until(async () => {
    await Promise.all(range(count).map(() => ask(world.newName())))
    return groups.length >= count
  }, "the first node coordinates groups")
  return groups
}

export const storedCount = async (world: World, topic: string): Promise<number> =>
  (await world.kafkaAdmin().fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0)

/** A node may refuse connections for a moment after the cause has gone, and a commit is answered before its markers are written. */
export const hasMoreThan = (world: World, topic: string, count: number): Promise<void> =>
  expect.poll(() => storedCount(world, topic), { timeout: 60_000, interval: 500 }).toBeGreaterThan(count)

/** A producer sends small records in batches. */
export const produceFlood = async (
  world: World,
  send: (messages: Array<{ value: Buffer; partition: number }>) => Promise<unknown>,
  share = 1
) => {
  const batchSize = Math.ceil(10_000 / world.messageBytes)
  const batchOf = (value: Buffer) => range(batchSize).map(() => ({ value, partition: 0 }))
  return batchSize * (await world.flood((value) => send(batchOf(value)), share / batchSize)).length
}

export const unreadFetches: Cause = async (world) => {
  const [topic, producer] = [world.newName(), await world.producer()]
  await producer.send({ topic, messages: [{ value: "first", partition: 0 }] })
  const count = await produceFlood(world, (messages) => producer.send({ topic, messages }))
  // The fetches begin at offset 1, because an answer may end after the short first batch.
  const bytesMax = 50 * 1024 * 1024
  const fetch = request(1, 4, int32(-1, 0, 1, bytesMax), Buffer.of(0), int32(1), string(topic), int32(1, 0, 0, 1, bytesMax))
  const ports = world.nodes.map(({ kafkaPort }) => kafkaPort)
  const hangUp = await unreadResponses(world, ports, Buffer.concat(range(5).map(() => fetch)))
  return async () => {
    await hangUp()
    await hasMoreThan(world, topic, count)
  }
}

/** Joins a share group that the first node coordinates, and opens a session at the leader. The group begins at the end of the topic. */
const shareMember = async (world: World, groupId: string, topic: string) => {
  const coordinator = await world.rawKafka()
  const { brokers, topics } = await coordinator.call("Metadata", 12, { topics: [{ name: topic }] })
  const [{ partitions, topicId }] = topics
  const port: number = brokers.find(({ nodeId }: Fields) => nodeId === partitions[0].leaderId).port
  const member = new ShareMember(coordinator, { groupId, memberId: "m" }, { topicId, partitionIndex: 0 })
  await world.until(async () => (await member.heartbeat(0, [topic])).errorCode === 0, "the member has joined")
  const leader = await world.rawKafka(port)
  member.client = leader
  await world.until(async () => {
    const { errorCode, responses } = await member.request("ShareFetch", [])
    return errorCode === 0 && !responses[0]?.partitions[0].errorCode
  }, "the session is open")
  return { leader, member, port }
}

const acceptAll = async (world: World, member: ShareMember, count: number): Promise<void> => {
  const offsets = new Set<number>()
  const fetch = () => member.fetch({ maxBytes: 1_000_000 })
  const hasAll = async () => {
    for (let runs = await fetch(); runs.length > 0; runs = await fetch()) {
      const ranges = runs.map((run) => run.split(/[-#]/).map(Number))
      for (const [first, last] of ranges) for (let offset = first; offset <= last; offset++) offsets.add(offset)
      await member.acknowledge(...ranges.map(([first, last]) => ["accept", first, last] as const))
    }
    return offsets.size >= count
  }
  await world.until(hasAll, () => `all ${count} acknowledged records are delivered, but only ${offsets.size} were`)
}

export const unreadShareFetches: Cause = async (world) => {
  const [topic, producer] = [world.newName(), await world.producer()]
  await producer.send({ topic, messages: [{ value: "first", partition: 0 }] })
  const groups = (await groupsOfFirstNode(world, 100)).slice(0, 100)
  const consumers = await Promise.all(groups.map((groupId) => shareMember(world, groupId, topic)))
  const count = await produceFlood(world, (messages) => producer.send({ topic, messages }), 1 / 4)
  for (const { leader, member } of consumers) {
    leader.socket.pause()
    const fetch = { ...member.identity, minBytes: 1, maxRecords: 500, batchSize: 500, topics: [] }
    for (const at of range(5)) leader.send("ShareFetch", 2, { ...fetch, shareSessionEpoch: member.sessionEpoch + at })
  }
  const sockets = consumers.map(({ leader }) => leader.socket)
  await world.until(() => sockets.some((socket) => socket.readableLength > 1000), "records are acquired")
  await world.until(() => sockets.every((socket) => socket.readableLength > 0 || socket.destroyed), "every member has an answer")
  return async () => {
    await destroying(sockets)()
    await world.isServed()
    const [{ member, port }] = consumers
    await acceptAll(world, new ShareMember(await world.rawKafka(port), member.identity, member.place), count)
    await world.admin("DELETE", `topics/${topic}`)
  }
}

/** Each group acquires as many records as its limit allows. The broker's memory for a record does not depend on the record's size. */
export const unsettledShareRecords: Cause = async (world) => {
  const [topic, producer, count] = [world.newName(), await world.producer(), 2000]
  await producer.send({ topic, messages: [{ value: "first", partition: 0 }] })
  const groups = (await groupsOfFirstNode(world, 500)).slice(0, 500)
  const consumers: Array<Awaited<ReturnType<typeof shareMember>>> = []
  for (const at of range(10))
    consumers.push(...(await Promise.all(groups.slice(50 * at, 50 * (at + 1)).map((group) => shareMember(world, group, topic)))))
  await producer.send({ topic, messages: range(count).map(() => ({ value: "x", partition: 0 })) })
  for (const { member } of consumers) expect(await member.fetch({ maxRecords: count })).not.toEqual([])
  return async () => {
    await destroying(consumers.map(({ leader }) => leader.socket))()
    await world.isServed()
    const [{ member, port }] = consumers.slice(-1)
    await acceptAll(world, new ShareMember(await world.rawKafka(port), member.identity, member.place), count)
    await world.admin("DELETE", `topics/${topic}`)
  }
}

/** Stores a compressed batch of 8 MiB in each partition, after larger ones that a small node may refuse. Returns the number of records. */
export const produceCompressed = async (world: World, topic: string, partitions: number): Promise<number> => {
  const [producer, value] = [await world.producer(), Buffer.alloc(1024 * 1024, "x")]
  let count = 0
  const send = async (partition: number, mib: number) => {
    await producer.send({ topic, compression: CompressionTypes.GZIP, messages: range(mib).map(() => ({ value, partition })) })
    count += mib
  }
  for (const mib of [60, 60, 60, 30, 30, 30])
    await send(0, mib).catch((error) => expect(error).toMatchObject({ type: "MESSAGE_TOO_LARGE" }))
  for (const partition of range(partitions)) await send(partition, 8)
  return count
}

/** The memory of RocksDB is neither heap nor buffers. */
export const rocksBacklog: Cause = async (world) => {
  const [topic, producer] = [world.newName(), await world.producer()]
  await world.admin("PUT", `topics/${topic}`, { partitions: 1, engine: "rocksdb" })
  const count = await produceFlood(world, (messages) => producer.send({ topic, messages }))
  return () => hasMoreThan(world, topic, count - 1)
}

export const openKafkaTransaction: Cause = async (world) => {
  const topic = world.newName()
  await (await world.producer()).send({ topic, messages: [{ value: "first", partition: 0 }] })
  const transaction = await (await world.producer({ transactionalId: topic, transactionTimeout: 300_000 })).transaction()
  const count = await produceFlood(world, (messages) => transaction.send({ topic, messages }))
  return async () => {
    await transaction.commit()
    await hasMoreThan(world, topic, count)
  }
}

export const committedOffsets: Cause = async (world) => {
  const [topic, admin, partitions] = [world.newName(), world.kafkaAdmin(), 100]
  await admin.createTopics({ topics: [{ topic, numPartitions: partitions }], waitForLeaders: false })
  const metadata = "x".repeat(Math.min(world.messageBytes, 4000))
  const offsets = Buffer.concat(range(partitions).flatMap((partition) => [int32(partition, 0, 0), string(metadata)]))
  const groups = await groupsOfFirstNode(world, Math.ceil(world.limitBytes / offsets.length))
  const [call, committed] = [caller(world, world.nodes[0].kafkaPort), [] as Array<string>]
  await world.repeat(10, groups.length, async (at) => {
    const head = [string(groups[at]), int32(-1), string(""), int32(-1, -1, 1), string(topic), int32(partitions)]
    const response = await call(request(8, 2, ...head, offsets))
    if (response.readInt16BE(response.length - 2) !== 0) throw new Error("the commit was refused")
    committed.push(groups[at])
    return offsets.length
  })
  await world.crash()
  return async () => {
    const restarted = world.kafkaAdmin()
    // The group may be moving back to the restarted node, and kafkajs does not ask again after NOT_COORDINATOR.
    const fetchOffsets = () => restarted.fetchOffsets({ groupId: committed[committed.length - 1], topics: [topic] })
    const [stored] = await vi.waitFor(fetchOffsets, { timeout: 30_000, interval: 200 })
    expect(stored.partitions.filter((one) => one.metadata === metadata)).toHaveLength(partitions)
    await restarted.deleteTopics({ topics: [topic], timeout: 30_000 })
  }
}

export const groupMembers: Cause = async (world) => {
  const groups = await groupsOfFirstNode(world, 500)
  const protocols = Buffer.concat([int32(1), string("range"), int32(world.unfinishedBytes), Buffer.alloc(world.unfinishedBytes)])
  return silentConnections(world, world.nodes[0].kafkaPort, (at) =>
    request(11, 1, string(groups[at % groups.length]), int32(10_000, 10_000), string(""), string("workers"), protocols)
  )
}

export const unfinishedProduces: Cause = (world) => {
  const beginning = request(0, 7, Buffer.alloc(world.unfinishedBytes)).subarray(0, -1)
  return silentConnections(world, world.nodes[0].kafkaPort, () => beginning)
}

export const simultaneousProducers: Cause = (world) => {
  const beginning = request(0, 7, Buffer.alloc(500_000)).subarray(0, -1)
  return simultaneousSenders(world, () => world.socket(world.nodes[0].kafkaPort), request(18, 0), beginning)
}
