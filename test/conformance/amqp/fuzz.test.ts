/**
 * Seeded fuzzing of every AMQP method and of content, against a broker with a small heap. Frames are made from the codec's tables, with names that
 * exist and values at their edges; some then have bytes changed.
 */
import type { Properties } from "@effectmq/amqp/codec/ContentHeader"
import type { Field, FieldTable } from "@effectmq/amqp/codec/FieldTable"
import { type MethodName, methods } from "@effectmq/amqp/codec/Methods"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { sized } from "../../support/Full.js"
import { Stretches, stallMs } from "../../support/Stretches.mjs"
import { frameOf, methodFrame, publishFrames, RawAmqpClient } from "./RawAmqpClient.js"

const seeds = Array.from({ length: sized({ test: 1, full: 20 }) }, (_, index) => index + 1)

const names = ["a", "a", "b", "c"]
const oddTexts = [
  "",
  "amq.topic",
  "amq.rabbitmq.reply-to",
  "__proto__",
  "#",
  "#.#.*",
  "a/+",
  "$x",
  "\u0000",
  "\n",
  "é".repeat(127),
  "1"
]
const types = "direct fanout topic headers x-consistent-hash x-modulus-hash x-random x-recent-history x-delayed-message".split(
  " "
)
const counts = [0, 1, 2, 20, 1000]
const valuesByKey: Readonly<Record<string, ReadonlyArray<string | number | boolean>>> = {
  "x-queue-type": ["classic", "quorum", "stream"],
  "x-overflow": ["drop-head", "reject-publish", "reject-publish-dlx"],
  "x-dead-letter-exchange": ["", "amq.topic", ...names],
  "x-dead-letter-routing-key": [...names, "k".repeat(300)],
  "x-dead-letter-strategy": ["at-least-once"],
  "x-single-active-consumer": [true],
  "x-stream-offset": ["first", "last", "1h", -1, 3],
  "x-stream-filter": names,
  "x-match": ["any", "all-with-x"],
  "x-max-age": ["1s", "0s"],
  "x-delayed-type": types,
  "x-effectmq-engine": ["memory"],
  "alternate-exchange": names,
  "hash-header": ["CC", "x-death"],
  "hash-property": ["timestamp"],
  ...Object.fromEntries(
    "message-ttl expires max-length max-length-bytes max-priority delivery-limit consumer-timeout priority delay"
      .split(" ")
      .map((key) => [`x-${key}`, counts])
  ),
  ...Object.fromEntries(["CC", "BCC", "x-death"].map((key) => [key, []]))
}

/** Those that get somewhere are drawn more often than the whole list. */
const usualMethods =
  `queue.declare queue.declare exchange.declare queue.bind queue.bind exchange.bind basic.consume basic.get basic.get
  basic.ack basic.nack basic.reject basic.qos basic.cancel queue.delete tx.select tx.commit confirm.select`.split(/\s+/)

