/** Requests that change the same object at once, on two nodes that share their metadata. */
import * as Latch from "effect/Latch"
import * as AdminServer from "@effectmq/admin/AdminServer"
import { Controller } from "@effectmq/metadata/Controller"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { api, adminApi, parts, type RequestOptions, wholeServer } from "./adminHarness.js"

/** `atOnce` holds the commands of its requests back until every request has read the image and submitted one. */
const start = Effect.gen(function* () {
  const shared = yield* Layer.build(parts(settingsWith({})))
  const controller = Context.get(shared, Controller)
  const allSubmitted = yield* Latch.make(true)
  let missing = 0
  const submit: typeof controller.submit = (command) =>
    Effect.suspend(() => (--missing === 0 ? allSubmitted.open : allSubmitted.await)).pipe(
      Effect.andThen(controller.submit(command))
    )
  const node = Layer.provideMerge(adminApi(), AdminServer.layer({ host: "127.0.0.1", port: 0, token: undefined, metrics: false }))
  const nodes = yield* Effect.replicateEffect(Layer.build(node), 2).pipe(
    Effect.provide(Context.add(shared, Controller, { leadership: () => undefined, submit }))
  )
  const send = (method: string, path: string, body?: unknown, headers: RequestOptions["headers"] = {}, at = 0) =>
    Effect.provide(api(path, { method, body, headers }), nodes[at % 2] as (typeof nodes)[number])
  const atOnce = <A>(requests: ReadonlyArray<Effect.Effect<A>>) =>
    Effect.suspend(() => {
      missing = requests.length
      allSubmitted.closeUnsafe()
      return Effect.all(requests, { concurrency: "unbounded" })
    })
  const together = (method: string, requests: ReadonlyArray<readonly [string, unknown, RequestOptions["headers"]?]>) =>
    atOnce(requests.map(([path, body, headers], at) => send(method, path, body, headers, at)))
  return { atOnce, send, together }
})

const statuses = (answers: ReadonlyArray<{ readonly status: number }>) => answers.map(({ status }) => status).sort()

it.live("every added ACL rule gets an id and a position of its own", () =>
  Effect.gen(function* () {
    const { send, together } = yield* start
    const rule = (at: number) => ({ effect: "deny", action: "publish", filter: `plant/${at}/#`, who: {} })
    const answers = yield* together(
      "POST",
      Array.from({ length: 20 }, (_, at) => ["/acl/rules", rule(at)])
    )
    const added = answers.map(({ body }) => body).sort((one, other) => one.position - other.position)
    expect(added.map(({ position }) => position)).toEqual(added.map((_, at) => 10 * (at + 1)))
    expect((yield* send("GET", "/acl")).body.rules).toEqual(added)
  })
)

it.live("a tenant is created once and keeps the limits of all requests", () =>
  Effect.gen(function* () {
    const { send, together } = yield* start
    const limits = { connectionsMax: 1, subscriptionsMax: 2, publishMessagesPerSecondMax: 3, publishBytesPerSecondMax: 4 }
    const answers = yield* together(
      "PUT",
      Object.entries(limits).map(([key, value]) => ["/tenants/shop", { [key]: value }])
    )
    expect(statuses(answers)).toEqual([200, 200, 200, 201])
    expect((yield* send("GET", "/tenants/shop")).body).toMatchObject(limits)
    const create = ["/tenants/bank", {}, { "if-none-match": "*" }] as const
    expect(statuses(yield* together("PUT", [create, create]))).toEqual([201, 412])
    expect((yield* send("PUT", "/tenants/gone", {}, { "if-match": "*" })).status).toBe(412)
  })
)

it.live("a new password does not bring back rights that are revoked at the same time", () =>
  Effect.gen(function* () {
    const { send, together } = yield* start
    yield* send("PUT", "/users/ann", { password: "old", role: "administrator", superuser: true })
    const changes = [{ role: null }, { password: "new" }, { superuser: false }]
    expect(
      statuses(
        yield* together(
          "PUT",
          changes.map((change) => ["/users/ann", change])
        )
      )
    ).toEqual([200, 200, 200])
    const { body } = yield* send("GET", "/users/ann")
    expect([body.role, body.superuser]).toEqual([undefined, false])
    expect((yield* send("PUT", "/users/gone", { password: "new" }, { "if-match": "*" })).status).toBe(412)
  })
)

it.live("of two settings that conflict with each other, only one is stored", () =>
  Effect.gen(function* () {
    const { together } = yield* start
    const answers = yield* together("PUT", [
      ["/config/mqtt.maxPacketSizeBytes", { value: "32MiB" }],
      ["/config/mqtt.unfinishedPackets.bytesMax", { value: "16MiB" }]
    ])
    expect(statuses(answers)).toEqual([200, 400])
  })
)

it.live("of two changes with the same If-Match, only one is made", () =>
  Effect.gen(function* () {
    const { send, together } = yield* start
    yield* send("PUT", "/topics/orders", { engine: "memory" })
    for (const [method, path, field] of [
      ["PATCH", "/topics/orders", "retentionBytes"],
      ["PUT", "/password-policy", "hashCost"]
    ] as const) {
      const headers = { "if-match": (yield* send("GET", path)).headers.get("etag") ?? "" }
      const answers = yield* together(
        method,
        [5, 6].map((value) => [path, { [field]: value }, headers])
      )
      expect(statuses(answers)).toEqual([200, 412])
    }
  })
)

it.live("a role is not deleted while a rule for it is added", () =>
  Effect.gen(function* () {
    const { atOnce, send } = yield* start
    yield* send("PUT", "/roles/ops", {})
    const rule = { effect: "allow", action: "all", filter: "#", who: { role: "ops" } }
    const answers = yield* atOnce([send("POST", "/acl/rules", rule), send("DELETE", "/roles/ops", undefined, {}, 1)])
    expect([
      [201, 409],
      [204, 404]
    ]).toContainEqual(statuses(answers))
  })
)

it.live(
  "replacing a rule or connector can keep a pause that the client has not seen",
  () =>
    Effect.gen(function* () {
      const { port } = yield* AdminServer.AdminServer
      const definitions = {
        "/rules/copy": { sql: 'SELECT * FROM "a/#"', actions: [{ to: "topic", topic: "copies" }] },
        "/connectors/hook": { type: "webhook", url: `http://127.0.0.1:${port}/health/ready`, filter: "b/#" }
      }
      for (const [path, definition] of Object.entries(definitions)) {
        const isPausedAfter = (headers: Record<string, string>) =>
          Effect.map(
            api(path, { method: "PUT", body: { ...definition, isPaused: false }, headers }),
            ({ body }) => (body.options ?? body).isPaused
          )
        yield* api(path, { method: "PUT", body: definition })
        yield* api(`${path}/pause`, { method: "POST" })
        expect([yield* isPausedAfter({ prefer: "keep-paused" }), yield* isPausedAfter({})]).toEqual([true, false])
      }
    }).pipe(Effect.provide(wholeServer())),
  30_000
)
