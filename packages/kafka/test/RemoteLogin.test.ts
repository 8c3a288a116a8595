/**
 * The login that mirrors and connectors share: its token, its back-off, and the reason for a refusal.
 */
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { afterEach, beforeEach, expect, it, vi } from "vitest"
import { table as saslHandshake } from "../src/apis/SaslHandshake.js"
import type { BrokerConnection } from "../src/client/BrokerConnection.js"
import { Login } from "../src/client/Login.js"

let nowMs: number
let secret: string
let tokenStatus: number
let tokenCount: number
let loginCount: number
let refusalOf: (sent: string) => string | undefined

beforeEach(() => {
  ;[nowMs, secret, tokenStatus, tokenCount, loginCount, refusalOf] = [0, "secret", 200, 0, 0, () => undefined]
  vi.spyOn(performance, "now").mockImplementation(() => nowMs)
  vi.spyOn(OutgoingHttp.shared, "send").mockImplementation(async () => ({
    status: tokenStatus,
    headers: new Map(),
    body: Buffer.from(JSON.stringify({ access_token: `token-of-this-test-${++tokenCount}`, expires_in: 3600 }))
  }))
})
afterEach(() => void vi.restoreAllMocks())

const broker = {
  options: { peer: "the source" },
  negotiateVersions: async () => undefined,
  call: async (table: unknown, _: unknown, { authBytes }: { readonly authBytes: Buffer }) => {
    if (table === saslHandshake) return { errorCode: 0 }
    loginCount++
    const errorMessage = refusalOf(authBytes.toString())
    return { errorCode: errorMessage === undefined ? 0 : 58, errorMessage, authBytes: Buffer.alloc(0) }
  }
} as unknown as BrokerConnection

/** Returns a function that connects to six brokers, and gives the first error. */
const oauthClient = () => {
  const sasl = {
    mechanism: "OAUTHBEARER",
    username: "client",
    password: "reference",
    tokenUrl: "http://127.0.0.1/token"
  } as const
  const login = new Login({ sasl }, { aws: undefined as never, resolve: async () => secret })
  return async () => {
    const results = await Promise.allSettled([..."abcdef"].map((address) => login.connect(address, () => broker)))
    return results.find((result) => result.status === "rejected")?.reason.message
  }
}

const forOneMinute = async (connect: () => Promise<unknown>) => {
  for (const untilMs = nowMs + 60_000; nowMs < untilMs; nowMs += 100) await connect()
}

it("shares one token until it nears its expiry, and keeps a valid one while the token server fails", async () => {
  const connect = oauthClient()
  await forOneMinute(connect)
  expect(tokenCount).toBe(1)
  ;[nowMs, tokenStatus] = [2_900_000, 503]
  expect([await connect(), tokenCount]).toEqual([undefined, 2])
  nowMs = 3_600_000
  expect(await connect()).toContain("status 503")
  await forOneMinute(connect)
  expect(tokenCount).toBeLessThan(10)
  ;[nowMs, tokenStatus] = [nowMs + 60_000, 200]
  expect(await connect()).toBeUndefined()
})

it("backs off while brokers refuse it, replaces a refused token, and tries a rotated secret at once", async () => {
  const connect = oauthClient()
  refusalOf = () => "Access denied"
  await forOneMinute(connect)
  expect(await connect()).toBe("the source has refused the login with OAUTHBEARER: Access denied")
  expect(tokenCount).toBeGreaterThan(1)
  expect(tokenCount).toBeLessThan(6)
  expect(loginCount).toBeLessThan(6 * 15)
  ;[secret, refusalOf] = ["rotated", () => undefined]
  expect(await connect()).toBeUndefined()
})

it.each<readonly [(sent: string) => string, string]>([
  [(sent) => `bad: ${sent}`, "bad: n,, auth=Bearer *** "],
  [(sent) => `unknown ${sent.slice(16, 32)}...`, "unknown ***"]
])("hides a token that the broker quotes", async (quote, shown) => {
  refusalOf = quote
  expect(await oauthClient()()).toBe(`the source has refused the login with OAUTHBEARER: ${shown}`)
})
