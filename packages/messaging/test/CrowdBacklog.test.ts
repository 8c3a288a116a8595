/** The memory of the messages that wait for a crowd is limited, also if their source cannot be paused. */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { StreamPartition } from "../src/bound/StreamPartition.js"
import type { BroadcastLimits } from "../src/limits/BufferLimits.js"
import type { Crowd } from "../src/routing/core/Crowd.js"
import { Message, type QoS } from "../src/messages/Message.js"
import { appendMessage } from "../src/messages/MessageRecord.js"
import type { Acknowledger } from "../src/routing/Publish.js"
import type { LogEntry } from "../src/subscribers/Subscriber.js"
import { newShards, TestSubscriber, World } from "./support/World.js"

const mebibyte = 1024 * 1024

class Device {
  readonly online = true
  readonly capacity = 1
  readonly clientId: string
  receivedCount = 0
  isInOrder = true

  constructor(
    readonly crowdKey: number,
    readonly durable: boolean
  ) {
    this.clientId = `c${crowdKey}`
  }

  deliver({ publisher }: Message): void {
    this.isInOrder &&= Number(publisher) === this.receivedCount
    this.receivedCount++
  }

  deliverLogged({ message }: LogEntry): void {
    this.deliver(message)
  }
}

const fleet = (count: number, durable: boolean, broadcast?: Partial<BroadcastLimits>) => {
  const world = World.make({ shards: newShards(1), delayedBytesMax: 1024 * mebibyte, broadcast })
  world.restored()
  const subscribe = (device: Device, since?: ReadonlyArray<number>) =>
    world.space.subscribe(device, { filter: "all", qos: 2, since } as never)
  const devices = Array.from({ length: count }, (_, at) => new Device(at, durable))
  for (const device of devices) subscribe(device)
  const outcomes = () => [...new Set(devices.map(({ isInOrder, receivedCount }) => isInOrder && receivedCount))]
  return { devices, outcomes, subscribe, world }
}

/** The publisher of a message is named after its number. */
const messageOf = (number: number, qos: QoS, bytes = Buffer.alloc(1), origin?: string) =>
  new Message("all", bytes, 0, bytes.length, qos, false, undefined, 0, 0, String(number), origin)

const snapshotBytes = (crowds: Iterable<Crowd | undefined>) => {
  const counted = new WeakSet<object>()
  return [...crowds].reduce((bytes, crowd) => bytes + (crowd?.countNewBytes(counted) ?? 0), 0)
}

const sentCount = 300

/** Between two messages, a subscription changes in every part of the crowd. */
const publishWithChanges = ({ devices, subscribe, world }: ReturnType<typeof fleet>, publish: (number: number) => void) => {
  for (let number = 0; number < sentCount; number++) {
    for (let at = 0; at < devices.length; at += 128) subscribe(devices[at], [0])
    publish(number)
  }
  world.space.flush()
}

it("logged messages keep a limited amount of snapshots, and reach the subscribers of their time once and in order", () => {
  const setUp = fleet(5000, true)
  const { outcomes, subscribe, world } = setUp
  publishWithChanges(setUp, (number) => world.space.receive(messageOf(number, 1)))
  const waiting = world.space.log["sources"][0]["own"].flatMap(({ publishes }) => publishes)
  expect(waiting).toHaveLength(sentCount)
  expect(snapshotBytes(waiting.map(({ route }) => route.crowd))).toBeLessThan(33 * mebibyte)
  const late = new Device(5000, true)
  subscribe(late)
  world.commit()
  world.time.endTick()
  expect([outcomes(), late.receivedCount, world.space["path"]["snapshots"]["sizeBytes"]]).toEqual([[sentCount], 0, 0])
})

