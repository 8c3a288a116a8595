/**
 * The presets of docs/composing.md with real clients, and what must not compile. test/install/examples.test.ts runs the examples themselves.
 */
import * as References from "effect/References"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Amqp from "@effectmq/amqp/AmqpProtocol"
import { AmqpServer } from "@effectmq/amqp/AmqpServer"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import { KafkaServer } from "@effectmq/kafka/KafkaServer"
import * as Mqtt from "@effectmq/mqtt/MqttProtocol"
import type { Authenticator } from "@effectmq/security/Authenticator"
import { Authorizer } from "@effectmq/security/Authorizer"
import { type Bans, layerNone as noBans } from "@effectmq/security/Bans"
import { type FlappingDetector, layerOff as noFlapping } from "@effectmq/security/FlappingDetector"
import * as Presets from "@effectmq/server/Presets"
import { type ConfirmChannel, connect } from "amqplib"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, expectTypeOf, it, onTestFinished } from "vitest"
import { everything } from "../../services/server/test/composing.parts.js"
import { byAmqp, byEveryProtocol, byKafka, byMqtt, type Ports } from "../support/EveryProtocol.js"

const alice = { username: "alice", password: "sesame" }
const protocols = Presets.protocols(Mqtt.registration, Kafka.registration, Amqp.registration)
const login = Presets.passwords(async (user, password) => {
  if (user === "broken") throw new Error("the directory is down")
  return user === alice.username && password === alice.password
})
const free = {
  "mqtt.ws.enabled": false,
  ...Object.fromEntries(
    ["mqtt", "kafka", "amqp"].flatMap((name) => [
      [`${name}.tcp.host`, "127.0.0.1"],
      [`${name}.tcp.port`, 0]
    ])
  )
}
const quietly = <A, E>(effect: Effect.Effect<A, E>) =>
  Effect.runPromise(Effect.provideService(effect, References.MinimumLogLevel, "Error"))

type Storage = Layer.Layer<Layer.Success<ReturnType<typeof Presets.inMemory>>, unknown>

const serving = <A>(storage: Storage, use: (ports: Ports) => Promise<A>) =>
  Effect.flatMap(Presets.listeners, (listeners) => {
    const portOf = (protocol: string) => listeners.find(({ name }) => name === `${protocol}.tcp`)?.port ?? 0
    return Effect.promise(() => use({ mqtt: portOf("mqtt"), kafka: portOf("kafka"), amqp: portOf("amqp") }))
  }).pipe(
    Effect.provide(protocols.pipe(Layer.provide([login, Presets.allowAll, Presets.minimal]), Layer.provideMerge(storage))),
    quietly
  )

const temporaryFolder = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-presets-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

it("one password check serves MQTT, Kafka and AMQP", () =>
  serving(Presets.inMemory(free), async (ports) => {
    expect(await byEveryProtocol(ports, alice)).toEqual(["hello", 0, 1])
    const wrong = { ...alice, password: "simsim" }
    await expect(byMqtt(ports.mqtt, wrong)).rejects.toMatchObject({ code: 4 })
    await expect(byMqtt(ports.mqtt)).rejects.toThrow(/refused/)
    await expect(byKafka(ports.kafka, wrong)).rejects.toThrow(/authentication failed/i)
    await expect(byAmqp(ports.amqp, wrong)).rejects.toThrow(/403/)
    await expect(byMqtt(ports.mqtt, { ...alice, username: "broken" })).rejects.toMatchObject({ code: 3 })
  }))

