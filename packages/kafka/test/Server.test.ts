/**
 * Scenarios of whole requests: what clients get, in which order, and with which errors.
 */
import { fixed } from "@effectmq/security/TenantQuotas"
import { afterEach, describe, expect, it, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import { batchOf, type Fields, KafkaWorld, produceOf, type TestClient, until, type WorldOptions } from "./support/KafkaWorld.js"

let world: KafkaWorld | undefined

const open = async (options?: WorldOptions): Promise<TestClient> => {
  world = await KafkaWorld.make(options)
  return world.connect()
}

afterEach(async () => {
  await world?.close()
  world = undefined
})

const fetchOf = (topic: string, fetchOffset: number, more: Fields = {}): Fields => ({
  maxWaitMs: 0,
  minBytes: 1,
  isolationLevel: 0,
  sessionId: 0,
  topics: [{ topic, partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 1_000_000 }] }],
  forgottenTopicsData: [],
  rackId: "",
  ...more
})

describe("connections", () => {
  it("tell a client of the future which versions there are, in words that it can read", async () => {
    const client = await open()
    const answer = await client.answer("ApiVersions", 0, client.send("ApiVersions", 9, {}))
    expect(answer).toMatchObject({
      errorCode: ErrorCode.unsupportedVersion,
      apiKeys: [{ apiKey: 18, minVersion: 0, maxVersion: 4 }]
    })
    const { apiKeys } = await client.call("ApiVersions", 3)
    expect(apiKeys).toContainEqual({ apiKey: 0, minVersion: 0, maxVersion: 13 })
  })

  it("stay open while a client that has asked for the versions has nothing to say", async () => {
    const client = await open()
    const silent = (world as KafkaWorld).connect()
    await client.call("ApiVersions", 3)
    world?.network.advance(60_000)
    expect([client.socket.closed(), silent.socket.closed()]).toEqual([false, true])
  })

  it("answer in order, also where a later request is done first", async () => {
    const client = await open()
    await client.call("Metadata", 9, { topics: [{ name: "t" }] })
    const first = client.send("Fetch", 11, fetchOf("t", 0, { maxWaitMs: 20 }))
    const second = client.send("Metadata", 9, { topics: [] })
    const produced = [3, 4].map((index) => client.send("Produce", 9, produceOf("t", batchOf([`v${index}`]))))
    expect((await client.answer("Fetch", 11, first)).responses[0].partitions[0].records).toHaveLength(0)
    await client.answer("Metadata", 9, second)
    for (const [offset, id] of produced.entries()) {
      const answer = await client.answer("Produce", 9, id)
      expect(answer.responses[0].partitionResponses[0]).toMatchObject({ errorCode: 0, baseOffset: offset })
    }
  })

  it("keep to the quota of their tenant", async () => {
    const client = await open({ quotas: { ...fixed({ messagesPerSecond: 100 }), quota: () => ({ connectionsMax: 1 }) } })
    await client.call("Metadata", 9, { topics: [{ name: "t" }] })
    const values = Array.from({ length: 101 }, (_, index) => `v${index}`)
    const { throttleTimeMs } = await client.call("Produce", 9, produceOf("t", batchOf(values)))
    expect(throttleTimeMs).toBeGreaterThan(0)
    const other = (world as KafkaWorld).connect()
    other.send("Metadata", 9, { topics: [] })
    await until(() => other.socket.closed())
  })

  it("end where a client breaks the protocol, and only those", async () => {
    const client = await open()
    await client.call("Metadata", 9, { topics: [] })
    const broken = [Buffer.from([0, 0, 0, 2, 0, 3]), Buffer.from([0x7f, 0xff, 0xff, 0xff]), Buffer.from("GET / HTTP/1.1\r\n\r\n")]
    for (const bytes of broken) {
      const other = (world as KafkaWorld).connect({ chunkBytes: 3 })
      other.socket.write(bytes)
      await until(() => other.socket.closed())
    }
    await client.call("Metadata", 9, { topics: [] })
  })
})