it("so do live messages, also if the crowd has dissolved before their turn", () => {
  const setUp = fleet(5000, false)
  const { devices, outcomes, world } = setUp
  publishWithChanges(setUp, (number) => world.space.receive(messageOf(number, 1)))
  expect(snapshotBytes(Array.from(world.space["path"]["live"]["queue"].values(), ({ crowd }) => crowd))).toBeLessThan(
    33 * mebibyte
  )
  for (const device of devices.splice(100)) world.space.unsubscribe(device, "all", undefined)
  world.time.endTick()
  expect([outcomes(), world.space["path"]["live"]["snapshots"]["sizeBytes"]]).toEqual([[sentCount], 0])
})

// A new subscription gets the retained copy of such a message, so the message itself would be a duplicate.
it.each([false, true])(
  "a message without a snapshot skips newer subscriptions, but not replaced ones (durable: %s)",
  (durable) => {
    const setUp = fleet(5000, durable)
    const { devices, outcomes, subscribe, world } = setUp
    const [newcomer, returned] = [new Device(5000, durable), devices.pop() as Device]
    const spies = [newcomer, returned].map((device) => vi.spyOn(device, "deliver"))
    publishWithChanges(setUp, (number) => {
      if (number === sentCount - 1) {
        world.space.unsubscribe(returned, "all", undefined)
        for (const device of [newcomer, returned]) subscribe(device)
      }
      world.space.receive(messageOf(number, 2))
    })
    world.commit()
    world.time.endTick()
    const [ofNewcomer, ofReturned] = spies.map(({ mock }) => mock.calls.map(([{ publisher }]) => Number(publisher)))
    expect([outcomes(), ofNewcomer, ofReturned.filter((number) => number > 250)]).toEqual([[sentCount], [299], [299]])
  }
)

it("messages of QoS 2 that wait for their origin count towards the limit, and not for ever if they are never delivered", () => {
  const setUp = fleet(5000, false)
  const { outcomes, world } = setUp
  const deliveries: Array<() => void> = []
  const acknowledger: Acknowledger = { acknowledged() {}, deliverLater: (_, deliver) => deliveries.push(deliver) }
  publishWithChanges(setUp, (number) => world.space.publish(messageOf(number, 2, undefined, `w${number}`), acknowledger))
  expect(Math.floor(world.space["path"]["snapshots"]["sizeBytes"] / mebibyte)).toBe(32)
  for (const deliver of deliveries.slice(0, 100)) deliver()
  world.time.endTick()
  world.time.advance(60_000)
  expect([outcomes(), world.space["path"]["snapshots"]["sizeBytes"]]).toEqual([[100], 0])
})

const kibibyte = 1024
const small = { pauseBytes: 64 * kibibyte, qos0BytesMax: 512 * kibibyte, bytesMax: 1024 * kibibyte }
/** Sixteen such messages fill the small queue, and each has a pass of its own. */
const large = Buffer.alloc(64 * kibibyte)

/** Ends turns until the condition holds. Returns the highest number of deliveries in one of them. */
const turnsUntil = ({ space, time }: World, isDone: () => boolean): number => {
  let deliveriesMax = 0
  for (let turn = 0; !isDone(); turn++) {
    expect(turn).toBeLessThan(10_000)
    const before = space.counters.deliveries
    time.endTurn()
    deliveriesMax = Math.max(deliveriesMax, space.counters.deliveries - before)
  }
  return deliveriesMax
}

it("new messages of QoS 0 are dropped at their limit, which is reported once a minute", () => {
  const { outcomes, world } = fleet(1100, false, small)
  const { counters } = world.space
  for (let number = 0; number < 12; number++) world.space.receive(messageOf(number, 0, large))
  const setting = "mqtt.broadcast.qos0BytesMax"
  expect([counters.broadcastDropped, counters.reachedLimits.take(0)]).toEqual([4, [{ setting, count: 4 }]])
  world.space.receive(messageOf(8, 0, large))
  expect([1, 60_000].map((nowMs) => counters.reachedLimits.take(nowMs))).toEqual([[], [{ setting, count: 1 }]])
  world.space.receive(messageOf(8, 1, large))
  world.time.endTick()
  expect(outcomes()).toEqual([9])
})

