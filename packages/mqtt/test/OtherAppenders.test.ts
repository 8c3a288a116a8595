/**
 * Subscribers get what a shard has committed, whoever appended it: in the MQTT log, and in stored topics that are bound to a filter.
 */
import { Message } from "@effectmq/messaging/messages/Message"
import { StreamPositions } from "@effectmq/messaging/bound/StreamPositions"
import { Streams } from "@effectmq/messaging/bound/Streams"
import { headerName } from "@effectmq/schemas/record/Headers"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { StorageError } from "@effectmq/storage/StorageError"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { imageOfTopics } from "@effectmq/testing/fakes/imageOfTopics"
import type { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Logger from "effect/Logger"
import { describe, expect, it } from "vitest"
import { MqttWorld, type WorldClient } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

/** Acknowledges what came, and answers it as topic and payload. */
const received = (client: WorldClient): Array<string> => {
  const texts: Array<string> = []
  for (let packets = client.take(); packets.length > 0; packets = client.take()) {
    for (const packet of packets) {
      if (packet.cmd !== "publish") continue
      texts.push(`${packet["topic"]} ${packet["payload"]}`)
      if (packet["qos"] === 1) client.send({ cmd: "puback", messageId: packet["messageId"] as number, reasonCode: 0 } as never)
    }
    client.world.settle()
  }
  return texts
}

/** As a producer of another protocol does it: it knows of the shard alone. */
const append = (
  shard: ManualShard,
  ...records: ReadonlyArray<readonly [key: string | Uint8Array | undefined, value: string]>
) => {
  const builder = new RecordBatchBuilder()
  for (const [key, value] of records) builder.append(1, key, Buffer.from(value))
  shard.append(builder.finish(), () => {})
}

describe("a record that somebody else appends to the MQTT log", () => {
  it("reaches live, persistent and shared subscribers, in order with what is published here", async () => {
    const world = await MqttWorld.make({ sources: 1 })
    const live = world.connect("live")
    live.subscribe("a/#", { qos: 1 })
    const stays = world.connect("stays", persistent)
    stays.subscribe("a/#", { qos: 1 })
    const away = world.connect("away", persistent)
    away.subscribe("a/#", { qos: 1 })
    away.cut()
    const member = world.connect("member", persistent)
    member.subscribe("$share/g/a/#", { qos: 1 })
    const publisher = world.connect("publisher")
    const publish = (payload: string, messageId: number) => {
      publisher.send({ cmd: "publish", topic: "a/own", payload, qos: 1, messageId, dup: false, retain: false })
      world.time.endTick()
    }
    publish("1", 1)
    append(world.shard("__mqtt/0"), ["a/other", "2"], ["b", "not asked for"])
    publish("3", 2)
    append(world.shard("__mqtt/0"), ["a/other", "4"])
    world.settle()
    expect(publisher.take().map(({ cmd }) => cmd)).toEqual(["puback", "puback"])
    const all = ["a/own 1", "a/other 2", "a/own 3", "a/other 4"]
    expect(received(live).sort()).toEqual([...all].sort())
    expect(received(stays)).toEqual(all)
    expect(received(member)).toEqual(all)
    const back = world.connect("away", persistent)
    expect(received(back)).toEqual(all)
  })
})

describe("a record that a producer puts into a bound topic", () => {
  const bind = async (world: MqttWorld, more = {}) => {
    const topic = {
      tenant: "default",
      name: "sensors",
      topicId: 7,
      engine: "memory",
      partitions: 1,
      mqttFilter: "sensors/+/t",
      ...more
    }
    await Effect.runPromise(world.tenant.space.streams.follow(imageOfTopics(topic)))
    return world.shard("sensors/0")
  }

  it("slows publishers down while the topic's storage is behind", async () => {
    const world = await MqttWorld.make({ sources: 1 })
    const shard = await bind(world)
    const publisher = world.connect("publisher")
    shard.congested = true
    publisher.publish("sensors/c/t", "x")
    expect(publisher.connection.paused).not.toBe(0)
    shard.congested = false
    world.advance(20)
    expect(publisher.connection.paused).toBe(0)
  })

  it("reaches live and persistent subscribers once, and so does what MQTT publishes there", async () => {
    const world = await MqttWorld.make({ sources: 1 })
    append(world.shard("sensors/0"), ["old", "from before the topic was bound"])
    world.settle()
    const shard = await bind(world)
    const live = world.connect("live")
    live.subscribe("sensors/#", { qos: 1 })
    const stays = world.connect("stays", persistent)
    stays.subscribe("sensors/#", { qos: 1 })
    const away = world.connect("away", persistent)
    away.subscribe("sensors/#", { qos: 1 })
    away.cut()
    const publisher = world.connect("publisher")
    append(shard, ["sensors/a/t", "1"], ["b", "2"], [undefined, "3"])
    publisher.publish("sensors/c/t", "4", { qos: 1, messageId: 1 })
    append(shard, [Buffer.from([0, 1, 2]), "5"])
    world.settle()
    const all = ["sensors/a/t 1", "sensors/b 2", "sensors 3", "sensors/c/t 4", "sensors 5"]
    expect(received(live).sort()).toEqual([...all].sort())
    expect(received(stays).sort()).toEqual([...all].sort())
    expect(received(world.connect("away", persistent)).sort()).toEqual([...all].sort())
    expect(shard.endOffset()).toBe(6)
  })

  it("is given to a persistent subscriber after a crash too, from where the last position was written", async () => {
    let world = await MqttWorld.make({ sources: 1 })
    await bind(world)
    world.connect("stays", persistent).subscribe("sensors/#", { qos: 1 })
    append(world.shard("sensors/0"), ["a", "1"])
    world.settle()
    await Effect.runPromise(world.tenant.space.maintain)
    world.settle()
    append(world.shard("sensors/0"), ["a", "2"])
    // It is in the partition, and nowhere else.
    world.shard("sensors/0").commit()
    world = await world.crash()
    await bind(world, { partitions: 2 })
    world.settle()
    append(world.shard("sensors/1"), ["a", "3"])
    world.settle()
    expect(received(world.connect("stays", persistent)).sort()).toEqual(["sensors/a 1", "sensors/a 2", "sensors/a 3"])
  })

  it("is not given out once it has expired", async () => {
    const world = await MqttWorld.make({ sources: 1 })
    const shard = await bind(world)
    const live = world.connect("live")
    live.subscribe("sensors/#", { qos: 0 })
    const builder = new RecordBatchBuilder()
    builder.append(1, "a", Buffer.from("late"), [{ name: headerName.expiry, value: Buffer.from("1") }])
    shard.append(builder.finish(), () => {})
    append(shard, ["a", "in time"])
    world.settle()
    expect(received(live)).toEqual(["sensors/a in time"])
  })

  it.each([
    ["stores and acknowledges it then", undefined, 1],
    ["refuses it where that fails", new StorageError({ reason: "io", message: "the store is away" }), 0]
  ])("lets a publish wait until its topic is open, and %s", async (_, failure, storedCount) => {
    const world = await MqttWorld.make({ sources: 1 })
    const { routes } = world.tenant.space
    const gate = Latch.makeUnsafe()
    const open = () =>
      Effect.andThen(gate.await, failure === undefined ? Effect.succeed(world.shard("a/0")) : Effect.fail(failure))
    const streams = new Streams("default", { engine: () => Effect.succeed({ open }) } as never, routes, world.time)
    const topic = { tenant: "default", name: "a", topicId: 1, partitions: 1, mqttFilter: "a" }
    const following = Effect.runPromiseExit(streams.follow(imageOfTopics(topic)))
    const answers: Array<StorageError | undefined> = []
    const publish = () => {
      const message = new Message("a", Buffer.alloc(0), 0, 0, 1, false, undefined, 0, 0, "", undefined)
      const done = (error: StorageError | undefined) => answers.push(error)
      for (const binding of routes.route("a").streams) streams.append(binding, message, { done } as never)
      world.settle()
    }
    publish()
    expect(answers).toEqual([])
    gate.openUnsafe()
    await following
    publish()
    expect([answers, world.shard("a/0").endOffset()]).toEqual([[failure, failure], 2 * storedCount])
    await Effect.runPromise(streams.follow(imageOfTopics()))
    expect(routes.route("a").streams).toEqual([])
  })

  it("reaches subscribers once after a partition could not be opened, which holds up no other topic", async () => {
    const world = await MqttWorld.make({ sources: 1 })
    const { routes } = world.tenant.space
    let isBroken = true
    const open = ({ partition, topic }: ShardId) =>
      isBroken && topic === "a" && partition === 1
        ? Effect.fail(new StorageError({ reason: "io", message: "the store is away" }))
        : Effect.succeed(world.shard(`${topic}/${partition}`))
    const positions = await Effect.runPromise(StreamPositions.open(world.shard("positions/0"), world.time))
    const engines = { engine: () => Effect.succeed({ open }) } as never
    const logged: Array<string> = []
    const logger = Logger.layer([Logger.make(({ message }) => logged.push(String(message)))])
    const run = (effect: Effect.Effect<void>) => Effect.runSync(Effect.provide(effect, logger))
    const streams = new Streams("default", engines, routes, world.time, { positions, run })
    const relayed: Array<string> = []
    streams.start({
      wants: () => true,
      relay: ({ topic }) => relayed.push(topic) < 0
    })
    const topics = ["a", "b"].map((name, topicId) => ({ tenant: "default", name, topicId, partitions: 2, mqttFilter: name }))
    const follow = streams.follow(imageOfTopics(...topics))
    await expect(Effect.runPromise(follow)).rejects.toThrow("away")
    append(world.shard("b/0"), [undefined, "1"])
    world.settle()
    isBroken = false
    await Effect.runPromise(follow)
    append(world.shard("a/0"), [undefined, "2"])
    world.settle()
    expect(relayed).toEqual(["b", "a"])

    world.shard("a/0").broken = true
    world.shard("a/1").broken = true
    const message = new Message("a", Buffer.alloc(0), 0, 0, 0, false, undefined, 0, 0, "", undefined)
    streams.append({ topic: "a", filter: "a" }, message, undefined)
    world.settle()
    streams.save()
    streams.save()
    expect(logged).toEqual(["messages between MQTT and a bound topic were dropped"])
  })
})
