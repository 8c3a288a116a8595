/**
 * Messages that take a detour or are refused on their way, and deletions that the metadata are slow to store. The broker runs in this
 * process, so that a test can move its clock and make its parts fail.
 */
import * as Latch from "effect/Latch"
import * as AmqpServer from "@effectmq/amqp/AmqpServer"
import { Definitions, DefinitionsError } from "@effectmq/amqp/Definitions"
import * as MetadataDefinitions from "@effectmq/amqp/MetadataDefinitions"
import type { Queue } from "@effectmq/queues/Queue"
import * as Queues from "@effectmq/amqp/Queues"
import { Message } from "@effectmq/messaging/messages/Message"
import * as Messaging from "@effectmq/messaging/Messaging"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import * as ConnectionLimits from "@effectmq/network/ConnectionLimits"
import * as Network from "@effectmq/network/Network"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import * as AclAuthorizer from "@effectmq/security/AclAuthorizer"
import * as OptionalParts from "@effectmq/security/OptionalParts"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as Bans from "@effectmq/security/Bans"
import { TestTime } from "@effectmq/server/testing/TestTime"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import { connect, type Options } from "amqplib"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as ManagedRuntime from "effect/ManagedRuntime"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { until } from "../../support/Until.js"
import { Wire } from "../amqp10/Wire.js"

/** Bindings and delayed messages remember their user only on a broker that is not open. */
const everybody = (isOpen: boolean) =>
  Layer.succeed(Authenticator, {
    authenticate: ({ tenant, username }) => Effect.succeed({ tenant, user: username, superuser: false }),
    exchange: () => Effect.die("passwords only"),
    open: () => isOpen
  })

const start = async ({ isOpen = true } = {}) => {
  const time = new TestTime()
  const lines: Array<string> = []
  const logger = Logger.make(({ message }) => void lines.push(String(message)))
  const runtime = AmqpServer.layerStrict({ listeners: [{ kind: "tcp", host: "127.0.0.1", port: 0 }] }).pipe(
    Layer.provideMerge(
      Layer.mergeAll(MetadataDefinitions.layer, Queues.layerMemory, Messaging.layer({ engine: "memory" }, time))
    ),
    Layer.provide(
      Layer.mergeAll(everybody(isOpen), AclAuthorizer.layer({ defaultEffect: "allow" }), Bans.layerNone, Network.layer)
    ),
    Layer.provideMerge(Layer.mergeAll(ShardEngines.layer({}), MetadataStore.layerMemory(), ConnectionLimits.layer())),
    Layer.provide(Layer.mergeAll(PrometheusMeters.layer(), OptionalParts.layerNone, Logger.layer([logger]))),
    ManagedRuntime.make
  )
  onTestFinished(() => runtime.dispose())
  const { hosts, listeners } = await runtime.runPromise(AmqpServer.AmqpServer)
  const space = await runtime.runPromise(Effect.flatMap(Messaging.Messaging, (messaging) => messaging.space("default")))
  /** What an MQTT subscriber gets. */
  const topics: Array<string> = []
  const deliver = ({ topic }: Message) => void topics.push(topic)
  const subscriber = { clientId: "all", durable: false, online: true, capacity: 1000, deliver, deliverLogged: () => {} }
  const plain = { group: undefined, noLocal: false, retainAsPublished: false, subscriptionId: undefined, since: undefined }
  for (const filter of ["#", "$amqp/#"]) space.subscribe(subscriber, { ...plain, qos: 0, filter })
  const open = async (user: string) => {
    const connection = await connect(`amqp://${user}:x@127.0.0.1:${listeners[0]?.port}`, { noDelay: true })
    onTestFinished(() => connection.close().catch(() => undefined))
    return (await connection.on("error", () => {}).createConfirmChannel()).on("error", () => {})
  }
  const channel = await open("app")
  const rule = (effect: AclRule["effect"], filter: string, who: AclRule["who"], position = 10) => {
    const put = { _tag: "PutAcl", tenant: "default", id: `r${position}`, position, effect, action: "all", filter, who } as const
    return runtime.runPromise(Effect.flatMap(Effect.zip(Controller, stamp), ([one, at]) => one.submit({ ...put, ...at })))
  }
  const send = (exchange: string, key: string, options: Options.Publish = {}, by = channel) => {
    by.publish(exchange, key, Buffer.from("x"), { persistent: true, ...options })
    return by.waitForConfirms()
  }
  const bound = async (queue: string, exchange: string, key: string, options: Options.AssertQueue = {}) => {
    await channel.assertQueue(queue, options)
    await channel.bindQueue(queue, exchange, key)
  }
  const counts = (...queues: Array<string>) =>
    Promise.all(queues.map(async (one) => (await channel.checkQueue(one)).messageCount))
  /** Each step ends with a confirm, which comes after the queues have had their turn. */
  const pass = async (steps = 1) => {
    for (let step = 0; step < steps; step++) {
      time.advance(minuteMs)
      await send("", "nowhere")
    }
  }
  /** The queue answers as it does when its disk fails. */
  const failDisk = (name: string) =>
    vi
      .spyOn(hosts.get("default")?.topology.queue(name) as Queue, "publish")
      .mockImplementation((_, publisher, tag) => queueMicrotask(() => publisher?.settled(tag, false)))
  await channel.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "topic" } })
  const definitions = await runtime.runPromise(Definitions)
  const metadata = await runtime.runPromise(Metadata)
  const port = listeners[0]?.port as number
  return { bound, channel, counts, definitions, failDisk, lines, metadata, open, pass, port, rule, send, space, topics }
}