it("the limit of the queue also applies if the other limits are higher", () => {
  const { world } = fleet(1100, false, { ...small, pauseBytes: 1024 * mebibyte, qos0BytesMax: 1024 * mebibyte })
  const { space } = world
  for (let number = 0; number < 40; number++) space.receive(messageOf(number, 0, large))
  expect([space.isBroadcastQueueFull, space.counters.reachedLimits.take(0)]).toEqual([
    false,
    [{ setting: "mqtt.broadcast.bytesMax", count: 32 }]
  ])
  const paused = vi.spyOn(space.streams, "noteCongested")
  for (let number = 0; number < 40; number++) space.publish(messageOf(number, 1, large), { acknowledged() {} }, number)
  expect(paused).toHaveBeenCalled()
})

it("a full queue keeps wills and forwarded messages, in order, and no turn has more deliveries than usual", () => {
  const { outcomes, world } = fleet(1100, false, small)
  const { space } = world
  const acknowledged: Array<number> = []
  const acknowledger: Acknowledger = { publishedWill: {}, acknowledged: (token) => void acknowledged.push(token) }
  for (let number = 0; number < 40; number++)
    space[number % 2 === 0 ? "publish" : "receive"](messageOf(number, 1, large), acknowledger, number)
  expect([space.isBroadcastQueueFull, space.counters.deliveries, acknowledged]).toEqual([true, 500, []])
  expect(turnsUntil(world, () => acknowledged.length === 40)).toBe(500)
  expect(outcomes()).toEqual([40])
})

it("a full queue refuses only messages that would join it, until a quarter of it is free", () => {
  const { devices, world } = fleet(1100, false, small)
  const { space } = world
  space.subscribe(devices[0], { filter: "one", qos: 1 } as never)
  const refuses = (topic: string, publisher: string, qos: QoS = 1) => space.refusesBroadcast({ topic, publisher, qos })
  for (let number = 0; number < 16; number++) {
    expect(refuses("all", "new")).toBe(false)
    space.receive(messageOf(number, 1, large))
  }
  expect([refuses("all", "new"), refuses("one", "15")]).toEqual([true, true])
  expect([refuses("all", "new", 0), refuses("one", "new"), refuses("unread", "15")]).toEqual([false, false, false])
  turnsUntil(world, () => !refuses("all", "new"))
  expect(space["path"]["live"]["queue"].size).toBe(11)
})

it("messages of another writer stay in the log while the queue is full, and later entries do not overtake them", async () => {
  const { outcomes, world } = fleet(1100, false, small)
  const { space, time } = world
  const session = new TestSubscriber(world, "session", true).subscribe("all").subscribe("later").follow()
  const builder = new RecordBatchBuilder()
  for (let number = 0; number < 40; number++) appendMessage(builder, messageOf(number, 1, large))
  world.shards.log[0].append(builder.finish(), () => {})
  space.publish(world.message("later", "own"))
  space.flush()
  world.shards.log[0].commit()
  await vi.waitFor(() => {
    time.endTurn()
    expect(space.isBroadcastQueueFull).toBe(true)
  })
  expect([space["path"]["live"]["queue"].size, space.log.dispatched(0)]).toEqual([16, 16])
  for (let pauses = 0; pauses < 5; pauses++) {
    time.endTick()
    time.advance(10)
  }
  expect([outcomes(), session.received.indexOf("own")]).toEqual([[40], 40])
})

