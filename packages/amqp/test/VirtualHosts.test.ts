/**
 * A virtual host that opens with stored messages.
 */
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import { emptyTable, long, tableOf, text } from "../src/codec/FieldTable.js"
import { Definitions, layerMemory } from "../src/Definitions.js"
import type { QueueDefinition } from "../src/exchanges/Definitions.js"
import { MemoryBudget } from "../src/queue/MemoryBudget.js"
import { MessageQueue } from "../src/queue/MessageQueue.js"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { noStorage } from "../src/queue/QueueStorage.js"
import { WritePressure } from "../src/queue/WritePressure.js"
import { VirtualHosts } from "../src/VirtualHosts.js"
import { messageOf, QueueWorld } from "./QueueWorld.js"

const queueOf = (name: string, given = emptyTable): QueueDefinition => ({
  name,
  durable: true,
  autoDelete: false,
  arguments: given
})

/** Opening a queue takes a second, and finds one message. */
const make = (queues: ReadonlyArray<QueueDefinition>) => {
  const { time, turns } = new QueueWorld()
  const definitions = Effect.runSync(Effect.provide(Definitions, layerMemory()))
  for (const queue of queues)
    Effect.runSync(definitions.submit("default", [{ change: "put", definition: { kind: "queue", queue } }]))
  const pass = () => {
    time.endTick()
    time.advance(1000)
    time.endTick()
  }
  const hosts = new VirtualHosts({
    definitions,
    defaultTenant: "default",
    run: (effect) => void Effect.runFork(effect),
    random: () => 0,
    topics: () => Effect.succeed({ share: () => 0, delay: () => {}, follow: () => {} }),
    queues: {
      pressure: new WritePressure(),
      declaration: (definition) => declarationOf(definition),
      open: (_, declaration, host) =>
        Effect.promise(async () => {
          pass()
          const queue = new MessageQueue(declaration, host, turns, new MemoryBudget(), noStorage)
          queue.publish(messageOf(1, { routingKey: "work" }), undefined, 0)
          return queue
        })
    }
  })
  return { hosts, pass }
}

describe("a virtual host that is being opened", () => {
  const queues = [queueOf("wait", tableOf({ "x-message-ttl": long(10), "x-dead-letter-exchange": text("") })), queueOf("work")]

  it("sends no dead letter before the queue for it is there", async () => {
    const { hosts, pass } = make(queues)
    const { topology } = await Effect.runPromise(hosts.open("default"))
    pass()
    expect([topology.queue("wait")?.counts().ready, topology.queue("work")?.counts().ready]).toEqual([0, 2])
  })

  it("is given to nobody before it is whole", async () => {
    const { hosts } = make(queues)
    const count = () => Effect.runPromise(Effect.map(hosts.open("default"), ({ topology }) => topology.queuesByName.size))
    expect(await Promise.all([count(), count()])).toEqual([2, 2])
  })
})