it("an Authorizer with only publish and subscribe also guards AMQP's queues", () => {
  const onlyAlice = Layer.succeed(Authorizer, {
    permissions: ({ principal }) => ({ publish: () => principal.user === "alice", subscribe: () => principal.user === "alice" })
  })
  const parts = Layer.mergeAll(onlyAlice, noBans, noFlapping)
  const broker = Presets.protocols(Amqp.registration).pipe(
    Layer.provide([Presets.passwords(async () => true), parts, Presets.minimal]),
    Layer.provideMerge(Presets.inMemory(free))
  )
  const deeds: ReadonlyArray<(channel: ConfirmChannel) => Promise<unknown>> = [
    (channel) => channel.assertQueue("greetings"),
    (channel) => {
      channel.sendToQueue("greetings", Buffer.from("forged"))
      return channel.waitForConfirms()
    },
    (channel) => channel.get("greetings"),
    (channel) => channel.consume("greetings", () => {}),
    (channel) => channel.bindQueue("greetings", "amq.fanout", ""),
    (channel) => channel.purgeQueue("greetings"),
    (channel) => channel.deleteQueue("greetings")
  ]
  const use = async (port: number) => {
    expect(await byAmqp(port, alice)).toBe(1)
    const connection = await connect(`amqp://mallory:any@127.0.0.1:${port}`, { noDelay: true })
    for (const deed of deeds) {
      const channel = await connection.createConfirmChannel()
      const closed = new Promise((resolve) => channel.on("error", resolve))
      await expect(deed(channel), String(deed)).rejects.toThrow()
      expect(await closed).toMatchObject({ code: 403 })
    }
    await connection.close()
    expect(await byAmqp(port, alice)).toBe(2)
  }
  return Effect.flatMap(Presets.listeners, (listeners) =>
    Effect.promise(() => use(listeners.find(({ name }) => name === "amqp.tcp")?.port ?? 0))
  ).pipe(Effect.provide(broker), quietly)
})

it("onDisk keeps records and queues over a restart, and locks its directory", async () => {
  const folder = temporaryFolder()
  const send = (ports: Ports) => byEveryProtocol(ports, alice)
  expect(await serving(Presets.onDisk(folder, free), send)).toEqual(["hello", 0, 1])
  await serving(Presets.onDisk(folder, free), async (ports) => {
    expect(await send(ports)).toEqual(["hello", 1, 2])
    await expect(serving(Presets.onDisk(folder, free), send)).rejects.toThrow(folder)
  })
})

it("the Kafka and AMQP rows of the table of parts serve clients", () =>
  Effect.gen(function* () {
    const context = yield* Layer.build(everything(temporaryFolder()))
    const [kafka, amqp] = [Context.get(context, KafkaServer), Context.get(context, AmqpServer)].map(
      (one) => one.listeners[0].port
    )
    const guest = { username: "guest", password: "guest" }
    expect(yield* Effect.promise(() => Promise.all([byKafka(kafka, guest), byAmqp(amqp, guest)]))).toEqual([0, 1])
  }).pipe(Effect.scoped, quietly))

it("a value out of range is refused with its key", async () => {
  await expect(quietly(Presets.server({ settings: { "mqtt.tcp.port": 70_000 } }))).rejects.toThrow(/mqtt\.tcp\.port/)
})

it("a missing or wrong part does not compile", () => {
  type Needs<L> = L extends Layer.Layer<never, unknown, infer R> ? R : never
  const noLogin = protocols.pipe(Layer.provide([Presets.allowAll, Presets.minimal]), Layer.provide(Presets.inMemory()))
  const noRules = protocols.pipe(Layer.provide([login, Presets.minimal]), Layer.provide(Presets.inMemory()))
  const noStorage = protocols.pipe(Layer.provide([login, Presets.allowAll, Presets.minimal]))
  expectTypeOf<Needs<typeof noLogin>>().toEqualTypeOf<Authenticator>()
  expectTypeOf<Needs<typeof noRules>>().toEqualTypeOf<Authorizer | Bans | FlappingDetector>()
  const launch = (layer: Layer.Layer<never, unknown>) => Layer.launch(layer)
  launch(Layer.provide(noStorage, Presets.inMemory()))
  // @ts-expect-error: no Authenticator
  launch(noLogin)
  // @ts-expect-error: no Authorizer
  launch(noRules)
  // @ts-expect-error: neither tenants, quotas and alarms, nor `minimal`
  launch(protocols.pipe(Layer.provide([login, Presets.allowAll]), Layer.provide(Presets.inMemory())))
  // @ts-expect-error: no storage
  launch(noStorage)
  // @ts-expect-error: that Layer provides no Authenticator, so the built-in one would stay
  Presets.server({ authenticator: Presets.allowAll })
  // @ts-expect-error: no such key
  Presets.server({ settings: { "mqtt.port": 1883 } })
  // @ts-expect-error: only the whole server reads it
  Presets.onDisk("data", { "auth.required": true })
})

it.each(["three-protocols.ts", "in-memory.ts", "ListEngine.test.ts"])("docs/composing.md shows %s, in under 20 lines", (name) => {
  const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8")
  const example = read(`docs/examples/${name}`)
  expect(read("docs/composing.md")).toContain(`\`\`\`typescript\n${example}\`\`\``)
  expect(example.split("\n").length).toBeLessThan(20)
})