const minuteMs = 60_000
const delayed = { headers: { "x-delay": minuteMs } }
const holding = (maxLength: number, overflow = "reject-publish") => ({ maxLength, arguments: { "x-overflow": overflow } })
const byMqtt = (topic: string) => new Message(topic, Buffer.from("x"), 0, 1, 1, false, undefined, 0, 0, "device", undefined)

it("a server without options joins the data sections of AMQP 1.0", async () => {
  const { channel, port } = await start()
  await channel.assertQueue("parts")
  const wire = await Wire.open(port)
  expect(await wire.publish(await wire.sender("/queues/parts"), Buffer.from("005375a00161005375a00162", "hex"))).toBe("accepted")
  await wire.close()
  expect(await channel.get("parts")).toMatchObject({ content: Buffer.from("ab") })
})

it("a publisher to amq.topic waits while the tenant's log is behind, and others do not", async () => {
  const { open, send, space, topics } = await start()
  const other = await open("other")
  const isCongested = vi.spyOn(space.log, "isCongested", "get").mockReturnValue(true)
  await send("amq.topic", "first")
  const second = send("amq.topic", "second")
  for (let sent = 0; sent < 5; sent++) await send("", "nowhere", {}, other)
  expect(topics).toEqual(["first"])
  isCongested.mockRestore()
  await second
  expect(topics).toEqual(["first", "second"])
})

it("MQTT reaches a binding of amq.topic until the last one with its filter is gone", async () => {
  const { bound, channel, counts, space } = await start()
  for (const queue of ["first", "second", "second"]) await bound(queue, "amq.topic", "a.*")
  await channel.bindExchange("later", "amq.topic", "a.*")
  await channel.deleteExchange("later")
  for (let times = 0; times < 2; times++) await channel.unbindQueue("first", "amq.topic", "a.*")
  space.publish(byMqtt("a/b"))
  expect(await counts("first", "second")).toEqual([0, 1])
  await channel.deleteQueue("second")
  expect(space.routes.route("a/b").streams).toEqual([])
})

it("logs once that a binding of amq.topic has stopped routing", async () => {
  const { channel, counts, lines, open, rule, send } = await start({ isOpen: false })
  await channel.assertQueue("wages")
  await (await open("ann")).bindQueue("wages", "amq.topic", "wages.#")
  const warnings = () => lines.filter((line) => line.includes("a binding of amq.topic routes nothing"))
  await send("amq.topic", "wages.a")
  expect(warnings()).toEqual([])
  for (const position of [10, 11]) {
    await rule("deny", "wages/#", { user: "ann" }, position)
    await send("amq.topic", "wages.a")
  }
  expect([await counts("wages"), warnings().length]).toEqual([[1], 1])
})

