/**
 * API keys, and sign-ins that a second node accepts. The two admin APIs share their metadata, and nothing that they keep in memory.
 */
import { expect, it } from "@effect/vitest"
import * as AdminServer from "@effectmq/admin/AdminServer"
import { Metadata } from "@effectmq/metadata/Metadata"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import * as UsersAuthenticator from "@effectmq/security/UsersAuthenticator"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { onTestFinished, vi } from "vitest"
import { adminApi, api, parts } from "./adminHarness.js"

const nodeWith = (token: string) => {
  const server = AdminServer.layer({ host: "127.0.0.1", port: 0, token, metrics: true })
  const node = Layer.fresh(adminApi().pipe(Layer.provideMerge(server), Layer.provide(UsersAuthenticator.layer())))
  return Effect.map(
    Layer.build(node),
    (context) => (bearer: string, method: string, path: string, body?: object) =>
      Effect.provide(api(path, { method, body, headers: { authorization: `Bearer ${bearer}` } }), context)
  )
}

const withParts = Effect.provide(parts(settingsWith({})))

it.live("a sign-in holds on another node until a sign-out, a new password or the loss of the role", () =>
  Effect.gen(function* () {
    const [first, second] = [yield* nodeWith("right"), yield* nodeWith("right")]
    const put = (body: object) => first("right", "PUT", "/users/vera", body)
    const signIn = Effect.map(first("", "POST", "/sign-in", { user: "vera", password: "secret" }), ({ body }) => body.token)
    const statusesOf = (token: string) =>
      Effect.forEach([second, first], (node) => Effect.map(node(token, "GET", "/users"), ({ status }) => status))
    const endings = [
      (token: string) => second(token, "DELETE", "/sign-in"),
      () => put({ password: "another" }),
      () => put({ role: null }),
      () => first("right", "DELETE", "/users/vera")
    ]
    for (const end of endings) {
      yield* put({ password: "secret", role: "viewer" })
      const token = yield* signIn
      expect(yield* statusesOf(token)).toEqual([200, 200])
      expect((yield* end(token)).status).toBeLessThan(300)
      expect(yield* statusesOf(token)).toEqual([401, 401])
      yield* put({ role: "viewer" })
      expect(yield* statusesOf(token)).toEqual([401, 401])
    }
  }).pipe(Effect.scoped, withParts)
)

it.live("a sign-in with the admin token holds only where that token does", () =>
  Effect.gen(function* () {
    const [first, same, changed] = [yield* nodeWith("right"), yield* nodeWith("right"), yield* nodeWith("changed")]
    const { token } = (yield* first("", "POST", "/sign-in", { token: "right" })).body
    const answers = yield* Effect.forEach([changed, same], (node) => node(token, "GET", "/users"))
    expect(answers.map(({ status }) => status)).toEqual([401, 200])
  }).pipe(Effect.scoped, withParts)
)

it.live("a node without a majority gives a sign-in of its own", () =>
  Effect.gen(function* () {
    const [first, second] = [yield* nodeWith("right"), yield* nodeWith("right")]
    vi.spyOn(yield* Metadata, "isStale").mockReturnValue(true)
    const { token } = (yield* first("", "POST", "/sign-in", { token: "right" })).body
    const answers = yield* Effect.forEach([first, second], (node) => node(token, "GET", "/sign-in"))
    expect(answers.map(({ status }) => status)).toEqual([200, 401])
  }).pipe(Effect.scoped, withParts)
)

it.live("an API key has its role in its tenant, until it expires or is revoked", () =>
  Effect.gen(function* () {
    const [first, second] = [yield* nodeWith("right"), yield* nodeWith("right")]
    const statusOf = (...request: Parameters<typeof second>) => Effect.map(second(...request), ({ status }) => status)
    const create = (body: object) => first("right", "POST", "/api-keys?tenant=acme", body)
    yield* first("right", "PUT", "/tenants/acme", {})
    const { expiresAtMs, token } = (yield* create({ name: "ci", role: "operator" })).body
    expect((yield* second(token, "GET", "/sign-in")).body).toEqual({
      role: "operator",
      user: "key:ci",
      tenant: "acme",
      endsAtMs: expiresAtMs
    })
    expect(yield* statusOf(token, "PUT", "/topics/orders?tenant=acme", {})).toBe(201)
    for (const path of ["/topics", "/api-keys?tenant=acme", "/config"]) expect(yield* statusOf(token, "GET", path)).toBe(403)
    expect(yield* statusOf(`${token.slice(0, 9)}${token[9] === "A" ? "B" : "A"}${token.slice(10)}`, "GET", "/sign-in")).toBe(401)
    expect(JSON.stringify((yield* second("right", "GET", "/api-keys?tenant=acme")).body)).not.toMatch(/token|digest/)

    expect((yield* create({ name: "ci", role: "operator" })).status).toBe(409)
    for (const wrong of [{ name: "a:b" }, { name: ".." }, { expiresAtMs: 1_800_000 }, { expiresAtMs: 9e15 }])
      expect((yield* create({ name: "other", role: "viewer", ...wrong })).status).toBe(400)

    const clock = vi.spyOn(Date, "now").mockReturnValue(expiresAtMs)
    onTestFinished(() => clock.mockRestore())
    expect(yield* statusOf(token, "GET", "/sign-in")).toBe(401)
    clock.mockRestore()
    expect(yield* statusOf("right", "DELETE", "/api-keys/ci?tenant=acme")).toBe(204)
    const successor = (yield* create({ name: "ci", role: "operator" })).body.token
    expect([yield* statusOf(token, "GET", "/sign-in"), yield* statusOf(successor, "GET", "/sign-in")]).toEqual([401, 200])

    expect((yield* first("", "POST", "/sign-in", { token: successor })).status).toBe(401)
    expect(yield* statusOf("right", "DELETE", "/tenants/acme?loss=accept")).toBe(204)
    yield* first("right", "PUT", "/tenants/acme", {})
    expect(yield* statusOf(successor, "GET", "/sign-in")).toBe(401)
  }).pipe(Effect.scoped, withParts)
)
