/**
 * A data directory of an earlier release keeps its behaviour until the operator raises the compatibility level.
 * test/chaos/rollingUpgrade.test.ts checks the level with the real releases.
 */
import * as References from "effect/References"
import * as Latch from "effect/Latch"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import * as Definitions from "@effectmq/metadata/Definitions"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as SqliteRaftStore from "@effectmq/raft/SqliteRaftStore"
import { newestLevel } from "@effectmq/schemas/config/Compatibility"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { compatibilityLevel, compatibilityLevelName } from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Presets from "@effectmq/server/Presets"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Kafka, logLevel } from "kafkajs"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { adminOf, producerAt, reaches, webhookServer } from "../support/Pipelines.js"
import { startInProcess } from "./broker.js"
import { clientsOf, confirmed } from "./PipelineClients.js"

const quietly = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.runPromise(Effect.provideService(effect, References.MinimumLogLevel, "Error"))

const emptyDirectory = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-compatibility-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** A data directory whose metadata say that a node of that release ran it last. */
const directoryOf = async (version: string, folder = emptyDirectory()) => {
  const store = Layer.merge(SqliteRaftStore.layer({ filename: join(folder, "raft.sqlite") }), PrometheusMeters.layerMemory)
  const metadata = MetadataStore.layer({ node: { nodeId: 1, name: "old", version, addresses: [], roles: ["meta", "broker"] } })
  const removeLevel = Definitions.change(defaultTenant, [Definitions.remove(compatibilityLevel, compatibilityLevelName)])
  await quietly(Effect.provide(removeLevel, Layer.provide(metadata, store)))
  return folder
}

const start = async (version: string, given: Record<string, boolean | number> = {}) => {
  const settings = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, "storage.memory.bytesMax": 1024 * 1024 }
  const broker = await startInProcess({ ...settings, ...given, "data.dir": await directoryOf(version) })
  const clients = clientsOf(broker)
  onTestFinished(() => clients.close().then(broker.stop))
  const raise = async (level: unknown) => {
    const url = `http://127.0.0.1:${broker.adminPort}/api/v1/cluster/compatibility`
    return (await fetch(url, { method: "PUT", body: JSON.stringify({ level }) })).status
  }
  return { broker, clients, raise }
}

/** What clients see of the changes of level 2. `name` is used for everything that it creates. */
const behaviour = async ({ amqp, api, mqtt }: ReturnType<typeof clientsOf>, name: string) => {
  const channel = await amqp()
  await channel.assertQueue(name, { arguments: { "x-queue-type": "quorum", "x-delivery-limit": 1 } })
  await confirmed(channel, "", name, "job")
  let deliveries = 0
  for (let got = await channel.get(name); got !== false && ++deliveries < 5; got = await channel.get(name)) channel.nack(got)

  const actions = [{ to: "mqtt", topic: "out", payload: '{"id":${id}}' }]
  const trial = await api("POST", "rules/try", { sql: 'SELECT payload.id AS id FROM "in"', actions, payload: '{"id":"42"}' })

  const register = (properties: object) =>
    api("POST", `schemas/${name}/versions`, { type: "JSON", schema: JSON.stringify({ type: "object", properties }) })
  await register({})
  await api("PUT", `schema-bindings/filter/bound-${name}`, { subject: name, onInvalid: "refuse" })
  const addsProperty = await register({ unit: { type: "string" } }).then(
    () => true,
    () => false
  )

  await api("PUT", `topics/${name}`, { engine: "memory", mqttFilter: name })
  const publisher = await mqtt()
  const publish = (bytes: number) => publisher.publishAsync(name, Buffer.alloc(bytes), { qos: 1 })
  await expect.poll(() => publish(950_000).then(() => "stored", String)).toBe("stored")
  const fillsMemory = await publish(1000).then(
    () => true,
    () => false
  )
  await api("DELETE", `topics/${name}`)

  return {
    deliveries,
    version: channel.connection.serverProperties.version,
    template: atob(trial.outputs[0].messages[0].payloadBase64),
    addsProperty,
    fillsMemory
  }
}