describe("a delayed message", () => {
  it("is blocked only while its publisher lacks the right in current metadata", async () => {
    const { bound, counts, metadata, open, pass, rule, send, space } = await start({ isOpen: false })
    await bound("all", "later", "#")
    for (const user of ["granted", "revoked"]) await send("later", user, delayed, await open(user))
    await rule("deny", "#", { user: "granted" }, 10)
    await rule("deny", "#", { user: "revoked" }, 11)
    const { sync } = metadata
    Object.assign(metadata, { sync: Effect.fail("no majority") })
    await pass(2)
    expect([await counts("all"), space.delayed.count]).toEqual([[0], 2])
    // This node learns of the grant only when it catches up.
    const grant = Effect.promise(() => rule("allow", "#", { user: "granted" }, 10))
    Object.assign(metadata, { sync: Effect.andThen(grant, sync) })
    await until(
      () => pass().then(() => space.delayed.count === 1 && space.delayed.blockedCount === 1),
      "both messages are judged"
    )
    expect(await counts("all")).toEqual([1])
    await rule("allow", "#", { user: "revoked" }, 11)
    await until(() => pass().then(() => space.delayed.count === 0), "the blocked message is routed")
  })

  it("can come of a rule for rewriting: subscribers get it late, queues at once", async () => {
    const { bound, counts, pass, send, space, topics } = await start()
    const rewrite = [{ action: "publish", source: "slow/#", regex: "^slow/(.+)$", dest: "$delayed/30/$1" }] as const
    space.configure({ ...Messaging.defaultMessagingOptions, rewrite, delayedEnabled: true })
    space.delayed.start((message, acknowledger) => void space.publish(message, acknowledger), new Set())
    // As under a default of deny.
    space.delayed.mayPublish = () => false
    await bound("all", "amq.topic", "#")
    await send("amq.topic", "slow.a")
    expect([topics, await counts("all")]).toEqual([[], [1]])
    await pass()
    expect([topics, await counts("all")]).toEqual([["a"], [1]])
  })

  it("waits for room in a full queue, and reaches everybody else once", async () => {
    const { bound, channel, counts, pass, send, space, topics } = await start()
    await bound("full", "later", "a", holding(1))
    await bound("other", "later", "a")
    await channel.bindExchange("amq.topic", "later", "a")
    await send("", "full")
    await send("later", "a", delayed)
    await pass(3)
    await channel.purgeQueue("full")
    await pass(2)
    expect(await counts("full", "other")).toEqual([1, 1])
    expect([topics, space.delayed.count]).toEqual([["a"], 0])
  })

  it("is kept for a full queue however many wait, and further ones are refused at the limit", async () => {
    const { bound, channel, counts, lines, pass, send, space } = await start()
    const count = 12_000
    space.delayed.limits = { countMax: count + 1, bytesMax: 100_000_000 }
    await bound("full", "later", "a", holding(1000))
    await bound("other", "later", "b")
    for (let sent = 1; sent < count; sent++) channel.publish("later", "a", Buffer.from("x"), delayed)
    await send("later", "a", delayed)
    await send("later", "b", delayed)
    await expect(send("later", "b", delayed)).rejects.toThrow()
    await pass()
    await until(async () => (await counts("other"))[0] === 1, "the message for the other queue has passed them")
    await pass(2)
    expect([await counts("full"), space.delayed.count]).toEqual([[1000], count - 1000])
    let received = 0
    await channel.consume("full", () => received++, { noAck: true })
    await until(() => pass().then(() => received === count), "all have arrived")
    expect([space.delayed.count, lines.filter((line) => line.includes("dropped"))]).toEqual([0, []])
  })

  it("can be a dead letter, which keeps its history", async () => {
    const { bound, channel, counts, pass, send } = await start()
    await bound("work", "later", "work", { deadLetterExchange: "later" })
    await send("", "work", delayed)
    for (const count of [undefined, 1, 2]) {
      const message = await channel.get("work")
      if (message === false) throw new Error("it has not come back")
      expect(message.properties.headers?.["x-death"]?.[0]?.count).toBe(count)
      channel.reject(message, false)
      expect(await counts("work")).toEqual([0])
      await pass(2)
    }
  })

  it("waits for a failing disk, however many do", async () => {
    const { bound, counts, failDisk, pass, send, space } = await start()
    space.delayed.limits = { countMax: 20, bytesMax: 1_000_000 }
    for (const queue of ["failing", "other"]) await bound(queue, "later", "a")
    const failure = failDisk("failing")
    for (let sent = 0; sent < 20; sent++) await send("later", "a", delayed)
    await pass(3)
    failure.mockRestore()
    await pass(2)
    expect(await counts("failing", "other")).toEqual([20, 20])
  })

  it("of MQTT waits for a failing disk too", async () => {
    const { bound, counts, failDisk, pass, space } = await start()
    space.delayed.start((message, acknowledger) => void space.publish(message, acknowledger), new Set())
    await bound("failing", "amq.topic", "a")
    await bound("other", "amq.topic", "#")
    const failure = failDisk("failing")
    space.delayed.schedule(byMqtt("a"), space.time.nowMs() + minuteMs, undefined, 0)
    await pass(3)
    failure.mockRestore()
    await pass(2)
    expect([await counts("failing", "other"), space.delayed.count]).toEqual([[1, 1], 0])
  })

  it("of MQTT waits for room in a full queue, also at the limit, and reaches everybody else once", async () => {
    const { bound, channel, counts, pass, send, space, topics } = await start()
    space.delayed.start((message, acknowledger) => void space.publish(message, acknowledger), new Set())
    space.delayed.limits = { countMax: 1, bytesMax: 1_000_000 }
    await bound("full", "amq.topic", "a", holding(1))
    await bound("other", "amq.topic", "#")
    await send("", "full")
    space.delayed.schedule(byMqtt("a"), space.time.nowMs() + minuteMs, undefined, 0)
    await pass(4)
    expect(space.delayed.count).toBe(1)
    await channel.purgeQueue("full")
    await pass(2)
    expect([await counts("full", "other"), topics, space.delayed.count]).toEqual([[1, 1], ["a"], 0])
    expect(await channel.get("full")).toMatchObject({
      content: Buffer.from("x"),
      fields: { exchange: "amq.topic", routingKey: "a" }
    })
  })

  it("becomes one dead letter where a full queue asks for that", async () => {
    const { bound, counts, pass, send } = await start()
    await bound("full", "later", "a", { ...holding(0, "reject-publish-dlx"), deadLetterExchange: "amq.fanout" })
    await bound("dead", "amq.fanout", "")
    for (let sent = 0; sent < 2; sent++) await send("later", "a", delayed)
    await pass(3)
    expect(await counts("dead")).toEqual([2])
  })

  it("follows CC and BCC, and does not show BCC", async () => {
    const { bound, channel, counts, pass, send } = await start()
    for (const key of ["a", "b", "c"]) await bound(key, "later", key)
    await send("later", "a", { ...delayed, CC: "b", BCC: "c" })
    await pass()
    expect(await counts("a", "b", "c")).toEqual([1, 1, 1])
    expect(await channel.get("a")).not.toHaveProperty("properties.headers.BCC")
  })
})

