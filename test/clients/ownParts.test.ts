/**
 * A user's own parts in the whole server: their options, the end of their logins, and what the admin API says about them.
 */
import { once } from "node:events"
import { protocolOfResource } from "@effectmq/admin/http/composedServer"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import { amqpRoutes } from "@effectmq/schemas/admin/routes/amqpRoutes"
import { kafkaRoutes } from "@effectmq/schemas/admin/routes/kafkaRoutes"
import { mqttRoutes } from "@effectmq/schemas/admin/routes/mqttRoutes"
import { rocketMqRoutes } from "@effectmq/schemas/admin/routes/rocketMqRoutes"
import { Authorizer, type FollowRights } from "@effectmq/security/Authorizer"
import * as Bans from "@effectmq/security/Bans"
import { connect as connectAmqp } from "amqplib"
import * as Layer from "effect/Layer"
import { Kafka, logLevel } from "kafkajs"
import { connectAsync } from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import * as Presets from "@effectmq/server/Presets"
import { assertParts } from "@effectmq/server/presets/parts"
import { startTestBroker, type TestBrokerOptions } from "@effectmq/server/Testing"

const started = async (parts: Presets.ServerOptions, options: TestBrokerOptions = {}) => {
  const broker = await startTestBroker({ parts, ...options })
  onTestFinished(() => broker.stop())
  const get = (path: string) =>
    fetch(`${broker.adminUrl}/api/v1${path}`, { headers: { authorization: `Bearer ${broker.adminToken}` } })
  return { broker, get }
}

const changes = () => {
  const listeners = new Set<Parameters<FollowRights>[0]>()
  const onChange: FollowRights = (listener) => {
    listeners.add(listener)
    return () => void listeners.delete(listener)
  }
  const notify = () => {
    for (const listener of listeners) listener({ tenant: "default", user: "alice" })
  }
  return { onChange, notify }
}

it.each([
  [{ authentication: Layer.empty }, "authentication is not an option"],
  [{ authenticator: () => true }, "authenticator must be a Layer"],
  [{ interceptors: [{ name: "plain", intercept: () => {} }] }, "interceptors must be a list of Layers"],
  [{ protocols: ["mqtt"] }, "protocols must be a list of protocols"],
  [Presets.server(), "must be an object with the options"],
  [Promise.resolve({}), "must be an object with the options"]
])("refuses wrong options: %#", (parts, message) => {
  expect(() => assertParts(parts)).toThrow(message)
})

it("does not start with a Layer that lacks its service", async () => {
  await expect(startTestBroker({ parts: { authorizer: Presets.passwords(() => true) } })).rejects.toThrow(
    "the option authorizer does not provide"
  )
})