describe("produce and fetch", () => {
  it("takes a large batch as the first thing that a connection brings", async () => {
    const client = await open()
    await client.call("Metadata", 9, { topics: [{ name: "t" }] })
    const producer = (world as KafkaWorld).connect()
    await producer.call("ApiVersions", 3)
    expect(await producer.produce("t", ["x".repeat(900_000)])).toMatchObject({ errorCode: 0 })
  })

  it("gives out what was stored, to who waits for it too", async () => {
    const client = await open()
    const reader = (world as KafkaWorld).connect()
    await client.call("Metadata", 9, { topics: [{ name: "t" }] })
    const waiting = reader.send("Fetch", 11, fetchOf("t", 0, { maxWaitMs: 60_000 }))
    expect(await client.produce("t", ["a", "b"])).toMatchObject({ errorCode: 0, baseOffset: 0 })
    const { partitions } = (await reader.answer("Fetch", 11, waiting)).responses[0]
    expect(partitions[0]).toMatchObject({ errorCode: 0, highWatermark: 2 })
    expect(partitions[0].records.toString("latin1")).toContain("b")
    const beyond = await reader.call("Fetch", 11, fetchOf("t", 7))
    expect(beyond.responses[0].partitions[0].errorCode).toBe(ErrorCode.offsetOutOfRange)
  })

  it("tells an incremental session only what is new, and knows no other connection's", async () => {
    const client = await open()
    for (const topic of ["a", "b"]) await client.call("Metadata", 9, { topics: [{ name: topic }] })
    const topics = [...fetchOf("a", 0).topics, ...fetchOf("b", 0).topics]
    const begun = await client.call("Fetch", 11, fetchOf("", 0, { topics, sessionEpoch: 0 }))
    expect(begun.responses).toHaveLength(2)
    const { sessionId } = begun
    const next = (sessionEpoch: number) => fetchOf("", 0, { topics: [], sessionId, sessionEpoch })
    expect((await client.call("Fetch", 11, next(1))).responses).toHaveLength(0)
    await client.produce("b", ["x"])
    const news = await client.call("Fetch", 11, next(2))
    expect(news.responses.map(({ topic }: Fields) => topic)).toEqual(["b"])
    expect((await client.call("Fetch", 11, next(2))).errorCode).toBe(ErrorCode.invalidFetchSessionEpoch)
    const other = (world as KafkaWorld).connect()
    expect((await other.call("Fetch", 11, next(3))).errorCode).toBe(ErrorCode.fetchSessionIdNotFound)
  })

  it("ends a session that grows without end", async () => {
    const client = await open()
    const { sessionId } = await client.call("Fetch", 11, fetchOf("a", 0, { sessionEpoch: 0 }))
    const partitions = Array.from({ length: 50_000 }, (_, partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: 1 }))
    const grow = async (topic: string, sessionEpoch: number) =>
      (await client.call("Fetch", 11, fetchOf("", 0, { topics: [{ topic, partitions }], sessionId, sessionEpoch }))).errorCode
    expect([await grow("b", 1), await grow("c", 2)]).toEqual([0, ErrorCode.fetchSessionIdNotFound])
  })

  it("refuses what may not be stored, with the error that clients act on", async () => {
    const client = await open({ kafka: { batchBytesMax: 1000 } })
    await client.call("Metadata", 9, { topics: [{ name: "t" }] })
    const with16 = (at: number, value: number) => (batch: Buffer) => {
      batch.writeInt16BE(value, at)
      return batch
    }
    const refusals: ReadonlyArray<readonly [code: number, change: (batch: Buffer) => Buffer]> = [
      // The value, the format's version with a byte of the checksum, the attributes and the last offset.
      [ErrorCode.corruptMessage, (batch) => with16(batch.length - 3, 0)(batch)],
      [ErrorCode.corruptMessage, (batch) => batch.subarray(0, -1)],
      [ErrorCode.invalidRecord, (batch) => Buffer.concat([batch, batch])],
      [ErrorCode.invalidRecord, () => Buffer.alloc(0)],
      [ErrorCode.invalidRecord, with16(16, 0x100)],
      [ErrorCode.invalidRecord, with16(21, 0x20)],
      [ErrorCode.invalidRecord, with16(21, 0x4000)],
      [ErrorCode.invalidRecord, with16(25, 7)],
      [ErrorCode.invalidRecord, with16(21, 0x10)],
      [ErrorCode.unsupportedCompressionType, with16(21, 5)],
      [ErrorCode.messageTooLarge, () => batchOf(["x".repeat(1000)])],
      [ErrorCode.invalidTimestamp, () => batchOf(["x"], { timestampMs: Date.now() + 7_200_000 })]
    ]
    for (const [code, change] of refusals) {
      const answer = await client.call("Produce", 9, produceOf("t", change(batchOf(["v"]))))
      expect(answer.responses[0].partitionResponses[0].errorCode, change.toString()).toBe(code)
    }
    expect((await client.produce("t", ["v"], { partition: 1 })).errorCode).toBe(ErrorCode.unknownTopicOrPartition)
    expect(await client.produce("t", ["v"])).toMatchObject({ errorCode: 0, baseOffset: 0 })
  })

  it("gives no answer where none is wanted, and ends the connection where that went wrong", async () => {
    const client = await open()
    await client.call("Metadata", 9, { topics: [{ name: "t" }] })
    client.send("Produce", 9, produceOf("t", batchOf(["a"]), { acks: 0 }))
    expect(await client.produce("t", ["b"])).toMatchObject({ baseOffset: 1 })
    client.send("Produce", 9, produceOf("nowhere", batchOf(["a"]), { acks: 0 }))
    await until(() => client.socket.closed())
  })

  it("gives records the time of their coming where the topic says so, and finds them by it", async () => {
    const client = await open()
    const configs = [{ name: "message.timestamp.type", value: "LogAppendTime" }]
    const wanted = { name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs }
    expect((await client.call("CreateTopics", 5, { topics: [wanted], validateOnly: false })).topics[0].errorCode).toBe(0)
    const { logAppendTimeMs } = await client.produce("t", ["a"], { timestampMs: 5 })
    expect(logAppendTimeMs).toBeGreaterThan(1_600_000_000_000)
    const at = async (timestamp: number) => {
      const topics = [{ name: "t", partitions: [{ partitionIndex: 0, timestamp }] }]
      return (await client.call("ListOffsets", 7, { replicaId: -1, isolationLevel: 0, topics })).topics[0].partitions[0]
    }
    expect(await at(logAppendTimeMs)).toMatchObject({ offset: 0, timestamp: logAppendTimeMs })
    expect(await at(logAppendTimeMs + 1)).toMatchObject({ offset: -1, timestamp: -1 })
    expect(await at(-3)).toMatchObject({ offset: 0, timestamp: logAppendTimeMs })
    expect([(await at(-2)).offset, (await at(-1)).offset]).toEqual([0, 1])
  })
})