describe("a user who is denied a topic", () => {
  const denied = async () => {
    const world = await start()
    await world.bound("secrets", "amq.topic", "secret.#")
    await world.rule("deny", "secret/#", { user: "app" })
    return world
  }

  it.each(["amq.fanout", "alternating", "later"])("does not reach it through the exchange %s, as others do", async (exchange) => {
    const { channel, counts, open, pass, send, topics } = await denied()
    await channel.assertExchange("alternating", "direct", { alternateExchange: "amq.topic" })
    for (const source of ["amq.fanout", "later"]) await channel.bindExchange("amq.topic", source, "#")
    await send(exchange, "secret.a", delayed, await open("admin"))
    await send(exchange, "secret.a", delayed)
    await send(exchange, "secret.a")
    await send(exchange, "public.a", delayed)
    await pass()
    expect([topics.sort(), await counts("secrets")]).toEqual([["public/a", "secret/a"], [1]])
  })

  it("does not reach it by CC or BCC, and still reaches other queues", async () => {
    const { bound, channel, counts, send, topics } = await denied()
    await channel.bindExchange("amq.topic", "amq.direct", "public.b")
    await bound("own", "amq.direct", "public.b")
    await send("amq.topic", "public.a", { CC: "secret.a", BCC: "secret.b" })
    await send("amq.direct", "secret.a", { CC: "public.b" })
    expect([topics, await counts("secrets", "own")]).toEqual([["public/a"], [0, 1]])
  })

  it("does not reach it by a binding that is made after the publish", async () => {
    const { channel, counts, pass, send, topics } = await denied()
    await channel.assertExchange("recent", "x-recent-history")
    for (const exchange of ["later", "recent"]) {
      for (const key of ["secret.a", "public.a"]) await send(exchange, key, delayed)
      await channel.bindExchange("amq.topic", exchange, "#")
    }
    await pass()
    expect([topics, await counts("secrets")]).toEqual([["public/a", "public/a"], [0]])
  })

  it("does not reach it by a topic that is rewritten to it", async () => {
    const { send, space } = await denied()
    vi.spyOn(space, "publishTopic").mockReturnValue("secret/a")
    await expect(send("amq.topic", "old.a")).rejects.toThrow("channel closed")
  })

  it("does not reach its subscribers by a dead letter, unless a rule allows dead letters there", async () => {
    const { bound, counts, pass, rule, send, topics } = await denied()
    await rule("deny", "homes/%u/lock", { address: "10.0.0.0/8" }, 11)
    await rule("allow", "secret/failed", { user: "amq.dead-letters" }, 1)
    await rule("allow", "secret/#", { user: "admin" }, 2)
    await bound("dying", "amq.fanout", "", { maxLength: 0, deadLetterExchange: "amq.topic" })
    for (const key of ["secret.a", "homes.bob.lock", "secret.failed", "public.a"]) await send("amq.fanout", key)
    await pass()
    expect([topics, await counts("secrets")]).toEqual([["secret/failed", "public/a"], [2]])
  })

  it.each(["secret.a", "#", "*.a", "#.a"])("cannot bind an exchange to it with %s", async (key) => {
    const { channel } = await denied()
    await expect(channel.bindExchange("amq.fanout", "amq.topic", key)).rejects.toThrow("read access to topic")
  })

  it("reads topics below $ only by a key that names them, and topics with a dot that no rule denies", async () => {
    const { bound, counts, space } = await start()
    await bound("ann", "amq.topic", "users.ann.#")
    await bound("all", "amq.topic", "#")
    await bound("system", "amq.topic", "$SYS.#")
    for (const topic of ["users/ann/mail", "users/ann/v1.2", "users/ann.lee/mail", "$SYS/uptime"]) space.publish(byMqtt(topic))
    expect(await counts("ann", "all", "system")).toEqual([3, 3, 1])
  })
})

