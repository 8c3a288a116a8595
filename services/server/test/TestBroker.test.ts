/** The broker that users start in their own tests, with a real client. */
import * as Effect from "effect/Effect"
import mqtt from "mqtt"
import { afterEach, describe, expect, it } from "vitest"
import { layer, type RunningTestBroker, startTestBroker, TestBroker, type TestBrokerOptions } from "../src/TestBroker.js"

const open: Array<RunningTestBroker> = []
const start = async (options?: TestBrokerOptions) => {
  const broker = await startTestBroker(options)
  open.push(broker)
  return broker
}
afterEach(async () => {
  for (const broker of open.splice(0)) await broker.stop()
})

describe("a broker in a test", () => {
  it("takes clients, and tells what was published", async () => {
    const broker = await start()
    const client = await mqtt.connectAsync(broker.url)
    await client.publishAsync("rooms/1/light", "on", { qos: 1, retain: true })
    await client.publishAsync("other", "x")
    expect(await broker.waitFor("rooms/#")).toMatchObject([{ topic: "rooms/1/light", qos: 1, retain: true }])
    expect(broker.published("rooms/+/light").map(({ payload }) => payload.toString())).toEqual(["on"])
    await broker.waitFor("other")
    expect(broker.published()).toHaveLength(2)
    await client.endAsync()
  })

  it("moves its clock: delayed messages, wills and the ends of sessions", async () => {
    const broker = await start()
    const client = await mqtt.connectAsync(broker.url, {
      protocolVersion: 5,
      clientId: "gone",
      clean: false,
      properties: { sessionExpiryInterval: 7200 },
      will: { topic: "wills/gone", payload: Buffer.from("bye"), qos: 1, retain: false, properties: { willDelayInterval: 3600 } }
    })
    await client.publishAsync("$delayed/1800/later", "now", { qos: 1 })
    client.options.reconnectPeriod = 0
    client.stream.destroy()
    expect(broker.published()).toEqual([])
    await broker.advance(1800_000)
    expect(broker.published().map(({ topic }) => topic)).toEqual(["later"])
    await broker.advance(1800_000)
    expect((await broker.waitFor("wills/#"))[0]?.payload.toString()).toBe("bye")
    await broker.advance(3600_000)
    const again = await mqtt.connectAsync(broker.url, { protocolVersion: 5, clientId: "gone", clean: false })
    expect(again.connected).toBe(true)
    await again.endAsync()
  })

  it("waits only for the rest of a delay after its clock has moved", async () => {
    const broker = await start()
    const client = await mqtt.connectAsync(broker.url)
    await client.publishAsync("$delayed/1800/later", "now", { qos: 1 })
    await client.endAsync()
    await broker.advance(1799_800)
    expect(await broker.waitFor("later")).toHaveLength(1)
  })

  it("lets in whom it is told to", async () => {
    const broker = await start({ users: { alice: "secret" } })
    await expect(mqtt.connectAsync(broker.url, { reconnectPeriod: 0 }, false)).rejects.toThrow()
    const client = await mqtt.connectAsync(broker.url, { username: "alice", password: "secret" })
    await client.endAsync()
  })

  it("is a Layer for those who test with Effect", () =>
    Effect.gen(function* () {
      const broker = yield* TestBroker
      const client = yield* Effect.promise(() => mqtt.connectAsync(broker.url))
      yield* Effect.promise(() => client.publishAsync("a", "b"))
      expect(yield* Effect.promise(() => broker.waitFor("a"))).toHaveLength(1)
      yield* Effect.promise(() => client.endAsync())
    }).pipe(Effect.provide(layer()), Effect.runPromise))
})
