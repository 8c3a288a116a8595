import * as Effect from "effect/Effect"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { Login, type LoginPorts, LoginRefused } from "../src/login/Login.js"
import * as TenantQuotas from "../src/TenantQuotas.js"

beforeEach(() => void vi.useFakeTimers({ now: 0 }))
afterEach(() => void vi.useRealTimers())

const ports: LoginPorts = {
  authenticator: { authenticate: () => Effect.die("unused"), exchange: () => Effect.die("unused"), open: () => false },
  authorizer: { permissions: () => ({ publish: () => true, subscribe: () => true }) },
  bans: { banned: () => undefined, banHere: () => undefined },
  tenancy: undefined,
  quotas: { ...TenantQuotas.fixed(), clientLimits: () => ({ messagesPerSecond: 10 }) },
  nowMs: () => Date.now()
}
const login = new Login(ports)
const principal = { tenant: "default", user: "ann", superuser: false, expiresAtMs: 1000 }

const connect = (onExpired = () => {}) => {
  const client = login.connect({ principal, clientId: "c", address: "127.0.0.1" }, { onExpired })
  if (client instanceof LoginRefused) throw client
  return client
}

it("a login expires unless the same user renews it", () => {
  const onExpired = vi.fn()
  const client = connect(onExpired)
  expect(client.renew({ ...principal, user: "bob" })).toBeInstanceOf(LoginRefused)
  expect(client.renew({ ...principal, expiresAtMs: 200_000 })).toBeUndefined()
  vi.advanceTimersByTime(199_999)
  expect(onExpired).not.toHaveBeenCalled()
  vi.advanceTimersByTime(1)
  expect(onExpired).toHaveBeenCalledOnce()
  expect(() => connect()).toThrow(LoginRefused)
})

it("each client has its own rate", () => {
  expect(connect().rate?.take(0, 100, 0)).toBeGreaterThan(0)
  expect(connect().rate?.take(0, 1, 0)).toBe(0)
})

it("a ban holds for the name in a certificate, also if the client sends no user name", () => {
  const banning = new Login({
    ...ports,
    authenticator: { ...ports.authenticator, certificateUser: ({ certificateCommonName }) => certificateCommonName },
    bans: {
      ...ports.bans,
      banned: ({ user }) => (user === "meter" ? { kind: "user", value: user, reason: "stolen" } : undefined)
    }
  })
  const client = { tenant: "default", clientId: "c", address: "127.0.0.1", username: undefined, password: undefined }
  expect(banning.authenticateNow({ ...client, certificateCommonName: "meter" })).toMatchObject({ reason: "banned" })
})
