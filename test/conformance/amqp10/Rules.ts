/**
 * What a client of AMQP 1.0 can rely on. EffectMQ is held to these in `npm test`, RabbitMQ in `test:peers`.
 */
import { type ConfirmChannel, connect, type GetMessage } from "amqplib"
import { expect } from "vitest"
import { until } from "../../support/Until.js"
import { data, encode, type Fields, outcomes, type Received, types, Wire, type WireOptions } from "./Wire.js"

export interface RuleWorld {
  readonly wire: Wire
  readonly port: number
  /** Used by no other rule. */
  readonly name: string
  open(options?: WireOptions): Promise<Wire>
  /** Of AMQP 0.9.1. */
  channel(): Promise<ConfirmChannel>
}

export type Rule = (world: RuleWorld) => Promise<void>

let ruleCount = 0

export const obey = async (port: number, rule: Rule): Promise<void> => {
  const all: Array<{ close(): Promise<unknown> }> = []
  const open = async (options?: WireOptions) => {
    const wire = await Wire.open(port, options)
    all.push(wire)
    return wire
  }
  const channel = async () => {
    const connection = await connect(`amqp://guest:guest@127.0.0.1:${port}`, { noDelay: true })
    all.push(connection.on("error", () => undefined))
    return connection.createConfirmChannel()
  }
  try {
    await rule({ wire: await open(), port, name: `rule-${process.pid}-${++ruleCount}`, open, channel })
  } finally {
    await Promise.allSettled(all.map((one) => one.close()))
  }
}

export const texts = (all: ReadonlyArray<Received>) => all.map(({ text }) => text)

export const fill = async (wire: Wire, address: string, ...bodies: ReadonlyArray<string>) => {
  const handle = await wire.sender(address)
  for (const body of bodies) expect(await wire.publish(handle, body)).toBe("accepted")
  return handle
}

export const got = async (channel: ConfirmChannel, queue: string): Promise<GetMessage> => {
  let message: GetMessage | false = false
  await until(async () => (message = await channel.get(queue, { noAck: true })) !== false, `a message in ${queue}`)
  return message as unknown as GetMessage
}

const quorum = { "x-queue-type": "quorum" }
const filter = (name: string, value: unknown) => ({ [name]: types.wrap_described(value, name) })
const fromFirst = () => filter("rabbitmq:stream-offset-spec", "first")

const flowRules: Record<string, Rule> = {
  "open names the product and offers the anonymous relay": async ({ wire }) => {
    expect(wire.opened.properties).toMatchObject({ product: "RabbitMQ", version: expect.stringMatching(/^4\.2\./) })
    expect(wire.opened.offered_capabilities).toEqual(expect.arrayContaining(["LINK_PAIR_V1_0", "ANONYMOUS-RELAY"]))
    expect([wire.opened.max_frame_size, wire.opened.idle_time_out]).toEqual([131_072, 30_000])
  },

  "no more is sent than the credit, and drain gives up the rest": async ({ name, wire }) => {
    const address = await wire.queue(name)
    await fill(wire, address, "1", "2", "3")
    const handle = await wire.receiver(address, 0)
    expect(texts(await wire.drain(handle, 2))).toEqual(["1", "2"])
    wire.flow(handle, 0, { echo: true })
    expect((await wire.of("flow", handle)).fields).toMatchObject({ delivery_count: 2, link_credit: 0, available: 1 })
    wire.flow(handle, 10, { drain: true })
    expect((await wire.of("flow", handle)).fields).toMatchObject({ delivery_count: 12, link_credit: 0, drain: true })
    expect((await wire.take(handle)).text).toBe("3")
  },

  "a large message goes in frames, as far as the session's window lets it": async ({ name, open, wire }) => {
    const address = await wire.queue(name)
    const [sender, body] = [await wire.sender(address), Buffer.alloc(50_000, "abc")]
    const whole = encode({ body: data(body) })
    const id = wire.transfer(sender, whole.subarray(0, 3), { more: true })
    wire.send("transfer", { handle: sender, more: true }, whole.subarray(3, 30_000))
    wire.send("transfer", { handle: sender }, whole.subarray(30_000))
    expect(await wire.outcome(id)).toBe("accepted")
    const narrow = await open({ open: { max_frame_size: 8192 }, window: 2 })
    const handle = await narrow.receiver(address)
    await until(() => narrow.inbox.filter((frame) => frame.name === "transfer").length === 2, "two frames")
    await narrow.sender(address)
    expect(narrow.inbox.filter((frame) => frame.name === "transfer").length).toBe(2)
    narrow.window = 100
    narrow.flow()
    expect(await narrow.take(handle)).toMatchObject({ text: body.toString(), frameCount: 7 })
  },

  "a sender gets credit and window again and again": async ({ name, wire }) => {
    const address = await wire.queue(name)
    const { handle } = await wire.attach(false, { address }, { snd_settle_mode: 1 })
    for (let sent = 0; sent < 3000;) {
      const { delivery_count: count, link_credit: credit } = (await wire.of("flow", handle)).fields
      for (; sent < Math.min(count + credit, 3000); sent++) wire.transfer(handle, { body: data("x") }, { settled: true })
    }
    await until(async () => (await wire.manage("GET", address)).body.message_count === 3000, "all are in the queue")
  },

  "a receiver that asks for settled messages takes them for good": async ({ name, wire }) => {
    const address = await wire.queue(name)
    await fill(wire, address, "1")
    const handle = await wire.receiver(address, 5, { snd_settle_mode: 1 })
    expect((await wire.take(handle)).settled).toBe(true)
    await wire.detach(handle)
    expect(await wire.drain(await wire.receiver(address, 0))).toEqual([])
  },

  "heartbeats come within the client's idle time-out": async ({ open }) => {
    const wire = await open({ open: { idle_time_out: 1000 } })
    await until(() => wire.heartbeats >= 2, "two empty frames")
  }
}