const of060 = { deliveries: 5, version: "3.13.7", template: '{"id":"42"}', addsProperty: true, fillsMemory: true }
const of070 = { deliveries: 2, version: "4.2.5", template: '{"id":42}', addsProperty: false, fillsMemory: false }

it("a cluster of 0.6.0 behaves as before until its level is raised, which needs no restart", async () => {
  const { clients, raise } = await start("0.6.0")
  expect(await behaviour(clients, "before")).toEqual(of060)
  expect(await raise(2)).toBe(200)
  expect(await behaviour(clients, "after")).toEqual(of070)
  const setting = (key: string) => clients.api("GET", `config/${key}`)
  expect(await setting("storage.reserveBytes")).toMatchObject({ value: 0, source: "default of compatibility level 2" })
  expect(await setting("kafka.processPortStep")).toMatchObject({ value: 0, source: "default of compatibility level 1" })
})

it("a node refuses a directory of a level that it does not know", async () => {
  const folder = emptyDirectory()
  const store = Layer.merge(SqliteRaftStore.layer({ filename: join(folder, "raft.sqlite") }), PrometheusMeters.layerMemory)
  const metadata = MetadataStore.layer({
    node: { nodeId: 1, name: "new", version: "99.0.0", addresses: [], roles: ["meta", "broker"] }
  })
  const raise = Definitions.put(compatibilityLevel, compatibilityLevelName, { level: newestLevel + 1 })
  await quietly(Effect.provide(Definitions.change(defaultTenant, [raise]), Layer.provide(metadata, store)))
  const refusal = new RegExp(`compatibility level ${newestLevel + 1}.*Start the release that raised the level`)
  await expect(startInProcess({ "data.dir": folder })).rejects.toThrow(refusal)
  await expect(quietly(Effect.provide(Effect.void, Presets.onDisk(folder)))).rejects.toThrow(refusal)
})

it("a node refuses to store data in Azure while it can go back to 0.9.0", async () => {
  // An empty container, which passes the engine's check of conditional writes.
  const versionsByUrl = new Map<string, number>()
  const account = createServer(({ headers, method, url = "" }, response) => {
    if (method !== "PUT") return void response.end("<EnumerationResults><Blobs/></EnumerationResults>")
    const version = versionsByUrl.get(url) ?? 0
    if ((headers["if-match"] ?? '"0"') !== `"${version}"`)
      return void response.writeHead(412, { "x-ms-error-code": "ConditionNotMet" }).end()
    versionsByUrl.set(url, version + 1)
    response.writeHead(201, { etag: `"${version + 1}"` }).end()
  }).listen(0, "127.0.0.1")
  onTestFinished(() => void account.close())
  await once(account, "listening")
  const azure = {
    "storage.azure.endpoint": `http://127.0.0.1:${(account.address() as AddressInfo).port}/account`,
    "storage.azure.container": "data",
    "storage.azure.accountKey": "a2V5"
  }
  const settings = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, "data.dir": await directoryOf("0.7.0") }
  const raise = async (level: number) => {
    const { adminPort, stop } = await startInProcess(settings)
    const url = `http://127.0.0.1:${adminPort}/api/v1/cluster/compatibility`
    expect((await fetch(url, { method: "PUT", body: JSON.stringify({ level }) }).finally(stop)).status).toBe(200)
  }
  await raise(10)
  for (const store of ["none", "s3"])
    await expect(startInProcess({ ...settings, ...azure, "storage.tier.store": store })).rejects.toThrow(
      /needs compatibility level 11.*compatibility raise/
    )
  // The engine has only checked the store and sealed its empty log, whose first object is therefore its last.
  const hasNoData = /\/topics\/(check\/[^/]+|log\/[^/]+\/(checkpoint|0+))$/
  expect([...versionsByUrl.keys()].filter((url) => !hasNoData.test(url))).toEqual([])
  await raise(11)
  await (await startInProcess({ ...settings, ...azure })).stop()
})

