/**
 * AMQP 1.0 frame by frame: the rules shared with RabbitMQ, transactions, and what the broker answers to bad input and at its limits.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { isFull } from "../../support/Full.js"
import { until } from "../../support/Until.js"
import { isGuest, isStandIn, startInProcess } from "../broker.js"
import { attempts, observeCounts } from "./DeliveryCounts.js"
import { fill, got, obey, type Rule, rules, texts } from "./Rules.js"
import { transactionRules } from "./TransactionRules.js"
import { composite, data, encode, type Fields, outcomes, request, types, Wire } from "./Wire.js"

const hex = (text: string) => Buffer.from(text.replaceAll(" ", ""), "hex")
const frame = (body: Buffer) => Buffer.concat([hex((body.length + 8).toString(16).padStart(8, "0")), hex("02000000"), body])
const nested = (depth: number): unknown => (depth === 0 ? "x" : [nested(depth - 1)])

const ownRules: Record<string, Rule> = {
  "a client cannot forge the MQTT publisher": async ({ channel, name, wire }) => {
    await wire.publish(await wire.sender(await wire.queue(name)), {
      message_annotations: { "x-opt-mqtt-client-id": "another", "x-note": "n" },
      application_properties: { "x-opt-mqtt-received-ms": 1 },
      body: data("hello")
    })
    const { content, properties } = await got(await channel(), name)
    expect([String(content), properties.headers]).toEqual(["hello", { "x-note": "n" }])
  },

  "an aborted transfer leaves nothing": async ({ name, wire }) => {
    const address = await wire.queue(name)
    const sender = await wire.sender(address)
    wire.transfer(sender, encode({ body: data("never") }).subarray(0, 6), { more: true })
    wire.send("transfer", { handle: sender, aborted: true })
    expect(await wire.publish(sender, "after")).toBe("accepted")
    expect(texts(await wire.drain(await wire.receiver(address, 0)))).toEqual(["after"])
  },

  "a costly filter is served over many turns, and a drain waits for it": async ({ name, wire }) => {
    const address = await wire.queue(name, { "x-queue-type": "stream" })
    const sender = await wire.sender(address)
    for (const end of "aaaaab") await wire.publish(sender, { body: end, subject: "a".repeat(100_000) + end })
    const filter = {
      from: types.wrap_described(types.wrap_ulong(0), "rabbitmq:stream-offset-spec"),
      sql: types.wrap_described("p.subject LIKE '%b'", "amqp:sql-filter")
    }
    expect(texts(await wire.drain(await wire.receiver({ address, filter }, 0)))).toEqual(["b"])
  },

  "a message may have no body": async ({ channel, name, wire }) => {
    const [sender, bare] = [await wire.sender(name), hex("005373c00401a10169")]
    expect([await wire.publish(sender, bare), await wire.publish(sender, bare)]).toEqual(["accepted", "accepted"])
    expect(await got(await channel(), name)).toMatchObject({ content: hex(""), properties: { messageId: "i", type: undefined } })
    expect((await wire.take(await wire.receiver(name))).bytes.subarray(-bare.length)).toEqual(bare)
  },

  "a receiver that settles second is answered": async ({ name, wire }) => {
    const address = await wire.queue(name)
    const sender = await wire.sender(address, { rcv_settle_mode: 1 })
    expect((await wire.disposition(wire.transfer(sender, { body: "x", durable: true }))).settled).toBe(false)
    const handle = await wire.receiver(address, 1, { rcv_settle_mode: 1 })
    const { id } = await wire.take(handle)
    wire.settle(id, outcomes.accepted(), { settled: false })
    expect((await wire.next("disposition", ({ role }) => !role)).fields).toMatchObject({ first: id, settled: true })
    await wire.detach(handle)
    expect((await wire.manage("GET", address)).body.message_count).toBe(0)
  },

  "a delivery settled without an outcome gets the source's default, else is released": async ({ name, wire }) => {
    const address = await wire.queue(name)
    await fill(wire, address, "1")
    for (const [source, left] of [[{ address }, 1] as const, [{ address, default_outcome: outcomes.accepted() }, 0] as const]) {
      wire.send("disposition", { role: true, first: (await wire.take(await wire.receiver(source, 1))).id, settled: true })
      expect((await wire.manage("GET", address)).body.message_count).toBe(left)
    }
  },

  "drain waits for the window, and ends at the end of a stream": async ({ name, open, wire }) => {
    const address = await wire.queue(name, { "x-queue-type": "stream" })
    await fill(wire, address, "1", "2", "3")
    const narrow = await open({ window: 1 })
    const handle = await narrow.receiver(
      { address, filter: { first: types.wrap_described("first", "rabbitmq:stream-offset-spec") } },
      0
    )
    const drained = narrow.drain(handle)
    await until(() => narrow.inbox.some((one) => one.name === "transfer"), "the first")
    narrow.window = 10
    narrow.flow()
    expect(texts(await drained)).toEqual(["1", "2", "3"])
  },

  "a message above the receiver's max-message-size ends the link and stays in its queue": async ({ name, wire }) => {
    const address = await wire.queue(name)
    await fill(wire, address, "x".repeat(500))
    expect(await wire.ending(await wire.receiver(address, 1, { max_message_size: 100 }))).toBe(
      "detach amqp:link:message-size-exceeded"
    )
    expect((await wire.manage("GET", address)).body.message_count).toBe(1)
  },

  "a receiver that does not read holds up nobody, and loses nothing": async ({ name, open, wire }) => {
    const address = await wire.queue(name)
    const slow = await open()
    await slow.receiver(address, 1_000_000)
    slow.socket.pause()
    const sender = await wire.sender(address)
    for (let count = 0; count < 300; count++) await wire.publish(sender, "x".repeat(100_000))
    expect((await wire.manage("GET", address)).body.message_count).toBeGreaterThan(0)
    slow.socket.destroy()
    await until(async () => (await wire.manage("GET", address)).body.message_count === 300, "all are back")
    await wire.manage("DELETE", address)
  },

  "a delayed exchange reads x-delay from the annotations": async ({ name, wire }) => {
    const handle = await wire.receiver(await wire.queue(name))
    await wire.manage("PUT", `/exchanges/${name}`, { type: "x-delayed-message", arguments: { "x-delayed-type": "fanout" } })
    await wire.manage("POST", "/bindings", { source: name, destination_queue: name })
    const sender = await wire.sender(`/exchanges/${name}`)
    wire.transfer(sender, { body: "late", subject: "kept", message_annotations: { "x-delay": 200 } })
    wire.transfer(sender, { body: "early" })
    expect([(await wire.take(handle)).text, (await wire.take(handle)).message]).toMatchObject([
      "early",
      { body: "late", subject: "kept" }
    ])
  },

  "a stream is filtered by x-stream-filter-value": async ({ name, wire }) => {
    const address = await wire.queue(name, { "x-queue-type": "stream" })
    const filter = {
      values: types.wrap_described(["eu"], "rabbitmq:stream-filter"),
      others: types.wrap_described(true, "rabbitmq:stream-match-unfiltered"),
      unknown: types.wrap_described(1, "example:unknown")
    }
    const { answer, handle } = await wire.attach(true, { address, filter })
    expect(Object.keys(answer.terminus.filter)).toEqual(["values", "others"])
    const sender = await wire.sender(address)
    for (const value of ["us", "eu"])
      await wire.publish(sender, { body: value, message_annotations: { "x-stream-filter-value": value } })
    await wire.publish(sender, "none")
    expect(texts(await wire.drain(handle))).toEqual(["eu", "none"])
  }
}

describe.skipIf(isStandIn || isGuest)("AMQP 1.0", () => {
  let broker: Awaited<ReturnType<typeof startInProcess>>
  const log: Array<string> = []
  const within = (rule: Rule) => obey(broker.amqpPort, rule)

  beforeAll(async () => {
    const limits = { "amqp.maxMessageBytes": 400_000, "amqp.transactionBytesMax": 200_000 }
    broker = await startInProcess({ ...limits, "amqp.tcp.port": 0, "kafka.tcp.enabled": false, "log.level": "info" }, (line) =>
      log.push(line)
    )
  })
  afterAll(() => broker?.stop())

  it.each(Object.entries({ ...rules, ...ownRules, ...transactionRules }))("%s", (_, rule) => within(rule))

  it.each(Object.entries(attempts))("a message that returns by %s reaches the delivery limit", async (how, attempt) => {
    const seen = await observeCounts(broker.amqpPort, attempt)
    // The header of AMQP 1.0 counts only failures.
    const counts = how === "released" || how === "detach" ? ["0", "0", "0"] : ["0", "1", "2"]
    expect(seen.map((line) => line.replace(/.* count /, ""))).toEqual([...counts, "dead"])
  })

  it("with amqp.queues.nackCountsAsFailure off, only failures count", async () => {
    const settings = { "amqp.tcp.port": 0, "kafka.tcp.enabled": false, "amqp.queues.nackCountsAsFailure": false }
    const lenient = await startInProcess(settings)
    try {
      const counted: Array<string> = []
      for (const [how, attempt] of Object.entries(attempts))
        if ((await observeCounts(lenient.amqpPort, attempt)).at(-1) === "dead") counted.push(how)
      expect(counted).toEqual(["basic.reject", "a lost socket of 0.9.1", "modified with delivery-failed", "a lost socket of 1.0"])
    } finally {
      await lenient.stop()
    }
  })

  it.each<[string, Buffer, string]>([
    ["a frame shorter than its header", hex("00000004 02000000"), "close amqp:connection:framing-error"],
    ["a frame above max-frame-size", hex("00100000 02000000"), "close amqp:connection:framing-error"],
    ["a body that begins in the header", hex("0000000c 01000000 00531845"), "close amqp:connection:framing-error"],
    ["an unknown frame type", hex("0000000c 02070000 00531845"), "close amqp:connection:framing-error"],
    ["a body that is no performative", frame(hex("a10178")), "close amqp:decode-error"],
    ["an unknown format code", frame(hex("005313c0020199")), "close amqp:decode-error"],
    ["a list longer than its frame", frame(hex("005313d07fffffff00000001")), "close amqp:decode-error"],
    ["an array of four billion nulls", frame(hex("005313c00b01f000000005ffffffff40")), "close amqp:decode-error"],
    ["a mandatory field that is missing", frame(hex("00531245")), "close amqp:decode-error"],
    [
      "values nested too deeply",
      Wire.frame("close", { error: { condition: "x", info: { x: nested(40) } } }),
      "close amqp:decode-error"
    ],
    ["a second open", Wire.frame("open", { container_id: "x" }), "close amqp:illegal-state"],
    ["a second header", Buffer.from("AMQP\0\x01\0\0"), "close amqp:illegal-state"],
    ["a frame on a channel without a session", Wire.frame("end", {}, undefined, 5), "close amqp:illegal-state"],
    [
      "a handle above handle-max",
      Wire.frame("attach", { name: "x", handle: 20_000, role: true }),
      "close amqp:connection:framing-error"
    ],
    ["a transfer without a link", Wire.frame("transfer", { handle: 9 }), "end amqp:session:unattached-handle"],
    ["a handle in use", Wire.frame("attach", { name: "x", handle: 0, role: true }), "end amqp:session:handle-in-use"],
    ["a first transfer without an id", Wire.frame("transfer", { handle: 0 }), "detach amqp:invalid-field"],
    [
      "another message format",
      Wire.frame("transfer", { handle: 0, delivery_id: 0, message_format: 7 }),
      "detach amqp:not-implemented"
    ],
    [
      "a settled message that is malformed",
      Wire.frame("transfer", { handle: 0, delivery_id: 0, settled: true }, hex("ff")),
      "detach amqp:decode-error"
    ]
  ])("%s", (_, bytes, ending) =>
    within(async ({ wire }) => {
      const handle = await wire.sender(undefined)
      wire.socket.write(bytes)
      expect(await wire.ending(handle)).toBe(ending)
    })
  )

  it("logs the cause", () => until(() => log.some((line) => line.includes("amqp:connection:framing-error")), "a line"))

  it.each<[string, Buffer, string]>([
    ["no section", hex(""), "amqp:decode-error"],
    ["sections out of order", hex("005375a000 00537045"), "amqp:decode-error"],
    ["a data section that is no binary", hex("005375a10178"), "amqp:decode-error"],
    ["a map with an odd count", hex("005374c1020140 005375a000"), "amqp:decode-error"],
    ["annotations nested too deeply", encode({ message_annotations: { "x-deep": nested(40) }, body: "x" }), "amqp:decode-error"]
  ])("a message with %s is rejected, and its link goes on", (_, bytes, condition) =>
    within(async ({ name, wire }) => {
      const handle = await wire.sender(name)
      expect([await wire.publish(handle, bytes), await wire.publish(handle, "good")]).toEqual([
        `rejected ${condition}`,
        "accepted"
      ])
    })
  )

  it.each<[string, Fields, string]>([
    [
      "a selector",
      { filter: { "jms-selector": types.wrap_described("a = 1", "apache.org:selector-filter:string") } },
      "not-implemented"
    ],
    ["a SQL filter", { filter: { sql: types.wrap_described("a = 1", "amqp:sql-filter") } }, "not-implemented"],
    ["browsing", { distribution_mode: "copy" }, "not-implemented"],
    ["a durable subscription", { durable: 2, capabilities: ["topic"] }, "not-implemented"],
    ["a malformed address", { address: "/queues/%zz" }, "invalid-field"],
    ["a name above 255 bytes", { address: "x".repeat(256) }, "invalid-field"]
  ])("a queue refuses a link with %s, and the session goes on", (_, source, condition) =>
    within(async ({ name, wire }) => {
      await expect(wire.receiver({ address: name, ...source })).rejects.toThrow(`detach amqp:${condition}`)
      await fill(wire, name, "x")
    })
  )

  it.each<[Fields, string]>([
    [{ hostname: "vhost:missing" }, "close amqp:not-allowed"],
    [{ idle_time_out: 10 }, "close amqp:not-allowed"],
    [{ max_frame_size: 100 }, "close amqp:frame-size-too-small"]
  ])("open with %j is refused", async (open, ending) => {
    const wire = Wire.begin(broker.amqpPort, { open })
    expect(await wire.ending()).toBe(ending)
    await wire.close()
  })

  it("another version is told SASL's header, and PLAIN may answer a challenge", async () => {
    const [other, wire] = [Wire.connect(broker.amqpPort), Wire.connect(broker.amqpPort)]
    other.header(2)
    await other.closed()
    expect(other.headers).toEqual(["3.1.0.0"])
    wire.header(3)
    wire.sasl("sasl_init", { mechanism: "PLAIN" })
    await wire.next("sasl_challenge")
    wire.sasl("sasl_response", { response: Buffer.from("\0guest\0guest") })
    expect((await wire.next("sasl_outcome")).fields.code).toBe(0)
    wire.socket.destroy()
  })

  it("limits a message, its sections and the links of a connection", () =>
    within(async ({ name, open, wire }) => {
      const inParts = (handle: number, bytes: Buffer) => {
        const id = wire.transfer(handle, Buffer.alloc(0), { more: true })
        for (let at = 0; at < bytes.length; at += 100_000)
          wire.send("transfer", { handle, more: at + 100_000 < bytes.length }, bytes.subarray(at, at + 100_000))
        return wire.outcome(id, handle).catch(() => wire.ending(handle))
      }
      const handle = await wire.sender(name)
      expect(await inParts(handle, encode({ subject: "x".repeat(300_000), body: "x" }))).toBe(
        "rejected amqp:resource-limit-exceeded"
      )
      expect(await inParts(handle, encode({ body: data("x".repeat(500_000)) }))).toBe("detach amqp:link:message-size-exceeded")

      const many = await open()
      many.send("begin", { next_outgoing_id: 0, incoming_window: 1, outgoing_window: 1 }, undefined, 1)
      const attach = Wire.frame("attach", { name: "x", handle: 0x10000, role: false, target: composite(0x29) })
      const at = attach.indexOf(hex("7000010000")) + 1
      const links = Array.from({ length: 20_001 }, (_, count) => {
        const one = Buffer.from(attach)
        one.writeUInt32BE(count >> 1, at)
        one.writeUInt16BE(count & 1, 6)
        return one
      })
      many.socket.removeAllListeners("data")
      let tail = ""
      many.socket.on("data", (chunk: Buffer) => (tail = tail.slice(-200) + chunk.toString("latin1").slice(-200)))
      many.socket.write(Buffer.concat(links))
      await until(() => tail.includes("the limit of 20000 links"), "the refusal")
      many.socket.destroy()
    }))

  it("survives seeded changes to a whole conversation", { timeout: 300_000 }, async () => {
    const target = (address: string) => composite(0x29, address)
    const link = (handle: number, role: boolean, more: Fields) => Wire.frame("attach", { name: "f", handle, role, ...more })
    const transfer = (handle: number, id: number, message: Fields) =>
      Wire.frame("transfer", { handle, delivery_id: id }, encode(message))
    const rich = {
      durable: true,
      ttl: 50,
      message_id: 1,
      reply_to: "/queues/r",
      message_annotations: { "x-a": [1] },
      application_properties: { a: 1.5 }
    }
    const conversation = [
      link(0, false, { target: target("fuzz") }),
      link(1, true, { source: composite(0x28, "fuzz") }),
      Wire.frame("flow", { incoming_window: 9, next_outgoing_id: 0, outgoing_window: 9, handle: 1, link_credit: 9, drain: true }),
      transfer(0, 0, { ...rich, body: { key: "value" } }),
      link(2, false, { target: target("/exchanges/amq.topic/fuzz") }),
      transfer(2, 1, { ...rich, body: "text" }),
      link(3, false, { target: composite(0x30) }),
      Wire.frame("transfer", { handle: 3, delivery_id: 2 }, request(composite(0x31))),
      link(4, true, { source: composite(0x28, "/management") }),
      link(5, false, { target: target("/management") }),
      transfer(5, 3, {
        to: "/queues/fuzzed",
        subject: "PUT",
        body: { durable: false, exclusive: true, arguments: { "x-max-length": 3 } }
      }),
      Wire.frame("disposition", { role: true, first: 0, last: 5, state: outcomes.failed() }),
      Wire.frame("detach", { handle: 1 })
    ]
    const seeds = isFull ? 5000 : 150
    const orderlyClose = hex("00531845")
    let completedCount = 0
    for (let seed = 1; seed <= seeds; seed++) {
      const random = new SeededRandom(seed)
      const wire = Wire.begin(broker.amqpPort)
      const changed = conversation.map((one) => Buffer.from(one))
      for (let left = random.int(1, 3); left > 0; left--) {
        const bytes = random.pick(changed)
        bytes[random.int(4, bytes.length - 1)] = random.chance(0.5)
          ? random.int(0, 255)
          : random.pick([0, 0x40, 0x41, 0x45, 0xa1, 0xc0, 0xff])
      }
      const answers: Array<Buffer> = []
      wire.socket.removeAllListeners("data").on("data", (chunk: Buffer) => answers.push(chunk))
      // After an orderly close, the broker waits for the client to end the stream.
      wire.socket.end(Buffer.concat([...changed, Wire.frame("close", {})]))
      await new Promise((resolve) => wire.socket.on("close", resolve))
      if (Buffer.concat(answers).subarray(-orderlyClose.length).equals(orderlyClose)) completedCount++
    }
    expect(completedCount).toBeGreaterThan(seeds / 10)
    expect(log.filter((line) => /"level":"(error|fatal)"/i.test(line))).toEqual([])
    await within(async ({ name, wire }) => void (await fill(wire, name, "alive")))
  })
})
