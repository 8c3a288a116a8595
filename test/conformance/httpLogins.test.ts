/**
 * Logins and rights from an HTTP service, with real clients of each protocol.
 */
import { once } from "node:events"
import { connect as connectAmqp } from "amqplib"
import { Kafka, logLevel } from "kafkajs"
import { connectAsync, type IClientOptions } from "mqtt"
import rhea, { type SenderOptions } from "rhea"
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest"
import { type Fields, type Reply, rabbitAnswer, startAuthService } from "../support/AuthService.js"
import { BrokerProcess, type Settings } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

let service: Awaited<ReturnType<typeof startAuthService>>
let broker: BrokerProcess
/** Answers in place of the usual function, unless it gives undefined. */
let override: (path: string, fields: Fields) => Reply | Promise<Reply> | undefined

const useBroker = (usual: (path: string, fields: Fields) => Reply, settings: () => Settings) => {
  beforeAll(async () => {
    service = await startAuthService((path, fields) => override(path, fields) ?? usual(path, fields))
    const own = {
      "auth.chain": "users,http",
      "auth.cacheSeconds": 1,
      "auth.defaultAcl": "deny",
      "kafka.groups.initialDelayMs": 0
    }
    broker = await BrokerProcess.start({ hasAllProtocols: true, settings: { ...own, ...settings() } })
  }, 60_000)
  afterAll(async () => {
    await broker.remove()
    service.stop()
  })
}

beforeEach(() => {
  override = () => undefined
})

const mqtt = async (username: string, options: IClientOptions = {}) => {
  const given = { username, password: "right", protocolVersion: 5, reconnectPeriod: 0, ...options } as const
  const client = await connectAsync(`mqtt://127.0.0.1:${broker.port}`, given)
  onTestFinished(() => client.endAsync(true))
  return client.on("error", () => {})
}

const amqp = async (username: string, vhost = "/") => {
  const connection = await connectAmqp({ hostname: "127.0.0.1", port: broker.amqpPort, username, password: "right", vhost })
  onTestFinished(() => connection.close().catch(() => {}))
  return async () => (await connection.on("error", () => {}).createConfirmChannel()).on("error", () => {})
}

const command = async (...words: ReadonlyArray<string>) => expect(await broker.command(...words)).toMatchObject({ code: 0 })

const next = (emitter: unknown, event: string) => once(emitter as NodeJS.EventEmitter, event)

