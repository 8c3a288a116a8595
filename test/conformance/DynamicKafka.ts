/**
 * Dynamic keys of Kafka.
 */
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { afterEach, describe, expect } from "vitest"
import { ShareMember } from "../../packages/kafka/test/support/ShareMember.js"
import { Transacting } from "../../packages/kafka/test/support/Transacting.js"
import { until } from "../support/Until.js"
import type { DynamicWorld } from "./DynamicWorld.js"
import { clockPast, unique } from "./RawClient.js"
import { type Fields, RawKafkaClient } from "./RawKafkaClient.js"

export const dynamicKafka = ({ shows, api, logs, set, unset }: DynamicWorld): void => {
  describe("Kafka", () => {
    const clients: Array<RawKafkaClient> = []
    afterEach(() => {
      for (const client of clients.splice(0)) client.socket.destroy()
    })

    const portOf = async (name: "kafka.tcp" | "kafka.tls"): Promise<number> => {
      const { listeners } = await api("GET", "status")
      return listeners.find((listener: { name: string }) => listener.name === name).port
    }
    const open = async (name: "kafka.tcp" | "kafka.tls" = "kafka.tcp"): Promise<RawKafkaClient> => {
      const client = await RawKafkaClient.open(await portOf(name), name === "kafka.tls")
      clients.push(client)
      return client
    }

    shows(
      ["kafka.advertised.host", "kafka.advertised.port", "kafka.advertised.tlsPort"],
      "where clients are told to connect",
      async () => {
        const [plain, secure] = [await open(), await open("kafka.tls")]
        const told = async (client: RawKafkaClient) => {
          const { host, port } = (await client.call("Metadata", 9, { topics: [] })).brokers[0]
          return `${host}:${port}`
        }
        const before = [`127.0.0.1:${await portOf("kafka.tcp")}`, `127.0.0.1:${await portOf("kafka.tls")}`]
        expect([await told(plain), await told(secure)]).toEqual(before)
        await set("kafka.advertised.host", "kafka.example")
        await set("kafka.advertised.port", 1111)
        await set("kafka.advertised.tlsPort", 2222)
        expect([await told(plain), await told(secure)]).toEqual(["kafka.example:1111", "kafka.example:2222"])
        await unset("kafka.advertised.host")
        await unset("kafka.advertised.port")
        await unset("kafka.advertised.tlsPort")
        expect([await told(plain), await told(secure)]).toEqual(before)
      }
    )

    shows("limits.partitionsPerTopicMax", "a topic can have more partitions, and keeps them under a lower limit", async () => {
      const [client, name] = [await open(), unique()]
      const create = async (numPartitions: number, validateOnly = false) => {
        const topics = [{ name, numPartitions, replicationFactor: -1 }]
        return (await client.call("CreateTopics", 5, { topics, timeoutMs: 10_000, validateOnly })).topics[0]
      }
      const grow = async (count: number) =>
        (await client.call("CreatePartitions", 2, { topics: [{ name, count, assignments: null }], timeoutMs: 10_000 })).results[0]
      const refused = {
        errorCode: ErrorCode.invalidPartitions,
        errorMessage: expect.stringContaining("limits.partitionsPerTopicMax")
      }
      const taken = { errorCode: ErrorCode.none }
      expect([await create(1025), await create(1025, true), await create(2 ** 31 - 1)]).toMatchObject([refused, refused, refused])
      await set("limits.partitionsPerTopicMax", 1026)
      expect([await create(1025, true), await create(1025), await grow(1027), await grow(1026)]).toMatchObject([
        taken,
        taken,
        refused,
        taken
      ])
      await unset("limits.partitionsPerTopicMax")
      await api("PATCH", `topics/${name}`, { retentionMs: 60_000 })
      expect(await api("GET", `topics/${name}`)).toMatchObject({ partitions: 1026, retentionMs: 60_000 })
      await api("DELETE", `topics/${name}`)
    })

    shows("limits.tenant.kafkaConfigsMax", "more are refused", async () => {
      const client = await open()
      const addQuota = async () => {
        const entries = [
          { entity: [{ entityType: "user", entityName: unique() }], ops: [{ key: "producer_byte_rate", value: 1000 }] }
        ]
        return (await client.call("AlterClientQuotas", 1, { entries })).entries[0].errorCode
      }
      expect(await addQuota()).toBe(ErrorCode.none)
      await set("limits.tenant.kafkaConfigsMax", 1)
      expect(await addQuota()).toBe(ErrorCode.policyViolation)
    })

    shows(
      ["kafka.autoCreateTopics", "kafka.topic.partitions", "kafka.topic.retentionSeconds"],
      "new topics, and the retention of existing ones",
      async () => {
        const client = await open()
        const retentionMs = async (resourceName: string) => {
          const resources = [{ resourceType: 2, resourceName, configurationKeys: ["retention.ms"] }]
          return (await client.call("DescribeConfigs", 4, { resources })).results[0].configs[0].value
        }
        const [before, after] = [unique(), unique()]
        expect((await client.topic(before)).partitions).toHaveLength(1)
        await set("kafka.autoCreateTopics", false)
        expect((await client.topic(after)).errorCode).toBe(ErrorCode.unknownTopicOrPartition)
        await unset("kafka.autoCreateTopics")
        await set("kafka.topic.partitions", 3)
        await set("kafka.topic.retentionSeconds", 30 * 86_400)
        expect((await client.topic(after)).partitions).toHaveLength(3)
        expect(await retentionMs(after)).toBe(String(30 * 86_400_000))
        expect((await client.topic(before)).partitions).toHaveLength(1)
        await expect.poll(() => retentionMs(before)).toBe(String(30 * 86_400_000))
      }
    )

    shows("kafka.producersPerPartitionMax", "whose retry is recognised", async () => {
      const [client, name] = [await open(), unique()]
      await client.topic(name)
      const offsetOf = async (producerId: number): Promise<number> => {
        const builder = new RecordBatchBuilder()
        builder.append(Date.now(), undefined, Buffer.from("x"))
        const records = builder.finish({ producerId, producerEpoch: 0, baseSequence: 0 })
        const topicData = [{ name, partitionData: [{ index: 0, records }] }]
        return (await client.call("Produce", 9, { acks: -1, timeoutMs: 1000, topicData })).responses[0].partitionResponses[0]
          .baseOffset
      }
      expect([await offsetOf(1), await offsetOf(2), await offsetOf(1)]).toEqual([0, 1, 0])
      await set("kafka.producersPerPartitionMax", 2)
      expect([await offsetOf(3), await offsetOf(2), await offsetOf(1)]).toEqual([2, 1, 3])
    })

    shows(["kafka.maxBatchBytes", "kafka.fetchBytesMax"], "what is taken and given at once", async () => {
      const client = await open()
      const topic = unique()
      await client.topic(topic)
      expect(await client.produced(topic, 1500)).toBe(ErrorCode.none)
      await set("kafka.maxBatchBytes", 1024)
      expect(await client.produced(topic, 1500)).toBe(ErrorCode.messageTooLarge)
      await unset("kafka.maxBatchBytes")
      expect(await client.produced(topic, 1500)).toBe(ErrorCode.none)
      const fetchedBytes = async (): Promise<number> => {
        const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000_000 }]
        const request = { maxWaitMs: 0, minBytes: 1, isolationLevel: 0, topics: [{ topic, partitions }] }
        return (await client.call("Fetch", 4, request)).responses[0].partitions[0].records.length
      }
      const all = await fetchedBytes()
      expect(all).toBeGreaterThan(3000)
      await set("kafka.fetchBytesMax", 1024)
      expect(await fetchedBytes()).toBe(all / 2)
      await unset("kafka.fetchBytesMax")
      expect(await fetchedBytes()).toBe(all)
    })

    shows(["kafka.maxRequestBytes", "kafka.unfinishedRequests.bytesMax"], "larger requests end their connection", async () => {
      /** Whether the beginning of a request of so many bytes is taken; its connection stays. */
      const takes = async (sizeBytes: number): Promise<boolean> => {
        const client = await open()
        await client.call("Metadata", 9, { topics: [] })
        const beginning = Buffer.alloc(Math.ceil(sizeBytes / 20))
        beginning.writeInt32BE(sizeBytes)
        client.send("Metadata", 9, { topics: [] }, beginning)
        return client.answer("Metadata", 9).then(
          () => true,
          () => false
        )
      }
      await set("kafka.maxRequestBytes", 2000)
      expect([await takes(2000), await takes(2001)]).toEqual([true, false])
      await unset("kafka.maxRequestBytes")
      expect(await takes(700_000)).toBe(true)
      await set("kafka.unfinishedRequests.bytesMax", 1024 * 1024)
      expect(await takes(700_000)).toBe(false)
      await unset("kafka.unfinishedRequests.bytesMax")
      expect(await takes(700_000)).toBe(true)
    })

    shows(
      (["version", "timeoutMaxMs", "idRetentionSeconds", "idsMax", "openMax"] as const).map(
        (name) => `kafka.transactions.${name}` as const
      ),
      "what transactional producers are offered and may do",
      async () => {
        const client = await open()
        const [topic, first, second] = [unique(), new Transacting(client, unique()), new Transacting(client, unique())]
        await client.topic(topic)
        const offered = async () =>
          (await client.call("ApiVersions", 3)).finalizedFeatures.find(({ name }: Fields) => name === "transaction.version")
            .maxVersionLevel
        expect([await offered(), await first.init(), await second.init()]).toEqual([2, 0, 0])
        await set("kafka.transactions.version", 1)
        await set("kafka.transactions.timeoutMaxMs", 70_000)
        await set("kafka.transactions.idsMax", 1)
        await set("kafka.transactions.openMax", 1)
        expect([await offered(), await first.init(70_001)]).toEqual([1, ErrorCode.invalidTransactionTimeout])
        await set("log.level", "warn")
        expect(await new Transacting(client, unique()).init()).toBe(ErrorCode.policyViolation)
        await logs("kafka.transactions.idsMax or kafka.transactions.bytesMax")
        expect([await first.send(topic, "a"), await second.send(topic, "b")]).toEqual([0, ErrorCode.policyViolation])
        await first.end(false)
        await set("kafka.transactions.idRetentionSeconds", 1)
        await until(async () => (await second.describe()).errorCode === ErrorCode.transactionalIdNotFound, "the id is forgotten")
      }
    )

    shows("limits.connectionsPerSecond", "a burst of Kafka clients is turned away", async () => {
      await set("limits.connectionsPerSecond", 1)
      const burst = await Promise.all(Array.from({ length: 5 }, () => open()))
      await until(() => burst.some(({ isClosed }) => isClosed), "one of them is closed", 5000)
    })

    shows("kafka.idleSeconds", "who connects from now on may be silent for so long", async () => {
      const before = await open()
      await before.call("ApiVersions", 3)
      await set("kafka.idleSeconds", 1)
      const client = await open()
      await client.call("ApiVersions", 3)
      await until(() => client.isClosed, "the connection is closed")
      await before.call("ApiVersions", 3)
    })

    shows(
      ["kafka.groups.initialDelayMs", "kafka.groups.countMax", "kafka.groups.membersMax"],
      "how groups begin, and how many there may be",
      async () => {
        const [waiting, first, second, third] = [await open(), await open(), await open(), await open()]
        const [slow, quick] = [unique(), unique()]
        const stateOf = async (group: string) =>
          (await second.call("DescribeGroups", 5, { groups: [group] })).groups[0].groupState
        await set("kafka.groups.initialDelayMs", 60_000)
        waiting.join(slow)
        await until(async () => (await stateOf(slow)) === "PreparingRebalance", "the group waits for more members")
        await set("kafka.groups.initialDelayMs", 0)
        expect(await first.joined(quick)).toBe(ErrorCode.none)
        expect(await stateOf(slow)).toBe("PreparingRebalance")
        await set("log.level", "warn")
        await set("kafka.groups.membersMax", 1)
        expect(await second.joined(quick)).toBe(ErrorCode.groupMaxSizeReached)
        await logs('"limit":"kafka.groups.membersMax"')
        await set("kafka.groups.countMax", 1)
        expect(await third.joined(unique())).toBe(ErrorCode.coordinatorNotAvailable)
        await logs('"limit":"kafka.groups.countMax')
        await unset("kafka.groups.countMax")
        expect(await third.joined(unique())).toBe(ErrorCode.none)
      }
    )

    shows(["kafka.groups.sessionTimeoutMinMs", "kafka.groups.sessionTimeoutMaxMs"], "what members may ask for", async () => {
      await set("kafka.groups.initialDelayMs", 0)
      const asked = async (timeoutMs: number) => (await open()).joined(unique(), timeoutMs)
      expect([await asked(5000), await asked(20_000)]).toEqual([ErrorCode.invalidSessionTimeout, ErrorCode.none])
      await set("kafka.groups.sessionTimeoutMinMs", 5000)
      await set("kafka.groups.sessionTimeoutMaxMs", 19_999)
      expect([await asked(5000), await asked(20_000)]).toEqual([ErrorCode.none, ErrorCode.invalidSessionTimeout])
    })

    shows(["kafka.groups.heartbeatIntervalMs", "kafka.groups.memberTimeoutMs"], "the times of the next heartbeat", async () => {
      const client = await open()
      const groupId = unique()
      const request = { groupId, memberId: "m", rebalanceTimeoutMs: 1000, subscribedTopicNames: [], topicPartitions: [] }
      await set("kafka.groups.heartbeatIntervalMs", 20)
      await set("kafka.groups.memberTimeoutMs", 100)
      expect(await client.call("ConsumerGroupHeartbeat", 1, request)).toMatchObject({ errorCode: 0, heartbeatIntervalMs: 20 })
      const state = async () => (await client.call("ConsumerGroupDescribe", 1, { groupIds: [groupId] })).groups[0].groupState
      await until(async () => (await state()) === "Empty", "the member is removed")
    })

    shows("kafka.groups.bytesMax", "what groups may hold", async () => {
      await set("kafka.groups.initialDelayMs", 0)
      const protocols = [{ name: "range", metadata: Buffer.alloc(1024 * 1024) }]
      const request = { groupId: unique(), sessionTimeoutMs: 6000, protocolType: "t", protocols }
      const joined = async () => (await (await open()).call("JoinGroup", 3, request)).errorCode
      await set("kafka.groups.bytesMax", 1024 * 1024)
      expect(await joined()).toBe(ErrorCode.groupMaxSizeReached)
      await unset("kafka.groups.bytesMax")
      expect(await joined()).toBe(ErrorCode.none)
    })

    shows("kafka.groups.bytesPerGroupMax", "what one group may hold", async () => {
      const [client, name, groupId] = [await open(), unique(), unique()]
      await api("PUT", `topics/${name}`, { partitions: 300 })
      const partitions = Array.from({ length: 300 }, (_, partitionIndex) => ({
        partitionIndex,
        committedOffset: 0,
        committedMetadata: "m".repeat(4000)
      }))
      const request = { groupId, generationIdOrMemberEpoch: -1, topics: [{ name, partitions }] }
      const committed = async () => (await client.call("OffsetCommit", 8, request)).topics[0].partitions[0].errorCode
      await set("log.level", "warn")
      await set("kafka.groups.bytesPerGroupMax", 1024 * 1024)
      expect(await committed()).toBe(ErrorCode.invalidCommitOffsetSize)
      await logs('"limit":"kafka.groups.bytesPerGroupMax')
      await set("kafka.groups.bytesPerGroupMax", 2 * 1024 * 1024)
      expect(await committed()).toBe(ErrorCode.none)
      await api("DELETE", `topics/${name}`)
    })

    shows("kafka.groups.partitionsMax", "how many partitions a group may subscribe to", async () => {
      const [client, name] = [await open(), unique()]
      await api("PUT", `topics/${name}`, { partitions: 3 })
      const member = { memberId: "m", rebalanceTimeoutMs: 1000, subscribedTopicNames: [name], topicPartitions: [] }
      const joined = () => client.call("ConsumerGroupHeartbeat", 1, { ...member, groupId: unique() })
      await set("kafka.groups.partitionsMax", 2)
      expect(await joined()).toMatchObject({
        errorCode: ErrorCode.groupMaxSizeReached,
        errorMessage: expect.stringContaining("2 partitions: see kafka.groups.partitionsMax")
      })
      await set("kafka.groups.partitionsMax", 3)
      expect(await joined()).toMatchObject({ errorCode: ErrorCode.none })
    })

    shows("kafka.requestElementsMax", "larger requests and share sessions are refused", async () => {
      const client = await open()
      const member = new ShareMember(client, { groupId: unique(), memberId: "m" }, { topicId: "0".repeat(32), partitionIndex: 0 })
      const openSession = (length: number) => {
        const partitions = Array.from({ length }, (_, partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] }))
        return member.request("ShareFetch", [], {
          shareSessionEpoch: 0,
          maxRecords: 0,
          topics: [{ ...member.place, partitions }]
        })
      }
      const errorMessage = expect.stringContaining("kafka.requestElementsMax")
      await set("log.level", "warn")
      await set("kafka.requestElementsMax", 100)
      expect([await openSession(100), await openSession(101), await openSession(10_000), await openSession(1)]).toMatchObject([
        { errorCode: ErrorCode.none },
        { errorCode: ErrorCode.shareSessionLimitReached, errorMessage },
        { errorCode: ErrorCode.invalidRequest, errorMessage },
        { errorCode: ErrorCode.none }
      ])
      await expect(client.call("DescribeGroups", 5, { groups: Array.from({ length: 101 }, unique) })).rejects.toThrow()
      await logs("DescribeGroups request has more than 100 topics, partitions and other elements: see kafka.requestElementsMax")
    })

    shows("kafka.groups.shareSessionsPerConnectionMax", "a further share session is refused", async () => {
      const [client, place] = [await open(), { topicId: "0".repeat(32), partitionIndex: 0 }]
      const openSession = () =>
        new ShareMember(client, { groupId: unique(), memberId: "m" }, place).request("ShareFetch", [], { maxRecords: 0 })
      await set("kafka.groups.shareSessionsPerConnectionMax", 1)
      const errorMessage = expect.stringContaining("see kafka.groups.shareSessionsPerConnectionMax")
      expect([await openSession(), await openSession()]).toMatchObject([
        { errorCode: ErrorCode.none },
        { errorCode: ErrorCode.shareSessionLimitReached, errorMessage }
      ])
    })

    shows("kafka.groups.unsettledRecordsMax", "how many records share groups may hold", async () => {
      const [client, name, groupId] = [await open(), unique(), unique()]
      await client.topic(name)
      const { topicId } = (await client.call("Metadata", 12, { topics: [{ name }] })).topics[0]
      const member = new ShareMember(client, { groupId, memberId: "m" }, { topicId, partitionIndex: 0 })
      await member.heartbeat(0, [name])
      expect(await member.fetch()).toEqual([])
      for (let count = 0; count < 3; count++) await client.produced(name, 10)
      await set("log.level", "warn")
      await set("kafka.groups.unsettledRecordsMax", 2)
      expect([await member.fetch(), await member.fetch()]).toEqual([["0-1#1"], []])
      await logs("see kafka.groups.unsettledRecordsMax")
      await unset("kafka.groups.unsettledRecordsMax")
      expect(await member.fetch()).toEqual(["2-2#1"])
      await member.closeSession()
    })

    shows("kafka.transactions.bytesMax", "the memory of transactional ids", async () => {
      const producer = new Transacting(await open(), unique().padEnd(1024, "x"))
      await set("kafka.transactions.bytesMax", 1024)
      expect(await producer.init()).toBe(ErrorCode.policyViolation)
      await unset("kafka.transactions.bytesMax")
      expect(await producer.init()).toBe(ErrorCode.none)
    })

    /** Creates a topic. The function sends it a delayed record, and returns the error message, or null. */
    const delaying = async () => {
      const [client, name] = [await open(), unique()]
      await client.topic(name)
      return async (sizeBytes: number): Promise<string | null> => {
        const builder = new RecordBatchBuilder()
        builder.append(Date.now(), undefined, Buffer.alloc(sizeBytes), [{ name: "effectmq-delay-ms", value: "3600000" }])
        const topicData = [{ name, partitionData: [{ index: 0, records: [builder.finish({})] }] }]
        const { responses } = await client.call("Produce", 9, { acks: -1, timeoutMs: 10_000, topicData })
        return responses[0].partitionResponses[0].errorMessage
      }
    }

    shows(["kafka.delayed.countMax", "kafka.delayed.bytesMax"], "how many records may wait", async () => {
      const send = await delaying()
      expect(await send(1)).toBeNull()
      await set("kafka.delayed.countMax", 1)
      expect(await send(1)).toContain("kafka.delayed.countMax")
      await unset("kafka.delayed.countMax")
      await set("kafka.delayed.bytesMax", 1024)
      expect(await send(1024)).toContain("kafka.delayed.bytesMax")
      await unset("kafka.delayed.bytesMax")
      expect(await send(1024)).toBeNull()
    })

    shows("kafka.groups.offsetRetentionSeconds", "offsets that are older go at once", async () => {
      const client = await open()
      const [groupId, name] = [unique(), unique()]
      await client.topic(name)
      const partitions = [{ partitionIndex: 0, committedOffset: 7, committedMetadata: null }]
      const identity = { groupId, generationIdOrMemberEpoch: -1, memberId: "" }
      await client.call("OffsetCommit", 7, { ...identity, topics: [{ name, partitions }] })
      const committedMs = Date.now()
      const committed = async () => {
        const answer = await client.call("OffsetFetch", 5, { groupId, topics: [{ name, partitionIndexes: [0] }] })
        return answer.topics[0].partitions[0].committedOffset
      }
      await clockPast(committedMs + 1000)
      expect(await committed()).toBe(7)
      await set("kafka.groups.offsetRetentionSeconds", 1)
      await until(async () => (await committed()) === -1, "the offset is gone", 3000)
    })
  })
}
