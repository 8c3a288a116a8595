/**
 * The typed client against a broker's process, with TLS and logins, and inside a composition.
 */
import { readFileSync } from "node:fs"
import * as Amqp from "@effectmq/amqp/AmqpProtocol"
import * as Client from "@effectmq/client/Client"
import type { ClientOptions } from "@effectmq/client/ClientOptions"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import * as TypedTopic from "@effectmq/registry/TypedTopic"
import * as LocalClient from "@effectmq/server/LocalClient"
import * as Presets from "@effectmq/server/Presets"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { afterAll, beforeAll, expect, it } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { type Certificates, makeCertificates } from "../../support/Certificates.js"
import { eventually, runQuietly } from "./kit.js"
import { startWorkload } from "./workload.js"

let broker: BrokerProcess
let certificates: Certificates
let options: ClientOptions
const login = { username: "alice", password: Redacted.make("sesame"), tenant: "shop", mechanism: "scram-sha-256" } as const

const api = async (method: string, path: string, body?: object) => {
  const answer = await fetch(`${broker.adminUrl}/api/v1/${path}`, { method, body: JSON.stringify(body) ?? null })
  expect(answer.status).toBeLessThan(300)
  return answer.text()
}

beforeAll(async () => {
  certificates = makeCertificates()
  const ports = { kafka: await freePort(), amqp: await freePort(), admin: await freePort() }
  const registry = await freePort()
  const listeners = Object.entries(ports).flatMap(([name, port]) =>
    Object.entries({ host: "127.0.0.1", port, certFile: certificates.certFile, keyFile: certificates.keyFile }).map(
      ([key, value]) => [`${name}.tls.${key}`, value]
    )
  )
  const settings = { ...Object.fromEntries(listeners), "registry.https.port": registry, "kafka.groups.initialDelayMs": 0 }
  broker = await BrokerProcess.start({ hasAllProtocols: true, settings })
  await api("PUT", "tenants/shop", {})
  await api("PUT", "users/alice?tenant=shop", { password: "sesame" })
  options = {
    kafka: `127.0.0.1:${ports.kafka}`,
    // Nothing listens at the second address.
    amqp: [`127.0.0.1:${ports.amqp}`, `127.0.0.1:${await freePort()}`],
    registry: `https://127.0.0.1:${registry}`,
    tls: { ca: readFileSync(certificates.caFile) },
    login
  }
})
afterAll(async () => {
  await broker?.remove()
  certificates.remove()
})

const run = <A, E>(effect: Effect.Effect<A, E, Client.Client>, changes: Partial<ClientOptions> = {}) =>
  runQuietly(Effect.provide(effect, Client.layer({ ...options, ...changes })))

it("registers its schemas in its tenant, and loses nothing when the broker is killed", { timeout: 120_000 }, async () => {
  const program = Effect.gen(function* () {
    const { arrived, send } = yield* startWorkload
    yield* send
    yield* arrived
    yield* send
    yield* Effect.promise(() => broker.kill9())
    const sending = yield* Effect.forkChild(send)
    yield* Effect.promise(() => broker.start())
    yield* Fiber.join(sending)
    return yield* arrived
  })
  expect(await run(Effect.scoped(program), { timeout: "90 seconds" })).toBe(60)
  expect(await api("GET", "schemas?tenant=shop")).toMatch(/numbers-job[\s\S]*numbers-value/)
  expect(await run(Effect.flip(Client.topic("numbers", Schema.String)))).toMatchObject({ _tag: "SchemaRejected" })
})

it("tells a refused login or certificate from an outage", async () => {
  const tagsOf = (changes: Partial<ClientOptions>) => {
    const unregistered = { register: false }
    const uses: ReadonlyArray<Effect.Effect<unknown, Client.OpenError, Client.Client>> = [
      Client.topic("a", Schema.Int, unregistered),
      Client.queue("a", Schema.Int, unregistered),
      Client.topic("a", Schema.Int)
    ]
    return run(
      Effect.forEach(uses, (use) => Effect.map(Effect.flip(use), ({ _tag }) => _tag)),
      changes
    )
  }
  const three = (tag: string) => [tag, tag, tag]
  expect(await tagsOf({ tls: true })).toEqual(three("AccessDenied"))
  expect(await tagsOf({ login: { ...login, password: "wrong" } })).toEqual(three("AccessDenied"))
  const nobody = `127.0.0.1:${await freePort()}`
  expect(await tagsOf({ kafka: nobody, amqp: nobody, registry: `https://${nobody}`, timeout: 100 })).toEqual(three("Unavailable"))
  // The password would not be encrypted.
  expect((await tagsOf({ kafka: nobody, amqp: nobody, registry: `http://${nobody}`, timeout: 100 }))[2]).toBe("Refused")
  expect(await tagsOf({ kafka: [], amqp: [], registry: nobody })).toEqual(three("Refused"))
})

it("ends its workers and subscriptions with its scope, after the running job", async () => {
  const events: Array<string> = []
  const { fibers, queue } = await run(
    Effect.gen(function* () {
      const [queue, topic] = [yield* Client.queue("closing", Schema.Int), yield* Client.topic("closing", Schema.Int)]
      const handler = () =>
        Effect.gen(function* () {
          events.push("started")
          for (let index = 0; index < 20; index++) yield* topic.publish(index)
          events.push("finished")
        })
      const fibers = [
        yield* Effect.forkDetach(queue.work(handler)),
        yield* Effect.forkDetach(Stream.runDrain(topic.subscribe("a")))
      ]
      yield* queue.offer(1)
      yield* eventually(() => events.length > 0, "the job runs")
      return { fibers, queue }
    })
  )
  expect(events).toEqual(["started", "finished"])
  await runQuietly(Fiber.awaitAll(fibers))
  expect((await runQuietly(Effect.flip(queue.offer(2)))).message).toContain("the client is closed")
})

it("runs inside a composition, beside a typed topic", async () => {
  const loopback = { "kafka.tcp.host": "127.0.0.1", "kafka.tcp.port": 0, "amqp.tcp.host": "127.0.0.1", "amqp.tcp.port": 0 }
  const composition = LocalClient.layer({ login: { username: "app", password: "secret" } }).pipe(
    Layer.provideMerge(Presets.protocols(Kafka.registration, Amqp.registration)),
    Layer.provide([Presets.passwords((user) => user === "app"), Presets.allowAll, Presets.minimal]),
    Layer.provideMerge(Presets.inMemory({ ...loopback, "kafka.groups.initialDelayMs": 0 }))
  )
  const program = Effect.gen(function* () {
    const { arrived, send } = yield* startWorkload
    yield* Effect.andThen(send, arrived)
    const typed = yield* TypedTopic.open("numbers", Schema.Int)
    return yield* Stream.runCount(Stream.take(typed.subscribe("b"), 20))
  })
  expect(await runQuietly(Effect.provide(Effect.scoped(program), composition))).toBe(20)
})