it("a bound partition relays one record at a time while the queue is full", async () => {
  const { devices, world } = fleet(1100, false, small)
  const { space, time } = world
  const shard = new ManualShard()
  const builder = new RecordBatchBuilder()
  for (let number = 0; number < 40; number++) builder.append(1, undefined, large, [])
  shard.append(builder.finish(), () => {})
  shard.commit()
  const partition = new StreamPartition(shard, time, { topic: "stored", filter: "all" })
  partition.follow(space, Effect.runFork, 0)
  await vi.waitFor(() => {
    time.endTurn()
    expect(space.isBroadcastQueueFull).toBe(true)
  })
  turnsUntil(world, () => {
    expect(space["path"]["live"]["queue"].size).toBeLessThanOrEqual(16)
    return partition.settled === 40
  })
  expect(devices.every(({ receivedCount }) => receivedCount === 40)).toBe(true)
})

it("a publisher of QoS 2 is paused although its delivery is put off", () => {
  const { world } = fleet(1100, false)
  world.space.receive(messageOf(0, 1, Buffer.alloc(3 * mebibyte)))
  world.space.publish(messageOf(1, 2, undefined, "origin"), { acknowledged() {}, deliverLater() {} })
  expect(world.space.streams.takeCongested("1")?.isCongested?.()).toBe(true)
})

it("due messages wait in their store while the queue is congested", () => {
  const { outcomes, world } = fleet(1100, false)
  const { delayed } = world.space
  delayed.limits = { ...delayed.limits, countMax: 100 }
  const payload = Buffer.alloc(mebibyte)
  for (let number = 0; number < 10; number++)
    delayed.schedule(messageOf(number, 0, payload), world.time.nowMs() + 1, undefined, 0)
  world.commit()
  world.time.advance(100)
  expect(delayed.count).toBe(8)
  for (let pauses = 0; pauses < 5; pauses++) {
    world.commit()
    world.time.advance(10)
  }
  expect([delayed.count, outcomes()]).toEqual([0, [10]])
})

it("a due message that is not for a crowd waits only behind messages of its own publisher or topic", () => {
  const { outcomes, world } = fleet(1100, false)
  const { delayed } = world.space
  delayed.limits = { ...delayed.limits, countMax: 100 }
  const received: Array<string> = []
  const deliver = ({ publisher, topic }: Message) => void received.push(`${publisher} to ${topic}`)
  world.space.subscribe(Object.assign(new Device(-1, false), { deliver }), { filter: "one/+", qos: 1 } as never)
  const schedule = (message: Message) => delayed.schedule(message, world.time.nowMs() + 1, undefined, 0)
  const single = (number: number, topic: string) =>
    new Message(topic, Buffer.alloc(1), 0, 1, 0, false, undefined, 0, 0, String(number), undefined)
  for (let number = 0; number < 4; number++) schedule(messageOf(number, 0, Buffer.alloc(mebibyte)))
  schedule(single(3, "one/a"))
  schedule(single(8, "one/a"))
  delayed.cancel(schedule(single(8, "one/c")) as string)
  schedule(single(9, "one/b"))
  world.commit()
  world.time.advance(1)
  expect([received, delayed.count]).toEqual([["9 to one/b"], 4])
  for (let pauses = 0; pauses < 5; pauses++) {
    world.commit()
    world.time.advance(10)
  }
  expect([received, delayed.count, outcomes()]).toEqual([["9 to one/b", "3 to one/a", "8 to one/a"], 0, [4]])
})

it("paused messages are published although new messages are scheduled more often than the pause is checked", () => {
  const { outcomes, world } = fleet(1100, false)
  const { delayed } = world.space
  delayed.limits = { ...delayed.limits, countMax: 100 }
  const schedule = (message: Message, delayMs: number) => delayed.schedule(message, world.time.nowMs() + delayMs, undefined, 0)
  for (let number = 0; number < 4; number++) schedule(messageOf(number, 0, Buffer.alloc(mebibyte)), 1)
  for (let number = 4; number < 14; number++) {
    schedule(messageOf(number, 0, Buffer.alloc(1)), 3_600_000)
    world.commit()
    world.time.advance(5)
  }
  expect([delayed.count, outcomes()]).toEqual([10, [4]])
})