describe("a service for RabbitMQ", { timeout: 60_000 }, () => {
  useBroker(rabbitAnswer, () => service.rabbitSettings)

  it("decides MQTT's logins, wills, subscriptions and publishes, and gets a client's text as it is", async () => {
    const name = "a&password=right ${x}"
    await expect(mqtt(name, { password: "wrong" })).rejects.toMatchObject({ code: 0x86 })
    const will = { topic: "secret/will", payload: Buffer.from("") }
    await expect(mqtt(name, { will })).rejects.toMatchObject({ code: 0x87 })
    const client = await mqtt(name, { clientId: "one", will: { ...will, topic: "wills/one" } })
    await client.subscribeAsync("open/+", { qos: 1 })
    await expect(client.subscribeAsync("secret/#")).rejects.toThrow()
    const received: Array<string> = []
    client.on("message", (_, payload) => received.push(String(payload)))
    // The first message of each topic waits for the service, and none overtakes it.
    const sent = Array.from({ length: 60 }, (_, at) => String(at))
    await Promise.all(sent.map((payload, at) => client.publishAsync(`open/${at % 3}`, payload, { qos: 1 })))
    await expect.poll(() => received).toEqual(sent)
    await expect(client.publishAsync("secret/a", "", { qos: 1 })).rejects.toMatchObject({ code: 0x87 })
    const asked = service.requests.filter(({ routing_key: key }) => key === "open.0")
    expect(asked[0]).toMatchObject({ username: name, vhost: "/", name: "amq.topic", permission: "write", tags: "monitoring" })
    expect(asked.length).toBeLessThan(20)
  })

  it("decides AMQP's virtual hosts, queues, exchanges and keys, also behind another exchange", async () => {
    for (const tenant of ["shop", "secret"]) await command("tenant", "create", tenant)
    await expect(amqp("ann", "secret")).rejects.toThrow()
    override = (_, { vhost }) => (vhost === "/" ? "deny" : undefined)
    const open = await amqp("ann", "shop")
    const channel = await open()
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.assertExchange("front", "fanout")
    await channel.bindExchange("amq.topic", "front", "")
    await channel.bindQueue(queue, "amq.topic", "orders.*")
    channel.publish("front", "orders.new", Buffer.from("first"))
    await channel.waitForConfirms()
    expect(await channel.get(queue)).toMatchObject({ content: Buffer.from("first") })
    await expect((await open()).assertQueue("secret")).rejects.toThrow("ACCESS_REFUSED")
    channel.publish("amq.topic", "secret.key", Buffer.from(""))
    expect(await next(channel, "error")).toMatchObject([{ code: 403 }])
    expect(service.requests).toContainEqual(expect.objectContaining({ resource: "queue", name: queue, permission: "configure" }))
    expect(service.requests).toContainEqual(expect.objectContaining({ resource: "exchange", name: "front", permission: "write" }))
  })

  it("lets only a user with the tag impersonator publish with another user's name", async () => {
    override = (path, { username }) => (path.endsWith("user") && username === "gateway" ? "allow impersonator" : undefined)
    const publishAs = async (username: string) => {
      const channel = await (await amqp(username))()
      channel.publish("amq.fanout", "", Buffer.from(""), { userId: "carol" })
      await channel.waitForConfirms()
    }
    await publishAs("gateway")
    await expect(publishAs("ann")).rejects.toThrow()
  })

  it("decides the links of AMQP 1.0", async () => {
    const login = { host: "127.0.0.1", port: broker.amqpPort, username: "bob", password: "right", reconnect: false }
    const connection = rhea.create_container().connect(login)
    onTestFinished(() => connection.on("disconnected", () => {}).close())
    const receiver = connection.open_receiver("/topic/links.*")
    await next(receiver, "receiver_open")
    const sender = connection.open_sender({ target: {} } as SenderOptions)
    await next(sender, "sendable")
    sender.send({ to: "/exchanges/amq.topic/links.a", body: "first" })
    expect(await next(receiver, "message")).toMatchObject([{ message: { body: "first" } }])
    const [{ receiver: refused }] = await next(connection.open_receiver("secret"), "receiver_error")
    expect(refused.error.condition).toBe("amqp:unauthorized-access")
  })

  it("decides Kafka's topics, and leaves its groups to the broker's rules", async () => {
    for (const topic of ["orders", "secret"]) await command("topic", "create", topic)
    await command("acl", "add", "allow", "subscribe", "$groups/billing")
    const sasl = { mechanism: "plain", username: "kim", password: "right" } as const
    const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], sasl, logLevel: logLevel.NOTHING })
    const [producer, consumer, admin] = [
      kafka.producer(),
      kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 }),
      kafka.admin()
    ]
    onTestFinished(async () => void (await Promise.all([producer, consumer, admin].map((one) => one.disconnect()))))
    await Promise.all([producer, consumer, admin].map((one) => one.connect()))
    await producer.send({ topic: "orders", messages: [{ value: "first" }] })
    await expect(producer.send({ topic: "secret", messages: [{ value: "" }] })).rejects.toThrow(/not authorized/i)
    expect(await admin.listTopics()).toEqual(["orders"])
    await consumer.subscribe({ topic: "orders", fromBeginning: true })
    const value = await new Promise((resolve) => consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }))
    expect(String(value)).toBe("first")
  })

  it("ends a subscription, a consumer and a publisher whose rights it revokes", async () => {
    const [subscriber, publisher, channel] = [await mqtt("gone"), await mqtt("gone"), await (await amqp("gone"))()]
    await subscriber.subscribeAsync("news")
    await publisher.publishAsync("news", "", { qos: 1 })
    await channel.assertQueue("jobs")
    await channel.consume("jobs", () => {})
    override = (_, { username }) => (username === "gone" ? "deny" : undefined)
    const ends = await Promise.all([next(subscriber, "disconnect"), next(channel, "error")])
    expect(ends).toMatchObject([[{ reasonCode: 0x87 }], [{ code: 403 }]])
    await until(() => publisher.publishAsync("news", "", { qos: 1 }).then(() => false, Boolean), "the publisher is refused")
  })

  it("gives a session that returns after a restart the messages of the filters that it may still have", async () => {
    const options = { clientId: "keeper", clean: false, properties: { sessionExpiryInterval: 600 } }
    const first = await mqtt("keeper", options)
    await first.subscribeAsync(["kept/#", "revoked/#"], { qos: 1 })
    await first.endAsync()
    const publisher = await mqtt("publisher")
    for (const topic of ["revoked/a", "kept/a"]) await publisher.publishAsync(topic, topic, { qos: 1 })
    await broker.stop()
    await broker.start()
    override = (_, { routing_key: key }) => (key === "revoked.#" ? "deny" : undefined)
    const received: Array<string> = []
    const second = await mqtt("keeper", {
      ...options,
      customHandleAcks: (topic, _, __, done) => {
        received.push(topic)
        done(0)
      }
    })
    await expect.poll(() => received).toEqual(["kept/a"])
    await second.endAsync()
  })

  it("keeps known rights while it is down, and admits nobody and nothing new", async () => {
    const [client, old] = [await mqtt("steady"), await mqtt("steady", { protocolVersion: 4 })]
    await client.subscribeAsync("known", { qos: 1 })
    await client.publishAsync("known", "", { qos: 1 })
    const channel = await (await amqp("steady"))()
    await channel.assertExchange("outer", "fanout")
    await channel.bindExchange("amq.topic", "outer", "")
    await channel.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } })
    const isConfirmedBy = (exchange: string, headers?: object) => (key: string) =>
      new Promise((resolve) => channel.publish(exchange, key, Buffer.from(""), { headers }, (error) => resolve(!error)))
    const [isConfirmed, isDelayed] = [isConfirmedBy("outer"), isConfirmedBy("later", { "x-delay": 600_000 })]
    expect([await isConfirmed("known.key"), await isConfirmed("secret.key"), await isDelayed("a")]).toEqual([true, true, true])
    const login = { host: "127.0.0.1", port: broker.amqpPort, username: "steady", password: "right", reconnect: false }
    const [connection, other] = [await connectAmqp({ ...login, hostname: login.host }), rhea.create_container().connect(login)]
    onTestFinished(() => connection.close().finally(() => other.on("disconnected", () => {}).close()))
    const unconfirmed = await connection.createChannel()
    const settled = other.open_sender({ target: "/exchanges/outer/newer.key", snd_settle_mode: 1 })
    await next(settled, "sendable")
    override = () => 503
    await until(() => broker.output.includes("rights cannot be asked"), "a refresh has failed")
    const delivered = next(client, "message")
    await client.publishAsync("known", "", { qos: 1 })
    await delivered
    await expect(client.publishAsync("unknown", "", { qos: 1 })).rejects.toMatchObject({ code: 0x87 })
    await expect(mqtt("newcomer")).rejects.toMatchObject({ code: 0x88 })
    // The second message comes while the failed question is not asked again.
    expect(await Promise.all(["new.key", "new.key", "known.key"].map(isConfirmed))).toEqual([false, false, true])
    // A binding may lead a delayed message to amq.topic by the time that it is due.
    expect([await isDelayed("a"), await isDelayed("b")]).toEqual([true, false])
    // These publishers get no answer to a message, so the end of the channel or the link tells them.
    unconfirmed.publish("outer", "new.key", Buffer.from(""))
    expect(await next(unconfirmed, "error")).toMatchObject([{ code: 403, message: expect.stringContaining("cannot be checked") }])
    settled.send({ body: "" })
    const [{ sender }] = await next(settled, "sender_error")
    expect(sender.error).toMatchObject({ description: expect.stringContaining("cannot be checked") })
    // An acknowledgement would make a client of MQTT 3 forget its message.
    let isAcknowledged = false
    old.on("packetreceive", ({ cmd }) => (isAcknowledged ||= cmd === "puback")).publish("unknown", "", { qos: 1 }, () => {})
    await next(old, "close")
    expect(isAcknowledged).toBe(false)
  })
})

