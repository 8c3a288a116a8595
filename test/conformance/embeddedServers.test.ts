/**
 * What programs do with Aedes: its examples written for `startBroker`, and the calls of the table "Coming from Aedes" in docs/how-to/embedding.md.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import * as http from "node:http"
import * as https from "node:https"
import * as net from "node:net"
import { duplexPair, PassThrough } from "node:stream"
import * as tls from "node:tls"
import { inspect } from "node:util"
import { type BrokerOptions, type LoginAttempt, startBroker } from "@effectmq/server/Broker"
import { connect } from "amqplib"
import { Kafka, logLevel } from "kafkajs"
import { connectAsync, type IClientOptions, MqttClient } from "mqtt"
import { afterAll, describe, expect, it, onTestFinished, vi } from "vitest"
import { createWebSocketStream, WebSocket, WebSocketServer } from "ws"
import { makeCertificates } from "../support/Certificates.js"

const files = makeCertificates("lamp")
afterAll(files.remove)
const [ca, cert, key] = [files.caFile, files.certFile, files.keyFile].map((file) => readFileSync(file))
const asLamp = { ca, cert: readFileSync(files.clientCertFile), key: readFileSync(files.clientKeyFile) }

const started = async (options: BrokerOptions = {}) => {
  const { listen = {} } = options
  const hosts = Object.fromEntries(Object.keys(listen).map((name) => [`${name}.host`, "127.0.0.1"]))
  const broker = await startBroker({ logLevel: "none", ...options, listen, settings: { ...hosts, ...options.settings } })
  onTestFinished(broker.stop)
  return broker
}

const portOf = async (server: net.Server) => {
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close())
  return (server.address() as net.AddressInfo).port
}

const clientAt = async (url: string, options: IClientOptions = {}) => {
  const client = await connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, ...options }, false)
  onTestFinished(() => void client.end(true))
  return client
}

const textsOf = (client: MqttClient, texts: Array<string> = []) => {
  client.on("message", (_topic, payload) => texts.push(String(payload)))
  return texts
}

const closed = (client: MqttClient) => new Promise<void>((resolve) => client.once("close", resolve))

/** Messages of many sizes, so that output buffers are reused while earlier ones are still on their way. */
const expectEcho = async (client: MqttClient) => {
  const sent = Array.from({ length: 200 }, (_, index) => String(index % 10).repeat(1 + ((index * 997) % 40_000)))
  const texts = textsOf(client)
  await client.subscribeAsync("echo", { qos: 1 })
  for (const [index, text] of sent.entries()) {
    const published = client.publishAsync("echo", text, { qos: 1 })
    if (index % 10 === 9) await published
  }
  await expect.poll(() => texts.length).toBe(sent.length)
  expect(texts.join() === sent.join()).toBe(true)
}

