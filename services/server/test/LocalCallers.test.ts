/**
 * A loopback connection does not make a caller trusted: it may come from a proxy, a foreign page, or another account of the machine.
 */
import { execFile } from "node:child_process"
import { once } from "node:events"
import { get } from "node:https"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import { AdminServer } from "@effectmq/admin/AdminServer"
import { NodeState } from "@effectmq/admin/NodeState"
import * as Effect from "effect/Effect"
import mqtt from "mqtt"
import { onTestFinished } from "vitest"
import { startBroker } from "../src/Broker.js"
import { api, request, wholeServer } from "./adminHarness.js"

const fixture = (name: string) => fileURLToPath(new URL(`../../../packages/network/test/fixtures/${name}`, import.meta.url))
const [certFile, keyFile] = [fixture("server.pem"), fixture("server.key.pem")]

const freePorts = ["amqp.http", "amqp.https", "registry.http", "registry.https", "admin.tls"].map((name) => `${name}.port=0`)
const server = (...flags: ReadonlyArray<string>) => wholeServer(undefined, ["node.warmUp=false", ...freePorts, ...flags])

const portOf = (listener: string) =>
  Effect.map(NodeState, ({ listeners }) => listeners.find(({ name }) => name === listener)?.port)

const pathsByListener = { "admin.http": "/api/v1/users", "amqp.http": "/api/users", "registry.http": "/subjects" }

const urls = Effect.forEach(Object.entries(pathsByListener), ([listener, path]) =>
  Effect.map(portOf(listener), (port) => `http://127.0.0.1:${port}${path}`)
)

const statusesWith = (headers: Record<string, string>) =>
  Effect.flatMap(urls, (all) => Effect.promise(() => Promise.all(all.map(async (url) => (await fetch(url, { headers })).status))))

const addUser = (name: string, role: string, query = "") =>
  api(`/users/${name}${query}`, { method: "PUT", body: { password: "sesame", role } })

const signIn = (user: string, headers: Record<string, string> = {}) =>
  api("/sign-in", { method: "POST", body: { user, password: "sesame" }, headers })

const overTls = { "x-forwarded-for": "192.0.2.7", "x-forwarded-proto": "https" }

it.live("a forwarded request must log in on every HTTP port, and may send its password only if the proxy has used TLS", () =>
  Effect.gen(function* () {
    expect(yield* statusesWith({})).toEqual([200, 200, 200])
    for (const name of ["x-forwarded-for", "x-forwarded-host", "forwarded", "x-real-ip", "via"])
      for (const status of yield* statusesWith({ [name]: "127.0.0.1" })) expect([401, 403], name).toContain(status)
    yield* addUser("root", "administrator")
    expect(yield* statusesWith(overTls)).toEqual([401, 401, 401])
    const authorization = `Basic ${btoa("root:sesame")}`
    expect((yield* statusesWith({ ...overTls, authorization })).slice(1)).toEqual([200, 200])
    expect(yield* statusesWith({ ...overTls, authorization, "x-forwarded-proto": "http" })).not.toContain(200)
    expect((yield* signIn("root", { "x-forwarded-for": "192.0.2.7" })).status).toBe(403)
    const { token } = (yield* signIn("root", overTls)).body
    expect(yield* statusesWith({ ...overTls, authorization: `Bearer ${token}` })).toEqual([200, 200, 200])
  }).pipe(Effect.provide(server()))
)

// Only root can start a program under another account.
describe.runIf(process.getuid?.() === 0)("another account of the machine", () => {
  const runAsNobody = (program: string) =>
    Effect.promise(async () => {
      const options = { uid: 65534, gid: 65534, cwd: "/", env: {} }
      return (await promisify(execFile)(process.execPath, ["-e", program], options)).stdout.trim()
    })
  const statuses = Effect.flatMap(urls, (all) =>
    runAsNobody(
      `Promise.all(${JSON.stringify(all)}.map(async (url) => (await fetch(url)).status)).then((all) => console.log(all.join()))`
    )
  )

  it.live("administers only until there is a user", () =>
    Effect.gen(function* () {
      expect(yield* statuses).toBe("200,200,200")
      yield* addUser("alice", "viewer")
      expect(yield* statuses).toBe("401,401,401")
      expect(yield* statusesWith({})).toEqual([200, 200, 200])
    }).pipe(Effect.provide(server()))
  )
})

