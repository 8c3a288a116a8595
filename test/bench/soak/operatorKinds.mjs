/** The objects that operators create. An abrupt end deletes an object while a client uses it, where a client can. */
import assert from "node:assert/strict"
import { once } from "node:events"
import { readdirSync } from "node:fs"
import { createServer, get } from "node:http"
import { join } from "node:path"
import { folderUntilExit } from "../kafka/brokers.mjs"
import { connectAmqp, passMessage } from "./amqpKinds.mjs"
import { kafkaKinds } from "./kafkaKinds.mjs"
import { connectMqtt } from "./mqttKinds.mjs"
import { cheapHashes, eventually, login, remoteTenant } from "./Site.mjs"

/** Creates the object at `path`, runs `use`, and deletes the object. */
const resource =
  (path, bodyOf = () => ({}), use = () => {}) =>
  async (life) => {
    await life.node.api("PUT", `${path}/${life.name}`, bodyOf(life))
    await use(life)
    await life.node.api("DELETE", `${path}/${life.name}`)
  }

const publish = async (life, options) => {
  const client = await connectMqtt(life, options)
  await client.publishAsync(life.name, "{}", { qos: 1 })
  if (!life.isAbrupt) await client.endAsync()
}

const storedTopic = (use, options) => resource("/topics", ({ name }) => ({ partitions: 1, mqttFilter: name, ...options }), use)

const queue = (use) => resource("/amqp/queues", () => ({ durable: true }), use)

/** A response that does not end until its reader goes away. The reader stays until it has seen `awaited`. */
const stream =
  (pathOf, awaited = "") =>
  async (life) => {
    const request = get(`http://127.0.0.1:${life.node.adminPort}/api/v1${pathOf(life)}`, { agent: false }).on("error", () => {})
    life.defer(() => request.destroy())
    const [[response]] = await Promise.all([once(request, "response"), publish(life)])
    assert.equal(response.on("error", () => {}).statusCode, 200)
    let text = ""
    response.on("data", (chunk) => (text += chunk))
    // The first client may have finished before the stream began.
    await publish(life)
    await eventually(() => assert.ok(text.includes(awaited)))
  }

const { password } = login

/** Emits the path of each request. */
const webhooks = createServer(({ url }, response) => {
  response.end()
  webhooks.emit(url)
})
await once(webhooks.listen(0, "127.0.0.1").unref(), "listening")

const lake = folderUntilExit()

/** A connector that sends a stored topic to the target. With several partitions it runs on every node, so that each loads its library early. */
const connector = (targetOf, deliver) =>
  storedTopic(
    resource("/connectors", (life) => ({ ...targetOf(life), topic: life.name, start: "earliest" }), deliver),
    { partitions: 6 }
  )

