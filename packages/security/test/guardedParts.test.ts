/** A user's own part that fails admits nobody, and its refusal is never a final one. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { expect, it } from "vitest"
import * as AuditRecorder from "../src/audit/AuditRecorder.js"
import { Authenticator, type AuthenticatorService } from "../src/Authenticator.js"
import { Authorizer, type AuthorizerService, deniesTopic, mayUseName } from "../src/Authorizer.js"
import { Bans, type BansService } from "../src/Bans.js"
import { hasFailed } from "../src/guards/PartGuard.js"
import { withGuardedParts } from "../src/login/guardedParts.js"
import { ConnectionWatcher, Login, LoginRefused, loginPorts } from "../src/login/Login.js"
import * as Tenancy from "../src/Tenancy.js"
import * as TenantQuotas from "../src/TenantQuotas.js"

const broken = (): never => {
  throw new Error("the database is locked")
}
const principal = { tenant: "default", user: "ann", superuser: false }
const subject = { principal, clientId: "c", address: "::1" }
const credentials = {
  tenant: "default",
  clientId: "c",
  username: "ann",
  password: undefined,
  certificateCommonName: undefined,
  address: "::1"
}

/** The parts are those of a JavaScript program, which no compiler checks. */
const world = (parts: { [Part in "authenticator" | "authorizer" | "bans"]?: object }) => {
  const lines: Array<string> = []
  const authenticator: AuthenticatorService = {
    authenticate: () => Effect.succeed(principal),
    exchange: broken,
    open: () => false
  }
  const authorizer: AuthorizerService = { permissions: () => ({ publish: () => true, subscribe: () => true }) }
  const bans: BansService = { banned: () => undefined, banHere: () => {} }
  const layer = Layer.mergeAll(
    Layer.succeed(Authenticator, { ...authenticator, ...parts.authenticator }),
    Layer.succeed(Authorizer, { ...authorizer, ...parts.authorizer }),
    Layer.succeed(Bans, { ...bans, ...parts.bans }),
    Layer.succeed(TenantQuotas.TenantQuotas, TenantQuotas.none),
    Layer.succeed(ConnectionWatcher, broken),
    Tenancy.layerNone,
    Logger.layer([Logger.make(({ message }) => void lines.push(String(message)))])
  )
  const ports = Effect.runSync(Effect.provide(loginPorts, layer))
  return { layer, lines, login: new Login(ports), ports }
}

it.each<[string, () => unknown]>([
  ["throws", broken],
  ["dies", () => Effect.die("bug")],
  ["rejects", () => Effect.promise(async () => broken())],
  ["fails with an error of its own", () => Effect.fail(new Error("down"))],
  ["interrupts itself", () => Effect.interrupt],
  ["gives no principal", () => Effect.succeed(true)]
])("an authenticator that %s is unavailable", async (_, authenticate) => {
  const { lines, ports } = world({ authenticator: { authenticate } })
  expect(await Effect.runPromise(Effect.flip(ports.authenticator.authenticate(credentials)))).toMatchObject({
    reason: "unavailable"
  })
  expect(lines).toEqual([expect.stringContaining("Authenticator.authenticate failed")])
})

it.each<[string, () => unknown]>([
  ["throws", broken],
  ["answers with a promise", async () => false],
  ["rejects", async () => broken()],
  ["answers with an Effect", () => Effect.succeed(false)]
])("a check that %s refuses, and is logged once", (_, check) => {
  const { lines, ports } = world({ authorizer: { permissions: () => ({ publish: check, subscribe: check, key: check }) } })
  const permissions = ports.authorizer.permissions(subject)
  expect([permissions.publish("a", false), mayUseName(permissions, "publish", "q"), hasFailed(permissions)]).toEqual([
    false,
    false,
    true
  ])
  expect(lines).toEqual([expect.stringContaining("Authorizer.publish failed")])
  expect([permissions.key?.("publish", "e", "k"), deniesTopic(permissions, "subscribe", "a")]).toEqual([false, true])
})

it("permissions that could not be made are requested again", () => {
  let isLocked = true
  const allowed = { publish: () => true, subscribe: () => true, name: () => false }
  const { login, ports } = world({ authorizer: { permissions: () => (isLocked ? broken() : allowed) } })
  const kept = ports.authorizer.permissions(subject)
  expect(login.admit(subject)).toMatchObject({ reason: "unavailable" })
  expect(kept.publish("a", false)).toBe(false)
  isLocked = false
  expect([kept.publish("a", false), mayUseName(kept, "publish", "q"), hasFailed(kept)]).toEqual([true, false, false])
})

it.each([{ authenticator: { holds: broken, onChange: broken } }, { bans: { banned: broken } }])(
  "a failed review keeps the client out for a moment only: %#",
  (parts) => {
    const { login } = world(parts)
    login.onChange(() => {})()
    expect(login.admit(subject)).toMatchObject({ reason: "unavailable" })
    expect(login.lossOf(subject)).toEqual({ reason: "banned", untilMs: expect.any(Number) })
  }
)

it("the audit of logins does not turn a failure into a revoked login", () => {
  const { layer } = world({ authenticator: { holds: broken } })
  // The server guards the parts first, and then adds the audit.
  const audited = withGuardedParts(Effect.provide(loginPorts, AuditRecorder.logins))
  const login = new Login(Effect.runSync(Effect.provide(audited, layer)))
  expect(login.admit(subject)).toMatchObject({ reason: "unavailable" })
  expect(login.lossOf(subject)).toEqual({ reason: "banned", untilMs: expect.any(Number) })
})

it("a watcher of connections that throws is logged", () => {
  const { lines, login } = world({})
  expect(login.connect(subject, { onExpired: () => {} })).not.toBeInstanceOf(LoginRefused)
  expect(lines).toEqual([expect.stringContaining("ConnectionWatcher.watch failed")])
})
