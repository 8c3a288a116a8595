/**
 * The same seeded requests of groups and of admin clients go to Apache Kafka and to EffectMQ. Members use the range assignor, which leaves no choice.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, expect, it } from "vitest"
import { below } from "../../../packages/kafka/test/support/randomMessage.js"
import { type Acknowledgement, ShareMember } from "../../../packages/kafka/test/support/ShareMember.js"
import type { Fields, RawKafkaClient } from "../../conformance/RawKafkaClient.js"
import { until } from "../../support/Until.js"
import { startEffectMq, startKafka } from "./KafkaPeer.js"
import { mapFields, Runner } from "./Runner.js"

const authorizer = ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"]

const brokers: Array<{ readonly port: number; readonly stop: () => Promise<void> }> = []
const runnersByClient = new Map<RawKafkaClient, Runner>()
let clients: ReadonlyArray<RawKafkaClient> = []
beforeAll(async () => {
  brokers.push(...(await Promise.all([startKafka(authorizer), startEffectMq()])))
  clients = await Promise.all(
    brokers.map(async ({ port }, index) => {
      const runner = await Runner.open(port)
      const topics = ["a", "b"].map((name) => ({ name, numPartitions: 5, replicationFactor: 1 }))
      await runner.client.call("CreateTopics", 7, { topics, timeoutMs: 30_000 })
      await runner.settle()
      // EffectMQ applies a change before it answers. Its client is no superuser, so ACLs would also close the topic that `settle` uses.
      if (index === 0) runnersByClient.set(runner.client, runner)
      return runner.client
    })
  )
})
afterAll(async () => {
  for (const client of clients) client.socket.destroy()
  for (const { stop } of brokers) await stop()
})

/** Calls one broker, and notes its answers with topic ids as names, lists in one order, and no messages. */
const recorder = async (client: RawKafkaClient) => {
  const { topics } = await client.call("Metadata", 12, { topics: null })
  const nameById = new Map<string, string>(topics.map(({ name, topicId }: Fields) => [topicId, name]))
  const plain = (answer: Fields): Fields =>
    mapFields(answer, (name, field) => {
      if (/rrorMessage$/.test(name)) return null
      if (name === "topicId") return nameById.get(field) ?? field
      return Array.isArray(field) ? field.map((one) => JSON.stringify(plain(one))).sort() : undefined
    })
  const lines: Array<string> = []
  const call = async (api: string, version: number, request: Fields) => {
    const answer = await client.call(api, version, request)
    lines.push(`${api} ${JSON.stringify(plain(request))} -> ${JSON.stringify(plain(answer))}`.replaceAll(/[\\"]/g, ""))
    return answer
  }
  return {
    call,
    client,
    lines,
    settle: () => runnersByClient.get(client)?.settle(),
    idOf: (name: string) => [...nameById].find(([, one]) => one === name)?.[0]
  }
}

const expectTheSame = async (script: (broker: Awaited<ReturnType<typeof recorder>>) => Promise<void>) => {
  const [kafka = [], ours = []] = await Promise.all(
    clients.map(async (client) => {
      const broker = await recorder(client)
      await script(broker)
      return broker.lines
    })
  )
  const first = kafka.findIndex((line, at) => line !== ours[at])
  const upToFirst = (lines: ReadonlyArray<string>) => (first < 0 ? lines : lines.slice(Math.max(0, first - 5), first + 1))
  expect(upToFirst(ours)).toEqual(upToFirst(kafka))
}

const full = { rebalanceTimeoutMs: 300_000, subscribedTopicNames: ["a"], serverAssignor: "range", topicPartitions: [] }

it.each(Array.from({ length: 12 }, (_, seed) => seed))("consumer group, seed %i", (seed) =>
  expectTheSame(async ({ call }) => {
    const random = new SeededRandom(seed)
    const groupId = `consumers-${seed}`
    const members = [null, null, "i2", "i3"].map((instanceId, at) => ({
      memberId: `m${at}`,
      instanceId,
      memberEpoch: 0,
      owned: []
    }))
    for (let step = 0; step < 80; step++) {
      const member = members[below(random, members.length)] as (typeof members)[number]
      const { instanceId, memberEpoch, memberId, owned } = member
      const choice = below(random, 14)
      const beat = async (fields: Fields) => {
        const request = { groupId, memberId, instanceId, memberEpoch, ...(memberEpoch === 0 ? full : {}), ...fields }
        const answer = await call("ConsumerGroupHeartbeat", 1, request)
        if (answer.errorCode !== 0 || answer.memberEpoch < 0) Object.assign(member, { memberEpoch: 0, owned: [] })
        else Object.assign(member, { memberEpoch: answer.memberEpoch, owned: answer.assignment?.topicPartitions ?? owned })
        if (answer.memberEpoch < 0) member.memberId += "x"
      }
      if (memberEpoch === 0) await beat({})
      else if (choice === 0) await beat({ memberEpoch: instanceId === null ? -1 : -1 - below(random, 2) })
      else if (choice === 1) await beat({ subscribedTopicNames: [["a"], ["b"], ["a", "b"], ["none"]][below(random, 4)] })
      else if (choice === 2) await call("ConsumerGroupDescribe", 1, { groupIds: [groupId] })
      else if (choice === 3) {
        const topics = [{ name: "a", partitions: [{ partitionIndex: below(random, 5), committedOffset: step }] }]
        await call("OffsetCommit", 9, {
          groupId,
          memberId,
          generationIdOrMemberEpoch: memberEpoch + 1 - below(random, 3),
          topics
        })
      } else if (choice === 4) {
        await call("OffsetFetch", 9, {
          groups: [{ groupId, memberId, memberEpoch: memberEpoch - below(random, 2), topics: null }]
        })
      } else if (choice === 5 && instanceId === null) await beat({ memberEpoch: memberEpoch + 1 })
      else if (choice === 6) await beat({})
      else await beat({ topicPartitions: owned })
    }
  })
)

it("malformed heartbeats, and requests for a group of another type", () =>
  expectTheSame(async ({ call }) => {
    const join = { groupId: "checked", memberId: "m", ...full }
    for (const fields of [
      { memberEpoch: 1 },
      { memberEpoch: -1 },
      { groupId: "" },
      { memberId: "" },
      { instanceId: "" },
      { rackId: "" },
      { rebalanceTimeoutMs: -1 },
      { topicPartitions: null },
      { subscribedTopicNames: null },
      { memberEpoch: -2 },
      { memberEpoch: -3 },
      { serverAssignor: "other" },
      { subscribedTopicRegex: "(" },
      { instanceId: "i" },
      { instanceId: "i", memberId: "n" },
      { instanceId: "i", memberId: "n", memberEpoch: 2 },
      { instanceId: "j", memberEpoch: 2 },
      { memberId: "n", memberEpoch: -1 }
    ]) {
      await call("ConsumerGroupHeartbeat", 1, { ...join, ...fields })
    }
    const topics = [{ name: "a", partitions: [{ partitionIndex: 0 }] }]
    await call("DescribeGroups", 6, { groups: ["checked"] })
    await call("ConsumerGroupDescribe", 1, { groupIds: ["missing"] })
    await call("DeleteGroups", 2, { groupsNames: ["checked"] })
    await call("OffsetDelete", 0, { groupId: "checked", topics })
    await call("OffsetCommit", 9, { groupId: "checked", topics })
    await call("Heartbeat", 4, { groupId: "checked", memberId: "m", generationId: 2 })
    await call("LeaveGroup", 5, { groupId: "checked", members: [{ groupInstanceId: "i" }] })
    await call("DeleteGroups", 2, { groupsNames: ["checked"] })
  }))

it("ACLs are created, matched by filters and deleted", () =>
  expectTheSame(async ({ call, settle }) => {
    const random = new SeededRandom(1)
    const oneOf = <A>(...choices: ReadonlyArray<A>) => choices[below(random, choices.length)]
    const filter = () => ({
      resourceTypeFilter: oneOf(1, 2, 3),
      resourceNameFilter: oneOf(null, "*", "a", "ab", "abc"),
      patternTypeFilter: oneOf(1, 2, 3, 4),
      principalFilter: oneOf(null, null, "User:a", "User:*"),
      hostFilter: oneOf(null, null, "*"),
      operation: oneOf(1, 1, 2, 3),
      permissionType: oneOf(1, 1, 2, 3)
    })
    for (let round = 0; round < 5; round++) {
      const creations = Array.from({ length: 20 }, () => ({
        resourceType: oneOf(2, 3),
        resourceName: oneOf("a", "ab", "b"),
        resourcePatternType: oneOf(3, 4),
        ...oneOf({}, {}, { resourceName: "*", resourcePatternType: 3 }),
        principal: oneOf("User:a", "User:b", "User:*"),
        host: oneOf("*", "10.0.0.1"),
        operation: oneOf(2, 3, 6, 8, 11),
        permissionType: oneOf(2, 3)
      }))
      await call("CreateAcls", 3, { creations })
      await settle()
      for (let asked = 0; asked < 20; asked++) await call("DescribeAcls", 3, filter())
      await call("DeleteAcls", 3, { filters: [filter(), filter()] })
    }
    const any = { resourceTypeFilter: 1, patternTypeFilter: 1, operation: 1, permissionType: 1 }
    await call("DeleteAcls", 3, { filters: [{ ...any, resourceNameFilter: null, principalFilter: null, hostFilter: null }] })
    await settle()
  }))

it("quotas are set, matched by filters and removed", () =>
  expectTheSame(async ({ call, settle }) => {
    const part = (entityType: string) => [[], ...["q", null].map((entityName) => [{ entityType, entityName }])]
    const entities = part("user").flatMap((user) => part("client-id").map((client) => [...user, ...client]))
    const alter = (value: number, remove = false) =>
      call("AlterClientQuotas", 1, {
        entries: entities.map((entity) => ({ entity, ops: [{ key: "producer_byte_rate", value, remove }] }))
      })
    for (const value of [0, 1.5, 1_000_000]) await alter(value)
    await settle()
    const matches = (entityType: string) => [
      [],
      ...[0, 1, 2].map((matchType) => [{ entityType, matchType, match: matchType === 0 ? "q" : null }])
    ]
    for (const user of matches("user")) {
      for (const client of matches("client-id")) {
        for (const strict of [false, true]) await call("DescribeClientQuotas", 1, { components: [...user, ...client], strict })
      }
    }
    await alter(0, true)
  }))

it("SCRAM credentials that cannot be stored are refused", () =>
  expectTheSame(async ({ call }) => {
    const usual = { name: "u", mechanism: 1, iterations: 4096, salt: Buffer.alloc(8), saltedPassword: Buffer.alloc(32) }
    for (const wrong of [{ name: "" }, { mechanism: 0 }, { iterations: 4095 }, { iterations: 16_385 }]) {
      await call("AlterUserScramCredentials", 0, { upsertions: [{ ...usual, ...wrong }] })
    }
    await call("AlterUserScramCredentials", 0, { deletions: [usual] })
    await call("DescribeUserScramCredentials", 0, { users: [{ name: "u" }, { name: "v" }, { name: "v" }] })
  }))

it("share sessions, acquisitions and acknowledgements", () =>
  expectTheSame(async ({ call, client, idOf, lines, settle }) => {
    const groupId = "shared"
    const configs = Object.entries({ "share.auto.offset.reset": "earliest", "share.delivery.count.limit": "2" }).map(
      ([name, value]) => ({ name, value })
    )
    await call("IncrementalAlterConfigs", 1, { resources: [{ resourceType: 32, resourceName: groupId, configs }] })
    await settle()
    for (let count = 0; count < 6; count++) await client.produced("b", 10)
    const place = { topicId: idOf("b") ?? "", partitionIndex: 0 }
    const [a, b] = ["a", "b"].map((name) => new ShareMember(client, { groupId, memberId: `${name.repeat(21)}A` }, place)) as [
      ShareMember,
      ShareMember
    ]
    await until(async () => (await a.heartbeat(0, ["b"])).assignment?.topicPartitions.length > 0, "a has partitions", 60_000)
    await b.heartbeat(0, ["b"])
    const note = (what: string, seen: unknown) => lines.push(`${what} -> ${seen}`)
    const acknowledge = async (by: ShareMember, ...all: ReadonlyArray<Acknowledgement>) =>
      note(all.join(" "), await by.acknowledge(...all))
    const wait = { maxWaitMs: 500 }

    await acknowledge(a, ["accept", 0])
    note("no session", (await a.request("ShareFetch", [], { shareSessionEpoch: 1 })).errorCode)
    note("acknowledged as it opens", (await a.request("ShareFetch", [["accept", 0]])).errorCode)
    let first: ReadonlyArray<string> = []
    await until(async () => (first = await a.fetch({ ...wait, maxRecords: 4 })).length > 0, "a has records", 60_000)
    note("first", first)
    note("second", await b.fetch(wait))
    note("wrong epoch", (await a.request("ShareFetch", [], { shareSessionEpoch: 999 })).errorCode)
    await acknowledge(b, ["accept", 1])
    await acknowledge(a, ["accept", 2], ["accept", 1])
    await acknowledge(a, ["accept", 2, 1])
    await acknowledge(a, ["renew", 0])
    await acknowledge(a, ["release", 1], ["reject", 2])
    await acknowledge(a, ["accept", 2])
    note("released", await b.fetch(wait))
    await acknowledge(b, ["release", 1])
    note("at the limit", await a.fetch(wait))
    await acknowledge(a, ["accept", 0])
    await acknowledge(a, ["accept", 0])
    await b.closeSession()
    note("closed", await a.fetch({ maxWaitMs: 5000 }))
    await call("DescribeShareGroupOffsets", 1, { groups: [{ groupId, topics: [{ topicName: "b", partitions: [0] }] }] })
    await call("AlterShareGroupOffsets", 0, { groupId, topics: [{ topicName: "b", partitions: [{}] }] })
    await call("DeleteShareGroupOffsets", 0, { groupId, topics: [{ topicName: "b" }] })
    await call("DeleteGroups", 2, { groupsNames: [groupId] })
    await call("ConsumerGroupHeartbeat", 1, { groupId, memberId: "m", ...full })
    await call("ShareGroupHeartbeat", 1, { groupId: "consumers-0", memberId: "m", subscribedTopicNames: ["b"] })
    await call("ShareGroupDescribe", 1, { groupIds: ["missing"] })
  }))