const outcomeRules: Record<string, Rule> = {
  "a publisher hears accepted, released without a route, and rejected at a full queue": async ({ name, wire }) => {
    const handle = await fill(wire, await wire.queue(name, { "x-max-length": 1, "x-overflow": "reject-publish" }), "1")
    expect(await wire.publish(handle, "2")).toMatch(/^rejected/)
    expect(await wire.publish(await wire.sender(`/exchanges/amq.direct/${name}`), "3")).toBe("released")
  },

  "released and modified return a message, and only a failure counts": async ({ name, wire }) => {
    const address = await wire.queue(name, quorum)
    await fill(wire, address, "1")
    const handle = await wire.receiver(address)
    const seen = []
    for (const outcome of [outcomes.released(), outcomes.failed(), outcomes.accepted()]) {
      const { id, message } = await wire.take(handle)
      seen.push([message.first_acquirer === true, message.delivery_count ?? 0])
      wire.settle(id, outcome)
    }
    expect(seen).toEqual([
      [true, 0],
      [false, 0],
      [false, 1]
    ])
  },

  "rejected and undeliverable-here make dead letters": async ({ name, wire }) => {
    const dead = await wire.queue(`${name}-dead`)
    const address = await wire.queue(name, { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": `${name}-dead` })
    const sender = await wire.sender(address)
    const [handle, letters] = [await wire.receiver(address), await wire.receiver(dead)]
    for (const outcome of [outcomes.rejected(), outcomes.undeliverable()]) {
      await wire.publish(sender, { body: "text", subject: "kept", ttl: 60_000 })
      wire.settle((await wire.take(handle)).id, outcome)
      const { message } = await wire.take(letters)
      expect([message.body, message.subject, message.ttl ?? undefined]).toEqual(["text", "kept", undefined])
      expect(message.message_annotations).toMatchObject({
        "x-first-death-queue": name,
        "x-last-death-reason": "rejected",
        "x-opt-deaths": [{ queue: name, reason: "rejected", count: 1, exchange: "", "routing-keys": [name], ttl: 60_000 }]
      })
    }
  },

  "one disposition settles a range, and what is left returns when the link ends": async ({ name, wire }) => {
    const address = await wire.queue(name)
    await fill(wire, address, "1", "2", "3", "4")
    const handle = await wire.receiver(address, 0)
    const [, second, third] = await wire.drain(handle)
    wire.settle(second?.id as number, outcomes.accepted(), { last: third?.id })
    await wire.detach(handle)
    expect(texts(await wire.drain(await wire.receiver(address, 0)))).toEqual(["1", "4"])
  },

  "a consumer of higher priority gets all while it has credit": async ({ name, wire }) => {
    const address = await wire.queue(name)
    const low = await wire.receiver(address, 5)
    const high = await wire.receiver(address, 2, { properties: { "rabbitmq:priority": types.wrap_int(5) } })
    await fill(wire, address, "1", "2", "3")
    expect(texts([await wire.take(high), await wire.take(high), await wire.take(low)])).toEqual(["1", "2", "3"])
  },

  "a link ends when its queue is deleted": async ({ name, wire }) => {
    const address = await wire.queue(name)
    const handle = await wire.receiver(address)
    await wire.manage("DELETE", address)
    expect(await wire.ending(handle)).toBe("detach amqp:resource-deleted")
  }
}

const addressRules: Record<string, Rule> = {
  "every form of a target reaches its queue": async ({ name, wire }) => {
    const address = await wire.queue(name)
    for (const source of ["amq.direct", "amq.topic"])
      await wire.manage("POST", "/bindings", { source, destination_queue: name, binding_key: `${name} /`, arguments: {} })
    const key = `${name}%20%2F`
    const forms: ReadonlyArray<readonly [string | undefined, Fields?]> = [
      [`/exchanges/amq.direct/${key}`],
      [undefined, { to: `/exchanges/amq.direct/${key}` }],
      [undefined, { to: address }],
      [`/exchange/amq.direct/${name} %2F`],
      ["/exchange/amq.direct", { subject: `${name} /` }],
      [`/topic/${name} %2F`],
      [`/amq/queue/${name}`],
      ["/queue", { subject: name }]
    ]
    for (const [target, more] of forms)
      expect(await wire.publish(await wire.sender(target), { body: String(target), ...more }), target).toBe("accepted")
    const all = await wire.drain(await wire.receiver(address, 0))
    expect(texts(all)).toEqual(forms.map(([target]) => String(target)))
    expect(all[0]?.message.message_annotations).toEqual({ "x-exchange": "amq.direct", "x-routing-key": `${name} /` })
  },

  "x-cc names more routing keys": async ({ name, wire }) => {
    const [first, second] = [await wire.queue(name), await wire.queue(`${name}-copy`)]
    await wire.publish(await wire.sender(first), { body: "x", message_annotations: { "x-cc": [`${name}-copy`] } })
    for (const address of [first, second]) expect((await wire.take(await wire.receiver(address))).text).toBe("x")
  },

  "a plain name creates its queue, and an old source binds one": async ({ name, wire }) => {
    const subscriber = await wire.receiver(`/topic/${name}.*`)
    await fill(wire, name, "plain")
    await fill(wire, `/exchanges/amq.topic/${name}.a`, "topic")
    expect(texts([await wire.take(await wire.receiver(`/queue/${name}`)), await wire.take(subscriber)])).toEqual([
      "plain",
      "topic"
    ])
  },

  "a missing queue or exchange refuses the link": async ({ open }) => {
    await expect((await open()).sender("/queues/missing")).rejects.toThrow("amqp:not-found")
    await expect((await open()).sender("/exchanges/missing/key")).rejects.toThrow("amqp:not-found")
    await expect((await open()).receiver("/queues/missing")).rejects.toThrow("amqp:not-found")
    await expect((await open()).receiver("/exchanges/amq.direct/key")).rejects.toThrow("amqp:invalid-field")
    await expect((await open()).sender("/exchanges/amq.default/key")).rejects.toThrow("amqp:invalid-field")
  },

  "a message without a valid `to` is rejected, and its link goes on": async ({ name, wire }) => {
    const handle = await wire.sender(undefined)
    expect(await wire.publish(handle, "no to")).toBe("rejected amqp:precondition-failed")
    expect(await wire.publish(handle, { to: "/exchanges/missing", body: "x" })).toBe("rejected amqp:not-found")
    expect(await wire.publish(handle, { to: await wire.queue(name), body: "x" })).toBe("accepted")
  },

  "a dynamic source is a queue of its link": async ({ open, wire }) => {
    const source = { dynamic: true, expiry_policy: "link-detach", capabilities: ["temporary-queue"] }
    const { answer, handle } = await wire.attach(true, source)
    const { address } = answer.terminus
    await fill(await open(), address, "reply")
    await expect((await open()).receiver(address)).rejects.toThrow("amqp:resource-locked")
    expect(texts(await wire.drain(handle))).toEqual(["reply"])
    await wire.detach(handle)
    await until(async () => (await wire.manage("GET", address)).status === 404, "the queue is gone")
  },

  "direct reply-to works from both versions": async ({ channel, name, open, wire }) => {
    const source = { dynamic: true, expiry_policy: "link-detach", capabilities: ["rabbitmq:volatile-queue"] }
    const { answer, handle } = await wire.attach(true, source, { snd_settle_mode: 1 })
    wire.flow(handle, 10)
    await wire.publish(await wire.sender(await wire.queue(name)), { body: data("?"), reply_to: answer.terminus.address })
    const old = await channel()
    old.sendToQueue((await got(old, name)).properties.replyTo, Buffer.from("from 0.9.1"))
    expect((await wire.take(handle)).text).toBe("from 0.9.1")
    await fill(await open(), answer.terminus.address, "from 1.0")
    expect((await wire.take(handle)).text).toBe("from 1.0")

    const replies: Array<string> = []
    await old.consume("amq.rabbitmq.reply-to", (reply) => replies.push(String(reply?.content)), { noAck: true })
    old.sendToQueue(name, Buffer.from("?"), { replyTo: "amq.rabbitmq.reply-to" })
    const { message } = await wire.take(await wire.receiver(`/queues/${name}`))
    await wire.publish(await wire.sender(undefined), { to: message.reply_to as string, body: data("!") })
    await until(() => replies[0] === "!", "the reply")
  },

  "the management node declares, binds, purges and deletes": async ({ name, wire }) => {
    const status = async (method: string, path: string, body?: unknown) => (await wire.manage(method, path, body)).status
    const [queue, exchange] = [`/queues/${name}`, `/exchanges/${name}`]
    const declared = { durable: true, arguments: { "x-max-length": 5 } }
    expect([await status("GET", queue), await status("PUT", queue, declared), await status("PUT", queue, declared)]).toEqual([
      404, 201, 200
    ])
    expect([
      await status("PUT", queue, {}),
      await status("PUT", "/queues/amq.x", {}),
      await status("PUT", queue, { odd: 1 })
    ]).toEqual([409, 403, 400])
    expect([await status("PUT", exchange, { type: "headers" }), await status("PUT", exchange, { type: "topic" })]).toEqual([
      204, 409
    ])
    const binding = { source: name, destination_queue: name, binding_key: "a;b", arguments: { colour: "red" } }
    expect(await status("POST", "/bindings", binding)).toBe(204)
    const sender = await wire.sender(exchange)
    const send = (colour: string) => wire.publish(sender, { body: "x", application_properties: { colour } })
    expect([await send("red"), await send("blue")]).toEqual(["accepted", "released"])
    expect((await wire.manage("GET", queue)).body).toMatchObject({
      arguments: declared.arguments,
      name,
      vhost: "/",
      type: "classic",
      message_count: 1
    })
    const { body: found } = await wire.manage("GET", `/bindings?src=${name}&dstq=${name}&key=a%3Bb`)
    expect(found).toMatchObject([binding])
    expect([await status("DELETE", found[0].location), await send("red")]).toEqual([204, "released"])
    expect(await wire.manage("DELETE", `${queue}/messages`)).toEqual({ status: 200, body: { message_count: 1 } })
    expect([await status("DELETE", exchange), await status("DELETE", queue), await status("GET", queue)]).toEqual([204, 200, 404])
  },

  "a stream is read from an offset, and by filters": async ({ name, wire }) => {
    const address = await wire.queue(name, { "x-queue-type": "stream" })
    const sender = await wire.sender(address)
    for (const [at, region] of ["eu", "us", "eu", "asia"].entries())
      await wire.publish(sender, { body: `${at}`, subject: `order-${region}`, application_properties: { region, at } })
    const read = async (filters: Fields, count: number) => {
      const handle = await wire.receiver({ address, filter: filters }, count)
      const all = []
      while (all.length < count) all.push(await wire.take(handle))
      return all.map(({ message, text }) => `${text}@${message.message_annotations?.["x-stream-offset"]}`).join()
    }
    expect(await read(filter("rabbitmq:stream-offset-spec", types.wrap_ulong(2)), 2)).toBe("2@2,3@3")
    expect(await read(filter("rabbitmq:stream-offset-spec", new Date(0)), 1)).toBe("0@0")
    const suffix = types.wrap_symbolic_map({ subject: "&s:-eu" })
    expect(await read({ ...fromFirst(), ...filter("amqp:properties-filter", suffix) }, 2)).toBe("0@0,2@2")
    expect(await read({ ...fromFirst(), ...filter("amqp:application-properties-filter", { region: "us" }) }, 1)).toBe("1@1")
    const sql = types.wrap_described("at % 2 = 1 AND (p.subject LIKE '%a_ia' OR region IN ('us'))", "amqp:sql-filter")
    expect(await read({ ...fromFirst(), "sql-filter": sql }, 2)).toBe("1@1,3@3")
  }
}

const messageRules: Record<string, Rule> = {
  "the bare message leaves as it came": async ({ name, wire }) => {
    const bodies = [
      "005375a00161005375a00162",
      "005376c0020141",
      "005377c10502a1016b40",
      "005377a100",
      "005375a00161005378c10602a302782d41"
    ]
    const bare = bodies.map((body) => Buffer.from(`005373c00401a10169005374c10502a1016141${body}`, "hex"))
    for (const type of ["classic", "quorum", "stream"]) {
      const address = await wire.queue(`${name}-${type}`, { "x-queue-type": type })
      const [sender, handle] = [await wire.sender(address), await wire.receiver(address)]
      for (const message of bare) {
        expect(await wire.publish(sender, message)).toBe("accepted")
        expect((await wire.take(handle)).bytes.subarray(-message.length).toString("hex")).toBe(message.toString("hex"))
      }
    }
  },

  "a message of 1.0 is converted for 0.9.1": async ({ channel, name, wire }) => {
    const uuid = Buffer.from("00112233445566778899aabbccddeeff", "hex")
    await wire.publish(await wire.sender(await wire.queue(name)), {
      durable: true,
      priority: 3,
      ttl: 60_000,
      message_id: uuid,
      correlation_id: 7,
      reply_to: "/queues/replies",
      content_type: "text/plain",
      creation_time: new Date(5_000_900),
      group_id: "app",
      message_annotations: { "x-note": "n" },
      application_properties: { count: 2, flag: true },
      body: data("hello")
    })
    const { content, properties } = await got(await channel(), name)
    expect(content.toString()).toBe("hello")
    expect(properties).toMatchObject({ deliveryMode: 2, priority: 3, expiration: "60000", timestamp: 5000, appId: "app" })
    expect(properties).toMatchObject({
      messageId: "urn:uuid:00112233-4455-6677-8899-aabbccddeeff",
      correlationId: "7",
      replyTo: "replies"
    })
    expect(properties.headers).toMatchObject({ "x-note": "n", count: 2, flag: true })
  },

  "a body that is no data crosses 0.9.1 encoded": async ({ channel, name, wire }) => {
    await wire.publish(await wire.sender(await wire.queue(name)), { body: { key: [1, 2] } })
    const old = await channel()
    const { content, properties } = await got(old, name)
    expect(properties.type).toBe("amqp-1.0")
    old.sendToQueue(name, content, { type: "amqp-1.0" })
    expect((await wire.take(await wire.receiver(`/queues/${name}`))).message.body).toEqual({ key: [1, 2] })
  },

  "a message of 0.9.1 is converted for 1.0": async ({ channel, name, wire }) => {
    const handle = await wire.receiver(await wire.queue(name))
    const properties = {
      persistent: true,
      priority: 2,
      expiration: "60000",
      messageId: "m",
      replyTo: "a b",
      type: "t",
      appId: "app"
    }
    const headers = { "x-note": "n", count: 2, nested: { dropped: true } }
    ;(await channel()).sendToQueue(name, Buffer.from("hello"), { ...properties, timestamp: 5000, headers })
    const { message, text } = await wire.take(handle)
    expect(text).toBe("hello")
    expect(message).toMatchObject({
      durable: true,
      priority: 2,
      ttl: 60_000,
      message_id: "m",
      reply_to: "/queues/a%20b",
      group_id: "app"
    })
    expect(message.creation_time).toEqual(new Date(5_000_000))
    expect(message.message_annotations).toMatchObject({ "x-note": "n", "x-basic-type": "t", "x-routing-key": name })
    expect(message.application_properties).toEqual({ count: 2 })
  },

  "another user's id is refused": async ({ name, wire }) => {
    const handle = await wire.sender(await wire.queue(name))
    expect(await wire.publish(handle, { user_id: "guest", body: "x" })).toBe("accepted")
    expect(await wire.publish(handle, { user_id: "other", body: "x" }).catch(String)).toContain("amqp:unauthorized-access")
  }
}

export const rules: Record<string, Rule> = { ...flowRules, ...outcomeRules, ...addressRules, ...messageRules }
