/**
 * What sessions do while the memory of the process is short.
 */
import { type MemoryStage, memoryStage, processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { afterEach, expect, it, vi } from "vitest"
import type { Packet } from "./support/MemoryConnection.js"
import { MqttWorld } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

const enter = (stage: MemoryStage) => Object.assign(processMemory, { stage })

afterEach(() => void Object.assign(processMemory, { stage: memoryStage.normal, lacksFailoverRoom: false }))

const publishesIn = (packets: ReadonlyArray<Packet>) =>
  packets.flatMap((one) => (one.cmd === "publish" ? [{ id: one.messageId, dup: one.dup, payload: String(one.payload) }] : []))

it.each([
  [1, "disconnect"],
  [2, "disconnect"],
  [1, "restart"],
  [2, "restart"]
] as const)(
  "leaves large messages in flight at QoS %i to the log after a %s, and sends them again in order",
  async (qos, event) => {
    let world = await MqttWorld.make({ sources: 1 })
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
  ["refuses new state", { stage: memoryStage.refusing }],
  ["has no room for a failover", { lacksFailoverRoom: true }]
])("takes only a few short subscriptions of a session while the node %s", async (_, shortage) => {
  const client = (await MqttWorld.make()).connect("reader", persistent)
  Object.assign(processMemory, shortage)
  const codeOf = (filter: string) => (client.subscribe(filter)[0] as { granted: ReadonlyArray<unknown> }).granted[0]
  expect(codeOf("x".repeat(1025))).toBe(0x97)
  expect(Array.from({ length: 17 }, (_, at) => codeOf(`a/${at}`))).toEqual([...new Array(16).fill(0), 0x97])
  expect(codeOf("a/0")).toBe(0)
})

it("refuses a large will while the node refuses new state", async () => {
  const world = await MqttWorld.make()
  enter(memoryStage.refusing)
  const isRefused = (size: number) =>
    world.connect(`device-${size}`, { will: { topic: "a", payload: Buffer.alloc(size) } }).closed
  expect([100, 5000].map(isRefused)).toEqual([false, true])
})
