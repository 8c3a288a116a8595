/**
 * More rules, as in `Rules`: what exchanges do with headers, several keys and changing bindings.
 */
import type { Options } from "amqplib"
import { expect } from "vitest"
import { refusal, type Rule, type World } from "./Rules.js"

const declare = async ({ channel, name }: World, type: string, options: Options.AssertExchange = {}) =>
  (await channel.assertExchange(name(type), type, { durable: false, ...options })).exchange

const bound = async ({ channel }: World, exchange: string, key: string, fields?: object) => {
  const { queue } = await channel.assertQueue("", { exclusive: true })
  await channel.bindQueue(queue, exchange, key, fields)
  return queue
}

const publish = ({ confirms }: World, exchange: string, key: string, options?: Options.Publish) => {
  confirms.publish(exchange, key, Buffer.from("x"), options)
  return confirms.waitForConfirms()
}

const counts = ({ channel }: World, queues: ReadonlyArray<string>) =>
  Promise.all(queues.map(async (queue) => (await channel.checkQueue(queue)).messageCount))

export const exchangeRules: Readonly<Record<string, Rule>> = {
  "x-match asks for all or any headers, those with x- only where it says so": async (world) => {
    const exchange = await declare(world, "headers")
    const kinds = ["all", "any", "all-with-x", "any-with-x"]
    const queues = await Promise.all(kinds.map((kind) => bound(world, exchange, "", { "x-match": kind, a: 1, b: 2, "x-c": 3 })))
    for (const headers of [{}, { "x-c": 3 }, { a: { "!": "long", value: 1 } }, { a: 1, b: 2 }, { a: 1, b: 2, "x-c": 3 }]) {
      await publish(world, exchange, "", { headers })
    }
    expect(await counts(world, queues)).toEqual([2, 3, 1, 4])
    for (const kind of ["some", { "!": "long", value: 2 ** 60 }]) {
      expect(await refusal(world, (channel) => bound({ ...world, channel }, exchange, "", { "x-match": kind }))).toContain("406")
    }
  },
  "every key counts at every exchange, and the alternate exchange gets only what no key routes": async (world) => {
    const [rest, second] = [await declare(world, "fanout"), await declare(world, "direct")]
    const first = await declare(world, "direct", { alternateExchange: rest })
    await world.channel.bindExchange(second, first, "a")
    const queues = [await bound(world, rest, ""), await bound(world, second, "b")]
    await publish(world, first, "a", { CC: ["b"] })
    expect(await counts(world, queues)).toEqual([0, 1])
  },
  "a route follows changes of bindings, also in a circle; an auto-delete exchange goes with its last binding": async (world) => {
    const [first, second] = [await declare(world, "fanout", { autoDelete: true }), await declare(world, "fanout")]
    await world.channel.bindExchange(second, first, "")
    await world.channel.bindExchange(first, second, "")
    await publish(world, first, "a")
    const queue = await bound(world, second, "")
    await publish(world, first, "a")
    await world.channel.unbindQueue(queue, second, "")
    await publish(world, first, "a")
    expect(await counts(world, [queue])).toEqual([1])
    await world.channel.unbindExchange(second, first, "")
    expect(await refusal(world, (channel) => channel.checkExchange(first))).toContain("404")
  }
}