const framesOf = (random: SeededRandom) => {
  const text = () => random.pick(random.chance(0.15) ? oddTexts : names)
  const anyField = (depth: number): Field =>
    random.pick<() => Field>([
      () => ({ type: "S", value: random.chance(0.1) ? "k.".repeat(5000) : text() }),
      () => ({ type: random.pick(["x", "S-bytes"] as const), value: Buffer.of(0xff, 0) }),
      () => ({ type: random.pick(["l", "T"] as const), value: random.pick([-1, 2 ** 53 - 1, 2n ** 63n - 1n]) }),
      () => ({ type: "d", value: random.pick([0.5, Number.NaN, Number.POSITIVE_INFINITY]) }),
      () => ({ type: "D", value: { scale: 255, unscaled: 1 } }),
      () => ({ type: "V", value: undefined }),
      () => ({ type: "F", value: table(depth + 1) }),
      () => ({ type: "A", value: Array.from({ length: depth > 2 ? 0 : random.int(0, 3) }, () => anyField(depth + 1)) })
    ])()
  const fieldOf = (key: string, depth: number): Field => {
    const values = valuesByKey[key] ?? []
    if (values.length === 0 && random.chance(0.7))
      return { type: "A", value: [{ type: "S", value: text() }, anyField(depth + 1)] }
    if (values.length === 0 || random.chance(0.15)) return anyField(depth)
    const value = random.pick(values)
    return { type: typeof value === "string" ? "S" : typeof value === "number" ? "I" : "t", value } as Field
  }
  const table = (depth = 0): FieldTable => {
    const keys = Array.from({ length: depth > 2 ? 0 : random.pick([0, 0, 1, 2, 4]) }, () => random.pick(Object.keys(valuesByKey)))
    return new Map(keys.map((key) => [key, fieldOf(key, depth)]))
  }
  const valueFor = (field: string, type: string): unknown => {
    if (type === "bit") return random.chance(field === "durable" ? 0.7 : field === "immediate" ? 0.01 : 0.2)
    if (type === "shortstr")
      return field === "type" ? random.pick(types) : field === "exchange" && random.chance(0.2) ? "" : text()
    if (type === "longstr") return Buffer.from(text())
    if (type === "table") return table()
    return random.chance(0.05)
      ? ({ octet: 255, short: 65_535 }[type] ?? 2 ** 32 - 1)
      : field === "prefetchSize"
        ? 0
        : random.int(0, 2)
  }
  const fieldsOf = (name: MethodName) =>
    Object.fromEntries(Object.entries(methods[name].fields).map(([field, type]) => [field, valueFor(field, type)]))
  const properties = (): Properties => ({
    deliveryMode: random.int(0, 3),
    ...(random.chance(0.5) ? { headers: table() } : {}),
    ...(random.chance(0.3) ? { priority: random.pick([0, 3, 255]), timestamp: 2 ** 53, correlationId: text() } : {}),
    ...(random.chance(0.2) ? { expiration: random.pick(["0", "1", "5", "315360000000", "-1"]), replyTo: text() } : {})
  })
  const whole = (): Buffer => {
    const channel = random.chance(0.02) ? random.pick([0, 65_535]) : random.int(1, 8)
    if (random.chance(0.01)) return frameOf(random.int(0, 9), channel, Buffer.alloc(random.int(0, 20), random.int(0, 255)))
    if (random.chance(0.35))
      return publishFrames(channel, fieldsOf("basic.publish"), "x".repeat(random.pick([0, 1, 9, 70_000])), properties())
    const name = random.pick(random.chance(0.88) ? usualMethods : Object.keys(methods)) as MethodName
    return methodFrame(channel, name, fieldsOf(name))
  }
  return (): Buffer => {
    const bytes = whole()
    const at = random.int(0, Math.min(bytes.length - 1, 120))
    if (random.chance(0.02)) bytes.fill(random.pick([0, 0x7f, 0xff]), at, Math.min(at + random.int(1, 4), bytes.length))
    else if (random.chance(0.05)) bytes[at] ^= 1 << random.int(0, 7)
    return bytes
  }
}

const stretches = new Stretches()
let broker: BrokerProcess
beforeAll(async () => {
  const settings = { "amqp.queues.durability": "os" }
  broker = await BrokerProcess.start({
    hasAllProtocols: true,
    settings,
    environment: { NODE_OPTIONS: `--max-old-space-size=192 ${stretches.nodeFlag}` }
  })
  stretches.takeLongestMs()
})
afterAll(async () => {
  await broker?.remove()
  stretches.remove()
})

const expectSound = async () => {
  expect(broker.isRunning, broker.output).toBe(true)
  expect(broker.output.split("\n").filter((line) => /"level":"error"|client failed|^\s+at /.test(line))).toEqual([])
  expect(stretches.takeLongestMs()).toBeLessThan(stallMs)
  expect(broker.residentBytes()).toBeLessThan(512 * 1024 * 1024)
  const held = async () => {
    const metrics = await (await fetch(`${broker.adminUrl}/metrics`)).text()
    return [/^effectmq_connections_memory_bytes\S* (\d+)/m, /^effectmq_amqp_channels\S* (\d+)/m].map(
      (one) => one.exec(metrics)?.[1]
    )
  }
  await expect.poll(held, { timeout: 20_000 }).toEqual(["0", "0"])
}

it.each(seeds)("any frames are answered or end their own connection, seed %i", { timeout: 300_000 }, async (seed) => {
  const next = framesOf(new SeededRandom(seed))
  const seen = new Set<string>()
  for (let round = 0; round < sized({ test: 400, full: 1500 }) && broker.isRunning; round++) {
    const client = await RawAmqpClient.open(broker.amqpPort)
    const channels = [2, 3, 4, 5, 6, 7, 8].map((channel) => methodFrame(channel, "channel.open"))
    // Changed bytes may have left a frame open: the end of the stream ends it.
    client.socket.end(Buffer.concat([...channels, ...Array.from({ length: 25 }, next), methodFrame(0, "connection.close")]))
    await client.waitFor(() => false)
    for (const { name, replyCode } of client.received) seen.add(name).add(String(replyCode))
  }
  await expectSound()
  const reached =
    "basic.deliver basic.get-ok basic.return basic.ack tx.commit-ok exchange.bind-ok 403 404 406 501 502 503 504 505"
  expect(reached.split(" ").filter((one) => !seen.has(one))).toEqual([])
})

it("starts again with all that it has stored", async () => {
  await broker.stop()
  await broker.start()
  stretches.takeLongestMs()
  const client = await RawAmqpClient.open(broker.amqpPort)
  for (const queue of new Set(names)) expect((await client.call(1, "queue.delete", { queue })).name).toBe("queue.delete-ok")
  client.socket.destroy()
  await expectSound()
})