describe("the program's own server", () => {
  type Broker = Awaited<ReturnType<typeof started>>
  const mutual = { ca, cert, key, requestCert: true }
  const withWs = (broker: Broker) => {
    const server = http.createServer()
    new WebSocketServer({ server }).on("connection", (socket, request) => broker.handle(createWebSocketStream(socket), request))
    return server
  }

  it.each<readonly [string, string, (broker: Broker) => net.Server]>([
    ["TCP", "mqtt", ({ handle }) => net.createServer(handle)],
    ["TLS", "mqtts", ({ handle }) => tls.createServer(mutual, handle)],
    ["HTTP", "ws", ({ handleUpgrade }) => http.createServer().on("upgrade", handleUpgrade)],
    ["HTTPS", "wss", ({ handleUpgrade }) => https.createServer(mutual).on("upgrade", handleUpgrade)],
    ["the package ws", "ws", withWs]
  ])("serves MQTT over %s", async (_, scheme, serve) => {
    const attempts: Array<LoginAttempt> = []
    const broker = await started({ authenticate: (attempt) => attempts.push(attempt) > 0 })
    const url = `${scheme}://127.0.0.1:${await portOf(serve(broker))}/any?room=7`
    const secure = scheme === "mqtts" || scheme === "wss" ? asLamp : undefined
    const client = await clientAt(url, { ...secure, wsOptions: { ...secure, headers: { cookie: "a=b" } } })
    const [{ address, certificateCommonName, request }] = attempts
    expect([broker.ports, address]).toEqual([{}, "127.0.0.1"])
    expect(certificateCommonName).toBe(secure && "lamp")
    expect(request && [request.url, request.headers.cookie]).toEqual(scheme.startsWith("ws") ? ["/any?room=7", "a=b"] : undefined)
    expect(broker.clients()[0].request).toBe(request)
    await expectEcho(client)
    await Promise.all([closed(client), broker.stop()])
  })

  const inMemory = ({ handle }: Broker, options: IClientOptions = {}, addresses = {}) => {
    const [near, far] = duplexPair()
    handle(Object.assign(far, addresses))
    const client = new MqttClient(() => near, { reconnectPeriod: 0, ...options })
    onTestFinished(() => void client.end(true))
    return client.on("error", () => {})
  }

  it("serves a stream in memory, and publishes its will when it breaks", async () => {
    const broker = await started({ authenticate: () => true })
    const wills = await broker.subscribe("wills")
    const client = inMemory(broker, { will: { topic: "wills", payload: "gone" } })
    await expectEcho(client)
    client.stream.destroy()
    expect(String((await wills[Symbol.asyncIterator]().next()).value.payload)).toBe("gone")
  })

  it("serves other machines only with authenticate", async () => {
    const remote = { remoteAddress: "192.0.2.1" }
    const open = await started()
    const refused = Object.assign(new PassThrough(), remote)
    open.handle(refused)
    expect(refused.destroyed).toBe(true)
    const guarded = await started({ authenticate: () => true })
    inMemory(guarded, {}, remote)
    await expect.poll(guarded.clients).toMatchObject([{ address: "192.0.2.1" }])
  })

  it("applies the limit of connections, and destroys the streams that come after the stop", async () => {
    const broker = await started({ authenticate: () => true, settings: { "limits.connectionsMax": 1 } })
    const [gone, first, second, late] = [new PassThrough().destroy(), new PassThrough(), new PassThrough(), new PassThrough()]
    for (const stream of [gone, first, second]) broker.handle(stream)
    expect([first.destroyed, second.destroyed]).toEqual([false, true])
    first.destroy()
    await broker.stop()
    broker.handle(late)
    expect(late.destroyed).toBe(true)
    expect(() => broker.handle({} as never)).toThrow("duplex stream")
  })

  it("refuses a WebSocket for another protocol", async () => {
    const port = await portOf(http.createServer().on("upgrade", (await started()).handleUpgrade))
    expect(String(await once(new WebSocket(`ws://127.0.0.1:${port}`, "chat"), "error"))).toContain("400")
  })

  it("gives authenticate the request of the broker's own listener too", async () => {
    const { ports } = await started({ listen: { "mqtt.ws": 0 }, authenticate: ({ request }) => request?.url === "/mqtt?key=1" })
    await clientAt(`ws://127.0.0.1:${ports["mqtt.ws"]}/mqtt?key=1`)
    await expect(clientAt(`ws://127.0.0.1:${ports["mqtt.ws"]}/mqtt?key=2`)).rejects.toThrow(/Bad user/i)
  })
})

describe("listen and tls", () => {
  it("open only the named ports, with keys from memory", async () => {
    const { ports } = await started({
      listen: { "mqtt.tls": 0, "amqp.tls": 0 },
      tls: { cert, key: String(key), ca: [ca], requestCert: true },
      authenticate: ({ certificateCommonName, password }) => certificateCommonName === "lamp" || password === "sesame"
    })
    expect(Object.keys(ports).sort()).toEqual(["amqp.tls", "mqtt.tls"])
    await clientAt(`mqtts://127.0.0.1:${ports["mqtt.tls"]}`, asLamp)
    await expect(
      clientAt(`mqtts://127.0.0.1:${ports["mqtt.tls"]}`, { ca, username: "ann", password: "sesame" })
    ).rejects.toThrow()
    await (await connect(`amqps://ann:sesame@127.0.0.1:${ports["amqp.tls"]}`, asLamp)).close()
  })

  const secure = { listen: { "mqtt.tls": 0 } }
  it.each([
    [{ listen: { mqtt: 0 } }, "listen must be"],
    [{ listen: { "mqtt.tcp": 70_000 } }, "mqtt.tcp.port"],
    [{ protocols: ["mqtt"] }, "listen replaces the option protocols"],
    [{ settings: { "mqtt.ws.port": 0 } }, "listen replaces the setting mqtt.ws.port"],
    [secure, "mqtt.tls needs the option tls"],
    [{ tls: { cert, key } }, "tls needs a TLS listener"],
    [{ ...secure, tls: { cert } }, "tls.key must be"],
    [{ ...secure, tls: { cert, key, pfx: key } }, 'no option "pfx"'],
    [{ ...secure, tls: { cert, key, requestCert: true } }, "needs tls.ca"],
    [{ ...secure, tls: { cert: key, key: cert } }, "cannot be used"],
    [{ ...secure, tls: { cert, key: asLamp.key } }, "does not match"],
    [{ ...secure, settings: { "mqtt.tls.certFile": files.certFile, "mqtt.tls.keyFile": String(key) } }, "not its content"],
    [{ directory: String(key) }, "directory must be a path"],
    [{ strict: true, settings: { "kafka.tcp.host": "::1" } }, "a protocol without a listener"]
  ])("refuse wrong options without repeating the key: %#", async (options, message) => {
    const error = await started(options as never).catch((thrown) => thrown)
    expect(error.message).toContain(message)
    expect(inspect(error, { depth: 9 })).not.toContain(String(key).split("\n")[1])
  })
})

