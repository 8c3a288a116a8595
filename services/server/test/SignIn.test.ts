/**
 * People sign in to the admin API: as whom, from where, for how long, and what each role may do there.
 */
import * as Latch from "effect/Latch"
import { describe, expect, it } from "@effect/vitest"
import { request as httpsRequest } from "node:https"
import { fileURLToPath } from "node:url"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import { LiveCell } from "@effectmq/schemas/config/Live"
import { settingsWith } from "@effectmq/schemas/config/Settings"
import { Authenticator } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Layer from "effect/Layer"
import * as AdminServer from "@effectmq/admin/AdminServer"
import { AdminCaller, administrator } from "@effectmq/admin/AdminCaller"
import { guard } from "@effectmq/admin/callers/AdminGuard"
import { stillIn } from "@effectmq/admin/watches/EventsResource"
import { SignIns } from "@effectmq/admin/callers/SignIns"
import { WrongGuesses } from "@effectmq/admin/callers/WrongGuesses"
import { api, layer, adminApi, parts } from "./adminHarness.js"

const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
const admin = bearer("right")
const withToken = layer({ "admin.token": "right" })

const post = (body: unknown) => api("/sign-in", { method: "POST", body })

const addUser = (name: string, role: string | undefined) =>
  api(`/users/${name}`, { method: "PUT", body: { password: `${name}-secret`, ...(role && { role }) }, headers: admin })

const signInAs = (name: string, role: string) =>
  Effect.gen(function* () {
    expect(yield* addUser(name, role)).toMatchObject({ status: 201, body: { role } })
    const answer = yield* post({ user: name, password: `${name}-secret` })
    expect(answer).toMatchObject({ status: 200, body: { role, user: name } })
    return bearer(answer.body.token)
  })