it("connectors that 0.9.0 could not run are refused until level 11", async () => {
  const { clients, raise } = await start("0.7.0")
  const endpoint = `http://127.0.0.1:${await freePort()}`
  const lake = (credential: string) => ({
    type: "parquet",
    folder: emptyDirectory(),
    iceberg: { catalog: endpoint, table: "shop.orders", credential }
  })
  const connectors = [
    { type: "kafka", url: "kafka://:token@127.0.0.1:1", remoteTopic: "orders", mechanism: "OAUTHBEARER" },
    { type: "parquet", azure: { endpoint, container: "lake", accountKey: "a2V5" } },
    lake("secret")
  ]
  const put = (options: object, name: unknown) =>
    clients.api("PUT", `connectors/c${name}`, { ...options, topic: "orders", isPaused: true })
  await clients.api("PUT", "topics/orders", {})
  await raise(10)
  await put(lake("id:secret"), "known")
  for (const options of connectors) await expect(put(options, "new")).rejects.toThrow("needs compatibility level 11")
  await raise(11)
  await Promise.all(connectors.map(put))
})

it("a cluster of 0.7.0 keeps that behaviour, and its level can only rise", async () => {
  const { clients, raise } = await start("0.7.0")
  expect(await behaviour(clients, "kept")).toEqual(of070)
  const configured = await clients.api("PUT", "config/mqtt.delayed.bytesMax", { value: 5 })
  expect(configured.hidden).toEqual({ value: 2 ** 28, source: "default of compatibility level 2" })
  const { level, pending } = await clients.api("GET", "cluster/compatibility")
  expect([level, pending[0].name]).toEqual([2, "disk-reserve"])
  expect(pending[2].defaults).toEqual([
    { key: "mqtt.countMemoryOverhead", before: false, after: true, isConfigured: false, needsRestart: false },
    { key: "mqtt.delayed.bytesMax", before: 2 ** 28, after: 2 ** 30, isConfigured: true, needsRestart: false }
  ])
  const statuses = []
  for (const wanted of [0, newestLevel + 1, 2.5, "3", 1, 2, newestLevel, 3]) statuses.push(await raise(wanted))
  expect(statuses).toEqual([400, 400, 400, 400, 409, 200, 200, 409])
  expect(await clients.api("GET", "config/mqtt.countMemoryOverhead")).toMatchObject({ value: true, source: "default" })
  expect(await clients.api("GET", "config/mqtt.delayed.bytesMax")).toMatchObject({ value: 5 })
})

it("the engine memory holds as many small batches as before until level 7", async () => {
  const { clients, raise } = await start("0.7.0", { "storage.memory.fairShares": false })
  expect(await raise(6)).toBe(200)
  await clients.api("PUT", "topics/small", { engine: "memory", mqttFilter: "small" })
  const publisher = await clients.mqtt()
  const publish = (bytes: number) => publisher.publishAsync("small", Buffer.alloc(bytes), { qos: 1 }).then(() => "stored", String)
  await expect.poll(() => publish(1_000_000)).toBe("stored")
  // These batches take about 30,000 of the remaining 48,000 bytes, and their overhead would take 36,000 more.
  for (let count = 0; count < 300; count++) expect(await publish(1)).toBe("stored")
  expect(await raise(7)).toBe(200)
  expect(await publish(1)).not.toBe("stored")
})

it("anonymous clients cannot delete topics until level 3", async () => {
  const { broker, clients, raise } = await start("0.7.0", { "auth.allowAnonymous": true })
  await clients.api("PUT", "topics/orders", {})
  const admin = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  onTestFinished(() => admin.disconnect())
  await expect(admin.deleteTopics({ topics: ["orders"] })).rejects.toThrow(/authoriz/i)
  expect(await raise(3)).toBe(200)
  await admin.deleteTopics({ topics: ["orders"] })
  expect(await admin.listTopics()).toEqual([])
})

