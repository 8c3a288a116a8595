/** An administrator lists and cancels the messages that wait for an offline client. */
import * as Effect from "effect/Effect"
import { describe, expect, it, vi } from "vitest"
import type { WaitingMessages } from "../src/sessions/WaitingMessages.js"
import { MqttWorld } from "./support/MqttWorld.js"

const persistent = { clean: false, properties: { sessionExpiryInterval: 1000 } } as const

/** Runs an effect that waits for the world's reads and writes. */
const run = async <A>(world: MqttWorld, use: (waiting: WaitingMessages) => Effect.Effect<A, unknown>): Promise<A> => {
  const waiting = world.tenant.registry.waitingFor("device")
  if (waiting === undefined) throw new Error("the device has no session")
  const fiber = Effect.runFork(use(waiting))
  await vi.waitUntil(
    () => {
      world.settle()
      return fiber.pollUnsafe()
    },
    { interval: 1 }
  )
  return Effect.runPromise(fiber.pollUnsafe() ?? Effect.die("it has ended"))
}

const listed = async (world: MqttWorld) => (await run(world, (waiting) => waiting.list(100))).messages
const topicsIn = async (world: MqttWorld) => (await listed(world)).map(({ topic }) => topic)

const cancel = async (world: MqttWorld, topic: string) => {
  const id = (await listed(world)).find((message) => message.topic === topic)?.id ?? ""
  return run(world, (waiting) => Effect.flatMap(waiting.find(id), (found) => (found ? waiting.cancel(found) : Effect.die(topic))))
}

const publish = (world: MqttWorld, topics: ReadonlyArray<string>, qos: 1 | 2 = 1) => {
  for (const [index, topic] of topics.entries()) {
    world.connect(`publisher-${index % 3}`).publish(topic, `payload of ${topic}`, { qos, messageId: 1 })
    world.advance(1)
    world.settle()
  }
}

const receivedBy = (world: MqttWorld, clientId: string) => {
  const client = world.connect(clientId, persistent)
  world.settle()
  return client.take().map((packet) => (packet.cmd === "publish" ? packet.topic : packet.cmd))
}

const withOfflineClients = async (sources = 1) => {
  const world = await MqttWorld.make({ sources })
  for (const [clientId, filter] of Object.entries({ device: "d/#", other: "#" })) {
    const client = world.connect(clientId, persistent)
    client.subscribe(filter, { qos: 1 })
    client.cut()
  }
  world.settle()
  return world
}

describe("the messages that wait for an offline client", () => {
  it("are listed oldest first, in pages, without those of other clients", async () => {
    const world = await withOfflineClients(3)
    const topics = Array.from({ length: 7 }, (_, index) => `d/${index}`)
    publish(
      world,
      topics.flatMap((topic) => [topic, "elsewhere"])
    )
    const pages: Array<Array<string>> = []
    let after: string | undefined
    do {
      const page = await run(world, (waiting) => waiting.list(3, after))
      pages.push(page.messages.map(({ topic }) => topic))
      after = page.next
    } while (after !== undefined)
    expect(pages).toEqual([topics.slice(0, 3), topics.slice(3, 6), topics.slice(6)])
  })

  it("are listed without reading the many messages of other clients between and after them", async () => {
    const world = await withOfflineClients()
    const others = Array.from({ length: 200 }, () => "elsewhere")
    publish(world, ["d/1", ...others, "d/2", "d/3", ...others, "d/4", ...others])
    const logReaders = vi.spyOn(world.tenant.registry.get("device")?.context.space.routes ?? expect.unreachable(), "logReaders")
    expect(await topicsIn(world)).toEqual(["d/1", "d/2", "d/3", "d/4"])
    expect(new Set(logReaders.mock.calls.map(([topic]) => topic))).toEqual(new Set(["d/1", "d/2", "d/3", "d/4"]))
    const { next } = await run(world, (waiting) => waiting.list(1))
    expect((await run(world, (waiting) => waiting.list(2, next))).messages).toMatchObject([{ topic: "d/2" }, { topic: "d/3" }])
    expect(await topicsIn(await world.crash())).toEqual(["d/1", "d/2", "d/3", "d/4"])
  })

  it("are found by their ids, and no other message of the log is", async () => {
    const world = await withOfflineClients()
    publish(world, ["d/1", "elsewhere"])
    const payloadOf = async (id: string) => (await run(world, (waiting) => waiting.find(id)))?.message.payload.toString()
    expect(await listed(world)).toMatchObject([{ id: "0-0", publisher: "publisher-0", qos: 1, wasSent: false }])
    expect(await payloadOf("0-0")).toBe("payload of d/1")
    for (const id of ["0-1", "0-2", "7-0", "00-0", "x", ""]) expect(await payloadOf(id), id).toBeUndefined()
  })

  it("can be cancelled for that client alone, and stay cancelled after a crash", async () => {
    const world = await withOfflineClients()
    publish(world, ["d/1", "d/2", "d/3"])
    expect(await cancel(world, "d/2")).toBe("cancelled")
    expect(world.tenant.registry.get("device")?.outbound.queuedCount).toBe(2)
    expect(world.tenant.registry.queuedCount).toBe(5)
    const again = await world.crash()
    expect(await topicsIn(again)).toEqual(["d/1", "d/3"])
    expect(receivedBy(again, "device")).toEqual(["d/1", "d/3"])
    expect(receivedBy(again, "other")).toEqual(["d/1", "d/2", "d/3"])
    expect(again.tenant.counters.totals.queued).toBe(0)
    expect(again.tenant.registry.get("device")?.progress().cancelled).toBeUndefined()
  })

  it.each([1, 2] as const)("include one of QoS %i that was sent and not acknowledged", async (qos) => {
    const world = await MqttWorld.make()
    const device = world.connect("device", persistent)
    device.subscribe("d/#", { qos })
    publish(world, ["d/1"], qos)
    expect(await cancel(world, "d/1")).toBe("connected")
    device.cut()
    publish(world, ["d/2"], qos)
    expect((await listed(world)).map(({ wasSent }) => wasSent)).toEqual([true, false])
    expect(await cancel(world, "d/1")).toBe("cancelled")
    // The client may hold the identifier of a QoS 2 message, and has to release it.
    expect(receivedBy(await world.crash(), "device")).toEqual(qos === 1 ? ["d/2"] : ["pubrel", "d/2"])
  })

  it("are not counted twice when the queue is cleared after a cancellation", async () => {
    const world = await withOfflineClients()
    publish(world, ["d/1", "d/2"])
    await cancel(world, "d/1")
    expect(world.tenant.registry.clear("device")).toBe(1)
    expect(await topicsIn(world)).toEqual([])
    expect(world.tenant.counters.totals.queued).toBe(2)
  })
})
