/**
 * The rules of AMQP 0.9.1 as clients of RabbitMQ rely on them, each a small program on amqplib. Where RabbitMQ is installed it is held to
 * the same ones.
 */
import { type Channel, type ChannelModel, type ConfirmChannel, connect, type ConsumeMessage, type Options } from "amqplib"
import { expect } from "vitest"

export interface World {
  readonly url: string
  readonly connection: ChannelModel
  readonly channel: Channel
  readonly confirms: ConfirmChannel
  /** A name that nobody else has. */
  name(what?: string): string
}

export type Rule = (world: World) => Promise<void>

let made = 0

/** Runs one rule on a connection of its own. */
export const obey = async (url: string, rule: Rule): Promise<void> => {
  const connection = await connect(url)
  connection.on("error", () => {})
  try {
    const channel = await connection.createChannel()
    channel.on("error", () => {})
    const confirms = await connection.createConfirmChannel()
    confirms.on("error", () => {})
    await rule({ url, connection, channel, confirms, name: (what = "q") => `rule-${what}-${process.pid}-${made++}` })
  } finally {
    await connection.close().catch(() => {})
  }
}

/** What the server said as it closed a new channel. */
export const refusal = async ({ connection }: World, act: (channel: Channel) => Promise<unknown> | unknown): Promise<string> => {
  const channel = await connection.createChannel()
  const told = new Promise<string>((resolve) => channel.on("error", (error: Error) => resolve(error.message)))
  Promise.resolve(act(channel)).catch(() => {})
  return told
}

/** The first messages of a queue, acknowledged or not. */
export const take = (
  channel: Channel,
  queue: string,
  count: number,
  options: Options.Consume = {}
): Promise<Array<ConsumeMessage>> =>
  new Promise((resolve, reject) => {
    const messages: Array<ConsumeMessage> = []
    const consumed = channel.consume(
      queue,
      (message) => {
        if (message === null) return
        messages.push(message)
        if (messages.length === count)
          consumed.then(({ consumerTag }) => channel.cancel(consumerTag)).then(() => resolve(messages), reject)
      },
      options
    )
    consumed.catch(reject)
  })

export const texts = (messages: ReadonlyArray<ConsumeMessage>) => messages.map(({ content }) => content.toString())

export const send = async (confirms: ConfirmChannel, queue: string, ...bodies: ReadonlyArray<string>) => {
  for (const body of bodies) confirms.sendToQueue(queue, Buffer.from(body), { persistent: true })
  await confirms.waitForConfirms()
}