describe("signing in", () => {
  it.effect("takes the admin token, or a user with a role", () =>
    Effect.gen(function* () {
      const { body, status } = yield* post({ token: "right" })
      expect([status, body.role, body.user]).toEqual([200, "administrator", null])
      expect((yield* api("/sign-in", { headers: bearer(body.token) })).body).toMatchObject({ role: "administrator" })
      yield* addUser("carl", undefined)
      expect(yield* post({ user: "carl", password: "carl-secret" })).toMatchObject({ status: 403, body: { error: "NoRole" } })
      expect((yield* post({ user: "carl", password: "wrong" })).status).toBe(401)
      expect((yield* post({ token: "wrong" })).status).toBe(401)
    }).pipe(Effect.provide(withToken))
  )

  it.effect("ends with the login that an authenticator of one's own has given, and is for the default tenant", () => {
    const principal = { tenant: "default", user: "vera", superuser: false, expiresAtMs: Date.now() + 3_600_000 }
    const own = Layer.effect(
      Authenticator,
      Effect.map(Authenticator, (inner) => ({ ...inner, authenticate: () => Effect.succeed(principal), holds: () => true }))
    )
    const server = AdminServer.layer({ host: "127.0.0.1", port: 0, token: "right", metrics: true })
    return Effect.gen(function* () {
      const vera = yield* signInAs("vera", "viewer")
      expect((yield* api("/status", { headers: vera })).status).toBe(200)
      principal.expiresAtMs = Date.now()
      expect((yield* api("/status", { headers: vera })).status).toBe(401)
      Object.assign(principal, { tenant: "shop", expiresAtMs: undefined })
      expect((yield* post({ user: "vera", password: "hers in the shop" })).status).toBe(401)
    }).pipe(
      Effect.provide(adminApi().pipe(Layer.provideMerge(server), Layer.provide(own), Layer.provide(parts(settingsWith({})))))
    )
  })

  it.effect("ends with the sign-out, another password, another role, and the user", () =>
    Effect.gen(function* () {
      const put = (body: unknown) => api("/users/vera", { method: "PUT", body, headers: admin })
      const signIn = (password: string) => Effect.map(post({ user: "vera", password }), ({ body }) => bearer(body.token))
      const vera = yield* signInAs("vera", "viewer")
      expect((yield* api("/status", { headers: vera })).status).toBe(200)
      yield* put({ password: "other" })
      expect((yield* api("/status", { headers: vera })).status).toBe(401)
      const again = yield* signIn("other")
      yield* put({ role: "operator" })
      expect((yield* api("/sign-in", { headers: again })).body.role).toBe("operator")
      expect((yield* api("/sign-in", { method: "DELETE", headers: again })).status).toBe(204)
      expect((yield* api("/status", { headers: again })).status).toBe(401)
      const last = yield* signIn("other")
      yield* api("/users/vera", { method: "DELETE", headers: admin })
      expect((yield* api("/status", { headers: last })).status).toBe(401)
    }).pipe(Effect.provide(withToken))
  )

  it.effect("gives an ended or unknown sign-in no rights of the machine", () =>
    Effect.gen(function* () {
      const vera = yield* signInAs("vera", "viewer")
      const statusOf = (headers: Record<string, string>) => Effect.map(api("/users", { headers }), ({ status }) => status)
      expect((yield* api("/sign-in", { method: "DELETE", headers: vera })).status).toBe(204)
      const expired = (yield* AdminServer.AdminServer).gate?.signIns.open({ caller: () => administrator, endsAtMs: 0 }) ?? ""
      const unknown = [..."abcdef"].map((letter) => bearer(`emq_${letter.repeat(43)}`))
      for (const headers of [vera, bearer(expired), ...unknown]) expect(yield* statusOf(headers)).toBe(401)
      expect([yield* statusOf({}), yield* statusOf(bearer("of another broker"))]).toEqual([200, 200])
      const again = yield* api("/sign-in", { method: "POST", body: { user: "vera", password: "vera-secret" }, headers: vera })
      expect(again.status).toBe(200)
    }).pipe(Effect.provide(layer()))
  )

  it.effect("ends a stream also if the sign-in ended between the guard and the start of the stream", () => {
    const adminToken = `emq_${"a".repeat(43)}`
    const isAdmitted = (token: string) => {
      const request = HttpServerRequest.fromWeb(new Request("http://localhost/api/v1/events", { headers: bearer(token) }))
      return stillIn.pipe(
        Effect.map((holds) => holds()),
        Effect.provideService(HttpServerRequest.HttpServerRequest, request),
        Effect.provideService(AdminCaller, administrator)
      )
    }
    return Effect.gen(function* () {
      const { token } = (yield* post({ token: adminToken })).body
      expect(yield* isAdmitted(token)).toBe(true)
      yield* api("/sign-in", { method: "DELETE", headers: bearer(token) })
      expect([yield* isAdmitted(token), yield* isAdmitted(adminToken)]).toEqual([false, true])
    }).pipe(Effect.provide(layer({ "admin.token": adminToken })))
  })

  it.effect("lets each role do its own, on the server", () =>
    Effect.gen(function* () {
      const viewer = yield* signInAs("vera", "viewer")
      const operator = yield* signInAs("otto", "operator")
      const administrator = yield* signInAs("anna", "administrator")
      const routes = [
        ["GET", "/sessions", 200, 200, 200],
        ["POST", "/sessions/here/kick", 403, 204, 204],
        ["PUT", "/users/x", 403, 403, 400],
        ["GET", "/cluster/export", 403, 403, 200],
        ["DELETE", "/topics/none", 403, 404, 404]
      ] as const
      for (const [method, path, ...expected] of routes) {
        const answers = yield* Effect.forEach([viewer, operator, administrator], (headers) => api(path, { method, headers }))
        expect([path, ...answers.map(({ status }) => status)]).toEqual([path, ...expected])
      }
    }).pipe(Effect.provide(withToken))
  )

  it.effect("limits the role of a user of another tenant to that tenant", () =>
    Effect.gen(function* () {
      yield* api("/tenants/shop", { method: "PUT", body: {} })
      const put = yield* api("/users/eve?tenant=shop", { method: "PUT", body: { password: "secret", role: "viewer" } })
      expect(put.status).toBe(201)
      const { body } = yield* api("/sign-in", { method: "POST", body: { user: "shop:eve", password: "secret" } })
      expect(body).toMatchObject({ role: "viewer", user: "eve", tenant: "shop" })
      const headers = { authorization: `Bearer ${body.token}` }
      expect((yield* api("/topics?tenant=shop", { headers })).status).toBe(200)
      expect((yield* api("/topics", { headers })).status).toBe(403)
    }).pipe(Effect.provide(layer()))
  )

  it.effect("does not take pages whose sign-ins have ended for guessers", () =>
    Effect.gen(function* () {
      for (let page = 0; page < 6; page++) {
        const ofEarlierStart = new SignIns().open({ caller: () => undefined, endsAtMs: 0 })
        expect((yield* api("/status", { headers: bearer(ofEarlierStart) })).status).toBe(401)
      }
      expect((yield* api("/status", { headers: admin })).status).toBe(200)
    }).pipe(Effect.provide(withToken))
  )

  it.effect("refuses a body with many fields before it is parsed", () =>
    Effect.gen(function* () {
      const fields = Object.fromEntries(Array.from({ length: 5000 }, (_, at) => [`f${at}`, 0]))
      expect(yield* post(fields)).toMatchObject({ status: 400, body: { message: "the body has more than 32 values" } })
    }).pipe(Effect.provide(withToken))
  )

  it.effect("waits after five wrong guesses, whatever comes then", () =>
    Effect.gen(function* () {
      for (const guess of ["a", "b", "c", "d", "e"]) expect((yield* post({ token: guess })).status).toBe(401)
      expect(yield* post({ token: "right" })).toMatchObject({
        status: 429,
        body: { message: expect.stringContaining("seconds") }
      })
      expect((yield* api("/status", { headers: admin })).status).toBe(429)
    }).pipe(Effect.provide(withToken))
  )
})