describe("a deletion", () => {
  it("that the metadata refuse leaves the queue with its messages and bindings", async () => {
    const { bound, channel, counts, definitions, open, send } = await start()
    await bound("jobs", "amq.direct", "a")
    await send("amq.direct", "a")
    vi.spyOn(definitions, "submit").mockReturnValueOnce(Effect.fail(new DefinitionsError({ message: "no leader" })))
    await expect((await open("admin")).deleteQueue("jobs")).rejects.toThrow()
    await send("amq.direct", "a")
    expect(await counts("jobs")).toEqual([2])
    expect(await channel.deleteQueue("jobs")).toEqual({ messageCount: 2 })
  })

  /** Changes of the metadata wait until the latch is opened. */
  const slow = (definitions: typeof Definitions.Service) => {
    const latch = Latch.makeUnsafe()
    const { submit } = definitions
    const spy = vi.spyOn(definitions, "submit").mockImplementation((...given) => latch.whenOpen(submit(...given)))
    return { latch, begun: () => until(() => spy.mock.calls.length > 0, "the deletion has begun") }
  }

  it.each(["queue", "auto-delete exchange"])("of a %s does not take away what is declared meanwhile", async (kind) => {
    const { channel, definitions, open, pass } = await start()
    const [leaving, coming] = [await open("leaving"), await open("coming")]
    await leaving.assertExchange("events", "fanout", { autoDelete: true })
    await leaving.assertQueue("jobs", { durable: kind === "queue" })
    if (kind !== "queue") await leaving.bindQueue("jobs", "events", "")
    const { begun, latch } = slow(definitions)
    const deleted = leaving.deleteQueue("jobs")
    await begun()
    const declared =
      kind === "queue" ? coming.assertQueue("jobs") : coming.assertExchange("events", "fanout", { autoDelete: true })
    await pass(2)
    latch.openUnsafe()
    await Promise.all([deleted, declared])
    await pass(2)
    await expect(kind === "queue" ? channel.checkQueue("jobs") : channel.checkExchange("events")).resolves.toBeDefined()
  })

  it("leaves no binding that is asked for meanwhile", async () => {
    const { definitions, open, pass } = await start()
    const [leaving, coming] = [await open("leaving"), await open("coming")]
    await leaving.assertQueue("jobs")
    const { begun, latch } = slow(definitions)
    const deleted = leaving.deleteQueue("jobs")
    await begun()
    const bound = coming.bindQueue("jobs", "amq.direct", "a").catch(String)
    await pass(2)
    latch.openUnsafe()
    await deleted
    expect(await bound).toContain("NOT_FOUND")
  })
})

describe("a client", () => {
  it("is not believed when it sends x-death", async () => {
    const { bound, channel, pass, send } = await start()
    await bound("dead", "amq.fanout", "")
    await channel.assertQueue("dying", { maxLength: 0, deadLetterExchange: "amq.fanout" })
    await send("", "dying", { headers: { "x-death": ["dying", "dead"].map((queue) => ({ queue, reason: "maxlen", count: 7 })) } })
    await pass()
    expect(await channel.get("dead")).toMatchObject({ properties: { headers: { "x-death": [{ queue: "dying", count: 1 }] } } })
  })
})
