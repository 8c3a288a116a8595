/** A clean start is answered only when a crash can no longer restore the client's previous session [MQTT-3.1.2-4]. */
import type { BrokerNodes } from "@effectmq/messaging/cluster/BrokerNodes"
import { MemoryNodes } from "@effectmq/network/nodes/MemoryNodeTransport"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { batchLimitsOf } from "@effectmq/storage/batches/batchLimitsOf"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as mqtt from "mqtt-packet"
import { expect, it, vi } from "vitest"
import * as ClientClaims from "../src/cluster/ClientClaims.js"
import { endingMsMax } from "../src/sessions/EndingSessions.js"
import { MqttWorld } from "./support/MqttWorld.js"

const withOldSession = async () => {
  const world = await MqttWorld.make()
  world.connect("device", { clean: false, properties: { sessionExpiryInterval: 100 } }).cut()
  world.settle()
  return world
}

/** Sends CONNECT and ends the tick, without committing any write. */
const startClean = (world: MqttWorld, clientId: string) => {
  const client = world.client()
  client.send({ cmd: "connect", clientId, clean: true, keepalive: 0 })
  world.time.endTick()
  return client
}

it("waits for the end of the old session in the same group, also when the client tries again", async () => {
  const world = await withOldSession()
  expect(startClean(world, "device").take()).toEqual([])
  const retry = startClean(world, "device")
  expect(retry.take()).toEqual([])
  expect(startClean(world, "new").take()).toMatchObject([{ cmd: "connack", reasonCode: 0 }])
  world.settle()
  expect(retry.take()).toMatchObject([{ cmd: "connack", reasonCode: 0, sessionPresent: false }])
  expect((await world.crash()).tenant.registry.size).toBe(0)
})

it("is refused after a limited time if the end cannot be written, and admitted once it is", async () => {
  const world = await withOldSession()
  for (const shard of world.shards) shard.broken = true
  const client = startClean(world, "device")
  world.settle()
  expect(client.take()).toEqual([])
  world.advance(endingMsMax)
  expect(client.take()).toMatchObject([{ cmd: "connack", reasonCode: 0x88 }])
  for (const shard of world.shards) shard.broken = false
  world.advance(1000)
  expect(world.connect("device").connack).toMatchObject({ reasonCode: 0 })
  expect((await world.crash()).tenant.registry.size).toBe(0)
})

it("ends a session whose filters are too many for one batch", async () => {
  const world = await MqttWorld.make()
  const appends = [...world.shards].map((shard) => vi.spyOn(shard, "append"))
  const old = world.connect("device", { clean: false, properties: { sessionExpiryInterval: 100 } })
  for (let index = 0; index < 500; index++) old.subscribe(`${index}/${"x".repeat(3000)}`)
  old.cut()
  expect(world.connect("device").connack).toMatchObject({ reasonCode: 0 })
  const largest = Math.max(...appends.flatMap(({ mock }) => mock.calls.map(([batch]) => batch.length)))
  expect(largest).toBeGreaterThan(256 * 1024)
  expect(largest).toBeLessThanOrEqual(batchLimitsOf({}).sharedBytesMax)
  world.connect("device", { clean: false, properties: { sessionExpiryInterval: 100 } }).cut()
  const restarted = await world.crash()
  const device = restarted.connect("device", { clean: false })
  expect(device.connack).toMatchObject({ sessionPresent: true })
  restarted.connect("publisher").publish(`0/${"x".repeat(3000)}`, "for the old session")
  restarted.settle()
  expect(device.take()).toEqual([])
})

it("holds back the client's end until a PUBLISH behind its CONNECT is handled", async () => {
  const world = await withOldSession()
  const subscriber = world.connect("subscriber")
  subscriber.subscribe("t")
  const client = world.client()
  const release = vi.fn()
  const holdInput = vi.fn(() => release)
  client.machine.budget.holdInput = holdInput
  const options = { protocolVersion: 5 } as const
  const connect = mqtt.generate({ cmd: "connect", clientId: "device", clean: true, ...options }, options)
  const publish = mqtt.generate({ cmd: "publish", topic: "t", payload: "x", qos: 0, retain: false, dup: false }, options)
  client.raw(Buffer.concat([connect, publish]))
  expect([holdInput.mock.calls.length, release.mock.calls.length]).toEqual([1, 0])
  world.settle()
  expect(subscriber.take()).toMatchObject([{ cmd: "publish", topic: "t" }])
  client.cut()
  expect(release).toHaveBeenCalledOnce()
})

it("finds the group listed until the end of its session is durable", async () => {
  const world = await withOldSession()
  const reports: Array<boolean> = []
  world.tenant.registry.onSession = (_, exists) => void reports.push(exists)
  world.tenant.registry.delete("device")
  expect(reports).toEqual([])
  world.settle()
  expect(reports).toEqual([false])
})

it.each([
  { isWritten: true, home: 1 },
  { isWritten: false, home: 2 }
])("is granted to group $home if the end of the old session in group 2 is written: $isWritten", ({ home, isWritten }) =>
  Effect.gen(function* () {
    const links = new MemoryNodes()
    const targets = [1, 2].map((nodeId) => ({ nodeId, address: `node-${nodeId}:1` }))
    const group = (groupId: number, { tenant: { registry }, time }: MqttWorld) =>
      Effect.flatMap(Layer.build(links.layer(groupId)), (context) => {
        const transport = Context.get(context, NodeTransport)
        const nodes: BrokerNodes = {
          transport,
          alive: () => targets,
          lost: () => [],
          keeperOf: () => targets[0],
          version: () => 0,
          changedAtVersion: () => 0,
          onChange: () => () => {}
        }
        return ClientClaims.make({
          nodes,
          time,
          registries: () => [],
          registry: () => registry,
          mayBeBehind: () => false,
          log: () => {}
        })
      })
    const old = yield* Effect.promise(withOldSession)
    yield* group(2, old)
    const claims = yield* group(1, yield* Effect.promise(() => MqttWorld.make()))
    const granted: Array<string> = []
    const homes: Array<number | undefined> = []
    for (const clientId of ["device", "new"]) {
      claims.claim("default", clientId, true, (groupId) => {
        granted.push(clientId)
        homes.push(groupId)
      })
    }
    const isGranted = (clientId: string) =>
      Effect.promise(() => expect.poll(() => granted, { timeout: 20_000 }).toContain(clientId))
    // Both questions share a link, so an immediate answer to the first would have arrived by now.
    yield* isGranted("new")
    expect([granted, old.tenant.registry.size]).toEqual([["new"], 0])
    for (const shard of old.shards) shard.broken = !isWritten
    old.settle()
    if (!isWritten) old.advance(endingMsMax)
    yield* isGranted("device")
    expect(homes).toEqual([1, home])
    expect((yield* Effect.promise(() => old.crash())).tenant.registry.size).toBe(isWritten ? 0 : 1)
  }).pipe(Effect.scoped, Effect.runPromise)
)
