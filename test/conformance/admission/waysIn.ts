/**
 * Every way in which a user reads, writes, redirects or discards messages: by a route, by a protocol, or through something that runs later.
 *
 * A way is prepared while the user has all rights. It then gives a function that tries it and tells whether it worked.
 */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { connect } from "amqplib"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync, type IClientOptions } from "mqtt"
import { expect, onTestFinished } from "vitest"
import { RemotingClient } from "../../clients/rocketmq/RemotingClient.js"
import { until } from "../../support/Until.js"
import { guardedProtocols, listenerOf, logInBy } from "../GuardedClients.js"
import type { Fields } from "../RawKafkaClient.js"
import { type Answer, password, type Scene } from "./Scene.js"

export interface Setting {
  readonly scene: Scene
  /** An operator. */
  readonly user: string
  readonly token: string
  /** For the topics, queues and exchanges of this way. The user's rights to everything that begins with it are taken away. */
  readonly name: string
}

/** Long enough to take a right away on a busy machine. */
const delaySeconds = 4

export type Way = (setting: Setting) => Promise<() => Promise<boolean>>

/** Any other failure than a refusal is a fault of the test. */
const isAccepted = ({ status, text }: Answer): boolean => {
  // RabbitMQ answers 400 where a right to a queue or an exchange is missing.
  if (status !== 401 && status !== 403 && !text.includes("refused for user")) expect(status, text).toBeLessThan(300)
  return status < 300
}

/** Creates something for a request, and may answer the id that stands for `:id`. */
type Given = (setting: Setting) => Promise<unknown>

const mqttOf = async ({ scene }: Setting, username: string, options: IClientOptions = {}) => {
  const login = { username, password, protocolVersion: 5, reconnectPeriod: 0 } as const
  const client = await connectAsync(`mqtt://127.0.0.1:${scene.portOf("mqtt.tcp")}`, { ...login, ...options })
  onTestFinished(() => void client.end(true))
  return client.on("error", () => undefined)
}

/** As the user `witness`, who keeps its rights. */
const publish = async (setting: Setting, topic: string, payload = "x", retain = false) =>
  (await mqttOf(setting, "witness")).publishAsync(topic, payload, { qos: 1, retain })

const toQueue = ({ scene }: Setting, queue: string) =>
  scene.admin("POST", "/amqp/publish", { exchange: "", routingKey: queue, properties: {}, payload: "" })

const topic: Given = ({ name, scene }) => scene.call(scene.adminToken, "PUT", `/topics/${name}`, {})
const queue: Given = ({ name, scene }) => scene.admin("PUT", `/amqp/queues/${name}`, { durable: true })
const exchange: Given = ({ name, scene }) => scene.admin("PUT", `/amqp/exchanges/${name}`, { type: "fanout" })
const retained: Given = (setting) => publish(setting, setting.name, "x", true)
const subject: Given = ({ name, scene }) =>
  scene.admin("POST", `/schemas/${name}/versions`, { type: "JSON", schema: '{"type":"null"}' })

const delayed: Given = async (setting) => {
  await publish(setting, `$delayed/3600/${setting.name}`)
  return (await setting.scene.admin("GET", "/delayed?limit=1000")).messages.find(({ topic }: Fields) => topic === setting.name).id
}

/** A message for an offline client, whose id is the name too. */
const waiting: Given = async (setting) => {
  const { name, scene } = setting
  const client = await mqttOf(setting, "witness", { clientId: name, properties: { sessionExpiryInterval: 600 } })
  await client.subscribeAsync(name, { qos: 1 })
  await client.endAsync()
  await until(async () => !(await scene.admin("GET", `/sessions/${name}`)).connected, "the client has left")
  await publish(setting, name)
  const messages = async () => (await scene.admin("GET", `/sessions/${name}/messages`)).messages
  await until(async () => (await messages()).length > 0, "the message waits")
  return (await messages())[0].id
}

const bindingOf = (name: string) => ({ source: name, destination: name, destinationKind: "queue", routingKey: "" })
const binding: Given = ({ name, scene }) => scene.admin("POST", "/amqp/bindings", bindingOf(name))
const schemaBinding: Given = ({ name, scene }) =>
  scene.admin("PUT", `/schema-bindings/filter/${name}`, { subject: name, onInvalid: "count" })
const divertingOf = (name: string) => ({ subject: name, onInvalid: "dead-letter", deadLetterTopic: name })

