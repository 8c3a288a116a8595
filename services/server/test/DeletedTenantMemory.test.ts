/** A deleted tenant loses its `$SYS` messages at once. test/sim/DeletedTenants.test.ts covers its retirement. */
import { expect, it } from "@effect/vitest"
import { Messaging } from "@effectmq/messaging/Messaging"
import * as Effect from "effect/Effect"
import mqtt from "mqtt"
import { api, wholeServer } from "./adminHarness.js"

const topic = "left-behind"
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

it.live("a deleted tenant has no $SYS messages until it is created again", () =>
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