describe("configs", () => {
  it("that Kafka Streams, Connect and Debezium set are taken, kept and shown; others are refused by name", async () => {
    const client = await open()
    const create = async (name: string, configs: Readonly<Record<string, string>>) => {
      const given = Object.entries(configs).map(([name, value]) => ({ name, value }))
      const topics = [{ name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: given }]
      return (await client.call("CreateTopics", 5, { topics, validateOnly: false })).topics[0]
    }
    const wanted = {
      "segment.bytes": "52428800",
      "segment.ms": "600000",
      "retention.ms": "9223372036854775807",
      "delete.retention.ms": "100",
      "min.cleanable.dirty.ratio": "0.01",
      "compression.type": "zstd",
      "unclean.leader.election.enable": "false"
    }
    expect(await create("streams", wanted)).toMatchObject({ errorCode: 0 })
    const resources = [{ resourceType: 2, resourceName: "streams", configurationKeys: null }]
    const described = await client.call("DescribeConfigs", 4, { resources, includeSynonyms: false, includeDocumentation: false })
    const shown = new Map(described.results[0].configs.map(({ name, value }: Fields) => [name, value]))
    expect(Object.fromEntries(Object.keys(wanted).map((name) => [name, shown.get(name)]))).toEqual(wanted)
    expect(shown.get("segment.index.bytes")).toBe("10485760")
    for (const [name, value] of [
      ["min.insync.replicas", "2"],
      ["segment.bytes", "big"],
      ["remote.storage.enable", "true"],
      ["no.such.config", "1"]
    ] as const) {
      const { errorCode, errorMessage } = await create("refused", { [name]: value })
      expect([errorCode, errorMessage.includes(name)]).toEqual([ErrorCode.invalidConfig, true])
    }
  })

  it("bound how far a record's time may be from the broker's", async () => {
    const client = await open()
    const settings = [{ key: "message.timestamp.before.max.ms", value: "1000" }]
    await (world as KafkaWorld).createTopic("fresh", { settings })
    await client.call("Metadata", 9, { topics: [{ name: "fresh" }] })
    expect(await client.produce("fresh", ["old"], { timestampMs: Date.now() - 60_000 })).toMatchObject({
      errorCode: ErrorCode.invalidTimestamp
    })
    expect(await client.produce("fresh", ["new"])).toMatchObject({ errorCode: 0 })
  })
})