export const operatorKinds = {
  "stored-topic": storedTopic(publish),
  "memory-topic": storedTopic(publish, { engine: "memory" }),
  tenant: async (life) => {
    await life.node.rabbitApi("PUT", `/vhosts/${life.name}`, {})
    await life.node.api("PUT", `/password-policy?tenant=${life.name}`, cheapHashes)
    await life.node.api("PUT", `/users/${login.username}?tenant=${life.name}`, { password, superuser: true })
    const { channel, connection } = await connectAmqp(life, life.name)
    await channel.assertQueue(life.name, { durable: true })
    await passMessage(channel, life)
    if (!life.isAbrupt) await connection.close()

    const username = `${life.name}:${login.username}`
    const device = await connectMqtt(life, { username, password, clean: false, properties: { sessionExpiryInterval: 3600 } })
    await device.subscribeAsync("#", { qos: 1 })
    const publisher = await connectMqtt(life, { username, password, clientId: "publisher" })
    await Promise.all([once(device, "message"), publisher.publishAsync("state", "x", { qos: 1, retain: true })])
    if (!life.isAbrupt) await Promise.all([device.endAsync(), publisher.endAsync()])
    for (const kind of ["kafka-consumer-group", "kafka-transaction"]) await kafkaKinds[kind]({ ...life, username })
    await life.node.rabbitApi("DELETE", `/vhosts/${life.name}`)
  },
  user: resource(
    "/users",
    () => ({ password }),
    async (life) => {
      const { accessKey } = await life.node.api("POST", "/access-keys", { user: life.name })
      await life.node.api("DELETE", `/access-keys/${accessKey}`)
      await publish(life, { username: life.name, password })
    }
  ),
  role: resource("/roles", undefined, ({ name, node }) => node.api("PUT", `/roles/${name}/grants/group/${name}`, {})),
  "acl-rule": resource(
    "/acl/rules",
    ({ name }) => ({ effect: "allow", action: "all", filter: name, who: { clientId: name } }),
    publish
  ),
  ban: resource("/bans/clientId", undefined, (life) => assert.rejects(connectMqtt(life))),
  "sealed-filter": resource("/sealed/filter", undefined, (life) => assert.rejects(publish(life))),
  policy: queue(resource("/amqp/policies", ({ name }) => ({ pattern: `^${name}$`, definition: { "max-length": 10 } }))),
  shovel: queue(async ({ name, node }) => {
    const value = {
      "src-uri": "amqp://",
      "src-queue": name,
      "dest-uri": "amqp://",
      "dest-exchange": "amq.fanout",
      "dest-exchange-key": "out"
    }
    await node.api("POST", "/amqp/publish", { exchange: "", routingKey: name, payload: "x", isText: true })
    await node.rabbitApi("PUT", `/parameters/shovel/%2F/${name}`, { value })
    await eventually(async () => assert.equal((await node.rabbitApi("GET", `/queues/%2F/${name}`)).consumers, 1))
    await node.rabbitApi("DELETE", `/parameters/shovel/%2F/${name}`)
  }),
  schema: async (life) => {
    const { name, node } = life
    await node.api("POST", `/schemas/${name}/versions`, { type: "JSON", schema: JSON.stringify({ title: name, type: "object" }) })
    await resource("/schema-bindings/filter", () => ({ subject: name, onInvalid: "count" }), publish)(life)
    for (const query of ["", "?permanent=true"]) await node.api("DELETE", `/schemas/${name}${query}`)
  },
  "sql-rule": resource(
    "/rules",
    ({ name }) => ({ sql: `SELECT * FROM "${name}"`, actions: [{ to: "mqtt", topic: `${name}/out` }] }),
    publish
  ),
  connector: connector(
    ({ name }) => ({ type: "webhook", url: `http://127.0.0.1:${webhooks.address().port}/${name}` }),
    (life) => Promise.all([once(webhooks, `/${life.name}`), publish(life)])
  ),
  "mqtt-bridge": connector(
    ({ node }) => ({ type: "mqtt", url: `mqtt://127.0.0.1:${node.port}`, remotePrefix: "bridged/" }),
    async (life) => {
      const client = await connectMqtt(life)
      await client.subscribeAsync(`bridged/${life.name}`)
      await Promise.all([once(client, "message"), client.publishAsync(life.name, "{}", { qos: 1 })])
    }
  ),
  "parquet-connector": connector(
    ({ name }) => ({ type: "parquet", folder: join(lake, name), flushSeconds: 1 }),
    async (life) => {
      await publish(life)
      await eventually(() => assert.match(readdirSync(join(lake, life.name), { recursive: true }).join("\n"), /\.parquet$/m))
    }
  ),
  mirror: async ({ isAbrupt, name, node }) => {
    const sasl = { mechanism: "PLAIN", username: `${remoteTenant}:${login.username}`, password }
    await node.api("PUT", `/topics/${name}?tenant=${remoteTenant}`, { partitions: 1 })
    await eventually(() => node.api("POST", `/records/${name}?tenant=${remoteTenant}`, { payload: "x" }))
    await node.api("PUT", `/mirrors/${name}`, {
      brokers: [`127.0.0.1:${node.kafka}`],
      sasl,
      topics: [name],
      copiesSchemas: false
    })
    await eventually(() => node.api("GET", `/topics/${name}`))
    if (!isAbrupt) await node.api("POST", `/mirrors/${name}/failover`, {})
    for (const path of [`/mirrors/${name}`, `/topics/${name}`, `/topics/${name}?tenant=${remoteTenant}`])
      await node.api("DELETE", path)
  },
  "rabbitmq-user": async (life) => {
    const { isAbrupt, name, node } = life
    await node.rabbitApi("PUT", `/users/${name}`, { password, tags: "monitoring" })
    await node.rabbitApi("PUT", `/permissions/%2F/${name}`, { configure: name, write: name, read: name })
    await node.rabbitApi("PUT", `/user-limits/${name}/max-connections`, { value: 10 })
    const { token } = await node.api("POST", "/sign-in", { user: name, password })
    if (!isAbrupt) await node.api("DELETE", "/sign-in", undefined, { authorization: `Bearer ${token}` })
    await node.rabbitApi("DELETE", `/users/${name}`)
  },
  "global-parameter": async ({ name, node }) => {
    await node.rabbitApi("PUT", `/global-parameters/${name}`, { value: name })
    await node.rabbitApi("DELETE", `/global-parameters/${name}`)
  },
  // A node loads the decoder of packets when it first shows one.
  trace: stream(({ name }) => `/trace?client=${name}&seconds=60`, '"type":"PUBLISH"'),
  "event-stream": stream(({ name }) => `/events?watch=${encodeURIComponent(`/sessions?contains=${name}`)}`)
}