it.live("the metrics need a role for the whole cluster where the dashboard's users can reach them", () =>
  Effect.gen(function* () {
    const { tls } = yield* AdminServer
    const statusOverTls = (headers: Record<string, string>) =>
      Effect.promise(async () => {
        const options = { host: "127.0.0.1", port: tls?.port, path: "/metrics", rejectUnauthorized: false, agent: false, headers }
        const [response] = await once(get(options), "response")
        return response.resume().statusCode
      })
    yield* api("/tenants/acme", { method: "PUT", body: {} })
    yield* addUser("portal", "viewer", "?tenant=acme")
    yield* addUser("watcher", "viewer")
    for (const [user, status] of [
      ["acme:portal", 403],
      ["watcher", 200]
    ] as const) {
      const headers = { authorization: `Bearer ${(yield* signIn(user)).body.token}` }
      expect(yield* statusOverTls(headers)).toBe(status)
      expect((yield* request("/metrics", { headers: { ...overTls, ...headers } })).status).toBe(status)
    }
    expect(yield* statusOverTls({ host: "broker.example.com" })).toBe(403)
    expect((yield* request("/metrics", { headers: overTls })).status).toBe(401)
    expect((yield* request("/metrics")).status).toBe(200)
  }).pipe(Effect.provide(server(`admin.tls.certFile=${certFile}`, `admin.tls.keyFile=${keyFile}`, "admin.tls.host=127.0.0.1")))
)

it.live("logins during an outage of the login service do not lock out the admin token, but guesses at it do", () =>
  Effect.gen(function* () {
    const port = yield* portOf("amqp.http")
    const logIn = (password: string) =>
      Effect.promise(async () => {
        const headers = { authorization: `Basic ${btoa(`ann:${password}`)}` }
        return (await fetch(`http://127.0.0.1:${port}/api/whoami`, { headers })).status
      })
    const withToken = Effect.map(api("/users", { headers: { authorization: "Bearer pin-0" } }), ({ status }) => status)
    for (const digit of "123456") expect(yield* logIn(`password-${digit}`)).toBe(503)
    expect(yield* withToken).toBe(200)
    for (const digit of "12345") yield* logIn(`pin-${digit}`)
    expect(yield* withToken).toBe(429)
  }).pipe(Effect.provide(server("admin.token=pin-0", "auth.chain=http", "auth.http.userUrl=http://127.0.0.1:1/user")))
)

const connects = (port: number | undefined, headers: Record<string, string>, login = {}) =>
  mqtt.connectAsync(`ws://127.0.0.1:${port}/mqtt`, { ...login, reconnectPeriod: 0, wsOptions: { headers } }).then(
    (client) => client.endAsync().then(() => true),
    () => false
  )

const strangers = [{ origin: "https://example.com" }, { "x-forwarded-for": "192.0.2.7" }]

it.live("a WebSocket from a foreign page or through a proxy must log in, and has the address that the proxy names", () =>
  Effect.gen(function* () {
    const port = yield* portOf("mqtt.ws")
    const outcomes = (login = {}) =>
      Effect.promise(() =>
        Promise.all([{ origin: "http://localhost:5173" }, ...strangers].map((one) => connects(port, one, login)))
      )
    expect(yield* outcomes()).toEqual([true, false, false])
    yield* addUser("alice", "viewer")
    expect(yield* outcomes({ username: "alice", password: "sesame" })).toEqual([true, true, true])
    yield* api("/bans/address/192.0.2.7", { method: "PUT", body: {} })
    expect(yield* outcomes({ username: "alice", password: "sesame" })).toEqual([true, true, false])
  }).pipe(Effect.provide(server()))
)

describe("an embedded broker", () => {
  it("serves neither foreign pages nor a proxy's clients without authenticate", async () => {
    const { ports, stop } = await startBroker({ listen: { "mqtt.ws": 0 }, logLevel: "error" })
    onTestFinished(stop)
    expect(await Promise.all([{}, ...strangers].map((one) => connects(ports["mqtt.ws"], one)))).toEqual([true, false, false])
  })

  it.each([
    [{}, ["mqtt.tcp", "mqtt.tls"]],
    [{ "mqtt.wss.port": 0 }, ["mqtt.tcp", "mqtt.tls", "mqtt.wss"]]
  ])("with a certificate and %j opens %j", async (more, names) => {
    const settings = { "mqtt.tcp.port": 0, "mqtt.tls.port": 0, "mqtt.tls.certFile": certFile, "mqtt.tls.keyFile": keyFile }
    const { ports, stop } = await startBroker({ settings: { ...settings, ...more } })
    onTestFinished(stop)
    expect(Object.keys(ports)).toEqual(names)
  })
})
