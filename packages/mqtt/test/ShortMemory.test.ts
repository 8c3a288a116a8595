/**
 * What sessions do while the memory of the process is short.
 */
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { Budget, memoryStage, type MemoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { afterAllocating, stopWatchingAllocations } from "@effectmq/runtime/memory/allocations"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import type { ClientConnection } from "../src/connections/core/ClientConnection.js"
import { inboundUseBytes } from "../src/sessions/core/UnreleasedCount.js"
import { MessageSaver } from "../src/handover/CarriedMessages.js"
import type { Packet } from "./support/MemoryConnection.js"
import { MqttWorld, type WorldOptions } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

const enter = (stage: MemoryStage) => budget.update({ stage })

let budget = new Budget()
afterEach(() => void (budget = new Budget()))

const identifierCount = () => budget.of.unreleasedPublishes.bytes / inboundUseBytes

const publishesIn = (packets: ReadonlyArray<Packet>) =>
  packets.flatMap((one) =>
    one.cmd === "publish" ? [{ id: one.messageId as number, dup: one.dup, payload: String(one.payload) }] : []
  )

it.each([
  [1, "disconnect"],
  [2, "disconnect"],
  [1, "restart"],
  [2, "restart"]
] as const)(
  "leaves large messages in flight at QoS %i to the log after a %s, and sends them again in order",
  async (qos, event) => {
    let world = await MqttWorld.make({ budget, sources: 1 })
    const reader = world.connect("reader", persistent)
    reader.subscribe("a", { qos })
    const publish = (payload: string, messageId: number) => world.connect("publisher").publish("a", payload, { qos, messageId })
    for (const [at, payload] of ["x".repeat(5000), "small", "y".repeat(5000)].entries()) publish(payload, at + 1)
    const sent = publishesIn(reader.take())
    expect(sent).toHaveLength(3)
    if (event === "disconnect") enter(memoryStage.reclaiming)
    reader.cut()
    publish("later", 4)
    world.save()
    world.settle()
    enter(memoryStage.reclaiming)
    if (event === "restart") world = await world.crash()
    expect(world.tenant.registry.get("reader")?.outbound.inflight?.bytes).toBeLessThan(2000)

    const [back, received] = [world.connect("reader", persistent), [] as typeof sent]
    await vi.waitFor(() => {
      world.settle()
      received.push(...publishesIn(back.take()))
      expect(received).toHaveLength(4)
    })
    expect(received).toEqual([...sent.map((one) => ({ ...one, dup: true })), expect.objectContaining({ payload: "later" })])
  }
)

it.each([
  ["persistent", persistent, 3],
  ["clean", {}, 0]
])("reports the copies that a %s session makes of its messages in flight when its client leaves", async (_, options, count) => {
  const world = await MqttWorld.make({ budget, sources: 1 })
  const reader = world.connect("reader", options)
  reader.subscribe("a", { qos: 1 })
  for (const messageId of [1, 2, 3]) world.connect("publisher").publish("a", "small", { qos: 1, messageId })
  expect(publishesIn(reader.take())).toHaveLength(3)
  let copyCount = 0
  const copied = () => {
    copyCount++
    afterAllocating(1, copied)
  }
  afterAllocating(1, copied)
  reader.cut()
  stopWatchingAllocations(copied)
  expect(copyCount).toBe(count)
})

it("a QoS 2 identifier that waits for PUBREL keeps no topic, and counts against a clean session's client", async () => {
  const before = identifierCount()
  const world = await MqttWorld.make({ budget, sources: 1 })
  world.connect("kept", { clean: false, version: 4 }).publish("a", "x", { qos: 2, messageId: 1 })
  world.connect("clean", { version: 4 }).publish("a", "x", { qos: 2, messageId: 1 })
  world.settle()
  const [kept, clean] = ["kept", "clean"].map((clientId) => world.tenant.registry.get(clientId))
  expect(kept?.inbound.get(1)).toMatchObject({ settled: true, topic: undefined })
  const clients = [kept?.client, clean?.client] as Array<ClientConnection>
  expect(clients.map((client) => client.evictableBytes())).toEqual([0, inboundUseBytes])
  expect(identifierCount()).toBe(before + 2)
  for (const clientId of ["kept", "clean"]) world.connect(clientId)
  world.settle()
  expect(identifierCount()).toBe(before)
})

const leaveRoomForIdentifiers = (count: number) => budget.update({ workingBytes: 8 * inboundUseBytes * count })

const receivedCount = (client: ReturnType<MqttWorld["connect"]>, from: number, until: number) => {
  const answers: Array<Packet> = []
  for (let messageId = from; messageId < until; messageId++) answers.push(...client.publish("a", "x", { qos: 2, messageId }))
  return answers.filter(({ cmd }) => cmd === "pubrec").length
}

it("the QoS 2 identifiers of all shard groups share one limit, until their group leaves the node", async () => {
  leaveRoomForIdentifiers(1530)
  const [first, second] = [await MqttWorld.make({ budget, sources: 1 }), await MqttWorld.make({ budget, sources: 1 })]
  const connect = (world: MqttWorld) => world.connect("hoarder", { clean: false, version: 4 })
  expect([receivedCount(connect(first), 1, 501), receivedCount(connect(second), 1, 1100)]).toEqual([500, 1030])
  first.tenants.close()
  expect(receivedCount(connect(second), 1031, 1600)).toBe(500)
})

it("a persistent session of MQTT 3 must release its QoS 2 identifiers once they fill their share of memory", async () => {
  leaveRoomForIdentifiers(1030)
  const world = await MqttWorld.make({ budget, sources: 1 })
  const connect = (clientId: string) => world.connect(clientId, { clean: false, version: 4 })
  expect(receivedCount(connect("hoarder"), 1, 1032)).toBe(1030)
  expect(world.tenant.registry.get("hoarder")?.client).toBeUndefined()
  expect(receivedCount(connect("other"), 1, 4)).toBe(3)
  const back = connect("hoarder")
  for (let messageId = 1; messageId <= 10; messageId++) back.send({ cmd: "pubrel", messageId })
  expect(receivedCount(back, 1031, 1032)).toBe(1)
})

const large = "x".repeat(5000)

/** The client `reader` is offline, and the one message in flight to it is unloaded. */
const withUnloaded = async (qos: 1 | 2, options: WorldOptions = {}) => {
  const world = await MqttWorld.make({ budget, sources: 1, ...options })
  const reader = world.connect("reader", persistent)
  reader.subscribe("a", { qos })
  world.connect("publisher").publish("a", large, { qos, messageId: 1 })
  const [sent] = publishesIn(reader.take())
  enter(memoryStage.reclaiming)
  reader.cut()
  expect(world.tenant.registry.get("reader")?.outbound.inflight?.bytes).toBeLessThan(2000)
  expect(world.tenant.registry.get("reader")?.outbound.inOrder()).toMatchObject([{ message: { payloadBytes: large.length } }])
  return { world, sent, log: world.shard("__mqtt/0") }
}

it("keeps an unloaded message while the log cannot be read", async () => {
  const { log, sent, world } = await withUnloaded(1)
  const read = vi.spyOn(log, "read").mockReturnValue(Effect.fail(definiteError({ reason: "io", message: "broken" })) as never)
  const back = world.connect("reader", persistent)
  await vi.waitFor(() => {
    world.advance(1000)
    expect(read.mock.calls.length).toBeGreaterThan(1)
  })
  expect(publishesIn(back.take())).toEqual([])
  read.mockRestore()
  await vi.waitFor(() => {
    world.advance(1000)
    expect(publishesIn(back.take())).toEqual([{ ...sent, dup: true }])
  })
})

it("neither carries nor reports an unloaded message that its client acknowledges before it is read", async () => {
  const { log, sent, world } = await withUnloaded(2)
  vi.spyOn(log, "read").mockReturnValue(Effect.never)
  const onMessageEvent = vi.fn()
  world.tenant.space.observeMessages(onMessageEvent)
  const back = world.connect("reader", persistent)
  back.take()
  expect(back.ask({ cmd: "pubrec", messageId: sent.id })).toMatchObject([{ cmd: "pubrel", messageId: sent.id }])
  const deliveries = () => world.tenant.registry.get("reader")?.outbound.inOrder()
  const saver = new MessageSaver({ isFinalized: false, save: () => {} }, "default")
  expect(deliveries()?.map((one) => saver.save(one).batch)).toEqual([""])
  expect(back.ask({ cmd: "pubcomp", messageId: sent.id })).toEqual([])
  expect(deliveries()).toEqual([])
  expect(onMessageEvent).not.toHaveBeenCalled()
})

it("withdraws an unloaded message that its client may no longer read", async () => {
  let isAllowed = true
  const { world } = await withUnloaded(1, { permissions: { publish: () => true, subscribe: () => isAllowed } })
  isAllowed = false
  expect(publishesIn(world.connect("reader", persistent).take())).toEqual([])
  expect(world.tenant.registry.get("reader")?.outbound.inflightCount).toBe(0)
})

it.each([
  ["refuses new state", { stage: memoryStage.refusing }],
  ["has a nearly full heap", { isHeapFull: true }],
  ["has no room for a failover", { lacksFailoverRoom: true }]
])("takes only a few short subscriptions of a session while the node %s", async (_, shortage) => {
  const client = (await MqttWorld.make({ budget })).connect("reader", persistent)
  budget.update(shortage)
  const codeOf = (filter: string) => (client.subscribe(filter)[0] as { granted: ReadonlyArray<unknown> }).granted[0]
  expect(codeOf("x".repeat(1025))).toBe(0x97)
  expect(Array.from({ length: 17 }, (_, at) => codeOf(`a/${at}`))).toEqual([...new Array(16).fill(0), 0x97])
  expect(codeOf("a/0")).toBe(0)
})

it("counts the length of filters for as long as they are subscribed", async () => {
  const world = await MqttWorld.make({ budget })
  const [first, second, { routes }] = [world.connect("first"), world.connect("second"), world.tenant.space]
  for (const filter of ["a/b", "a/b", "$share/workers/c/#"]) for (const client of [first, second]) client.subscribe(filter)
  expect(routes.filterBytes).toBe(2 * "a/b".length + 2 * "workersc/#".length)
  first.cut()
  second.cut()
  world.settle()
  expect(routes.filterBytes).toBe(0)
})

it("refuses a large will while the node refuses new state", async () => {
  const world = await MqttWorld.make({ budget })
  enter(memoryStage.refusing)
  const isRefused = (size: number) =>
    world.connect(`device-${size}`, { will: { topic: "a", payload: Buffer.alloc(size) } }).closed
  expect([100, 5000].map(isRefused)).toEqual([false, true])
})
