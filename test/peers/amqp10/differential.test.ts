/**
 * AMQP 1.0 beside RabbitMQ: it obeys the rules that EffectMQ is held to, and seeded sequences of operations show a client the same on both.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { attempts, observeCounts } from "../../conformance/amqp10/DeliveryCounts.js"
import { obey, rules } from "../../conformance/amqp10/Rules.js"
import { data, outcomes, type Received } from "../../conformance/amqp10/Wire.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { isFull } from "../../support/Full.js"
import { startRabbit } from "../amqp/RabbitPeer.js"
import { askOverLink, messagesOf091, messagesOf10, readBy091, readBy10 } from "./conversions.js"

let rabbit: Awaited<ReturnType<typeof startRabbit>>
let broker: BrokerProcess
beforeAll(async () => {
  ;[rabbit, broker] = await Promise.all([startRabbit(), BrokerProcess.start({ hasAllProtocols: true })])
})
afterAll(() => Promise.all([rabbit?.stop(), broker?.remove()]))

describe("RabbitMQ obeys the rules that EffectMQ is held to", () => {
  it.each(Object.entries(rules))("%s", (_, rule) => obey(rabbit.port, rule), 30_000)
})

const ofBoth = <A>(observe: (port: number) => Promise<A>) => Promise.all([observe(rabbit.port), observe(broker.amqpPort)])

it.concurrent.each(Object.entries(attempts))("counts the deliveries of a message that returns by %s", async (_, attempt) => {
  const [theirs, ours] = await ofBoth((port) => observeCounts(port, attempt))
  expect(ours).toEqual(theirs)
})

/** What a reader of 0.9.1 gets here instead. docs/reference/protocols/amqp-1.0.md lists these differences. */
const ownConversions: Readonly<Record<string, object>> = {
  "body string": { content: "0x74c3ab7874", type: undefined },
  "body binary": { content: "0x00ff", type: undefined },
  "annotation binary": { headers: { "x-a": "0x00ff" } },
  "application property binary": { headers: { a: "0x00ff" } }
}

/** RabbitMQ cannot convert these values, and closes the reader's connection. Here they become text. */
const textByType: Readonly<Record<string, string>> = { char: "A", uuid: "urn:uuid:00112233-4455-6677-8899-aabbccddeeff" }

it.each(Object.entries(messagesOf10))("gives 0.9.1 a message of 1.0 with %s", async (what, message) => {
  const text = textByType[/^(?:annotation|application property) (\w+)$/.exec(what)?.[1] ?? ""]
  if (text !== undefined) {
    await expect(readBy091(rabbit.port, message)).rejects.toThrow()
    return expect(Object.values((await readBy091(broker.amqpPort, message)).headers)).toEqual([text])
  }
  const [theirs, ours] = await ofBoth((port) => readBy091(port, message))
  expect(ours).toEqual({ ...theirs, ...ownConversions[what] })
})

it.each(Object.entries(messagesOf091))("gives 1.0 a message of 0.9.1 with %s", async (_, message) => {
  const [theirs, ours] = await ofBoth((port) => readBy10(port, message))
  expect(ours).toEqual(theirs)
})

it("answers on the management link", async () => {
  const [theirs, ours] = await ofBoth(askOverLink)
  expect(ours).toEqual(theirs)
})

const shown = ({ message, settled, text }: Received, isCounted: boolean) => {
  const {
    application_properties: properties,
    delivery_count: failures,
    durable,
    first_acquirer: isFirst,
    priority,
    subject
  } = message
  const { "x-exchange": exchange, "x-first-death-reason": reason } = message.message_annotations ?? {}
  const header = { durable: durable === true, priority: priority ?? 4, isFirst: isFirst === true }
  // RabbitMQ's classic queues do not count failures.
  return JSON.stringify({
    text,
    settled,
    ...header,
    failures: isCounted ? (failures ?? 0) : 0,
    subject,
    properties,
    exchange,
    reason
  })
}

/** What a client sees of one seed's operations. Messages are taken by draining, so that every step has an end. */
const observe = async (port: number, seed: number): Promise<ReadonlyArray<string>> => {
  const seen: Array<string> = []
  const random = new SeededRandom(seed)
  const isQuorum = random.chance(0.3)
  const limit = isQuorum ? {} : random.pick([{}, { "x-max-length": 3 }, { "x-max-priority": 5 }])
  await obey(port, async ({ name, wire }) => {
    const dead = await wire.queue(`${name}-dead`)
    const deadLetters = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": `${name}-dead` }
    const address = await wire.queue(name, { "x-queue-type": isQuorum ? "quorum" : "classic", ...deadLetters, ...limit })
    await wire.manage("POST", "/bindings", {
      source: "amq.topic",
      destination_queue: name,
      binding_key: `${name}.a`,
      arguments: {}
    })
    const sender = await wire.sender(undefined)
    const receiver = await wire.receiver(address, 0, { snd_settle_mode: random.chance(0.2) ? 1 : 0 })
    const held: Array<number> = []
    for (let step = 0; step < 40; step++) {
      const operation = random.pick(["publish", "publish", "publish", "drain", "settle", "settle", "count"])
      if (operation === "publish") {
        const to = random.pick([
          address,
          address,
          `/exchanges/amq.topic/${name}.a`,
          `/exchanges/amq.topic/${name}.b`,
          "/queues/none",
          "/x"
        ])
        const priority = isQuorum ? undefined : random.int(0, 6)
        const body = random.pick([data(`${step}`), `${step}`])
        const message = { to, body, durable: random.chance(0.5), subject: `s${step}`, application_properties: { step } }
        seen.push(await wire.publish(sender, priority === undefined ? message : { ...message, priority }))
      } else if (operation === "drain") {
        // RabbitMQ's quorum queues redeliver in the order of return, so only one message is out at a time.
        const all = await wire.drain(receiver, isQuorum ? 1 - held.length : random.int(1, 3))
        held.push(...all.filter(({ settled }) => !settled).map(({ id }) => id))
        seen.push(...all.map((one) => shown(one, isQuorum)), "drained")
      } else if (operation === "count") seen.push(`ready ${(await wire.manage("GET", address)).body.message_count}`)
      else if (held.length > 0) {
        const [how, outcome] = random.pick(Object.entries(outcomes))
        wire.settle(held.splice(random.int(0, held.length - 1), 1)[0] as number, outcome())
        // A drain goes through the queue behind the outcome.
        await wire.drain(receiver, 0)
        seen.push(how)
      }
    }
    await wire.drain(receiver, 0)
    seen.push(...(await wire.drain(await wire.receiver(dead, 0))).map((one) => shown(one, false)))
  })
  return seen
}

it.concurrent.each(Array.from({ length: isFull ? 200 : 30 }, (_, index) => index + 1))("seed %i", async (seed) => {
  const [theirs, ours] = await Promise.all([observe(rabbit.port, seed), observe(broker.amqpPort, seed)])
  expect(ours).toEqual(theirs)
})
