/**
 * A QoS 2 publish that is stored in some of its destinations and fails in another, and the client's retry of it [MQTT-4.3.3-10].
 */
import { type Acknowledger, outOfOrder } from "@effectmq/messaging/routing/Publish"
import { sourceIdOfMessage } from "@effectmq/messaging/messages/sourceIdOfMessage"
import { StorageError, withUnknownOutcome } from "@effectmq/storage/StorageError"
import { imageOfTopics } from "@effectmq/testing/fakes/imageOfTopics"
import * as Effect from "effect/Effect"
import { generate, type IPublishPacket } from "mqtt-packet"
import { beforeEach, expect, it } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 3600 } }
const refusal = new StorageError({ reason: "io", message: "no quorum" })

let world: MqttWorld

beforeEach(async () => {
  world = await MqttWorld.make()
  const bound = (name: string, topicId: number) => ({
    tenant: "default",
    name,
    topicId,
    engine: "memory",
    partitions: 1,
    mqttFilter: "in/#"
  })
  await Effect.runPromise(world.tenant.space.streams.follow(imageOfTopics(bound("first", 1), bound("second", 2))))
})

const publish = (version: 4 | 5, payload = "x") =>
  world
    .connect("p", version === 5 ? persistent : { version, clean: false })
    .publish("in/a", payload, { qos: 2, messageId: 1 })
    .map(({ cmd }) => cmd)

const fail = (topic: string, failure: StorageError | undefined) => {
  for (const shard of world.shards) if (shard.id.topic === topic) Object.assign(shard, { broken: failure !== undefined, failure })
}

const storedCounts = () => ["first/0", "second/0"].map((name) => world.shard(name).committedOffset())

it.each([
  ["second", 4, refusal, []],
  ["second", 5, withUnknownOutcome(refusal), ["disconnect"]],
  ["__mqtt", 4, refusal, []]
] as const)("after a failure of %s, the retry of version %i reaches each destination once", (topic, version, failure, answer) => {
  const subscribers = [world.connect("durable", persistent), world.connect("live")]
  for (const subscriber of subscribers) subscriber.subscribe("in/a", { qos: 2 })
  fail(topic, failure)
  expect([publish(version), publish(version)]).toEqual([answer, answer])
  fail(topic, undefined)
  expect(publish(version)).toEqual(["pubrec"])
  expect([storedCounts(), subscribers.map((subscriber) => subscriber.take().length)]).toEqual([
    [1, 1],
    [1, 1]
  ])
})

it("a queue that is full does not make sessions get the message with each retry", () => {
  const subscriber = world.connect("durable", persistent)
  subscriber.subscribe("in/a", { qos: 2 })
  const outcomes = [refusal, refusal, undefined]
  world.tenant.space.routes.bindStream({
    topic: "queue",
    filter: "in/#",
    taker: { take: (_, pending) => pending?.done(outcomes.shift()) }
  })
  expect([publish(4), publish(4), publish(4)]).toEqual([[], [], ["pubrec"]])
  expect([storedCounts(), subscriber.take().length, outcomes]).toEqual([[1, 1], 1, []])
})

it("a retry that is refused is not called 'not stored' after an attempt with an unknown outcome", () => {
  fail("second", withUnknownOutcome(refusal))
  publish(5)
  fail("second", refusal)
  expect(publish(5)).toEqual(["disconnect"])
})

it("a message that was only sent back to keep its order can still be refused", () => {
  fail("second", outOfOrder)
  expect(publish(5)).toEqual(["disconnect"])
  fail("second", refusal)
  expect(publish(5)).toEqual(["pubrec"])
})

it("another message under the same identifier is stored everywhere", () => {
  fail("second", refusal)
  publish(4)
  fail("second", undefined)
  expect([publish(4, "other"), storedCounts()]).toEqual([["pubrec"], [2, 1]])
})

const publishAgain = (to: MqttWorld, topic: string) =>
  to
    .connect("p", persistent)
    .publish(topic, "x", { qos: 2, messageId: 1, dup: true })
    .map(({ cmd }) => cmd)