describe("a service for EMQX", { timeout: 60_000 }, () => {
  const acl = [
    { permission: "deny", action: "subscribe", topic: "eq #" },
    { permission: "allow", action: "publish", topic: "own/${clientid}/#", qos: [1] },
    { permission: "deny", action: "publish", topic: "own/#" }
  ]
  const usual = (path: string, { password, site, topic = "", username }: Fields): Reply => {
    if (path === "/acl") return { result: topic.startsWith(`${site}/`) ? "allow" : topic === "local" ? "ignore" : "deny" }
    if (password !== "right") return { result: "deny" }
    return { result: "allow", acl, client_attrs: { site: "north" }, is_superuser: username === "root" }
  }
  useBroker(usual, () => ({
    "auth.http.format": "emqx",
    "auth.http.userUrl": `${service.url}/login`,
    "auth.http.topicUrl": `${service.url}/acl`,
    "auth.http.topicBody": '{"topic": "${topic}", "action": "${action}", "site": "${client_attrs.site}"}'
  }))

  const publishes = async (client: Awaited<ReturnType<typeof mqtt>>, topic: string, qos: 1 | 2 = 1) =>
    client.publishAsync(topic, "", { qos }).then(
      () => true,
      () => false
    )

  it("decides by the login's rules, then by its answers, and then by the broker's rules", async () => {
    await command("acl", "add", "allow", "publish", "local")
    await command("acl", "add", "deny", "publish", "north/closed")
    const client = await mqtt('x", "${password}', { clientId: "one" })
    const topics = ["own/one/a", "own/two/a", "north/a", "south/a", "local", "north/closed"]
    expect(await Promise.all(topics.map((topic) => publishes(client, topic)))).toEqual([true, false, true, false, true, false])
    expect(await publishes(client, "own/one/a", 2)).toBe(false)
    expect(service.requests.filter(({ topic }) => topic?.startsWith("own/"))).toEqual([])
    expect(await publishes(await mqtt("two", { clientId: "+" }), "own/one/a")).toBe(false)
    expect(await publishes(await mqtt("root"), "south/a")).toBe(true)
  })

  it("opens no queues and no other tenant", async () => {
    await command("acl", "default", "allow")
    await expect((await (await amqp("ann"))()).assertQueue("jobs")).rejects.toThrow("ACCESS_REFUSED")
    await command("tenant", "create", "other")
    await expect(mqtt("other:ann")).rejects.toMatchObject({ code: 0x87 })
  })

  it("ends a login at its expire_at", async () => {
    override = () => ({ result: "allow", expire_at: Math.ceil(Date.now() / 1000) + 3 })
    expect(await next(await mqtt("brief"), "disconnect")).toMatchObject([{ reasonCode: 0x87 }])
  })

  it.each<readonly [Reply, string]>([
    [{ result: "deny" }, "the HTTP service denies the login"],
    [
      { result: "allow", acl: [{ permission: "allow", action: "all", topic: "#", ipaddr: "10.0.0.0/8" }] },
      "unsupported acl.0.ipaddr"
    ],
    ["<html>", "did not answer with JSON"],
    [302, "status 302"],
    [401, "the service ignores the login"]
  ])("refuses a login after the answer %j, and explains it", async (reply, reason) => {
    override = () => reply
    const body = JSON.stringify({ user: "ann", password: "right", clientId: "one", address: "127.0.0.1", listener: "mqtt.tcp" })
    const headers = { "content-type": "application/json" }
    const trial = await (await fetch(`${broker.adminUrl}/api/v1/auth/try`, { method: "POST", headers, body })).json()
    expect(trial).toMatchObject({ principal: null })
    expect(JSON.stringify(trial)).toContain(reason)
  })

  it("gets 16 logins of a storm at a time, and does not delay the broker's own users", async () => {
    const headers = { "content-type": "application/json" }
    await fetch(`${broker.adminUrl}/api/v1/users/local`, { method: "PUT", headers, body: JSON.stringify({ password: "right" }) })
    let release = () => {}
    const released = new Promise<Reply>((resolve) => (release = () => resolve(204)))
    override = () => released
    const countBefore = service.requests.length
    const storm = Promise.all(Array.from({ length: 100 }, (_, at) => mqtt(`device-${at}`)))
    await until(() => service.requests.length >= countBefore + 16, "the first logins have reached the service")
    await mqtt("local")
    expect(service.requests.length).toBe(countBefore + 16)
    release()
    expect(await storm).toHaveLength(100)
  })
})
