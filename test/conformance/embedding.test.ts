/**
 * A broker inside a program, as in docs/how-to/embedding.md, with real clients.
 */
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import { Authenticator, type Credentials } from "@effectmq/security/Authenticator"
import { type BrokerOptions, type RunningBroker, type Subscription, startBroker } from "@effectmq/server/Broker"
import * as LocalMessages from "@effectmq/server/LocalMessages"
import * as Presets from "@effectmq/server/Presets"
import { connect } from "amqplib"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { CompressionTypes, Kafka, logLevel, Partitioners } from "kafkajs"
import { connectAsync, type IClientOptions } from "mqtt"
import rhea from "rhea"
import { describe, expect, it, onTestFinished } from "vitest"
import { byAmqp, byEveryProtocol, byKafka, byMqtt } from "../support/EveryProtocol.js"

const protocols = ["mqtt", "kafka", "amqp"] as const
const free = Object.fromEntries(
  protocols.flatMap((name) => [
    [`${name}.tcp.host`, "127.0.0.1"],
    [`${name}.tcp.port`, 0]
  ])
)

const started = async (options: BrokerOptions = {}) => {
  const broker = await startBroker({ logLevel: "none", ...options, settings: { ...free, ...options.settings } })
  onTestFinished(broker.stop)
  return broker
}

const clientOf = async ({ ports }: RunningBroker, options: IClientOptions = {}) => {
  const client = await connectAsync(`mqtt://127.0.0.1:${ports["mqtt.tcp"]}`, {
    protocolVersion: 5,
    reconnectPeriod: 0,
    ...options
  })
  onTestFinished(() => void client.end(true))
  return client
}

const next = async (subscription: Subscription) => (await subscription[Symbol.asyncIterator]().next()).value

const textsOf = async (subscription: Subscription, texts: Array<string> = []) => {
  for await (const { payload } of subscription) texts.push(String(payload))
  return texts
}

