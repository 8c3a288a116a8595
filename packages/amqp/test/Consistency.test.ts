/**
 * The answers about a queue that wait for a proof of ownership.
 */
import { type Confirmed, soleOwnership, untilConfirmed } from "@effectmq/cluster/ownership/Ownership"
import { QueueMemory } from "@effectmq/queues/scheduling/QueueMemory"
import { noStorage } from "@effectmq/queues/QueueStorage"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { emptyTable } from "../src/codec/FieldTable.js"
import { Channel } from "../src/amqp091/Channel.js"
import { basicGet } from "../src/amqp091/methods/basicGet.js"
import { queueDeclare } from "../src/amqp091/methods/queueDeclare.js"
import { Definitions, layerMemory } from "../src/Definitions.js"
import { MessageQueue } from "../src/queue/MessageQueue.js"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"
import { QueueWorld } from "./QueueWorld.js"

const start = () => {
  const { time, turns } = new QueueWorld()
  const proofs: Array<Confirmed> = []
  const hosts = new VirtualHosts({
    definitions: Effect.runSync(Effect.provide(Definitions, layerMemory())),
    defaultTenant: "default",
    run: (effect) => Effect.runSync(effect),
    random: () => 0,
    topics: () => Effect.succeed({ share: () => 0, delay: () => {}, follow: () => {} }),
    queues: {
      pressure: new WritePressure(),
      whenOwned: untilConfirmed({ ...soleOwnership, confirm: (done) => void proofs.push(done) }, time),
      declaration: (definition) => declarationOf(definition),
      open: (_, declared, host) => Effect.succeed(new MessageQueue(declared, host, turns, new QueueMemory(), noStorage))
    }
  })
  const host = Effect.runSync(hosts.open("default"))
  host.declareQueue({ name: "jobs", durable: false, autoDelete: false, arguments: emptyTable }, undefined, {}, () => {})
  const answers: Array<string> = []
  const { checkAvailable, wait, whenCurrent } = Channel.prototype
  const channel = {
    ...{ checkAvailable, host, wait, whenCurrent },
    connection: { hold: () => {}, release: () => {}, output: {} },
    rights: { read: () => true, write: () => true, configure: () => true },
    send: (method: string) => answers.push(method)
  } as unknown as Channel
  return { answers, channel, host, proofs, time }
}

type Request = (world: ReturnType<typeof start>) => void

const requests: Record<string, Request> = {
  "queue.declare-ok": ({ channel }) => queueDeclare(channel, { queue: "jobs", passive: true } as never),
  "basic.get-empty": ({ channel }) => basicGet(channel, { queue: "jobs" } as never),
  "the deletion of an empty queue": ({ answers, host }) =>
    host.deleteQueue(host.queueNamed("jobs", undefined), () => answers.push("the deletion of an empty queue"), { ifEmpty: true })
}

it.each(Object.entries(requests))("%s waits until ownership is confirmed", async (answer, request) => {
  const world = start()
  const { answers, proofs, time } = world
  const pass = async () => {
    time.endTick()
    time.advance(1000)
    time.endTick()
    await new Promise(setImmediate)
  }
  request(world)
  await pass()
  proofs.shift()?.(definiteError({ reason: "not-owner", message: "no majority" }))
  await pass()
  expect(answers).toEqual([])
  proofs.shift()?.(undefined)
  await pass()
  expect(answers).toEqual([answer])
})
