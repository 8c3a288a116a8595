/** A deleted tenant frees its buffers, caches and `$SYS` messages, and a successor of the same name works. */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { expect, it } from "@effect/vitest"
import { Messaging } from "@effectmq/messaging/Messaging"
import * as Effect from "effect/Effect"
import mqtt from "mqtt"
import { api, wholeServer } from "./adminHarness.js"

setFlagsFromString("--expose-gc")
const collect: () => void = runInNewContext("gc")

const mark = "left-behind"
/** It is so long that later, small records do not overwrite its end in a slab. */
const topic = mark.padStart(1000, "x")
const server = wholeServer(undefined, ["sys.intervalSeconds=1"])

const until = (what: string, holds: () => boolean) =>
  Effect.promise(() => expect.poll(holds, { message: what, interval: 250, timeout: 15_000 }).toBe(true))

/** Creates the tenant with a persistent session and a retained message, and returns its space. */
const useTenant = Effect.gen(function* () {
  yield* api("/tenants/shop", { method: "PUT", body: {} })
  const { listeners } = (yield* api("/status")).body
  const { port } = listeners.find(({ name }: { name: string }) => name === "mqtt.tcp")
  yield* Effect.promise(async () => {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { username: "shop:ann", clientId: "c", clean: false })
    await client.subscribeAsync(topic, { qos: 1 })
    const received = new Promise((resolve) => client.once("message", resolve))
    await client.publishAsync(topic, "x", { qos: 1, retain: true })
    await received
    await client.endAsync()
  })
  return yield* (yield* Messaging).space("shop")
})

const deleteTenant = Effect.map(api("/tenants/shop", { method: "DELETE" }), ({ status }) => expect(status).toBe(204))

/** Weak references to the slabs that batch builders allocate within the scope. */
const watchSlabs = Effect.gen(function* () {
  const slabs: Array<WeakRef<Buffer>> = []
  const allocate = Buffer.allocUnsafeSlow
  yield* Effect.addFinalizer(() => Effect.sync(() => (Buffer.allocUnsafeSlow = allocate)))
  Buffer.allocUnsafeSlow = (sizeBytes) => {
    const buffer = allocate(sizeBytes).fill(0)
    if (new Error().stack?.includes("RecordBatchBuilder")) slabs.push(new WeakRef(buffer))
    return buffer
  }
  return slabs
})

it.scopedLive("a deleted tenant frees its write buffers and cached routes", () =>
  Effect.gen(function* () {
    const slabs = yield* watchSlabs
    const space = yield* useTenant
    const own = slabs.filter((slab) => slab.deref()?.includes(mark))
    // The sessions, the MQTT log and the retained messages have one each.
    expect(own.length).toBe(3)
    const route = new WeakRef(space.routes.route("other"))
    yield* deleteTenant
    yield* until("the slabs and the route are collected", () => {
      collect()
      return [...own, route].every((one) => one.deref() === undefined)
    })
    expect((yield* useTenant).retained.count).toBe(1)
  }).pipe(Effect.provide(server))
)

it.scopedLive("a deleted tenant has no $SYS messages until it is created again", () =>
  Effect.gen(function* () {
    const { retained } = yield* useTenant
    const hasVersion = () => retained.match("$SYS/broker/version").length > 0
    yield* until("the figures are published", hasVersion)
    yield* deleteTenant
    yield* until("the figures are removed", () => retained.match("$SYS/#").length === 0)
    yield* useTenant
    yield* until("the figures are published again", hasVersion)
  }).pipe(Effect.provide(server))
)