it("a tombstone stays a record with empty fields for rules and webhooks until level 5", async () => {
  const [{ broker, clients, raise }, { host, taken }] = await Promise.all([start("0.7.0"), webhookServer()])
  const { api } = clients
  await api("PUT", "topics/rows", { partitions: 1 })
  await api("PUT", "connectors/body", { type: "webhook", url: `http://${host}/body`, topic: "rows", body: '{"n":${payload.n}}' })
  await api("PUT", "connectors/rule", { type: "webhook", url: `http://${host}/rule` })
  const actions = [{ to: "connector", connector: "rule" }]
  await api("PUT", "rules/fields", { sql: 'SELECT key, payload.n AS n FROM "$topics/rows"', actions })
  const producer = await producerAt(broker.kafkaPort)
  const sendTombstone = () => producer.send({ topic: "rows", messages: [{ key: "k", value: null }] })
  await sendTombstone()
  await reaches(taken, 2)
  expect(await raise(5)).toBe(200)
  await sendTombstone()
  await reaches(taken, 3)
  await adminOf({ adminUrl: `http://127.0.0.1:${broker.adminPort}` }).countersReach("connectors/body", {
    sent: 1,
    deadLetters: 1
  })
  expect(taken.map(({ body, url }) => url + body).sort()).toEqual(['/body{"n":null}', "/rule", '/rule{"key":"k"}'])
  for (const key of ["shovelsKeepOrder", "timestampsAsText"])
    expect(await api("GET", `config/connectors.${key}`)).toMatchObject({ value: true, source: "default" })
})

it("a webhook has a request in flight for each partition until level 6", async () => {
  const partitions = 70
  const mayAnswer = Latch.makeUnsafe()
  const { broker, clients, raise } = await start("0.7.0")
  const { host, taken } = await webhookServer(undefined, () => Effect.runPromise(mayAnswer.await))
  const admin = adminOf({ adminUrl: `http://127.0.0.1:${broker.adminPort}` })
  await clients.api("PUT", "topics/wide", { partitions })
  await clients.api("PUT", "connectors/wide", { type: "webhook", url: `http://${host}`, topic: "wide", timeoutSeconds: 60 })
  const producer = await producerAt(broker.kafkaPort)
  const messages = Array.from({ length: partitions }, (_, partition) => ({ partition, value: "v" }))
  await producer.send({ topic: "wide", messages })
  await reaches(taken, partitions)
  mayAnswer.openUnsafe()
  await admin.countersReach("connectors/wide", { sent: partitions })

  mayAnswer.closeUnsafe()
  expect(await raise(6)).toBe(200)
  await producer.send({ topic: "wide", messages })
  await reaches(taken, partitions + 64)
  await admin.countersReach("connectors/wide", { lag: partitions })
  expect(taken).toHaveLength(partitions + 64)
  mayAnswer.openUnsafe()
  await admin.countersReach("connectors/wide", { sent: 2 * partitions })
})

it("an unlimited shovel delivers more partitions than the other broker allows channels", async () => {
  const partitions = 8
  const { broker, clients } = await start("0.7.0", { "amqp.channelMax": 4 })
  await clients.api("PUT", "topics/wide", { partitions })
  const to = { url: `amqp://guest:guest@127.0.0.1:${broker.amqpPort}`, queue: "moved" }
  const messages = Array.from({ length: partitions }, (_, partition) => ({ partition, value: "v" }))
  await (await producerAt(broker.kafkaPort)).send({ topic: "wide", messages })
  await clients.api("PUT", "connectors/wide", { type: "shovel", topic: "wide", to, start: "earliest" })
  await adminOf({ adminUrl: `http://127.0.0.1:${broker.adminPort}` }).countersReach("connectors/wide", { sent: partitions })
  expect(await (await clients.amqp()).checkQueue("moved")).toMatchObject({ messageCount: partitions })
})