describe("clients", () => {
  const tcp = async (options: BrokerOptions) => {
    const broker = await started({ listen: { "mqtt.tcp": 0 }, ...options })
    const clientOf = (given: IClientOptions = {}) => clientAt(`mqtt://127.0.0.1:${broker.ports["mqtt.tcp"]}`, given)
    return { broker, clientOf }
  }

  it("log in with binary passwords, which are never mistaken for each other", async () => {
    const [secret, wrong] = [Buffer.from("fffe8001", "hex"), Buffer.from("fdfc8101", "hex")]
    const { clientOf } = await tcp({
      authenticate: ({ password = "", passwordBytes, user }) =>
        user === "bytes" ? passwordBytes?.equals(secret) === true : Buffer.from(password).toString() === secret.toString()
    })
    await clientOf({ username: "bytes", password: secret })
    for (const username of ["bytes", "text"]) await expect(clientOf({ username, password: wrong })).rejects.toThrow(/Bad user/i)
  })

  it("report their subscriptions, and the flags of their messages", async () => {
    const events: Array<unknown> = []
    const { broker, clientOf } = await tcp({
      onSubscribe: ({ address, clientId }, filter, qos) => events.push([clientId, address, filter, qos]),
      onUnsubscribe: ({ clientId }, filter) => events.push([clientId, filter]),
      intercept: ({ qos, retain }) => void events.push({ qos, retain })
    })
    const subscriptions = [await broker.subscribe("a"), await broker.subscribe("a", { retainAsPublished: true })]
    const client = await clientOf({ clientId: "lamp" })
    await client.subscribeAsync("b/#", { qos: 1 })
    await client.unsubscribeAsync(["b/#", "never"])
    await client.publishAsync("a", "on", { qos: 2, retain: true })
    expect(events).toEqual([["lamp", "127.0.0.1", "b/#", 1], ["lamp", "b/#"], { qos: 2, retain: true }])
    const received = await Promise.all(subscriptions.map(async (one) => (await one[Symbol.asyncIterator]().next()).value))
    expect(received).toMatchObject([{ qos: 2, retain: false }, { retain: true }])
  })

  it("of every protocol are listed and disconnected", async () => {
    const left: Array<string> = []
    const listen = { "mqtt.tcp": 0, "amqp.tcp": 0, "kafka.tcp": 0 }
    const { broker, clientOf } = await tcp({ listen, onDisconnect: ({ protocol }) => left.push(protocol) })
    const [ann, bob] = [await clientOf({ username: "ann" }), await clientOf({ username: "bob" })]
    ;(await connect(`amqp://ann:any@127.0.0.1:${broker.ports["amqp.tcp"]}`)).on("error", () => {})
    const sasl = { mechanism: "plain", username: "ann", password: "any" } as const
    const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.ports["kafka.tcp"]}`], sasl, logLevel: logLevel.NOTHING }).admin()
    await kafka.connect()
    onTestFinished(() => kafka.disconnect())
    expect(broker.clients().map(({ protocol, user }) => `${protocol} ${user}`)).toEqual([
      "mqtt ann",
      "mqtt bob",
      "amqp ann",
      "kafka ann"
    ])
    expect(() => broker.disconnect({ username: "ann" } as never)).toThrow("clients are selected by")
    const ended = closed(ann)
    expect(broker.disconnect({ user: "ann" })).toBe(3)
    await ended
    await expect.poll(() => left.sort()).toEqual(["amqp", "kafka", "mqtt"])
    expect(broker.clients()).toMatchObject([{ user: "bob" }])
    await Promise.all([closed(bob), broker.disconnect(broker.clients()[0])])
    expect(broker.clients()).toEqual([])
  })

  it("lose their rights at reauthorize", async () => {
    const filtersByUser = new Map(["ann", "bob", "eve"].map((user) => [user, ["#", "news"]]))
    const { broker, clientOf } = await tcp({
      listen: { "mqtt.tcp": 0, "amqp.tcp": 0 },
      authenticate: () => true,
      authorize: async ({ user = "" }) => {
        const filters = [...(filtersByUser.get(user) as Array<string>)]
        return { publish: filters, subscribe: filters }
      }
    })
    const [ann, bob, eve] = await Promise.all(["ann", "bob", "eve"].map((username) => clientOf({ username })))
    const [ofAnn, ofBob] = [textsOf(ann), textsOf(bob)]
    for (const client of [ann, bob]) await client.subscribeAsync("news")
    const writer = await clientOf({ username: "ann" })
    await writer.publishAsync("other", "", { qos: 1 })
    const amqp = (await connect(`amqp://ann:any@127.0.0.1:${broker.ports["amqp.tcp"]}`)).on("error", () => {})
    const channel = (await amqp.createChannel()).on("error", () => {})
    await channel.assertQueue("jobs")
    const cancelled = new Promise((resolve) => void channel.on("close", resolve).consume("jobs", resolve))
    await channel.checkQueue("jobs")

    filtersByUser.set("ann", [])
    filtersByUser.delete("eve")
    const ended = [closed(ann), closed(eve), cancelled]
    await broker.reauthorize()
    await broker.publish("news", "secret")
    await Promise.all(ended)
    await expect.poll(() => ofBob).toEqual(["secret"])
    expect(ofAnn).toEqual([])
    await expect(writer.publishAsync("other", "", { qos: 1 })).rejects.toThrow(/Not authorized/)
    await amqp.close().catch(() => {})
  })

  it.each([
    ["first", [0, 1]],
    ["last", [1, 0]]
  ])("that are logging in get new rights from reauthorize, if the old answer comes %s", async (_, order) => {
    const answers: Array<() => void> = []
    let subscribe = ["#"]
    const { broker, clientOf } = await tcp({
      authenticate: () => true,
      authorize: () => new Promise((resolve) => answers.push(resolve.bind(undefined, { subscribe })))
    })
    const connecting = clientOf({ username: "ann" })
    await expect.poll(() => answers.length).toBe(1)
    subscribe = []
    await broker.reauthorize({ user: "bob" })
    const renewed = broker.reauthorize({ user: "ann" })
    for (const index of order) {
      answers[index]()
      await [connecting, renewed][index]
    }
    await expect((await connecting).subscribeAsync("news")).rejects.toThrow(/Not authorized/)
    expect(answers.length).toBe(2)
  })

  it("of AMQP get new rights between their login and the opening of their virtual host", async () => {
    let publish = ["#"]
    const { broker } = await tcp({ listen: { "amqp.tcp": 0 }, authenticate: () => true, authorize: () => ({ publish }) })
    // The broker's second frame is Tune, which follows the login.
    const proxy = net.createServer((near) => {
      const far = net.connect(broker.ports["amqp.tcp"], "127.0.0.1")
      const passOn = async () => {
        near.write((await once(far, "data"))[0])
        const [tune] = await once(far, "data")
        publish = []
        await broker.reauthorize()
        near.write(tune)
        far.pipe(near)
      }
      near.on("error", () => {}).pipe(far.on("error", () => {}))
      void passOn()
    })
    const amqp = await connect(`amqp://ann:any@127.0.0.1:${await portOf(proxy)}`)
    const channel = (await amqp.createChannel()).on("error", () => {})
    await expect(channel.assertQueue("jobs")).rejects.toThrow(/403/)
    await amqp.close()
  })

  it("that are logging in are refused after disconnect, and those that have left are forgotten", async () => {
    const answers: Array<(isAdmitted: boolean) => void> = []
    const authorize = vi.fn(() => ({}))
    const { broker, clientOf } = await tcp({ authenticate: () => new Promise((resolve) => answers.push(resolve)), authorize })
    const [ann, bob] = [clientOf({ username: "ann" }), clientOf({ username: "bob" })]
    await expect.poll(() => answers.length).toBe(2)
    // Neither client is authenticated yet.
    await broker.reauthorize()
    expect(authorize).not.toHaveBeenCalled()
    broker.disconnect({ user: "ann" })
    for (const answer of answers) answer(true)
    await expect(ann).rejects.toThrow(/Not authorized/)
    await (await bob).endAsync()
    await expect.poll(broker.clients).toEqual([])
    authorize.mockClear()
    await broker.reauthorize()
    expect(authorize).not.toHaveBeenCalled()
  })
})

it("arguments without an effect are logged once, or refused by a strict broker", async () => {
  const logged = vi.spyOn(console, "error").mockImplementation(() => {})
  onTestFinished(() => logged.mockRestore())
  const [lenient, strict] = [await started({ logLevel: "warn" }), await started({ strict: true })]
  await expect(lenient.subscribe("a", (() => {}) as never)).rejects.toThrow("takes no callback")
  for (const text of "12") await lenient.publish("a", text, { retained: true } as never)
  expect(logged.mock.calls).toEqual([[expect.stringContaining("retained")]])
  await expect(strict.publish("a", "", { retained: true } as never)).rejects.toThrow('no "retained"')
  await expect(strict.publish("a", "", (() => {}) as never)).rejects.toThrow("must be an object")
  await expect(strict.subscribe("a", { qos: 1 } as never)).rejects.toThrow('no "qos"')
})