describe("from another machine", () => {
  const gate = { token: undefined, signIns: new SignIns(), guesses: new WrongGuesses() }
  const asked = (method: string, path: string, plainHttp: boolean, headers: Record<string, string> = {}) => {
    const request = HttpServerRequest.fromWeb(new Request(`http://localhost${path}`, { method, headers }))
    return guard({ ...gate, signIn: new LiveCell({ plainHttp, sessionMinutes: 1 }) }).pipe(
      Effect.map(({ role = "nobody yet" }) => role),
      Effect.catch(({ message, status }) => Effect.succeed(`${status} ${message}`)),
      Effect.provideService(
        HttpServerRequest.HttpServerRequest,
        request.modify({ remoteAddress: Option.some("192.0.2.1"), headers: request.headers })
      )
    )
  }

  it.effect("people sign in over TLS, or where a setting says so", () =>
    Effect.gen(function* () {
      expect(yield* asked("POST", "/api/v1/sign-in", false)).toContain("403 signing in from another machine needs TLS")
      expect(yield* asked("POST", "/api/v1/sign-in", true)).toBe("nobody yet")
      expect(yield* asked("GET", "/api/v1/status", false)).toContain("403 without admin.token")
      expect(yield* asked("GET", "/api/v1/status", true)).toContain("401 sign in first")
      expect(yield* asked("POST", "/api/v1/sign-in", true, { origin: "http://evil.example" })).toContain(
        "403 sign-in is allowed only"
      )
    })
  )
})

