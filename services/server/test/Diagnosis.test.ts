/** Who asks why a device gets nothing, or whether somebody may do something, before it is done. */
import * as RecentErrors from "@effectmq/security/RecentErrors"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { api, layer } from "./adminHarness.js"

const post = (body?: unknown) => ({ method: "POST", ...(body === undefined ? {} : { body }) })
const put = (body: unknown) => ({ method: "PUT", body })

describe("long lists", () => {
  it.effect("are searched by any part of a name, a page at a time", () =>
    Effect.gen(function* () {
      expect((yield* api("/sessions?contains=ER")).body).toMatchObject({ more: false, sessions: [{ clientId: "here" }] })
      expect((yield* api("/sessions?contains=&limit=1")).body).toMatchObject({ more: true, sessions: [{ clientId: "away" }] })
      expect((yield* api("/sessions?contains=&after=away")).body).toMatchObject({ more: false, sessions: [{ clientId: "here" }] })
      for (const name of ["orders", "reorder", "sensors"]) yield* api(`/topics/${name}`, put({ engine: "memory" }))
      const names = (path: string) => Effect.map(api(path), ({ body }) => body.map((each: { name: string }) => each.name))
      expect(yield* names("/topics?contains=order")).toEqual(["orders", "reorder"])
      expect(yield* names("/topics?contains=order&after=orders&limit=1")).toEqual(["reorder"])
      expect((yield* api("/topics?limit=0")).status).toBe(400)
    }).pipe(Effect.provide(layer()))
  )
})

describe("one client", () => {
  it.effect("is told with what is on its way, and what went wrong, also where it was never let in", () =>
    Effect.gen(function* () {
      const errors = yield* RecentErrors.RecentErrors
      errors.note({ tenant: "default", clientId: "here", address: "10.0.0.1" }, "protocol error", "no PUBREL")
      errors.note({ tenant: "default", clientId: "stranger", address: "10.0.0.2" }, "client refused", "wrong password")
      expect((yield* api("/sessions/here")).body).toMatchObject({
        inflightList: [{ packetId: 7, topic: "a/1", payloadBytes: 3, state: "sent" }],
        errors: [{ what: "protocol error", detail: "no PUBREL", count: 1 }]
      })
      expect((yield* api("/client-errors?contains=STRANGE")).body).toMatchObject({
        clients: [{ clientId: "stranger", errors: [{ detail: "wrong password", address: "10.0.0.2" }] }]
      })
      expect(yield* api("/sessions/here/clear", post())).toMatchObject({ status: 200, body: { messages: 2 } })
      expect((yield* api("/sessions/nobody/clear", post())).status).toBe(404)
    }).pipe(Effect.provide(layer()))
  )
})

describe("rules", () => {
  it.effect("are asked before anybody does it", () =>
    Effect.gen(function* () {
      const ask = (body: unknown) => Effect.map(api("/acl/try", post(body)), ({ body: answer }) => answer)
      yield* api("/users/alice", put({ password: "x" }))
      yield* api("/users/root", put({ password: "x", superuser: true }))
      yield* api("/acl/rules/own", put({ effect: "allow", action: "publish", filter: "a/%c" }))
      yield* api("/acl/rules/shut", put({ effect: "deny", action: "all", filter: "a/#", who: { user: "alice" } }))
      const publish = { action: "publish", target: "a/b", user: "alice" }
      expect(yield* ask(publish)).toMatchObject({ allowed: false, by: "rule", rule: { id: "shut" }, clientId: "alice" })
      expect(yield* ask({ ...publish, clientId: "b" })).toMatchObject({ allowed: true, rule: { id: "own" } })
      expect(yield* ask({ ...publish, user: "root" })).toMatchObject({ allowed: true, by: "superuser" })
      expect(yield* ask({ ...publish, user: "bob" })).toMatchObject({ allowed: true, by: "default", userExists: false })
      expect(yield* ask({ action: "subscribe", target: "$share/g/#", user: "alice" })).toMatchObject({ allowed: false })
      expect((yield* api("/acl/try", post({ action: "publish", target: "" }))).status).toBe(400)
    }).pipe(Effect.provide(layer()))
  )

  it.effect("say whom they would shut out, and hold for nobody yet", () =>
    Effect.gen(function* () {
      const rule = { effect: "deny", action: "subscribe", filter: "a/1" }
      expect((yield* api("/acl/try/rule", post(rule))).body).toEqual({
        more: false,
        clients: [
          { clientId: "here", user: "alice", connected: true, subscriptions: ["a/#"], subscriptionCount: 1, publishes: null },
          { clientId: "away", user: null, connected: false, subscriptions: ["a/#"], subscriptionCount: 1, publishes: null }
        ]
      })
      const publishing = { effect: "deny", action: "publish", filter: "out/#", who: { user: "alice" } }
      expect((yield* api("/acl/try/rule", post(publishing))).body.clients).toMatchObject([
        { clientId: "here", subscriptionCount: 0, publishes: "out/1" }
      ])
      expect((yield* api("/acl/try/rule", post({ ...rule, who: { user: "bob" } }))).body.clients).toEqual([])
      expect((yield* api("/acl/try/rule", post({ ...rule, filter: "a/#/b" }))).status).toBe(400)
      expect((yield* api("/acl")).body.rules).toEqual([])
    }).pipe(Effect.provide(layer()))
  )
})
