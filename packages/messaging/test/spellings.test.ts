/**
 * A message that is published under several spellings of its routing key reaches each subscription once.
 */
import { expect, it } from "vitest"
import { ForwardFrameBuilder, readForwardFrame } from "../src/cluster/forwarding/ForwardFrame.js"
import { Message, type QoS } from "../src/messages/Message.js"
import { addStandIn } from "../src/space/StandIn.js"
import { newShards, settled, TestSubscriber, World } from "./support/World.js"

const topics = ["a/b/c", "a.b/c", "a/b.c"]

/** The payload of each copy is its topic. */
const copiesOf = (qos: QoS): ReadonlyArray<Message> =>
  topics.map((topic, at) => {
    const properties = at === 0 ? undefined : { earlierTopics: topics.slice(0, at) }
    return new Message(topic, Buffer.from(topic), 0, topic.length, qos, false, properties, 0, 0, "exchange", undefined)
  })

const wanted: ReadonlyArray<readonly [filters: ReadonlyArray<string>, topics: ReadonlyArray<string>]> = [
  [["#"], ["a/b/c"]],
  [["+/+"], ["a.b/c"]],
  [["a/b.c"], ["a/b.c"]],
  [["#", "a/#"], ["a/b/c"]],
  [
    ["#", "a/b.c"],
    ["a/b/c", "a/b.c"]
  ]
]

it.each([
  { kind: "live at QoS 0", qos: 0, durable: false, room: 10 },
  { kind: "live at QoS 1", qos: 1, durable: false, room: 10 },
  { kind: "durable", qos: 1, durable: true, room: 10 },
  { kind: "durable and read from the log", qos: 1, durable: true, room: 0 }
] as const)("reaches each subscription once: $kind", async ({ durable, qos, room }) => {
  const world = World.make({ feedQueueMax: room })
  const subscribers = wanted.map(([filters], at) => {
    const subscriber = new TestSubscriber(world, `client ${at}`, durable, room)
    for (const filter of filters) subscriber.subscribe(filter)
    return durable ? subscriber.follow() : subscriber
  })
  const member = new TestSubscriber(world, "member", durable, room).subscribe("#", { group: "workers" })
  for (const copy of copiesOf(qos)) world.space.publish(copy)
  world.commit()
  for (const subscriber of [...subscribers, member]) {
    subscriber.room = 10
    subscriber.feed?.pump()
  }
  world.space.group("#", "workers")?.pump()
  await settled(world, () => {
    expect(subscribers.map(({ received }) => received.toSorted())).toEqual(wanted.map(([_, topics]) => topics.toSorted()))
    expect(member.received).toEqual(["a/b/c"])
  })
})

it("is logged under each topic for the subscribers that a restart has not rebuilt yet", async () => {
  const world = World.make({ shards: newShards() })
  const release = addStandIn(world.space)
  world.restored()
  const before = world.space.log.ends()
  for (const copy of copiesOf(1)) world.space.publish(copy)
  world.commit()
  const rebuilt = new TestSubscriber(world, "rebuilt", true).subscribe("a/b.c", { since: before }).follow(before)
  release()
  await settled(world, () => expect(rebuilt.received).toEqual(["a/b.c"]))
})

it("reaches each binding once", () => {
  const { space } = World.make()
  const taken: Array<string> = []
  for (const filter of ["#", "a.b/#"])
    space.routes.bindStream({ topic: filter, filter, taker: { take: ({ topic }) => void taken.push(`${filter} ${topic}`) } })
  for (const copy of copiesOf(0)) space.publish(copy)
  expect(taken).toEqual(["# a/b/c", "a.b/# a.b/c"])
})

it("tells another shard group of the earlier topics", () => {
  const builder = new ForwardFrameBuilder()
  for (const copy of copiesOf(1)) builder.append(copy)
  const received: Array<unknown> = []
  readForwardFrame(builder.finish(0, 0), ({ properties }) => received.push(properties))
  expect(received).toEqual([undefined, { earlierTopics: ["a/b/c"] }, { earlierTopics: ["a/b/c", "a.b/c"] }])
})