export const rules: Readonly<Record<string, Rule>> = {
  "a message comes as it was sent: body, properties, typed headers": async ({ channel, confirms, name }) => {
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    const headers = { text: "é", whole: 5, real: 0.5, yes: true, none: null, list: [1, "a"], table: { deep: { x: 1 } } }
    const properties = {
      contentType: "a/b",
      priority: 3,
      correlationId: "c",
      messageId: "m",
      timestamp: 1_700_000_000,
      type: "t",
      appId: "a"
    }
    const body = Buffer.alloc(300_000, "x")
    confirms.sendToQueue(queue, body, { ...properties, headers, persistent: true })
    const [message] = await take(channel, queue, 1, { noAck: true })
    expect(message?.content.equals(body)).toBe(true)
    expect(message?.properties).toMatchObject({ ...properties, headers, deliveryMode: 2 })
  },
  "order holds, and what goes back comes first again, redelivered": async ({ channel, confirms, name }) => {
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    await send(confirms, queue, "a", "b", "c", "d")
    const first = await take(channel, queue, 4)
    expect(texts(first)).toEqual(["a", "b", "c", "d"])
    channel.ack(first[0] as ConsumeMessage)
    channel.nack(first[2] as ConsumeMessage, false, true)
    channel.nack(first[1] as ConsumeMessage, false, true)
    channel.ack(first[3] as ConsumeMessage)
    const again = await take(channel, queue, 2, { noAck: true })
    expect(again.map(({ content, fields }) => [content.toString(), fields.redelivered])).toEqual([
      ["b", true],
      ["c", true]
    ])
  },
  "prefetch holds back what is over it": async ({ channel, confirms, name }) => {
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    await send(confirms, queue, "a", "b", "c")
    await channel.prefetch(2)
    const seen: Array<ConsumeMessage> = []
    await channel.consume(queue, (message) => message !== null && void seen.push(message))
    await expect.poll(() => seen.length).toBe(2)
    expect((await channel.checkQueue(queue)).messageCount).toBe(1)
    channel.ack(seen[0] as ConsumeMessage)
    await expect.poll(() => texts(seen)).toEqual(["a", "b", "c"])
  },
  "an unroutable mandatory message is returned before its confirm": async ({ confirms, name }) => {
    const events: Array<string> = []
    confirms.on("return", ({ fields }: ConsumeMessage & { fields: { replyText: string } }) => events.push(fields.replyText))
    await new Promise((resolve) =>
      confirms.publish("", name("nowhere"), Buffer.from("x"), { mandatory: true }, () => resolve(events.push("confirm")))
    )
    expect(events).toEqual(["NO_ROUTE", "confirm"])
  },
  "errors close the channel with RabbitMQ's code and words": async (world) => {
    const { channel, name } = world
    const queue = name()
    await channel.assertQueue(queue, { durable: false, arguments: { "x-max-length": 10 } })
    await channel.assertQueue(queue, { durable: false, arguments: { "x-max-length": 10 } })
    const said = [
      await refusal(world, (channel) => channel.checkQueue("not-there")),
      await refusal(world, (channel) => channel.assertQueue(queue, { durable: true })),
      await refusal(world, (channel) => channel.assertQueue("amq.mine")),
      await refusal(world, (channel) => channel.publish("not-there", "", Buffer.alloc(0))),
      await refusal(world, (channel) => channel.ack({ fields: { deliveryTag: 7 } } as ConsumeMessage)),
      await refusal(world, (channel) => channel.bindQueue(queue, "", "k")),
      await refusal(world, (channel) => channel.assertExchange(queue, "topic", { alternateExchange: 5 as never }))
    ]
    await channel.deleteQueue(queue)
    expect(said.map((text) => /with message "([A-Z_]+ - .{12})/.exec(text)?.[1])).toEqual([
      "NOT_FOUND - no queue 'no",
      "PRECONDITION_FAILED - inequivalent",
      "ACCESS_REFUSED - queue name '",
      "NOT_FOUND - no exchange ",
      "PRECONDITION_FAILED - unknown deli",
      "ACCESS_REFUSED - operation no",
      "PRECONDITION_FAILED - invalid type"
    ])
  },
  "an exclusive queue is its connection's, and gone with it": async (world) => {
    const other = await connect(world.url)
    const owner = await other.createChannel()
    const { queue } = await owner.assertQueue("", { exclusive: true })
    expect(queue).toMatch(/^amq\.gen-/)
    expect(await refusal(world, (channel) => channel.checkQueue(queue))).toContain("405 (RESOURCE-LOCKED)")
    await other.close()
    expect(await refusal(world, (channel) => channel.checkQueue(queue))).toContain("404 (NOT-FOUND)")
  },
  "topic, headers and fanout exchanges route; exchanges bind to exchanges; one message enters a queue once": async ({
    channel,
    name
  }) => {
    const [topic, headers, fanout] = [name("topic"), name("headers"), name("fanout")]
    await channel.assertExchange(topic, "topic", { autoDelete: true, durable: false })
    await channel.assertExchange(headers, "headers", { autoDelete: true, durable: false })
    await channel.assertExchange(fanout, "fanout", { autoDelete: true, durable: false })
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    for (const key of ["a.*.c", "a.#", "#.z"]) await channel.bindQueue(queue, topic, key)
    await channel.bindQueue(queue, headers, "", { "x-match": "any", size: 5, colour: "red" })
    await channel.bindExchange(topic, fanout, "")
    channel.publish(topic, "a.b.c", Buffer.from("1"))
    channel.publish(topic, "b", Buffer.from("not"))
    channel.publish(topic, "z", Buffer.from("2"))
    channel.publish(headers, "", Buffer.from("3"), { headers: { size: 5 } })
    channel.publish(headers, "", Buffer.from("not"), { headers: { size: "5" } })
    channel.publish(fanout, "a", Buffer.from("4"))
    expect(texts(await take(channel, queue, 4, { noAck: true }))).toEqual(["1", "2", "3", "4"])
  },
  "what no binding takes goes to the alternate exchange; CC and BCC are more keys, and BCC is not shown": async ({
    channel,
    name
  }) => {
    const [rest, exchange] = [name("rest"), name("direct")]
    await channel.assertExchange(rest, "fanout", { durable: false, autoDelete: true })
    await channel.assertExchange(exchange, "direct", { durable: false, autoDelete: true, alternateExchange: rest })
    const a = (await channel.assertQueue(name("a"), { exclusive: true })).queue
    const b = (await channel.assertQueue(name("b"), { exclusive: true })).queue
    await channel.bindQueue(a, rest, "")
    await channel.bindQueue(b, exchange, "b")
    channel.publish(exchange, "other", Buffer.from("lost"))
    channel.publish(exchange, "none", Buffer.from("copied"), { CC: ["b"], BCC: ["b"] })
    expect(texts(await take(channel, a, 1, { noAck: true }))).toContain("lost")
    const [message] = await take(channel, b, 1, { noAck: true })
    expect(message?.properties.headers).toEqual({ CC: ["b"] })
  },
  "get takes one and says how many are left; purge and delete say how many there were": async ({ channel, confirms, name }) => {
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    expect(await channel.get(queue)).toBe(false)
    await send(confirms, queue, "a", "b", "c")
    const message = await channel.get(queue, { noAck: true })
    expect(message !== false && [message.content.toString(), message.fields.messageCount]).toEqual(["a", 2])
    expect((await channel.purgeQueue(queue)).messageCount).toBe(2)
    await send(confirms, queue, "d")
    expect((await channel.deleteQueue(queue)).messageCount).toBe(1)
  },
  "a consumer is told when its queue is deleted": async ({ channel, name }) => {
    const queue = name()
    await channel.assertQueue(queue, { durable: false })
    const told = new Promise((resolve, reject) => channel.consume(queue, resolve).catch(reject))
    await channel.deleteQueue(queue)
    expect(await told).toBe(null)
  },
  "a rejected message is a dead letter with its history": async ({ channel, confirms, name }) => {
    const exchange = name("dlx")
    await channel.assertExchange(exchange, "fanout", { durable: false, autoDelete: true })
    const dead = (await channel.assertQueue(name("dead"), { exclusive: true })).queue
    await channel.bindQueue(dead, exchange, "")
    const { queue } = await channel.assertQueue(name(), {
      exclusive: true,
      deadLetterExchange: exchange,
      deadLetterRoutingKey: "why"
    })
    await send(confirms, queue, "a")
    const [message] = await take(channel, queue, 1)
    channel.nack(message as ConsumeMessage, false, false)
    const [letter] = await take(channel, dead, 1, { noAck: true })
    expect(letter?.fields).toMatchObject({ exchange, routingKey: "why" })
    expect(letter?.properties.headers).toMatchObject({
      "x-first-death-queue": queue,
      "x-first-death-reason": "rejected",
      "x-death": [{ count: 1, reason: "rejected", queue, exchange: "", "routing-keys": [queue] }]
    })
  },
  "a queue with a time to live that dead-letters to where the message came from waits and retries, again and again": async ({
    channel,
    confirms,
    name
  }) => {
    const work = name("work")
    const wait = name("wait")
    await channel.assertQueue(work, { exclusive: true, deadLetterExchange: "", deadLetterRoutingKey: wait })
    await channel.assertQueue(wait, { exclusive: true, deadLetterExchange: "", deadLetterRoutingKey: work, messageTtl: 30 })
    await send(confirms, work, "job")
    const counts: Array<number> = []
    await new Promise<void>((resolve) =>
      channel.consume(work, (message) => {
        if (message === null) return
        const deaths = (message.properties.headers?.["x-death"] ?? []) as ReadonlyArray<{ count: number; reason: string }>
        counts.push(deaths.find(({ reason }) => reason === "rejected")?.count ?? 0)
        if (counts.length < 4) channel.nack(message, false, false)
        else resolve(channel.ack(message))
      })
    )
    expect(counts).toEqual([0, 1, 2, 3])
  },
  "replies come without a queue": async ({ channel, name }) => {
    // Spring AMQP asks so, before it consumes.
    expect(await channel.checkQueue("amq.rabbitmq.reply-to")).toMatchObject({ messageCount: 0, consumerCount: 1 })
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    const answered = new Promise<string>((resolve) =>
      channel.consume("amq.rabbitmq.reply-to", (message) => resolve(message?.content.toString() ?? ""), { noAck: true })
    )
    await channel.consume(
      queue,
      (message) => message !== null && void channel.sendToQueue(message.properties.replyTo as string, Buffer.from("pong")),
      { noAck: true }
    )
    channel.sendToQueue(queue, Buffer.from("ping"), { replyTo: "amq.rabbitmq.reply-to" })
    expect(await answered).toBe("pong")
  },
  "a tag that is in use ends the connection": async ({ url, name }) => {
    const connection = await connect(url)
    const told = new Promise<string>((resolve) => connection.on("error", (error: Error) => resolve(error.message)))
    const channel = await connection.createChannel()
    channel.on("error", () => {})
    const { queue } = await channel.assertQueue(name(), { exclusive: true })
    await channel.consume(queue, () => {}, { consumerTag: "same" })
    channel.consume(queue, () => {}, { consumerTag: "same" }).catch(() => {})
    expect(await told).toContain("530 (NOT-ALLOWED)")
  },
  "a virtual host that is not there is refused": async ({ url }) => {
    await expect(connect(`${url}/nope`)).rejects.toThrow(/530 \(NOT-ALLOWED\)|Expected ConnectionOpenOk/)
  }
}
