import { expect, it, vi } from "@effect/vitest"
import { Messaging } from "@effectmq/messaging/Messaging"
import { BrokerPublisher, type PublishFailure } from "@effectmq/messaging/publisher/BrokerPublisher"
import { addStandIn } from "@effectmq/messaging/space/StandIn"
import amqp from "amqplib"
import * as Effect from "effect/Effect"
import mqtt from "mqtt"
import rhea from "rhea"
import { api, wholeServer } from "./adminHarness.js"

it.live("AMQP publishers learn of unroutable messages, in order, once the MQTT sessions are rebuilt", () =>
  Effect.gen(function* () {
    const space = yield* (yield* Messaging).space("default")
    const { listeners } = (yield* api("/status")).body
    const portOf = (listener: string) => listeners.find(({ name }: { name: string }) => name === listener).port
    const port = portOf("amqp.tcp")
    const duringRebuild = async (publish: () => void) => {
      const release = addStandIn(space)
      const checks = vi.spyOn(space.routes, "routeWithCrowd")
      publish()
      await expect
        .poll(() => checks.mock.calls.filter(([topic]) => topic === "a/b").length, { timeout: 20_000 })
        .toBeGreaterThan(2)
      checks.mockRestore()
      release()
    }
    yield* Effect.promise(async () => {
      const outcomes: Array<string> = []
      const connection = await amqp.connect(`amqp://127.0.0.1:${port}`)
      const channel = await connection.createConfirmChannel()
      channel.on("return", ({ fields }) => outcomes.push(fields.exchange))
      await duringRebuild(() => {
        for (const exchange of ["amq.topic", "amq.direct"])
          channel.publish(exchange, "a.b", Buffer.from("x"), { mandatory: true, persistent: true })
      })
      await channel.waitForConfirms()

      // A message with a known subscriber does not wait.
      const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf("mqtt.tcp")}`)
      await device.subscribeAsync("known")
      const release = addStandIn(space)
      channel.publish("amq.topic", "known", Buffer.from("x"), { mandatory: true })
      await channel.waitForConfirms()
      release()
      await Promise.all([device.endAsync(), connection.close()])
      expect(outcomes.splice(0)).toEqual(["amq.topic", "amq.direct"])

      const peer = rhea
        .create_container()
        .connect({ host: "127.0.0.1", port, username: "guest", password: "guest", reconnect: false })
      const sender = peer.open_sender("/exchanges/amq.topic/a.b")
      for (const outcome of ["accepted", "released"]) sender.on(outcome, () => outcomes.push(outcome))
      await duringRebuild(() => sender.once("sendable", () => sender.send({ body: "x", durable: true })))
      await expect.poll(() => outcomes, { timeout: 20_000 }).toEqual(["released"])
      peer.close()
    })
  }).pipe(Effect.provide(wholeServer()))
)

it.live("the admin API says that a message was not routed, once the MQTT subscribers are known", () =>
  Effect.gen(function* () {
    const space = yield* (yield* Messaging).space("default")
    const release = addStandIn(space)
    const route = space.routes.routeWithCrowd.bind(space.routes)
    let checkCount = 0
    vi.spyOn(space.routes, "routeWithCrowd").mockImplementation((topic) => {
      if (topic === "a/b" && ++checkCount === 3) setImmediate(release)
      return route(topic)
    })
    const { body } = yield* api("/amqp/publish", {
      method: "POST",
      body: { exchange: "amq.topic", routingKey: "a.b", payload: "x", isText: true, properties: { deliveryMode: 2 } }
    })
    expect(body).toEqual({ routed: false })
  }).pipe(Effect.provide(wholeServer()))
)

it.live("the broker's own mandatory publish fails until the MQTT subscribers are known, and then as unroutable", () =>
  Effect.gen(function* () {
    const publisher = yield* BrokerPublisher
    const publish = Effect.callback<PublishFailure | undefined>((resume) =>
      publisher.publish(
        { tenant: "default", clientId: "$rule/alarms" },
        { to: "exchange", exchange: "amq.topic", routingKey: "a.b", isMandatory: true },
        { payload: Buffer.from("x"), headers: [], isDurable: true },
        (failure) => resume(Effect.succeed(failure))
      )
    )
    yield* api("/amqp/queues/opens-the-host", { method: "PUT", body: {} })
    const release = addStandIn(yield* (yield* Messaging).space("default"))
    expect(yield* publish).toMatchObject({ code: "unavailable", reason: expect.stringContaining("not known yet") })
    release()
    expect(yield* publish).toMatchObject({ code: "invalid", reason: "no queue takes the message" })
  }).pipe(Effect.provide(wholeServer()))
)