it("copied topics and decoded values keep their form until level 6", async () => {
  const { broker, clients, raise } = await start("0.7.0")
  const { api } = clients
  const admin = adminOf({ adminUrl: `http://127.0.0.1:${broker.adminPort}` })
  await api("PUT", "topics/original", { partitions: 7, cleanup: "compact" })
  await (await producerAt(broker.kafkaPort)).send({ topic: "original", messages: [{ key: "k", value: "v" }] })
  const schema = "syntax = 'proto3'; import 'google/protobuf/wrappers.proto'; message M { google.protobuf.Int32Value n = 1; }"
  await api("POST", "schemas/counts/versions", { type: "PROTOBUF", schema })
  const formsIn = async (name: string) => {
    const url = `kafka://127.0.0.1:${broker.kafkaPort}`
    await api("PUT", `connectors/${name}`, { type: "kafka", url, remoteTopic: "original", intoTopic: name })
    await admin.countersReach(`connectors/${name}`, { sent: 1 })
    const { cleanup, partitions } = await api("GET", `topics/${name}`)
    const sql = `SELECT schema_decode('counts', hexstr2bin('0a020807'), 'bare') AS d FROM "in"`
    const trial = await api("POST", "rules/try", { sql, actions: [{ to: "mqtt", topic: "out", payload: "${d}" }], payload: "{}" })
    return [cleanup, partitions === 7, atob(trial.outputs[0].messages[0].payloadBase64)]
  }
  expect(await formsIn("before")).toEqual(["delete", false, '{"n":{"value":7}}'])
  expect(await raise(6)).toBe(200)
  expect(await formsIn("after")).toEqual(["compact", true, '{"n":7}'])
})

it("the JSON columns of an export keep their form until level 6", async () => {
  const { clients, raise } = await start("0.7.0")
  const days = { name: "days", type: { type: "map", values: { type: "int", logicalType: "date" } } }
  const schema = JSON.stringify({ type: "record", name: "Visit", fields: [days] })
  await clients.api("PUT", "topics/visits", {})
  await clients.api("POST", "schemas/visits-value/versions", { type: "AVRO", schema })
  // The payload has the schema id 1, and the map { a: 3 }.
  await (await clients.producer()).send({ topic: "visits", messages: [{ value: Buffer.from("00000000010202610600", "hex") }] })
  const exported = async () => (await clients.api("GET", "topics/visits/export?format=jsonl")).days
  expect(await exported()).toEqual({ a: 3 })
  expect(await raise(6)).toBe(200)
  expect(await exported()).toEqual({ a: "1970-01-04" })
})

describe("the processes of a 0.6.0 node", () => {
  let broker: BrokerProcess

  beforeAll(async () => {
    const settings = { "cluster.rpc.port": await freePort(), "node.warmUp": false }
    broker = await BrokerProcess.prepare({ settings, hasAllProtocols: true, startArguments: ["--processes", "2"] })
    await directoryOf("0.6.0", broker.dataDir)
    await broker.start()
  })
  afterAll(() => broker.remove())

  it("serve Kafka only after the command has raised the level and the node has restarted", async () => {
    await expect.poll(() => broker.output).toContain("only the first process serves Kafka")
    const { stdout } = await broker.command("doctor")
    expect(stdout).toMatch(/^ok +compatibility +The compatibility level is 1 of /m)
    expect(stdout.replace(/\s+/g, " ")).toContain("kafka.processPortStep changes from 0 to 100 at the next start")
    expect((await broker.command("cluster", "compatibility", "raise")).stdout).toContain(`from 1 to ${newestLevel}`)
    await broker.stop()
    await broker.start()
    const shown = await broker.command("cluster", "compatibility", "show", "--json")
    expect(JSON.parse(shown.stdout)).toEqual({ level: newestLevel, newestLevel, pending: [] })
    const admin = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], logLevel: logLevel.NOTHING }).admin()
    onTestFinished(() => admin.disconnect())
    await expect.poll(async () => (await admin.describeCluster()).brokers.length).toBe(2)
  })
})

it("a composition on disk keeps the defaults of its directory", async () => {
  const settingsIn = (folder: string) =>
    quietly(
      Effect.provide(
        Effect.map(ServerSettings, ({ live }) => live.current),
        Presets.onDisk(folder)
      )
    )
  expect(await settingsIn(await directoryOf("0.6.0"))).toMatchObject({ "amqp.queues.nackCountsAsFailure": false })
  expect(await settingsIn(emptyDirectory())).toMatchObject({
    "amqp.queues.nackCountsAsFailure": true,
    "limits.countMemoryOverhead": false,
    "mqtt.countMemoryOverhead": false,
    "mqtt.delayed.bytesMax": 2 ** 28
  })
})
