/**
 * A message with an origin enters the log only when its bound topics, queues and rules have it.
 */
import { StorageError } from "@effectmq/storage/StorageError"
import { expect, it } from "vitest"
import type { Route } from "../src/routing/core/Route.js"
import { PublishWrites } from "../src/space/PublishWrites.js"
import { Message } from "../src/messages/Message.js"
import type { MessageLog } from "../src/log/MessageLog.js"
import { PendingPublish } from "../src/routing/Publish.js"
import type { Retained } from "../src/retained/Retained.js"
import type { Streams } from "../src/bound/Streams.js"

const refusal = new StorageError({ reason: "io", message: "the partition is away" })

const setUp = () => {
  const logged: Array<string> = []
  const copies: Array<PendingPublish> = []
  const log = { append: (_: number, { message }: PendingPublish) => logged.push(message.payload.toString()) }
  const streams = { append: (_: unknown, __: Message, publish: PendingPublish) => copies.push(publish) }
  const retainedTexts: Array<string> = []
  const retained = { publish: ({ payload }: Message) => void retainedTexts.push(String(payload)) }
  const writes = new PublishWrites(log as unknown as MessageLog, retained as unknown as Retained, streams as unknown as Streams, {
    peers: undefined,
    routes: { sourceOf: () => 0 }
  })
  const write = (topic: string, text: string, bindings: ReadonlyArray<object>, retain = false, qos: 1 | 2 = 2) => {
    const message = new Message(topic, Buffer.from(text), 0, text.length, qos, retain, undefined, 0, 0, "p", `q:${text}`)
    const publish = new PendingPublish(
      message,
      { source: 0, streams: bindings } as unknown as Route,
      1,
      { publishedWill: retain ? {} : undefined, acknowledged: () => {} },
      0
    )
    writes.write(publish, true)
    return publish
  }
  return { copies, logged, retainedTexts, write }
}

it("waits for the bound topic, in order, and holds up no other topic", () => {
  const { copies, logged, write } = setUp()
  write("a", "first", [{}])
  write("a", "second", [{}])
  write("a", "unbound", [])
  write("b", "other", [])
  copies[1]?.done(undefined)
  expect(logged).toEqual(["other"])
  copies[0]?.done(undefined)
  expect(logged).toEqual(["other", "first", "second", "unbound"])
})

it("is not logged if a topic or a queue fails, because a restart would then acknowledge its retry", () => {
  const { copies, logged, write } = setUp()
  const publishes = [write("a", "topic", [{}]), write("a", "queue", [{ taker: {} }])]
  for (const copy of copies) copy.done(refusal)
  expect(logged).toEqual([])
  expect(publishes.map(({ error, waiting }) => [error, waiting])).toEqual([
    [refusal, 0],
    [refusal, 0]
  ])
})

it("fails a publisher's later messages with the one that failed, so that they do not overtake its retry", () => {
  const { copies, logged, write } = setUp()
  const publishes = ["first", "second", "third"].map((text) => write("a", text, [{}]))
  copies[2]?.done(undefined)
  copies[1]?.done(refusal)
  copies[0]?.done(undefined)
  expect(logged).toEqual(["first"])
  expect(publishes.map(({ error }) => error)).toEqual([undefined, refusal, refusal])
  write("a", "second", [])
  write("a", "third", [])
  expect(logged).toEqual(["first", "second", "third"])
})

it("gives a retry to the queues again unless all of their bindings have stored the message", () => {
  const { copies, write } = setUp()
  const [topic, storing, overlapping] = [{}, { taker: {} }, { taker: {} }]
  write("a", "text", [topic, storing, overlapping])
  for (const [index, copy] of copies.splice(0).entries()) copy.done(index === 1 ? refusal : undefined)
  write("a", "text", [topic, overlapping])
  expect(copies.length).toBe(1)
})

it("gives a queue no later message while one that it has refused still waits for another place", () => {
  const { copies, write } = setUp()
  const bindings = [{}, { taker: {} }]
  write("a", "first", bindings)
  const [topic, queue] = copies.splice(0)
  queue?.done(refusal)
  expect([write("a", "second", bindings).error, copies.length]).toEqual([refusal, 0])
  topic?.done(undefined)
  expect([write("a", "first", bindings).error, copies.length]).toEqual([undefined, 1])
})

it.each([1, 2] as const)(
  "does not store a retained will of QoS %i again for its retry, which would replace a newer message",
  (qos) => {
    const { copies, retainedTexts, write } = setUp()
    const bindings = [{ taker: {} }]
    write("a", "offline", bindings, true, qos)
    copies[0]?.done(refusal)
    write("a", "online", [], true)
    write("a", "offline", bindings, true, qos)
    expect(retainedTexts).toEqual(["offline", "online"])
  }
)
