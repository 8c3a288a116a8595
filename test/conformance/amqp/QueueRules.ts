/**
 * More rules, as in `Rules`: what the arguments of queues and consumers do.
 */
import type { Channel, ConsumeMessage, Options } from "amqplib"
import { expect } from "vitest"
import { until } from "../../support/Until.js"
import { refusal, type Rule, send, take, texts, type World } from "./Rules.js"

const declare = async ({ channel, name }: World, fields: object = {}): Promise<string> =>
  (await channel.assertQueue(name(), { durable: true, arguments: fields })).queue

const deadLettersTo = (queue: string) => ({ "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue })
const reasonOf = ({ properties }: ConsumeMessage) => properties.headers?.["x-first-death-reason"]

const listen = async (channel: Channel, queue: string, options: Options.Consume = {}) => {
  const seen: Array<ConsumeMessage> = []
  const { consumerTag } = await channel.consume(queue, (message) => message !== null && void seen.push(message), options)
  return {
    seen,
    cancel: () => channel.cancel(consumerTag),
    has: (count: number) => until(() => seen.length === count, `${count} messages`)
  }
}

export const queueRules: Readonly<Record<string, Rule>> = {
  "the prefetch of a channel holds beside those of its consumers": async (world) => {
    const { channel, confirms } = world
    const [a, b] = [await declare(world), await declare(world)]
    for (const queue of [a, b]) await send(confirms, queue, "1", "2", "3")
    await channel.prefetch(2)
    await channel.prefetch(3, true)
    await (await listen(channel, a)).has(2)
    const second = await listen(channel, b)
    await second.has(1)
    expect((await channel.checkQueue(b)).messageCount).toBe(2)
    await channel.prefetch(10, true)
    await second.has(2)
    for (const queue of [a, b]) expect((await channel.checkQueue(queue)).messageCount).toBe(1)
  },
  "a full queue drops its oldest message, refuses the new one, or dead-letters it": async (world) => {
    const found: Array<unknown> = []
    const dead = await declare(world)
    for (const overflow of ["drop-head", "reject-publish", "reject-publish-dlx"]) {
      const queue = await declare(world, { "x-max-length": 1, "x-overflow": overflow, ...deadLettersTo(dead) })
      await send(world.confirms, queue, "old")
      const answer = await send(world.confirms, queue, "new").then(
        () => "ack",
        () => "nack"
      )
      found.push([answer, ...texts(await take(world.channel, queue, 1))])
    }
    expect(found).toEqual([
      ["ack", "new"],
      ["nack", "old"],
      ["nack", "old"]
    ])
    const letters = await take(world.channel, dead, 2)
    expect([texts(letters), letters.map(reasonOf)]).toEqual([
      ["old", "new"],
      ["maxlen", "maxlen"]
    ])
  },
  "a higher priority comes first, up to that of the queue": async (world) => {
    const queue = await declare(world, { "x-max-priority": 5 })
    for (const priority of [1, 5, 0, 9, 3])
      world.confirms.sendToQueue(queue, Buffer.from(`${priority}`), { priority, persistent: true })
    await world.confirms.waitForConfirms()
    expect(texts(await take(world.channel, queue, 5))).toEqual(["5", "9", "3", "1", "0"])
  },
  "a consumer of higher priority gets all that it has room for": async (world) => {
    const queue = await declare(world)
    await world.channel.prefetch(2)
    const [low, high] = [await listen(world.channel, queue), await listen(world.channel, queue, { priority: 1 })]
    await send(world.confirms, queue, "1", "2", "3")
    await Promise.all([low.has(1), high.has(2)])
    expect(texts(low.seen)).toEqual(["3"])
  },
  "a stored message that comes back is delivered before lower priorities, and before a length limit drops it": async (world) => {
    const { channel, confirms } = world
    // A quorum queue of RabbitMQ 3 drops the returned message. EffectMQ follows RabbitMQ 4, which delivers it.
    const { platform, version } = world.connection.connection.serverProperties
    const isRabbit3 = platform.startsWith("Erlang") && version.startsWith("3.")
    const limited = isRabbit3 ? [] : [{ "x-queue-type": "quorum", "x-max-length": 1 }]
    for (const fields of [{ "x-max-priority": 3 }, ...limited]) {
      const queue = await declare(world, fields)
      const got: Array<ConsumeMessage> = []
      await channel.prefetch(1)
      await channel.consume(queue, (message) => message !== null && got.push(message))
      confirms.sendToQueue(queue, Buffer.from("first"), { persistent: true, priority: 5 })
      await until(() => got.length === 1, "the first is delivered")
      await send(confirms, queue, "second")
      channel.nack(got[0])
      await until(() => got.length === 2, "another is delivered")
      expect(texts(got), JSON.stringify(fields)).toEqual(["first", "first"])
    }
  },
  "get works on a classic queue with a single active consumer": async (world) => {
    const queue = await declare(world, { "x-single-active-consumer": true })
    await send(world.confirms, queue, "1")
    expect(await world.channel.get(queue)).toMatchObject({ content: Buffer.from("1") })
  },
  "a get behind publishes sees length limits and expiry applied": async (world) => {
    const { channel } = world
    const [short, brief] = [await declare(world, { "x-max-length": 1 }), await declare(world, { "x-message-ttl": 0 })]
    for (const body of "123") channel.sendToQueue(short, Buffer.from(body))
    expect(await channel.get(short)).toMatchObject({ content: Buffer.from("3") })
    channel.sendToQueue(brief, Buffer.from("1"))
    expect(await channel.get(brief)).toBe(false)
  },
  "get does not count what has expired behind its message": async (world) => {
    const queue = await declare(world)
    await send(world.confirms, queue, "1")
    world.confirms.sendToQueue(queue, Buffer.from("2"), { expiration: "0" })
    await world.confirms.waitForConfirms()
    expect(await world.channel.get(queue)).toMatchObject({ fields: { messageCount: 0 } })
  },
  "a returned message does not show BCC, and a CC that is no array is refused": async (world) => {
    const returned = new Promise<ConsumeMessage>((resolve) => world.channel.once("return", resolve))
    world.channel.publish("", world.name(), Buffer.from("1"), { mandatory: true, CC: "a", BCC: "b" })
    expect((await returned).properties.headers).toEqual({ CC: ["a"] })
    expect(await refusal(world, (channel) => channel.publish("", "", Buffer.from("1"), { headers: { CC: "a" } }))).toContain(
      ": 406 ("
    )
  },
  "an unbind is answered where its queue or exchange is gone": async (world) => {
    const { channel, name } = world
    const queue = await declare(world)
    await channel.unbindQueue(name(), "amq.direct", "k")
    await channel.unbindQueue(queue, name(), "k")
    await channel.unbindExchange(name(), "amq.direct", "k")
    expect(await channel.checkQueue(queue)).toMatchObject({ queue })
  },
  "a single active consumer gets all, and nothing after its cancel-ok": async (world) => {
    const queue = await declare(world, { "x-single-active-consumer": true })
    const [first, second] = [
      await listen(world.channel, queue, { noAck: true }),
      await listen(world.channel, queue, { noAck: true })
    ]
    await send(world.confirms, queue, "a", "b")
    await first.has(2)
    await first.cancel()
    await send(world.confirms, queue, "c")
    await second.has(1)
    expect([texts(first.seen), texts(second.seen)]).toEqual([["a", "b"], ["c"]])
  },
  "a quorum queue dead-letters what fails more often than its delivery limit": async (world) => {
    const { channel, confirms } = world
    const dead = await declare(world)
    const atLeastOnce = { "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish", ...deadLettersTo(dead) }
    const queue = await declare(world, { "x-queue-type": "quorum", "x-delivery-limit": 2, ...atLeastOnce })
    let deliveries = 0
    await channel.consume(queue, (message) => {
      deliveries++
      channel.reject(message as ConsumeMessage, true)
    })
    await send(confirms, queue, "poison")
    expect([(await take(channel, dead, 1)).map(reasonOf), deliveries]).toEqual([["delivery_limit"], 3])
  },
  "a message that expires loses its expiration, also where one without any was before it": async (world) => {
    const dead = await declare(world)
    const queue = await declare(world, deadLettersTo(dead))
    await send(world.confirms, queue, "for ever")
    world.confirms.sendToQueue(queue, Buffer.from("brief"), { expiration: 50 })
    await world.confirms.waitForConfirms()
    await world.channel.get(queue, { noAck: true })
    const [letter] = await take(world.channel, dead, 1)
    expect(letter?.properties).toMatchObject({
      expiration: undefined,
      headers: { "x-death": [{ reason: "expired", "original-expiration": "50" }] }
    })
  },
  "what is unacknowledged comes again after recover, and after its channel is closed": async (world) => {
    const queue = await declare(world)
    await send(world.confirms, queue, "a", "b")
    const consumer = await listen(world.channel, queue)
    await consumer.has(2)
    await world.channel.recover()
    await consumer.has(4)
    await world.channel.close()
    const all = [...consumer.seen, ...(await take(world.confirms, queue, 2))]
    expect(all.map(({ content, fields }) => `${content}${fields.redelivered ? "!" : ""}`).join(" ")).toBe("a b a! b! a! b!")
  },
  "a stream is read from any offset": async (world) => {
    const queue = await declare(world, { "x-queue-type": "stream" })
    await send(world.confirms, queue, "a", "b", "c")
    await world.channel.prefetch(10)
    const from = async (offset: unknown, count: number) =>
      texts(await take(world.channel, queue, count, { arguments: { "x-stream-offset": offset } })).join("")
    expect([await from("first", 3), await from(1, 2)]).toEqual(["abc", "bc"])
    await world.channel.deleteQueue(queue)
  },
  "integers of any width are equal; wrong arguments, properties and uses are refused": async (world) => {
    const queue = await declare(world, { "x-max-length": 10 })
    await world.channel.assertQueue(queue, { arguments: { "x-max-length": { "!": "long", value: 10 } } })
    await listen(world.channel, queue, { exclusive: true })
    const { exchange } = await world.channel.assertExchange(world.name(), "fanout", { internal: true })
    const declaring = (fields: object) => (channel: Channel) => declare({ ...world, channel }, fields)
    const body = Buffer.alloc(0)
    const attempts: ReadonlyArray<readonly [code: number, act: (channel: Channel) => unknown]> = [
      [406, declaring({ "x-max-length": "10" })],
      [406, declaring({ "x-message-ttl": -1 })],
      [406, declaring({ "x-expires": 0 })],
      [406, declaring({ "x-dead-letter-routing-key": "k" })],
      [406, (channel) => channel.assertQueue(world.name(), { exclusive: true, arguments: { "x-queue-type": "quorum" } })],
      [406, (channel) => channel.deleteQueue(queue, { ifUnused: true })],
      [406, (channel) => channel.bindQueue(queue, "amq.headers", "", { "x-match": "some" })],
      [406, (channel) => channel.sendToQueue(queue, body, { expiration: "soon" })],
      [406, (channel) => channel.sendToQueue(queue, body, { userId: "another" })],
      [403, (channel) => channel.publish(exchange, "", body)],
      [403, (channel) => channel.deleteExchange("amq.direct")],
      [403, (channel) => listen(channel, queue)]
    ]
    for (const [code, act] of attempts) expect(await refusal(world, act)).toContain(`: ${code} (`)
  }
}