describe("wrong guesses", () => {
  it.effect.each([
    { isRight: true, checked: 40 },
    { isRight: false, checked: 5 }
  ])("of 40 passwords at once, all right ones are checked and five wrong ones: %j", ({ checked, isRight }) =>
    Effect.gen(function* () {
      const guesses = new WrongGuesses()
      const check = Effect.andThen(Effect.yieldNow, isRight ? Effect.succeed("checked") : Effect.fail("checked"))
      const attempt = (guess: string) =>
        Effect.catch(
          guesses.attempt(check, { address: "10.0.0.1", guess, isWrong: () => true, refusal: () => "waits" }),
          Effect.succeed
        )
      const passwords = Array.from({ length: 40 }, (_, at) => String(at))
      const outcomes = yield* Effect.forEach(passwords, attempt, { concurrency: "unbounded" })
      expect(outcomes.filter((outcome) => outcome === "checked")).toHaveLength(checked)
    })
  )

  it.effect.each([true, false])("an interrupted check counts by its result; the password is right: %s", (isRight) =>
    Effect.gen(function* () {
      const guesses = new WrongGuesses()
      for (const guess of "abcde") {
        const [begun, answered] = [yield* Latch.make(), yield* Latch.make()]
        const check = Effect.all([begun.open, answered.await, isRight ? Effect.void : Effect.fail("wrong")])
        const attempt = { address: "10.0.0.1", guess, isWrong: () => true, refusal: () => "waits" }
        const request = yield* Effect.forkChild(guesses.attempt(check, attempt))
        yield* begun.await
        request.interruptUnsafe()
        yield* Effect.yieldNow
        yield* answered.open
        yield* Fiber.await(request)
      }
      expect(guesses.waitMs("10.0.0.1", Date.now()) === 0).toBe(isRight)
    })
  )

  it("wait longer each time, and are forgotten", () => {
    const guesses = new WrongGuesses()
    const waits = ["a", "b", "c", "d", "e", "f", "g"].map((guess) => {
      guesses.add("10.0.0.1", guess, 1000)
      return guesses.waitMs("10.0.0.1", 1000)
    })
    expect(waits).toEqual([0, 0, 0, 0, 30_000, 60_000, 120_000])
    expect(guesses.waitMs("10.0.0.2", 1000)).toBe(0)
    expect(guesses.waitMs("10.0.0.1", 122_000)).toBe(0)
    guesses.add("10.0.0.1", "h", 10_000_000)
    expect(guesses.waitMs("10.0.0.1", 10_000_000)).toBe(0)
  })

  it("start no new wait after a right one, and are forgotten although right ones follow", () => {
    const guesses = new WrongGuesses()
    for (const guess of ["a", "b", "c", "d", "e"]) guesses.add("10.0.0.1", guess, 0)
    for (const nowMs of [31_000, 3_000_000]) {
      guesses.add("10.0.0.1", "right", nowMs)
      guesses.takeBack("10.0.0.1", "right")
      expect(guesses.waitMs("10.0.0.1", nowMs)).toBe(0)
    }
    guesses.add("10.0.0.1", "f", 4_000_000)
    expect(guesses.waitMs("10.0.0.1", 4_000_000)).toBe(0)
  })

  it("count one that is made again once, and those of an IPv6 network together", () => {
    const guesses = new WrongGuesses()
    for (let time = 0; time < 20; time++) guesses.add("10.0.0.1", "old token", time)
    expect(guesses.waitMs("10.0.0.1", 20)).toBe(0)
    for (let host = 1; host <= 5; host++) guesses.add(`2001:db8::${host}`, String(host), 0)
    expect(guesses.waitMs("2001:db8::99", 0)).toBe(30_000)
    guesses.takeBack("2001:db8::5", "5")
    expect(guesses.waitMs("2001:db8::99", 0)).toBe(0)
  })
})

const fixture = (name: string) => fileURLToPath(new URL(`../../../packages/network/test/fixtures/${name}`, import.meta.url))

describe("TLS", () => {
  it.effect("is there beside the plain port", () =>
    Effect.gen(function* () {
      const { tls } = yield* AdminServer.AdminServer
      const status = yield* Effect.callback<number>((resume) => {
        httpsRequest({ host: "127.0.0.1", port: tls?.port, path: "/api/v1/status", rejectUnauthorized: false }, (response) => {
          response.resume()
          resume(Effect.succeed(response.statusCode ?? 0))
        }).end()
      })
      expect([status, (yield* api("/status")).status]).toEqual([200, 200])
    }).pipe(
      Effect.provide(
        adminApi().pipe(
          Layer.provideMerge(
            AdminServer.layer({
              host: "127.0.0.1",
              port: 0,
              token: undefined,
              metrics: true,
              tls: {
                host: "127.0.0.1",
                port: 0,
                certificates: { certificate: { file: fixture("server.pem") }, key: { file: fixture("server.key.pem") } }
              }
            })
          ),
          Layer.provideMerge(parts(settingsWith({})))
        )
      )
    )
  )
})