describe("startBroker", () => {
  it("exchanges raw messages with clients", async () => {
    const broker = await started({ protocols })
    const subscription = await broker.subscribe("in/+")
    const client = await clientOf(broker, { clientId: "lamp" })
    const payload = Buffer.from([0, 255])
    await client.publishAsync("in/1", payload, { qos: 2, properties: { userProperties: { unit: "lux" } } })
    const headers = [{ name: "unit", value: "lux" }]
    expect(await next(subscription)).toEqual({ topic: "in/1", payload, qos: 2, retain: false, publisher: "lamp", headers })

    const amqp = await connect(`amqp://127.0.0.1:${broker.ports["amqp.tcp"]}`)
    const channel = await amqp.createChannel()
    channel.publish("amq.topic", "in.2", payload)
    expect(await next(subscription)).toMatchObject({ topic: "in/2", payload })
    await amqp.close()

    await client.subscribeAsync("out", { qos: 1 })
    const received = new Promise((resolve) => client.on("message", (_topic, _payload, packet) => resolve(packet)))
    await broker.publish("out", payload, { headers: { "content-type": "raw" } })
    expect(await received).toMatchObject({ payload, qos: 1, properties: { contentType: "raw" } })
  })

  it("needs no listener, finishes its publishes at a stop, and keeps them in its directory", async () => {
    const directory = mkdtempSync(join(tmpdir(), "effectmq-embedded-"))
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
    const first = await started({ directory, protocols: [] })
    expect(first.ports).toEqual({})
    const reused = Buffer.from("kept")
    const published = first.publish("a", reused, { retain: true })
    reused.fill(0)
    await Promise.all([published, first.stop()])
    await expect(first.publish("a", "late")).rejects.toThrow("has been stopped")

    const taken = (await started()).ports["mqtt.tcp"]
    await expect(started({ directory, settings: { "mqtt.tcp.port": taken } })).rejects.toThrow(String(taken))

    const second = await started({ directory })
    const subscription = await second.subscribe("#")
    await second.publish("b", "new")
    await second.stop()
    expect(await textsOf(subscription)).toEqual(["kept", "new"])
  })

  it("applies logins and rights to every protocol", async () => {
    const { ports } = await started({
      protocols,
      authenticate: async ({ password }) => password === "sesame",
      authorize: async ({ user }) => {
        if (user === "broken") throw new Error("the directory is down")
        if (user === "promised") return { subscribe: (async () => true) as never }
        return user === "alice" ? { publish: ["+"], subscribe: (filter) => filter.startsWith("greeting") } : {}
      }
    })
    const [mqtt, kafka, amqp] = protocols.map((name) => ports[`${name}.tcp`])
    const as = (username: string) => ({ username, password: "sesame" })
    expect(await byEveryProtocol({ mqtt, kafka, amqp }, as("alice"))).toEqual(["hello", 0, 1])
    await expect(byMqtt(mqtt, { username: "alice", password: "wrong" })).rejects.toThrow(/Bad user/i)
    await expect(byMqtt(mqtt, as("broken"))).rejects.toThrow(/unavailable/i)
    for (const user of ["bob", "promised"]) await expect(byMqtt(mqtt, as(user))).rejects.toThrow(/Subscribe error/)
    await expect(byKafka(kafka, as("bob"))).rejects.toThrow(/authoriz/i)
    await expect(byAmqp(amqp, { username: "alice", password: "wrong" })).rejects.toThrow(/403/)
    const connection = await connect(`amqp://bob:sesame@127.0.0.1:${amqp}`)
    const channel = (await connection.createChannel()).on("error", () => {})
    await expect(channel.get("greetings")).rejects.toThrow(/403/)
    await connection.close()
  })

  it("reports clients, and publishes only the wills that their rights allow", async () => {
    const events: Array<unknown> = []
    const broker = await started({
      authenticate: () => true,
      authorize: () => ({ publish: ["wills/#"] }),
      onConnect: (client) => {
        events.push(client)
        throw new Error("this must not disturb the broker")
      },
      onDisconnect: ({ clientId }, reason) => events.push([clientId, reason])
    })
    const wills = await broker.subscribe("#")
    await expect(clientOf(broker, { will: { topic: "other", payload: "gone" } })).rejects.toThrow(/Not authorized/)
    const client = await clientOf(broker, { clientId: "a/b", username: "ann", will: { topic: "wills/1", payload: "gone" } })
    client.stream.destroy()
    expect(await next(wills)).toMatchObject({ topic: "wills/1" })
    await expect
      .poll(() => events)
      .toEqual([{ protocol: "mqtt", clientId: "a/b", user: "ann", address: "127.0.0.1" }, ["a/b", "tcp_closed"]])
  })

  it("reports the connections of every protocol", async () => {
    const [came, left]: Array<Array<string>> = [[], []]
    const { ports } = await started({
      protocols,
      onConnect: ({ protocol, user }) => came.push(`${protocol} ${user}`),
      onDisconnect: ({ protocol, user }) => left.push(`${protocol} ${user}`)
    })
    const [mqtt, kafka, amqp] = protocols.map((name) => ports[`${name}.tcp`])
    await byEveryProtocol({ mqtt, kafka, amqp }, { username: "ann", password: "any" })
    expect(new Set(came)).toEqual(new Set(["mqtt ann", "kafka ann", "amqp ann"]))
    await expect.poll(() => left.sort()).toEqual(came.sort())
  })

  it("intercepts the messages of clients, whatever their ids", async () => {
    const broker: RunningBroker = await started({
      intercept: (message, { protocol }) => {
        if (message.topic === "refused") message.refuse("denied", "no")
        else if (message.topic === "diverted") message.divert("enriched", () => broker.publish("diverted", "enriched"))
        else message.change({ payload: protocol })
      }
    })
    const subscription = await broker.subscribe("#")
    const client = await clientOf(broker, { clientId: "$code" })
    await expect(client.publishAsync("refused", "", { qos: 1 })).rejects.toThrow(/Not authorized/)
    for (const topic of ["diverted", "changed"]) await client.publishAsync(topic, "", { qos: 1 })
    await broker.stop()
    expect(await textsOf(subscription)).toEqual(["enriched", "mqtt"])
  })

  it("pauses a publisher for a slow subscriber, which loses nothing", async () => {
    const broker = await started()
    const subscription = await broker.subscribe("flood", { bufferBytesMax: 2 ** 20 })
    const client = await clientOf(broker)
    for (let index = 0; index < 200; index++) client.publish("flood", Buffer.alloc(32_768, index))
    expect(await byMqtt(broker.ports["mqtt.tcp"])).toBe("hello")
    for (let index = 0; index < 200; index++) {
      expect((await next(subscription)).payload[0]).toBe(index)
      await sleep(1)
    }
  })

  it("fails or drops at a full buffer, and ends a waiting loop at close", async () => {
    const broker = await started({ protocols: [] })
    const failing = await broker.subscribe("a", { bufferBytesMax: 500 })
    const dropping = await broker.subscribe("a", { bufferBytesMax: 500, whenSlow: "drop" })
    for (const text of "123") await broker.publish("a", text)
    const [beforeFailure, kept]: Array<Array<string>> = [[], []]
    await expect(textsOf(failing, beforeFailure)).rejects.toMatchObject({ reason: "overflow" })
    expect(beforeFailure).toEqual(["1", "2"])
    const loop = textsOf(dropping, kept)
    await broker.publish("a", "4")
    await expect.poll(() => kept).toEqual(["1", "2", "4"])
    dropping.close()
    await loop
  })

  it.each([
    [{ authorise: () => ({}) }, 'no option "authorise"'],
    [{ authorize: () => ({}) }, "authorize needs the option authenticate"],
    [{ protocols: ["stomp"] }, "protocols must be"],
    [{ settings: { "encryption.keyFile": "key" } }, "encryption.keyFile"],
    [{ settings: { "mqtt.maximumQos": 3 } }, "mqtt.maximumQos"],
    [{ settings: { "mqtt.tcp.host": "0.0.0.0" } }, "pass the option authenticate"]
  ])("refuses the options %o", (options, message) => expect(started(options as never)).rejects.toThrow(message))

  it("refuses invalid topics, payloads and filters", async () => {
    const { publish, subscribe } = await started({ protocols: [] })
    await expect(publish("a/#", "")).rejects.toMatchObject({ code: "invalid" })
    await expect(publish("a", [300] as never)).rejects.toMatchObject({ code: "invalid" })
    for (const filter of ["a/#/b", "$share/g/a"]) await expect(subscribe(filter)).rejects.toMatchObject({ reason: "invalid" })
  })
})