describe("rights", () => {
  const users = { admin: "a", ann: "b" }
  const login = async (client: TestClient, user: string, password: string) => {
    await client.call("SaslHandshake", 1, { mechanism: "PLAIN" })
    return client.call("SaslAuthenticate", 2, { authBytes: Buffer.from(`\0${user}\0${password}`) })
  }

  it("let nobody in without a password where there are users", async () => {
    const client = await open({ users })
    client.send("Metadata", 9, { topics: [] })
    await until(() => client.socket.closed())
    const other = (world as KafkaWorld).connect()
    expect(await login(other, "ann", "x")).toMatchObject({ errorCode: ErrorCode.saslAuthenticationFailed })
    await until(() => other.socket.closed())
    const unknown = await (world as KafkaWorld).connect().call("SaslHandshake", 1, { mechanism: "GSSAPI" })
    expect(unknown).toMatchObject({ errorCode: ErrorCode.unsupportedSaslMechanism })
    expect(unknown.mechanisms).toContain("PLAIN")
  })

  it("hold for the MQTT topic of each record, and hide what may not be seen", async () => {
    const asked: Array<string> = []
    const permissions = (user: string | undefined) => {
      const publish = (topic: string) => user === "admin" || topic.startsWith("sensors/kitchen")
      const subscribe = (filter: string) => user === "admin" || filter === "sensors/kitchen/#"
      return {
        publish,
        subscribe: (filter: string) => asked.push(filter) > 0 && subscribe(filter),
        quietly: { publish, subscribe }
      }
    }
    const ann = await open({ users, permissions })
    await (world as KafkaWorld).createTopic("sensors", { mqttFilter: "sensors/#" })
    await (world as KafkaWorld).createTopic("kitchen", { mqttFilter: "sensors/kitchen/#" })
    expect(await login(ann, "ann", "b")).toMatchObject({ errorCode: 0 })
    const { topics } = await ann.call("Metadata", 9, { topics: null })
    expect(topics.map(({ name }: Fields) => name)).toEqual(["kitchen"])
    // What is left out of a list is no denial to be written down.
    expect(asked).toEqual([])
    const read = async (topic: string) => (await ann.call("Fetch", 11, fetchOf(topic, 0))).responses[0].partitions[0].errorCode
    expect([await read("sensors"), await read("kitchen")]).toEqual([ErrorCode.topicAuthorizationFailed, 0])
    expect((await ann.produce("sensors", ["1"], { key: "sensors/kitchen/oven" })).errorCode).toBe(0)
    expect((await ann.produce("sensors", ["1"], { key: "cellar" })).errorCode).toBe(ErrorCode.topicAuthorizationFailed)
    expect((await ann.call("DeleteTopics", 4, { topicNames: ["kitchen"] })).responses[0].errorCode).toBe(
      ErrorCode.topicAuthorizationFailed
    )
    const admin = (world as KafkaWorld).connect()
    await login(admin, "admin", "a")
    expect((await admin.call("DeleteTopics", 4, { topicNames: ["kitchen"] })).responses[0].errorCode).toBe(0)
    expect(await read("kitchen")).toBe(ErrorCode.unknownTopicOrPartition)
  })

  it("hold for a bound topic also while there are no users, and keep $SYS to the broker", async () => {
    const client = await open({ permissions: () => ({ publish: (topic) => topic !== "doors/vault", subscribe: () => true }) })
    await world?.createTopic("doors", { mqttFilter: "doors/#" })
    await world?.createTopic("sys", { mqttFilter: "$SYS/#" })
    expect((await client.produce("doors", ["open"], { key: "hall" })).errorCode).toBe(0)
    expect((await client.produce("doors", ["open"], { key: "vault" })).errorCode).toBe(ErrorCode.topicAuthorizationFailed)
    expect((await client.produce("sys", ["0"], { key: "$SYS/broker/uptime" })).errorCode).toBe(ErrorCode.topicAuthorizationFailed)
  })

  it("let a client that may only publish find its partitions, and record no denial", async () => {
    const quietly = { publish: (topic: string) => topic === "sensors/ann" || topic === "plain", subscribe: () => false }
    const subscribe = vi.fn(quietly.subscribe)
    const client = await open({ permissions: () => ({ ...quietly, subscribe, quietly }) })
    await world?.createTopic("sensors", { mqttFilter: "sensors/#" })
    await world?.createTopic("plain")
    const { topics } = await client.call("Metadata", 9, { topics: [{ name: "sensors" }, { name: "plain" }] })
    expect(topics).toMatchObject([{ errorCode: 0 }, { errorCode: 0 }])
    expect(subscribe).not.toHaveBeenCalled()
  })

  it("of a superuser end at once when they are taken away", async () => {
    const admin = await open({ users })
    await world?.createTopic("t")
    await login(admin, "admin", "a")
    await world?.submit({ _tag: "PutUser", tenant: "default", name: "admin", superuser: false })
    const { responses } = await admin.call("DeleteTopics", 4, { topicNames: ["t"] })
    expect(responses[0].errorCode).toBe(ErrorCode.topicAuthorizationFailed)
  })
})