const noTopic: Given = ({ name, scene }) => scene.call(scene.adminToken, "DELETE", `/topics/${name}`)

type Row = readonly [route: string, given: ReadonlyArray<Given>, body?: (name: string) => object]

const adminRows: ReadonlyArray<Row> = [
  ["GET /records/:name", [topic]],
  ["POST /records/:name", [topic], () => ({ payload: "x" })],
  ["GET /topics/:name/records", [topic]],
  ["GET /topics/:name/export", [topic]],
  ["PUT /topics/:name", [noTopic], () => ({ mqttFilter: "open" })],
  ["PATCH /topics/:name", [noTopic, topic], () => ({ mqttFilter: "open" })],
  ["DELETE /topics/:name", [topic]],
  ["POST /partitions/:name/trim", [topic], () => ({ partition: 0, beforeOffset: 0 })],
  ["GET /retained/:topic", [retained]],
  ["DELETE /retained/:topic", [retained]],
  ["GET /delayed/:id", [delayed]],
  ["DELETE /delayed/:id", [delayed]],
  ["GET /sessions/:clientId/messages/:id", [waiting]],
  ["DELETE /sessions/:clientId/messages/:id", [waiting]],
  ["POST /publish", [], (name) => ({ topic: name, qos: 1 })],
  ["POST /amqp/publish", [exchange], (name) => ({ exchange: name, routingKey: "", properties: {}, payload: "" })],
  ["GET /amqp/queues/:name/messages", [queue]],
  ["POST /amqp/queues/:name/get", [queue], () => ({ count: 1, settle: "release" })],
  ["POST /amqp/queues/:name/send-back", [queue], () => ({ count: 1 })],
  ["POST /amqp/queues/:name/purge", [queue]],
  ["PUT /amqp/queues/:name", [], () => ({ durable: true, arguments: { "x-dead-letter-exchange": "amq.fanout" } })],
  ["DELETE /amqp/queues/:name", [queue]],
  ["PUT /amqp/exchanges/:name", [], () => ({ type: "fanout", arguments: { "alternate-exchange": "amq.fanout" } })],
  ["DELETE /amqp/exchanges/:name", [exchange]],
  ["POST /amqp/bindings", [exchange, queue], bindingOf],
  ["POST /amqp/bindings/delete", [exchange, queue, binding], bindingOf],
  ["PUT /schema-bindings/:target/:name", [subject, topic], divertingOf],
  ["DELETE /schema-bindings/:target/:name", [subject, schemaBinding]]
]

const managementRows: ReadonlyArray<Row> = [
  [
    "POST /exchanges/:vhost/:name/publish",
    [exchange],
    () => ({ routing_key: "", properties: {}, payload: "", payload_encoding: "string" })
  ],
  ["POST /queues/:vhost/:name/get", [queue], () => ({ count: 1, ackmode: "ack_requeue_true", encoding: "auto" })],
  ["DELETE /queues/:vhost/:name/contents", [queue]]
]

const byRequest = (listener: string, prefix: string, [route, given, body]: Row): readonly [string, Way] => [
  route,
  async (setting) => async () => {
    const { name, scene, token } = setting
    let id: unknown
    for (const make of given) id = await make(setting)
    const [method, pattern] = route.split(" ")
    const parts: Record<string, string> = { ":id": encodeURIComponent(String(id)), ":target": "filter", ":vhost": "%2F" }
    const path = pattern.replace(/:\w+/g, (part) => parts[part] ?? name)
    return isAccepted(await scene.http(scene.portOf(listener), method, prefix + path, token, body?.(name)))
  }
]

/** The answer shows a payload to the user, or leaves it out. */
const quoting =
  (path: (name: string) => string, cause: (setting: Setting) => Promise<unknown>): Way =>
  async (setting) => {
    const { name, scene, token } = setting
    await cause(setting)
    const payload = `{"value-of-${name}":1,"card":"value-of-${name}"}`
    const isQuoted = async (by: string) => (await scene.call(by, "GET", path(name))).text.includes(`value-of-${name}`)
    await until(
      async () => (await publish(setting, name, payload)) !== null && isQuoted(scene.adminToken),
      "an error quotes the payload"
    )
    return () => isQuoted(token)
  }

const failingRule = ({ name, scene }: Setting) =>
  scene.admin("PUT", `/rules/${name}`, {
    sql: `SELECT payload.card mod 2 AS odd FROM "${name}"`,
    actions: [{ to: "mqtt", topic: "open" }]
  })