it("a client that has missed the refusal reaches each destination once", () => {
  fail("second", refusal)
  expect(publish(5)).toEqual(["pubrec"])
  fail("second", undefined)
  expect([publishAgain(world, "in/a"), storedCounts()]).toEqual([["pubrec"], [1, 1]])
})

it("while a refusal waits behind another answer, later messages of its topic are refused too", () => {
  const held: Array<() => void> = []
  world.tenant.space.routes.bindStream({
    topic: "queue",
    filter: "slow",
    taker: { take: (_, pending) => void held.push(() => pending?.done(undefined)) }
  })
  const first = world.connect("p", persistent)
  first.publish("slow", "1", { qos: 2, messageId: 1 })
  fail("first", refusal)
  fail("second", refusal)
  first.publish("in/a", "2", { qos: 2, messageId: 2 })
  fail("first", undefined)
  fail("second", undefined)
  first.publish("in/a", "3", { qos: 2, messageId: 3 })
  expect(storedCounts()).toEqual([0, 0])
  first.publish("in/b", "4", { qos: 2, messageId: 4 })
  expect(storedCounts()).toEqual([1, 1])

  for (const release of held) release()
  world.settle()
  const answers = first.publish("in/a", "5", { qos: 2, messageId: 5 })
  expect(answers).toMatchObject([0, 0x83, 0x83, 0, 0].map((reasonCode, index) => ({ messageId: index + 1, reasonCode })))
})

it("a restart recognizes the retry of a refused message that was stored nowhere", async () => {
  world.connect("durable", persistent).subscribe("plain", { qos: 2 })
  const loggedCount = (of: MqttWorld) => of.shard("__mqtt/0").committedOffset() + of.shard("__mqtt/1").committedOffset()
  fail("__mqtt", refusal)
  const publisher = world.connect("p", persistent)
  publisher.publish("plain", "x", { qos: 2, messageId: 1 })
  fail("__mqtt", undefined)
  world.save()
  world.settle()
  // The client misses both answers. The session's progress is not stored again before the crash.
  fail("__sessions", refusal)
  publisher.publish("plain", "x", { qos: 2, messageId: 1, dup: true })
  expect(loggedCount(world)).toBe(1)
  const again = await world.crash()
  expect([publishAgain(again, "plain"), loggedCount(again)]).toEqual([["pubrec"], 1])
})

it("a message that was held back learns that it would overtake a retry, and the retry does not", () => {
  const held: Array<readonly [Acknowledger, number]> = []
  world.tenant.space.publish = (_, acknowledger, token = 0) => held.push([acknowledger as Acknowledger, token])
  const client = world.connect("p", { version: 4, clean: false })
  for (const messageId of [1, 2]) client.publish("in/a", "x", { qos: 2, messageId })
  const wouldOvertake = (index: number) => held[index][0].wouldOvertake?.(held[index][1])
  expect(wouldOvertake(1)).toBe(false)
  held[0][0].acknowledged(held[0][1], refusal, 0, -1, -1)
  publish(4)
  expect([wouldOvertake(1), wouldOvertake(2)]).toEqual([true, false])
})

it("a message that fails although the log has it is not refused, since a restart would keep its identifier in use", () => {
  world.tenant.space.publish = (_, acknowledger, token = 0) => {
    acknowledger?.acknowledged(token, refusal, 1, 0, 0)
    return 1
  }
  expect(publish(5)).toEqual(["disconnect"])
})

/** Binds a queue that notes the source ids which it is given, and answers only if `isAnswering`. */
const bindQueue = (to: MqttWorld, sourceIds: Array<string | undefined>, isAnswering: boolean) =>
  to.tenant.space.routes.bindStream({
    topic: "queue",
    filter: "queued",
    taker: {
      take: (message, pending) => {
        sourceIds.push(sourceIdOfMessage(message))
        if (isAnswering) pending?.done(undefined)
      }
    }
  })

