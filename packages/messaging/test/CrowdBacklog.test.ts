/** The memory of the messages that wait for a crowd is limited, also if their source cannot be paused. */
import { expect, it, vi } from "vitest"
import type { Crowd } from "../src/internal/Crowd.js"
import { Message, type QoS } from "../src/Message.js"
import type { Acknowledger } from "../src/Publish.js"
import type { LogEntry } from "../src/Subscriber.js"
import { newShards, World } from "./support/World.js"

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

const fleet = (count: number, durable: boolean) => {
  const world = World.make({ shards: newShards(1), delayedBytesMax: 1024 * mebibyte })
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
  expect([outcomes(), late.receivedCount, world.space["snapshots"]["sizeBytes"]]).toEqual([[sentCount], 0, 0])
})

it("so do live messages, also if the crowd has dissolved before their turn", () => {
  const setUp = fleet(5000, false)
  const { devices, outcomes, world } = setUp
  publishWithChanges(setUp, (number) => world.space.receive(messageOf(number, 1)))
  expect(snapshotBytes(Array.from(world.space["live"]["queue"].values(), ({ crowd }) => crowd))).toBeLessThan(33 * mebibyte)
  for (const device of devices.splice(100)) world.space.unsubscribe(device, "all", undefined)
  world.time.endTick()
  expect([outcomes(), world.space["live"]["snapshots"]["sizeBytes"]]).toEqual([[sentCount], 0])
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
  expect(Math.floor(world.space["snapshots"]["sizeBytes"] / mebibyte)).toBe(32)
  for (const deliver of deliveries.slice(0, 100)) deliver()
  world.time.endTick()
  world.time.advance(60_000)
  expect([outcomes(), world.space["snapshots"]["sizeBytes"]]).toEqual([[100], 0])
})

it("a full queue drops new messages of QoS 0, keeps those of QoS 1, and is not worked off within the call", () => {
  const { outcomes, world } = fleet(1100, false)
  const { counters } = world.space
  const payload = Buffer.alloc(mebibyte)
  for (let number = 0; number < 300; number++) world.space.receive(messageOf(number, 0, payload))
  for (let number = 256; number < 300; number++) world.space.receive(messageOf(number, 1, payload))
  expect([counters.deliveries, counters.broadcastDropped]).toEqual([500, 44])
  world.time.endTick()
  expect(outcomes()).toEqual([300])
})

it("beyond its last limit, the queue delivers only the excess within the call, and loses nothing", () => {
  const { outcomes, world } = fleet(1100, false)
  world.space["live"]["sizeBytes"] = 509 * mebibyte
  const payload = Buffer.alloc(mebibyte)
  for (let number = 0; number < 4; number++) world.space.receive(messageOf(number, 1, payload))
  expect(world.space.counters.deliveries).toBe(2 * 1100)
  world.time.endTick()
  expect(outcomes()).toEqual([4])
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