const strictSchema = async (setting: Setting) => {
  const schema = JSON.stringify({ type: "object", additionalProperties: { type: "string" } })
  await setting.scene.admin("POST", `/schemas/${setting.name}/versions`, { type: "JSON", schema })
  await schemaBinding(setting)
}

export const adminWays: Readonly<Record<string, Way>> = {
  ...Object.fromEntries(adminRows.map((row) => byRequest("admin.http", "/api/v1", row))),
  "GET /rules": quoting(() => "/rules", failingRule),
  "GET /rules/:name": quoting((name) => `/rules/${name}`, failingRule),
  "GET /schema-checks": quoting(() => "/schema-checks", strictSchema)
}

export const managementWays: Readonly<Record<string, Way>> = Object.fromEntries(
  managementRows.map((row) => byRequest("amqp.http", "/api", row))
)

const keyOf = ({ scene, user }: Setting) => scene.admin("POST", "/access-keys", { user })

export const protocolWays: Readonly<Record<string, Way>> = Object.fromEntries(
  guardedProtocols.map((protocol): [string, Way] => [
    protocol,
    async (setting) => {
      const { name, scene, user } = setting
      await topic(setting)
      const client = await logInBy[protocol](scene.portOf(`${listenerOf(protocol)}.tcp`), { user, password }, () =>
        keyOf(setting)
      )
      onTestFinished(() => void client.close().catch(() => undefined))
      return async () => {
        let isStored: boolean | undefined
        void Promise.resolve()
          .then(() => client.publish(name))
          .catch(() => false)
          .then((result) => (isStored = result))
        await until(() => isStored !== undefined || client.isClosed(), "the publish is answered")
        return isStored === true
      }
    }
  ])
)

/** Sends a message, and waits until the job has either passed it on or has a new error. */
const job = (path: string, { name, scene }: Setting, send: () => Promise<unknown>) => {
  const status = async () => (await scene.admin("GET", `${path}/${name}`)).status
  const isRefused = ({ errors }: Fields) => errors.some(({ message }: Fields) => /may not|banned|no user/.test(message))
  return async () => {
    const { sent } = await status()
    await send()
    await until(async () => (await status()).sent > sent || isRefused(await status()), "the job has the message")
    return (await status()).sent > sent
  }
}

const rule =
  (from: (name: string) => string, given: Given | undefined, send: (setting: Setting) => Promise<unknown>): Way =>
  async (setting) => {
    const { name, scene, user } = setting
    await given?.(setting)
    await scene.admin("PUT", `/rules/${name}`, {
      sql: `SELECT * FROM "${from(name)}"`,
      actions: [{ to: "mqtt", topic: "open" }],
      user
    })
    return job("/rules", setting, () => send(setting))
  }

const produce = ({ name, scene }: Setting) => scene.admin("POST", `/records/${name}`, { payload: "{}" })
const readyIn = async ({ scene }: Setting, name: string): Promise<number> =>
  (await scene.admin("GET", `/amqp/queues/${name}`)).ready

export const backgroundWays: Readonly<Record<string, Way>> = {
  "a rule on a filter": rule(
    (name) => name,
    undefined,
    (setting) => publish(setting, setting.name, "{}")
  ),
  "a rule on a topic": rule((name) => `$topics/${name}`, topic, produce),
  "a rule on a queue": rule(
    (name) => `$queues/${name}`,
    queue,
    (setting) => toQueue(setting, setting.name)
  ),
  "a connector": async (setting) => {
    const { name, scene, user } = setting
    const server = createServer((_, response) => response.end()).listen(0, "127.0.0.1")
    onTestFinished(() => void server.close().closeAllConnections())
    await Promise.all([once(server, "listening"), topic(setting)])
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    await scene.admin("PUT", `/connectors/${name}`, { type: "webhook", url, topic: name, user })
    return job("/connectors", setting, () => produce(setting))
  },
  "a schema binding with dead letters": async (setting) => {
    const { name, scene, token } = setting
    await Promise.all([subject(setting), topic(setting)])
    expect((await scene.call(token, "PUT", `/schema-bindings/filter/${name}`, divertingOf(name))).status).toBe(200)
    const count = async () => (await scene.admin("GET", `/records/${name}`)).records.length
    return async () => {
      const before = await count()
      await publish(setting, name, "1").catch(() => undefined)
      return (await count()) > before
    }
  },
  "a binding of amq.topic": async (setting) => {
    const { name, scene, token } = setting
    await queue(setting)
    const bound = await scene.call(token, "POST", "/amqp/bindings", { ...bindingOf(name), source: "amq.topic", routingKey: name })
    expect(bound.status).toBe(201)
    return async () => {
      const before = await readyIn(setting, name)
      await publish(setting, name)
      return (await readyIn(setting, name)) > before
    }
  }
}

