/** A node serves the protocols that it is given, and its admin API has their resources and no others. */
import * as HttpRouter from "effect/http/HttpRouter"
import { expect, it } from "@effect/vitest"
import { ok } from "@effectmq/admin/http/AdminRequest"
import { AdminServer } from "@effectmq/admin/AdminServer"
import { NodeState } from "@effectmq/admin/NodeState"
import { define } from "@effectmq/admin/Protocol"
import { protocolLimits } from "@effectmq/admin/protocols/ProtocolListeners"
import { administrator, viewer } from "@effectmq/admin/http/Routes"
import type { AmqpServer } from "@effectmq/amqp/AmqpServer"
import * as Kafka from "@effectmq/kafka/KafkaProtocol"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type * as Layer from "effect/Layer"
import { expectTypeOf } from "vitest"
import type { ConsumerGroups } from "@effectmq/kafka/admin/ConsumerGroups"
import type { Sessions } from "@effectmq/mqtt/admin/Sessions"
import { bannerLines } from "../src/Banner.js"
import * as Server from "../src/Server.js"
import type { ServerSettingsService } from "@effectmq/admin/ServerSettings"
import { api, request, wholeServer } from "./adminHarness.js"
import { amqpWithAdminApi } from "./composing.protocols.js"

const statuses = (...paths: ReadonlyArray<string>) =>
  Effect.forEach(paths, (path) => Effect.map(api(path), ({ status }) => status))
/** But for the registry's, which gives way where its port is taken. */
const listenerNames = Effect.map(NodeState, ({ listeners }) =>
  listeners.map(({ name }) => name).filter((name) => !name.startsWith("registry."))
)

it.live("without any protocol the admin API has all that is not a protocol's", () =>
  Effect.gen(function* () {
    ;(yield* NodeState).phase = "serving"
    expect(yield* listenerNames).toEqual(["admin.http"])
    for (const path of ["/health/ready", "/metrics"]) expect((yield* request(path)).status, path).toBe(200)
    expect((yield* api("/tenants/shop", { method: "PUT" })).status).toBe(201)
    expect((yield* api("/topics/orders", { method: "PUT", body: {} })).status).toBe(201)
    expect((yield* api("/users/ann", { method: "PUT", body: { password: "long enough" } })).status).toBe(201)
    expect((yield* api("/tenants/shop", { method: "DELETE" })).status).toBe(204)
    const paths = Object.entries<object>((yield* api("/openapi.json")).body.paths)
    const lists = paths.flatMap(([path, methods]) =>
      "get" in methods && !/\{|events|backup|trace|subscribers/.test(path) ? [path] : []
    )
    expect(lists).toEqual(expect.arrayContaining(["/status", "/cluster", "/users", "/topics", "/backlog", "/connections"]))
    for (const path of lists) expect((yield* api(path)).status, path).toBe(200)
    expect(yield* statuses("/sessions", "/groups", "/amqp/queues")).toEqual([404, 404, 404])
  }).pipe(Effect.provide(wholeServer([])))
)

const ended: Array<number> = []

const stomp = define({
  name: "stomp",
  title: "STOMP",
  url: (_, address) => `stomp://${address}`,
  listeners: () => Result.succeed([]),
  limits: (settings) => protocolLimits(settings, 1024),
  start: () =>
    Effect.succeed({
      context: Context.empty(),
      listeners: [],
      admin: {
        resources: {
          routes: { "GET /frames": viewer("Frames"), "GET /frames/secret": administrator("More") },
          handlers: [HttpRouter.route("GET", "/frames", ok([1])), HttpRouter.route("GET", "/frames/secret", ok([2]))]
        },
        clients: () => [{ id: 7, clientId: "c", user: undefined, address: "::1", sinceMs: 1, end: () => void ended.push(7) }],
        backlog: (_, add) => Effect.sync(() => add("queue", "jobs", 3))
      }
    })
})

it.live("a protocol of one's own brings its resources with their roles, its clients and its backlog", () =>
  Effect.gen(function* () {
    expect(yield* listenerNames).toEqual(["admin.http", "kafka.tcp"])
    expect(yield* statuses("/frames", "/groups", "/sessions", "/connections?protocol=smtp")).toEqual([200, 200, 404, 400])
    expect((yield* api("/openapi.json")).body.paths["/frames"].get.summary).toBe("Frames")
    expect((yield* api("/backlog")).body).toEqual([{ kind: "queue", name: "jobs", messages: 3 }])
    expect((yield* api("/connections?protocol=stomp")).body.connections).toMatchObject([{ id: "stomp-1-7" }])
    yield* api("/connections/stomp-1-7", { method: "DELETE" })
    expect(ended).toEqual([7])

    yield* api("/users/vi", { method: "PUT", body: { password: "long enough", role: "viewer" } })
    const { token } = (yield* api("/sign-in", { method: "POST", body: { user: "vi", password: "long enough" } })).body
    const headers = { authorization: `Bearer ${token}` }
    expect([(yield* api("/frames", { headers })).status, (yield* api("/frames/secret", { headers })).status]).toEqual([200, 403])

    const state = { ...(yield* NodeState), listeners: [{ name: "stomp.tls", host: "::1", port: 5 }] }
    expect(bannerLines(settingsWith({}), state, [stomp])[1]).toMatch(/STOMP over TLS +stomp:\/\/\[::1\]:5$/)
  }).pipe(Effect.provide(wholeServer([stomp, Kafka.registration])))
)

it.live("a composition of one's own has the admin API with its one protocol", () =>
  Effect.gen(function* () {
    expect((yield* AdminServer).port).toBeGreaterThan(0)
    expect((yield* api("/amqp/queues/jobs", { method: "PUT", body: {} })).status).toBe(201)
    expect(yield* statuses("/amqp/queues/jobs", "/users", "/groups", "/sessions")).toEqual([200, 200, 404, 404])
  }).pipe(Effect.provide(amqpWithAdminApi(["amqp.tcp.port=0"], 0)))
)

it("the server provides the services of its protocols, and of no others", () => {
  const usual = (settings: ServerSettingsService) => Server.layer(settings)
  const onlyKafka = (settings: ServerSettingsService) => Server.layer(settings, undefined, [Kafka.registration])
  type Services = Sessions | ConsumerGroups | AmqpServer
  expectTypeOf<Extract<Layer.Success<ReturnType<typeof usual>>, Services>>().toEqualTypeOf<Services>()
  expectTypeOf<Extract<Layer.Success<ReturnType<typeof onlyKafka>>, Services>>().toEqualTypeOf<ConsumerGroups>()
  expectTypeOf<Layer.Services<ReturnType<typeof usual>>>().toEqualTypeOf<never>()
})