it("a retry after a crash has the source id of the first attempt, and the next use of its identifier has another", async () => {
  const sourceIds: Array<string | undefined> = []
  bindQueue(world, sourceIds, false)
  world.connect("p", persistent).publish("queued", "x", { qos: 2, messageId: 1 })
  // The second crash follows a write of the session's progress.
  const between = await world.crash()
  between.connect("p", persistent).subscribe("other", { qos: 1 })
  const again = await between.crash()
  bindQueue(again, sourceIds, true)
  const client = again.connect("p", persistent)
  for (let count = 0; count < 2; count++) {
    client.publish("queued", "x", { qos: 2, messageId: 1 })
    client.ask({ cmd: "pubrel", messageId: 1 })
  }
  again.connect("p", { ...persistent, clean: true }).publish("queued", "x", { qos: 2, messageId: 1 })
  expect(sourceIds.map((sourceId) => sourceIds.indexOf(sourceId))).toEqual([0, 0, 2, 3])
})

it("the retry of a message that was stored in part and refused has the same source id after a crash", async () => {
  const sourceIds: Array<string | undefined> = []
  bindQueue(world, sourceIds, true)
  const taker = { take: (_: unknown, pending?: { done(error: StorageError): void }) => pending?.done(refusal) }
  world.tenant.space.routes.bindStream({ topic: "full", filter: "queued", taker })
  const client = world.connect("p", persistent)
  expect(client.publish("queued", "x", { qos: 2, messageId: 1 })).toMatchObject([{ cmd: "pubrec", reasonCode: 0x83 }])
  // The client misses the refusal. Its next message stores the session's progress again.
  client.publish("other", "y", { qos: 2, messageId: 2 })
  const again = await world.crash()
  bindQueue(again, sourceIds, true)
  expect(publishAgain(again, "queued")).toEqual(["pubrec"])
  expect(sourceIds).toEqual([sourceIds[0], sourceIds[0]])
})

it.each([
  ["without DUP long after connecting", { waitMs: 61_000, ids: [7], dup: false, clean: false }, false],
  ["without DUP after a new message", { waitMs: 0, ids: [1, 7], dup: false, clean: false }, false],
  ["after a clean start", { waitMs: 0, ids: [7], dup: true, clean: true }, false],
  ["with DUP, however late", { waitMs: 61_000, ids: [7], dup: true, clean: false }, true]
])("a PUBLISH with the identifier and content of an interrupted one, %s", async (_, { clean, dup, ids, waitMs }, isRetry) => {
  const sourceIds: Array<string | undefined> = []
  bindQueue(world, sourceIds, false)
  world.connect("p", persistent).publish("queued", "x", { qos: 2, messageId: 7 })
  const again = await world.crash()
  bindQueue(again, sourceIds, true)
  const client = again.connect("p", { ...persistent, clean })
  again.time.advance(waitMs)
  for (const messageId of ids) client.publish("queued", "x", { qos: 2, messageId, dup })
  expect([sourceIds.length, sourceIds.at(-1) === sourceIds[0]]).toEqual([ids.length + 1, isRetry])
})

it("a refused message that is sent again without DUP does not make the next retry a new message", async () => {
  const sourceIds: Array<string | undefined> = []
  bindQueue(world, sourceIds, false)
  world.connect("p", persistent).publish("queued", "x", { qos: 2, messageId: 7 })
  const again = await world.crash()
  bindQueue(again, sourceIds, true)
  again.tenant.space.routes.bindStream({ topic: "full", filter: "full", taker: { take: (_, pending) => pending?.done(refusal) } })
  const client = again.connect("p", persistent)
  expect(client.publish("full", "x", { qos: 2, messageId: 6 })).toMatchObject([{ cmd: "pubrec", reasonCode: 0x83 }])
  client.publish("queued", "x", { qos: 2, messageId: 7 })
  expect(sourceIds).toEqual([sourceIds[0], sourceIds[0]])
})

it("no queue gets a message before its origin is durable, or a later message of its publisher before it", () => {
  const sourceIds: Array<string | undefined> = []
  bindQueue(world, sourceIds, true)
  const client = world.connect("p", persistent)
  const packets = [2, 1].map((qos) => ({ cmd: "publish", topic: "queued", payload: "x", qos, messageId: qos }) as IPublishPacket)
  client.raw(Buffer.concat(packets.map((packet) => generate(packet, { protocolVersion: 5 }))))
  expect(sourceIds).toEqual([])
  world.settle()
  expect(sourceIds).toEqual([expect.any(String), undefined])
})