it.each(["password", "right"])("the clients of all protocols are cut off when their %s changes", async (changed) => {
  const { notify, onChange } = changes()
  const account = { password: "sesame", isAllowed: true }
  const { broker } = await started({
    authenticator: Presets.passwords((_, password) => password === account.password, {
      revocation: { versionOf: () => account.password, onChange }
    }),
    authorizer: Layer.succeed(Authorizer, {
      permissions: () => ({ publish: () => account.isAllowed, subscribe: () => account.isAllowed }),
      onChange
    })
  })
  const login = { username: "alice", password: "sesame" }
  const mqtt = await connectAsync(broker.url, { ...login, reconnectPeriod: 0 })
  await mqtt.subscribeAsync("a/#")
  const amqp = (await connectAmqp(broker.amqpUrl.replace("//", "//alice:sesame@"))).on("error", () => {})
  const channel = (await amqp.createChannel()).on("error", () => {})
  await channel.assertQueue("jobs")
  const consumerEnded = Promise.withResolvers<unknown>()
  channel.on("close", consumerEnded.resolve)
  await channel.consume("jobs", consumerEnded.resolve)
  const sasl = { mechanism: "plain", ...login } as const
  const kafka = new Kafka({ brokers: [broker.kafka], sasl, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).admin()
  await kafka.createTopics({ topics: [{ topic: "orders" }] })
  await kafka.fetchTopicOffsets("orders")

  const mqttClosed = once(mqtt.stream, "close")
  Object.assign(account, changed === "password" ? { password: "other" } : { isAllowed: false })
  notify()
  await Promise.all([mqttClosed, consumerEnded.promise])
  await expect(kafka.fetchTopicOffsets("orders")).rejects.toThrow()
  await Promise.allSettled([kafka.disconnect(), amqp.close()])
})

it("the admin API names replaced parts and missing protocols", async () => {
  const { get } = await started({
    protocols: [Mqtt.registration],
    authenticator: Presets.passwords(() => false),
    bans: Bans.layerNone
  })
  expect(await (await get("/status")).json()).toMatchObject({ replacedParts: ["Authenticator", "Bans"] })
  expect((await get("/users")).headers.get("effectmq-warning")).toContain("an authenticator of its own")
  expect((await get("/bans")).headers.get("effectmq-warning")).toContain("for bans")
  expect((await get("/tenants")).headers.has("effectmq-warning")).toBe(false)
  const events = (await get("/events?watch=/bans")).body?.pipeThrough(new TextDecoderStream()).getReader()
  expect((await events?.read())?.value).toMatch(/"warning":"[^"]*for bans/)
  await events?.cancel()
  expect(await (await get("/amqp/queues")).json()).toMatchObject({ message: "this broker does not serve AMQP" })
  expect(await (await get("/groups?limit=1")).json()).toMatchObject({ message: "this broker does not serve Kafka" })
  expect(await (await get("/sessions/a/b/c")).json()).toMatchObject({ message: "there is no GET /api/v1/sessions/a/b/c" })
})

it("every route of a protocol is known as such", () => {
  for (const [protocol, routes] of Object.entries({
    MQTT: mqttRoutes,
    Kafka: kafkaRoutes,
    AMQP: amqpRoutes,
    RocketMQ: rocketMqRoutes
  }))
    for (const route of Object.keys(routes)) expect(protocolOfResource(route.split("/")[1]), route).toBe(protocol)
})

it("the test broker ignores where the parts are deployed, keeps its users over a restart, and moves its clock", async () => {
  const settings = {
    "mqtt.tcp.port": 1,
    "cluster.nodes": ["1@mq-1:9645"],
    "mqtt.tls.certFile": "/absent",
    "mqtt.maximumQos": 1
  } as const
  const { broker, get } = await started({ settings }, { users: { alice: "sesame" }, kafka: false })
  expect(broker.kafka).toBe("")
  await broker.restart()
  expect((await get("/users")).headers.has("effectmq-warning")).toBe(false)
  await expect(connectAsync(broker.url, { reconnectPeriod: 0 })).rejects.toThrow()
  const client = await connectAsync(broker.url, { username: "alice", password: "sesame", reconnectPeriod: 0 })
  expect(await client.subscribeAsync("a", { qos: 2 })).toMatchObject([{ qos: 1 }])
  await client.publishAsync("$delayed/3600/a", "late", { qos: 1 })
  await broker.advance(3_600_000)
  expect(String((await broker.waitFor("a"))[0].payload)).toBe("late")
  await client.endAsync()
})

it("the test broker applies a file, and names what is wrong with one", async () => {
  const acme = { users: { alice: { password: "sesame" } }, acl: [{ effect: "deny", action: "publish", filter: "private/#" }] }
  const broker = await startTestBroker({ apply: { tenants: { acme } } })
  onTestFinished(() => broker.stop())
  const client = await connectAsync(broker.url, { username: "acme:alice", password: "sesame", protocolVersion: 5 })
  await expect(client.publishAsync("private/a", "", { qos: 1 })).rejects.toThrow("Not authorized")
  await client.endAsync()
  await expect(startTestBroker({ apply: { tenant: {} } })).rejects.toThrow("tenant")
})
