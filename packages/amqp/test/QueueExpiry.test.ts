/**
 * `x-expires` counts only the time in which clients can reach the virtual host.
 */
import { QueueMemory } from "@effectmq/queues/scheduling/QueueMemory"
import { noStorage } from "@effectmq/queues/QueueStorage"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { long, tableOf } from "../src/codec/FieldTable.js"
import { Definitions, layerMemory } from "../src/Definitions.js"
import { MessageQueue } from "../src/queue/MessageQueue.js"
import { declarationOf } from "../src/queue/QueueArguments.js"
import { VirtualHosts } from "../src/hosts/VirtualHosts.js"
import { QueueWorld } from "./QueueWorld.js"

const expiresMs = 60_000
const slowMs = 180_000

const start = async (isRestoreSlow: boolean) => {
  const { time, turns } = new QueueWorld()
  const pass = (durationMs: number) => {
    time.endTick()
    time.advance(durationMs)
    time.endTick()
  }
  const definitions = Effect.runSync(Effect.provide(Definitions, layerMemory()))
  const queue = { name: "jobs", durable: true, autoDelete: false, arguments: tableOf({ "x-expires": long(expiresMs) }) }
  await Effect.runPromise(definitions.submit("default", [{ change: "put", definition: { kind: "queue", queue } }]))
  const hosts = new VirtualHosts({
    definitions,
    defaultTenant: "default",
    run: (effect) => void Effect.runFork(effect),
    random: () => 0,
    topics: () => Effect.succeed({ share: () => 0, delay: () => {}, follow: () => {} }),
    queues: {
      pressure: new WritePressure(),
      declaration: (definition) => declarationOf(definition),
      open: (_, declared, host) =>
        Effect.sync(() => {
          const opened = new MessageQueue(declared, host, turns, new QueueMemory(), noStorage)
          if (isRestoreSlow) pass(slowMs)
          return opened
        })
    }
  })
  if (!isRestoreSlow) hosts.expiry.pause()
  const { topology } = await Effect.runPromise(hosts.open("default"))
  return { hosts, pass, topology }
}

it.each(["restore of its virtual host", "activation of its shard group"])("a queue outlasts a slow %s", async (phase) => {
  const isRestoreSlow = phase.startsWith("restore")
  const { hosts, pass, topology } = await start(isRestoreSlow)
  if (!isRestoreSlow) {
    pass(slowMs)
    await Effect.runPromise(hosts.expiry.resume([topology]))
  }
  pass(expiresMs - 1)
  expect(topology.queue("jobs")).toBeDefined()
  pass(1)
  expect(topology.queue("jobs")).toBeUndefined()
})

it("a spared queue still expires if its virtual host opened after the end of the pause had begun", async () => {
  const { hosts, pass, topology } = await start(false)
  pass(expiresMs)
  await Effect.runPromise(hosts.expiry.resume([]))
  pass(0)
  expect(topology.queue("jobs")).toBeUndefined()
})