describe.each(["asynchronous", "synchronous"])("an intercept that is %s", (kind) => {
  const check: BrokerOptions["intercept"] = (message) => {
    const text = String(message.payload)
    if (text === "broken") throw new Error("the database is down")
    if (text === "denied" || message.topic === "secret") message.refuse("denied", "no")
    else message.change({ payload: `${text}!` })
  }
  // Later messages are decided sooner, and some at once.
  const later: BrokerOptions["intercept"] = (message, sender) => {
    const delayMs = 3 - (Number.parseInt(String(message.payload), 10) % 4 || 0)
    return delayMs === 0 ? check(message, sender) : sleep(delayMs).then(() => check(message, sender))
  }
  const intercept = kind === "asynchronous" ? later : check
  const texts = Array.from({ length: 120 }, (_, index) => String(index))
  const changed = texts.map((text) => `${text}!`)
  const watched = async () => {
    const broker = await started({ protocols, intercept, settings: { "kafka.groups.initialDelayMs": 0 } })
    const seen: Array<string> = []
    void textsOf(await broker.subscribe("#"), seen)
    return { broker, seen }
  }

  it.each([0, 1, 2] as const)("keeps the order of MQTT messages of QoS %i from a client that leaves at once", async (qos) => {
    const { broker, seen } = await watched()
    const client = await clientOf(broker, { protocolVersion: 4, clientId: "lamp", clean: false })
    for (const text of ["denied", ...texts]) client.publish("a", text, { qos })
    await client.endAsync()
    await expect.poll(() => seen).toEqual(changed)
  })

  it("tells an MQTT client of a failure, and sees its will", async () => {
    const { broker, seen } = await watched()
    const client = await clientOf(broker, { will: { topic: "a", payload: "gone" } })
    await expect(client.publishAsync("a", "broken", { qos: 2 })).rejects.toThrow(/Implementation specific/)
    client.stream.destroy()
    await expect.poll(() => seen).toEqual(["gone!"])
  })

  it("sees AMQP's dead letters and further keys", async () => {
    const { broker, seen } = await watched()
    const connection = await connect(`amqp://127.0.0.1:${broker.ports["amqp.tcp"]}`)
    const plain = await connection.createChannel()
    await plain.assertQueue("short", { messageTtl: 0, deadLetterExchange: "amq.topic" })
    for (const text of texts) plain.sendToQueue("short", Buffer.from(text))
    await plain.close()
    await expect.poll(() => seen).toEqual(changed.map((text) => `${text}!`))

    const channel = await connection.createConfirmChannel()
    channel.publish("amq.topic", "a", Buffer.from("broken"))
    await expect(channel.waitForConfirms()).rejects.toThrow(/nacked/)
    channel.publish("amq.topic", "a", Buffer.from("copied"), { CC: ["b"] })
    await channel.waitForConfirms()
    channel.publish("amq.topic", "a", Buffer.from("hidden"), { BCC: ["secret"] })
    expect(await once(channel, "error")).toMatchObject([{ code: 403 }])
    await connection.close()
    expect(seen.slice(texts.length)).toEqual(["copied!"])
  })

  it("settles each message of AMQP 1.0", async () => {
    const { broker, seen } = await watched()
    const connection = rhea
      .create_container()
      .connect({ host: "127.0.0.1", port: broker.ports["amqp.tcp"], username: "ann", password: "any", reconnect: false })
    const sender = connection.open_sender("/exchanges/amq.topic/a")
    const counts = { accepted: 0, rejected: 0 }
    sender.on("accepted", () => counts.accepted++).on("rejected", () => counts.rejected++)
    await once(sender, "sendable")
    for (const text of ["denied", ...texts]) sender.send({ body: rhea.message.data_section(Buffer.from(text)) })
    await expect.poll(() => counts.accepted + counts.rejected).toBe(texts.length + 1)
    expect([counts.rejected, seen]).toEqual([1, changed])
    connection.close()
    await once(connection, "connection_close")
  })

  it("changes or refuses a Kafka batch", async () => {
    const { broker, seen } = await watched()
    const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.ports["kafka.tcp"]}`], logLevel: logLevel.NOTHING })
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    const consumer = kafka.consumer({ groupId: "g", maxWaitTimeInMs: 50 })
    await Promise.all([producer.connect(), consumer.connect()])
    const send = (values: Array<string>) =>
      producer.send({ topic: "t", messages: values.map((value) => ({ value, partition: 0 })) })
    await expect(send([...texts, "denied"])).rejects.toThrow(/authoriz/i)
    await send(texts)
    await consumer.subscribe({ topic: "t", fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void seen.push(String(message.value)) })
    await expect.poll(() => seen).toEqual(changed)
    await Promise.all([producer.disconnect(), consumer.disconnect()])
  })
})

it("a will that waits for intercept precedes its client's next message, and delays no other client", async () => {
  const finishByText = new Map<string, (value?: unknown) => void>()
  const broker = await started({
    intercept: ({ payload, topic }) => topic === "status" && new Promise((finish) => finishByText.set(String(payload), finish))
  })
  const statuses = await broker.subscribe("status")
  const first = await clientOf(broker, { clientId: "lamp", will: { topic: "status", payload: "offline" } })
  first.stream.destroy()
  await expect.poll(() => finishByText.size).toBe(1)
  const published = (await clientOf(broker, { clientId: "lamp" })).publishAsync("status", "online", { qos: 1 })
  await expect.poll(() => finishByText.size).toBe(2)
  finishByText.get("online")?.()
  expect(await byMqtt(broker.ports["mqtt.tcp"])).toBe("hello")
  finishByText.get("offline")?.()
  await published
  await broker.stop()
  expect(await textsOf(statuses)).toEqual(["offline", "online"])
})

it("a client that reconnects at once loses no message that waits for intercept, and leaves no will", async () => {
  const broker = await started({ intercept: () => sleep(30) })
  const messages = await broker.subscribe("#")
  const first = await clientOf(broker, { clientId: "lamp", will: { topic: "a", payload: "gone" } })
  for (const text of "123") await first.publishAsync("a", text)
  first.stream.end(Buffer.from([0xe0, 0])) // DISCONNECT
  await (await clientOf(broker, { clientId: "lamp" })).publishAsync("a", "4", { qos: 1 })
  await broker.stop()
  expect(await textsOf(messages)).toEqual([..."1234"])
})

it("a large Kafka batch that waits for intercept does not hold up that of another producer", async () => {
  const waiting: Array<(value?: unknown) => void> = []
  const { ports } = await started({
    protocols,
    intercept: () =>
      new Promise((finish) => {
        if (waiting.push(finish) === 2) for (const one of waiting) one()
      })
  })
  const kafka = new Kafka({ brokers: [`127.0.0.1:${ports["kafka.tcp"]}`], logLevel: logLevel.NOTHING })
  const send = async (topic: string) => {
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    await producer.connect()
    const messages = [{ value: Buffer.alloc(5 * 2 ** 20) }]
    return producer.send({ topic, messages, compression: CompressionTypes.GZIP }).finally(() => producer.disconnect())
  }
  expect(await Promise.all(["a", "b"].map(send))).toMatchObject([[{ baseOffset: "0" }], [{ baseOffset: "0" }]])
})

it("LocalMessages gives a Stream that can be interrupted while it waits", async () => {
  const broker = Presets.protocols(Mqtt.registration).pipe(
    Layer.provide([Presets.passwords(() => false), Presets.allowAll, Presets.minimal]),
    Layer.provide(Presets.inMemory({ ...free, "mqtt.ws.enabled": false }))
  )
  const program = Effect.gen(function* () {
    const waiting = yield* Effect.forkChild(Stream.runDrain(yield* LocalMessages.subscribe("silent")))
    const messages = yield* LocalMessages.subscribe("a/+")
    yield* LocalMessages.publish("a/1", "not JSON")
    yield* Fiber.interrupt(waiting)
    return yield* Effect.flatMap(Stream.runHead(messages), Effect.fromOption)
  })
  const { payload } = await Effect.runPromise(Effect.provide(Effect.scoped(program), broker))
  expect(String(payload)).toBe("not JSON")
})

it("Presets.passwords takes an Effect with services, and asks it about certificates", async () => {
  const Secret = Context.Service<string>("Secret")
  const layer = Presets.passwords((user, password, { certificateCommonName }) =>
    user === "broken"
      ? Effect.fail("down")
      : Effect.map(Secret, (secret) => password === secret || certificateCommonName === user)
  ).pipe(Layer.provide(Layer.succeed(Secret, "sesame")))
  const none = {
    tenant: "default",
    clientId: "c",
    address: "",
    username: "ann",
    password: undefined,
    certificateCommonName: undefined
  }
  const logIn = (given: Partial<Credentials>) =>
    Effect.flatMap(Authenticator, (one) => one.authenticate({ ...none, ...given })).pipe(
      Effect.match({ onSuccess: ({ user }) => user, onFailure: ({ reason }) => reason }),
      Effect.provide(layer),
      Effect.runPromise
    )
  const password = Buffer.from("sesame")
  const attempts = [{ password }, { certificateCommonName: "lamp" }, {}, { username: "broken", password }]
  expect(await Promise.all(attempts.map(logIn))).toEqual(["ann", "lamp", "bad-credentials", "unavailable"])
})
