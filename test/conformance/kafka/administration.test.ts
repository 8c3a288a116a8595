/**
 * Kafka's admin calls on a broker with users and two tenants: what they change acts, is what `effectmq` shows, and stays in its tenant.
 */
import { pbkdf2Sync, randomBytes } from "node:crypto"
import { ErrorCode } from "@effectmq/kafka/codec/ErrorCode"
import { afterAll, beforeAll, expect, it } from "vitest"
import { batchOf, produceOf } from "../../../packages/kafka/test/support/KafkaWorld.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"
import { type Fields, RawKafkaClient } from "../RawKafkaClient.js"

let broker: BrokerProcess
let port = 0
const opened: Array<RawKafkaClient> = []
let [root, chief, foreign] = opened

const admin = async (method: string, path: string, body?: unknown): Promise<Fields> => {
  const headers = { "content-type": "application/json" }
  const answer = await fetch(`${broker.adminUrl}/api/v1${path}`, { method, headers, body: JSON.stringify(body) })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${method} ${path}: ${text}`)
  return text && JSON.parse(text)
}

const tryLogin = async (user: string, password = "secret") => {
  const client = await RawKafkaClient.open(port)
  opened.push(client)
  await client.call("SaslHandshake", 1, { mechanism: "PLAIN" })
  const { errorCode } = await client.call("SaslAuthenticate", 2, { authBytes: Buffer.from(`\0${user}\0${password}`) })
  return errorCode === ErrorCode.none ? client : undefined
}
const login = async (user: string, password?: string) => (await tryLogin(user, password)) as RawKafkaClient

const setPassword = async (by: RawKafkaClient, name: string, password: string, mechanism = 1) => {
  const salt = randomBytes(16)
  const saltedPassword = pbkdf2Sync(password, salt, 4096, 32 * mechanism, `sha${256 * mechanism}`)
  const upsertions = [{ name, mechanism, iterations: 4096, salt, saltedPassword }]
  return (await by.call("AlterUserScramCredentials", 0, { upsertions })).results[0].errorCode
}

const newUser = async (name: string) => {
  await setPassword(root, name, "secret")
  return login(name)
}

const operation = { all: 2, read: 3, write: 4, create: 5, delete: 6, describe: 8, alterConfigs: 11 }
const [deny, prefixed, group] = [{ permissionType: 2 }, { resourcePatternType: 4 }, { resourceType: 3 }]
const anyRule = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1
}

const grant = async (user: string, name: keyof typeof operation, resourceName: string, more: Fields = {}, by = root) => {
  const usual = { resourceType: 2, principal: `User:${user}`, host: "*", operation: operation[name], permissionType: 3 }
  return (await by.call("CreateAcls", 3, { creations: [{ ...usual, resourceName, ...more }] })).results[0].errorCode
}
const create = async (by: RawKafkaClient, name: string, configs: Fields = []) =>
  (await by.call("CreateTopics", 7, { topics: [{ name, numPartitions: 1, replicationFactor: 1, configs }] })).topics[0].errorCode
const remove = async (by: RawKafkaClient, name: string) =>
  (await by.call("DeleteTopics", 5, { topicNames: [name] })).responses[0].errorCode
const fetchOf = (topic: string) => ({ topics: [{ topic, partitions: [{ partitionMaxBytes: 2 ** 20 }] }] })
const read = async (by: RawKafkaClient, topic: string) =>
  (await by.call("Fetch", 12, fetchOf(topic))).responses[0].partitions[0].errorCode
const configure = async (by: RawKafkaClient, resourceType: number, resourceName: string, name: string, value: string | null) => {
  const configs = [{ name, value, configOperation: value === null ? 1 : 0 }]
  return (await by.call("IncrementalAlterConfigs", 1, { resources: [{ resourceType, resourceName, configs }] })).responses[0]
    .errorCode
}
const quotaOf = (user: string, key: string) => ({
  entries: [{ entity: [{ entityType: "user", entityName: user }], ops: [{ key, value: 1000 }] }]
})

const { clusterAuthorizationFailed, none, topicAuthorizationFailed: denied } = ErrorCode

beforeAll(async () => {
  port = await freePort()
  broker = await BrokerProcess.start({ settings: { "kafka.tcp.port": port, "auth.defaultAcl": "deny", "log.level": "info" } })
  await admin("PUT", "/tenants/other", {})
  for (const tenant of ["default", "other"]) await admin("PUT", `/password-policy?tenant=${tenant}`, { hashCost: 4 })
  await admin("PUT", "/users/root", { password: "secret", superuser: true })
  await admin("PUT", "/users/root?tenant=other", { password: "secret", superuser: true })
  await admin("PUT", "/users/rotated", { password: "secret" })
  await admin("PUT", "/users/chief", { password: "secret", role: "administrator" })
  ;[root, chief, foreign] = await Promise.all(["root", "chief", "other:root"].map((user) => login(user)))
})
afterAll(async () => {
  for (const { socket } of opened) socket.destroy()
  await broker?.remove()
})

it("a prefixed grant opens its topics, a later denial wins, and `effectmq acl` has the same rules", async () => {
  const ann = await newUser("ann")
  for (const name of ["app-a", "app-secret", "apple"]) await create(root, name)
  await grant("ann", "read", "app-", prefixed)
  await grant("ann", "read", "app-secret", deny)
  expect([await read(ann, "app-a"), await read(ann, "app-secret"), await read(ann, "apple")]).toEqual([none, denied, denied])
  expect(await ann.produced("app-a", 1)).toBe(denied)
  expect((await broker.command("acl", "list")).stdout).toMatch(/deny +subscribe +app-secret.*allow +subscribe +prefix app- /s)

  await admin("POST", "/acl/rules", { effect: "allow", action: "publish", filter: "app-a", who: { user: "ann" } })
  await admin("POST", "/acl/rules", { effect: "allow", action: "publish", filter: "a/+", who: { user: "ann" } })
  const { filterResults } = await root.call("DeleteAcls", 3, { filters: [{ ...anyRule, principalFilter: "User:ann" }] })
  expect(filterResults[0].matchingAcls.map((one: Fields) => [one.resourceName, one.operation])).toEqual([
    ["app-secret", 3],
    ["app-", 3],
    ["app-a", 4]
  ])
  expect(await read(ann, "app-a")).toBe(denied)
  expect((await admin("GET", "/acl")).rules).toMatchObject([{ filter: "a/+" }])
})

it("binding a topic to an MQTT filter does not open it", async () => {
  const eve = await newUser("eve")
  const binding = { name: "effectmq.mqtt.filter", value: "eve" }
  await create(root, "sealed")
  await grant("eve", "read", "eve")
  await grant("eve", "alterConfigs", "sealed")
  await grant("eve", "create", "*")
  expect(await configure(eve, 2, "sealed", binding.name, binding.value)).toBe(denied)
  expect([await create(eve, ".DLQ.g", [binding]), await create(eve, "eves", [binding])]).toEqual([denied, none])
  await grant("eve", "read", "sealed")
  expect(await configure(eve, 2, "sealed", binding.name, binding.value)).toBe(none)
  expect([await remove(root, "sealed"), await remove(root, "eves")]).toEqual([none, none])
})

it("each operation gives its own right and no other", async () => {
  const bob = await newUser("bob")
  await grant("bob", "create", "bob-", prefixed)
  expect([await create(bob, "bob-a"), await create(bob, "other"), await bob.produced("bob-a", 1)]).toEqual([none, denied, denied])
  await grant("bob", "describe", "*")
  expect([(await bob.topic("bob-a")).errorCode, await read(bob, "bob-a"), await remove(bob, "bob-a")]).toEqual([
    none,
    denied,
    denied
  ])
  await grant("bob", "alterConfigs", "bob-a")
  expect(await configure(bob, 2, "bob-a", "retention.ms", "1000000")).toBe(none)
  expect(await configure(bob, 2, "bob-a", "effectmq.mqtt.filter", "private/#")).toBe(denied)
  await grant("bob", "delete", "bob-a")
  expect(await remove(bob, "bob-a")).toBe(none)
  await grant("bob", "describe", "watched", group)
  expect((await bob.call("OffsetFetch", 7, { groupId: "watched", topics: null })).errorCode).toBe(none)
  expect(await bob.joined("watched")).toBe(ErrorCode.groupAuthorizationFailed)
  for (const name of ["a+", "%u", ""]) expect(await grant("bob", "read", name, group)).toBe(ErrorCode.invalidRequest)
})

it("a denial closes a bound topic by its name", async () => {
  const eve = await newUser("eve")
  await create(root, "bound", [{ name: "effectmq.mqtt.filter", value: "sensors/#" }])
  await grant("eve", "read", "bound")
  expect(await read(eve, "bound")).toBe(denied)
  await admin("POST", "/acl/rules", { effect: "allow", action: "subscribe", filter: "sensors/#", who: { user: "eve" } })
  expect(await read(eve, "bound")).toBe(none)
  await grant("eve", "all", "bound", deny)
  expect(await read(eve, "bound")).toBe(denied)
})

it("a new password ends the old one and its connections; the last keys go with the user", async () => {
  const before = await login("rotated")
  expect(await setPassword(root, "rotated", "newer", 2)).toBe(none)
  await until(() => before.isClosed, "the old login ends")
  expect(await tryLogin("rotated")).toBeUndefined()
  const between = await login("rotated", "newer")
  await setPassword(root, "rotated", "newest", 2)
  await until(() => between.isClosed, "the second login ends")
  expect(await admin("GET", "/users/rotated")).toMatchObject({ hasScram: true, hasPassword: false })
  await root.call("AlterUserScramCredentials", 0, { deletions: [{ name: "rotated", mechanism: 2 }] })
  await expect(admin("GET", "/users/rotated")).rejects.toThrow("there is no user")
})

it("quotas slow the producers and consumers of their user alone", async () => {
  const slow = await newUser("slow")
  await create(root, "metered")
  await grant("slow", "all", "metered")
  for (const key of ["producer_byte_rate", "consumer_byte_rate"]) await root.call("AlterClientQuotas", 1, quotaOf("slow", key))
  await foreign.call("AlterClientQuotas", 1, quotaOf("root", "producer_byte_rate"))
  expect((await broker.command("user", "list")).stdout).toMatch(/slow .*consumer_byte_rate=1000,producer_byte_rate=1000/)
  const request = () => produceOf("metered", batchOf(["x".repeat(10_000)]))
  expect((await root.call("Produce", 9, request())).throttleTimeMs).toBe(0)
  expect((await slow.call("Produce", 9, request())).throttleTimeMs).toBeGreaterThan(9000)
  // Of the two batches, one is all that ten seconds of the quota allow.
  const fetched = await (await login("slow")).call("Fetch", 12, fetchOf("metered"))
  expect(fetched.throttleTimeMs).toBe(fetched.responses[0].partitions[0].records.length - 1000)
  expect(fetched.throttleTimeMs).toBeGreaterThan(9000)
})

it("a consumer's quota holds across connections", async () => {
  await setPassword(root, "job", "secret")
  await create(root, "backlog")
  await grant("job", "read", "backlog")
  for (let count = 0; count < 20; count++) await root.call("Produce", 9, produceOf("backlog", batchOf(["x".repeat(4000)])))
  await root.call("AlterClientQuotas", 1, quotaOf("job", "consumer_byte_rate"))
  const [first, second] = [await login("job"), await login("job")]
  const request = { ...fetchOf("backlog"), maxBytes: 2 ** 20 }
  const { records } = (await first.call("Fetch", 12, request)).responses[0].partitions[0]
  expect(records.length).toBeGreaterThan(4000)
  expect(records.length).toBeLessThanOrEqual(10_000)
  const refused = await second.call("Fetch", 12, request)
  expect(refused).toMatchObject({ errorCode: ErrorCode.none, sessionId: 0, responses: [] })
  expect(refused.throttleTimeMs).toBeGreaterThan(0)
})

it("an ACL grants what Kafka derives from it, and no more", async () => {
  const cluster = { resourceType: 4 }
  const [writer, monitor] = [await newUser("writer"), await newUser("monitor")]
  await create(root, "implied")
  await grant("writer", "write", "implied", prefixed)
  const topics = [{ name: "implied", partitions: [{ timestamp: -1 }] }]
  expect((await writer.call("ListOffsets", 7, { topics })).topics[0].partitions[0].errorCode).toBe(ErrorCode.none)
  expect(await create(writer, "implied-too")).toBe(ErrorCode.topicAuthorizationFailed)
  expect((await monitor.call("DescribeAcls", 3, anyRule)).errorCode).toBe(ErrorCode.clusterAuthorizationFailed)
  expect(await grant("monitor", "describe", "kafka-cluster", cluster)).toBe(ErrorCode.none)
  expect((await monitor.call("DescribeAcls", 3, anyRule)).errorCode).toBe(ErrorCode.none)
  expect(await grant("monitor", "all", "*", {}, monitor)).toBe(ErrorCode.clusterAuthorizationFailed)
  await grant("monitor", "all", "kafka-cluster", cluster)
  expect(await grant("monitor", "read", "implied", {}, monitor)).toBe(ErrorCode.none)
  expect(await setPassword(monitor, "root", "mine")).toBe(ErrorCode.clusterAuthorizationFailed)
})

it("an ordinary user may administer nothing, and the log says why", async () => {
  const plain = await newUser("plain")
  await grant("plain", "all", "*")
  const codes = [
    await grant("plain", "all", "*", group, plain),
    await setPassword(plain, "plain", "mine"),
    await configure(plain, 4, "", "num.partitions", "2"),
    (await plain.call("DescribeAcls", 3, anyRule)).errorCode,
    (await plain.call("DeleteAcls", 3, { filters: [anyRule] })).filterResults[0].errorCode,
    (await plain.call("AlterClientQuotas", 1, quotaOf("root", "producer_byte_rate"))).entries[0].errorCode,
    (await plain.call("DescribeClientQuotas", 1)).errorCode,
    (await plain.call("DescribeUserScramCredentials", 0)).errorCode,
    (await plain.call("DescribeQuorum", 2)).errorCode
  ]
  expect(codes).toEqual(codes.map(() => clusterAuthorizationFailed))
  expect(await configure(plain, 32, "g", "consumer.session.timeout.ms", "9000")).toBe(ErrorCode.groupAuthorizationFailed)
  await until(() => /a CreateAcls request is refused with error 31.*only superusers/.test(broker.output), "the refusal is logged")
})

it("a superuser stays in its tenant, and cannot take over an administrator", async () => {
  const { rules } = await admin("GET", "/acl")
  expect((await foreign.call("DescribeAcls", 3, anyRule)).resources).toEqual([])
  await foreign.call("DeleteAcls", 3, { filters: [anyRule] })
  expect((await admin("GET", "/acl")).rules).toEqual(rules)
  expect((await foreign.call("DescribeUserScramCredentials", 0)).results).toMatchObject([{ user: "root" }])
  expect((await foreign.call("DescribeClientQuotas", 1)).entries).toMatchObject([{ entity: [{ entityName: "root" }] }])
  expect(await setPassword(foreign, "default:root", "mine")).toBe(ErrorCode.invalidRequest)
  expect(await setPassword(root, "chief", "mine")).toBe(clusterAuthorizationFailed)
  for (const by of [root, foreign]) expect(await configure(by, 4, "", "num.partitions", "2")).toBe(clusterAuthorizationFailed)
})

it("a broker shows its identity, its listeners and the defaults of topics", async () => {
  const resources = [{ resourceType: 4, resourceName: "1", configurationKeys: null }]
  const [{ configs }] = (await chief.call("DescribeConfigs", 4, { resources })).results
  expect(Object.fromEntries(configs.map(({ name, value }: { name: string; value: string }) => [name, value]))).toMatchObject({
    "advertised.listeners": `SASL_PLAINTEXT://127.0.0.1:${port}`,
    "broker.id": "1",
    "log.cleanup.policy": "delete",
    "log.retention.bytes": "-1",
    "log.retention.hours": "168",
    "log.retention.ms": null,
    "min.insync.replicas": "1",
    "transaction.max.timeout.ms": expect.stringMatching(/^\d+$/)
  })
})

it("configs of brokers are the keys of `effectmq config`, and those of groups outlast a crash", async () => {
  expect(await configure(chief, 4, "", "num.partitions", "0")).toBe(ErrorCode.invalidConfig)
  expect(await configure(chief, 4, "", "log.retention.ms", "0")).toBe(ErrorCode.invalidConfig)
  expect(await configure(chief, 4, "", "num.partitions", "3")).toBe(none)
  expect(await admin("GET", "/config/kafka.topic.partitions")).toMatchObject({ value: 3 })
  expect(
    (await root.call("CreateTopics", 7, { topics: [{ name: "three", numPartitions: -1, replicationFactor: -1 }] })).topics[0]
      .numPartitions
  ).toBe(3)
  expect(await configure(root, 32, "g", "consumer.heartbeat.interval.ms", "777")).toBe(none)
  await broker.kill9()
  await broker.start()
  const join = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 1000, subscribedTopicNames: [], topicPartitions: [] }
  const intervalOf = async (user: string) =>
    (await (await login(user)).call("ConsumerGroupHeartbeat", 1, join)).heartbeatIntervalMs
  expect([await intervalOf("root"), await intervalOf("other:root")]).toEqual([777, 5000])
})