/** Waits for the record of the witness, which is due later than that of the user. */
const hasRecordOf = async ({ name, scene, user }: Parameters<Way>[0]): Promise<boolean> => {
  const values = async () =>
    (await scene.admin("GET", `/records/${name}`)).records.map(({ valueBase64 }: Fields) => atob(valueBase64))
  await until(async () => (await values()).includes("witness"), "the later message arrives")
  return (await values()).includes(user)
}

/** Each leaves one message behind, and gives a function that waits until it is due and tells whether it has arrived. */
export const laterWays: Readonly<Record<string, Way>> = {
  "a will": async (setting) => {
    const { name, scene, user } = setting
    const client = await mqttOf(setting, user, {
      clientId: name,
      will: { topic: name, payload: Buffer.from("x"), qos: 1, retain: true }
    })
    return async () => {
      client.stream.destroy()
      await until(async () => (await scene.call(scene.adminToken, "GET", `/sessions/${name}`)).status === 404, "the session ends")
      await publish(setting, "open")
      return (await scene.call(scene.adminToken, "GET", `/retained/${name}`)).status === 200
    }
  },
  "a delayed message of MQTT": async (setting) => {
    const { name, scene, user } = setting
    await (await mqttOf(setting, user)).publishAsync(`$delayed/${delaySeconds}/${name}`, "x", { qos: 1, retain: true })
    await publish(setting, `$delayed/${delaySeconds}/${name}/witness`, "x", true)
    const isRetained = async (topic: string) =>
      (await scene.call(scene.adminToken, "GET", `/retained/${encodeURIComponent(topic)}`)).status === 200
    return async () => {
      await until(() => isRetained(`${name}/witness`), "the later message arrives")
      return isRetained(name)
    }
  },
  "a delayed message of AMQP": async (setting) => {
    const { name, scene, user } = setting
    await scene.admin("PUT", `/amqp/exchanges/${name}`, { type: "x-delayed-message", arguments: { "x-delayed-type": "fanout" } })
    await queue(setting)
    await binding(setting)
    for (const username of [user, "witness"]) {
      const connection = await connect({ hostname: "127.0.0.1", port: scene.portOf("amqp.tcp"), username, password })
      const channel = await connection.createConfirmChannel()
      channel.publish(name, username, Buffer.from("x"), { headers: { "x-delay": delaySeconds * 1000 } })
      await channel.waitForConfirms()
      await connection.close()
    }
    const keys = async () =>
      (await scene.admin("GET", `/amqp/queues/${name}/messages`)).map(({ routingKey }: Fields) => routingKey)
    return async () => {
      await until(async () => (await keys()).includes("witness"), "the later message arrives")
      return (await keys()).includes(user)
    }
  },
  "a delayed record of Kafka": async (setting) => {
    const { name, scene, user } = setting
    await scene.admin("PUT", `/topics/${name}`, { partitions: 1 })
    const connected = async (username: string) => {
      const sasl = { mechanism: "plain", username, password } as const
      const kafka = new Kafka({ brokers: [`127.0.0.1:${scene.portOf("kafka.tcp")}`], sasl, logLevel: logLevel.NOTHING })
      const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
      onTestFinished(() => producer.disconnect())
      await producer.connect()
      return [username, producer] as const
    }
    const headers = { "effectmq-delay-ms": String(delaySeconds * 1000) }
    for (const [value, producer] of await Promise.all([user, "witness"].map(connected))) {
      await producer.send({ topic: name, messages: [{ value, headers }] })
    }
    return () => hasRecordOf(setting)
  },
  "a delayed message of RocketMQ": async (setting) => {
    const { name, scene, user } = setting
    await topic(setting)
    for (const sender of [user, "witness"]) {
      const client = await RemotingClient.open(scene.portOf("rocketmq.tcp"), await keyOf({ ...setting, user: sender }))
      expect((await client.send(name, sender, { TIMER_DELAY_SEC: delaySeconds })).code).toBe(0)
      client.socket.destroy()
    }
    return () => hasRecordOf(setting)
  }
}
