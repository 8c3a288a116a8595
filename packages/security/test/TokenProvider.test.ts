/** What a JWT must be, and how its keys are kept. Real providers are in test/clients/logins. */
import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"
import * as Effect from "effect/Effect"
import { exportJWK, generateKeyPair, SignJWT, UnsecuredJWT } from "jose"
import { describe, expect, it, onTestFinished } from "vitest"
import { rolesInToken } from "../src/acl/Roles.js"
import { parseBearerMessage } from "../src/sasl/core/OAuthBearer.js"
import * as TokenProvider from "../src/TokenProvider.js"

const keyOf = async (kid: string) => {
  const { privateKey, publicKey } = await generateKeyPair("ES256")
  return { kid, privateKey, jwk: { ...(await exportJWK(publicKey)), kid } }
}
const [old, fresh] = [await keyOf("old"), await keyOf("fresh")]

const startMs = 1_800_000_000_000
const usual = { iss: "issuer", aud: "broker", sub: "ann", exp: startMs / 1000 + 86_400 }
const signed = (claims: object = {}, { kid, privateKey } = old) =>
  new SignJWT({ ...usual, ...claims }).setProtectedHeader({ alg: "ES256", kid }).sign(privateKey)

const typed = (typ: string) => new SignJWT(usual).setProtectedHeader({ alg: "ES256", kid: old.kid, typ }).sign(old.privateKey)

const world = (options: Partial<TokenProvider.TokenProviderOptions> = {}) => {
  const state = { nowMs: startMs, keys: [old.jwk] as Array<object> | undefined, loads: 0 }
  const keys = async () => {
    state.loads++
    return state.keys === undefined ? Promise.reject(new Error("down")) : { keys: state.keys }
  }
  const provider = TokenProvider.make({ issuer: "issuer", audience: ["broker"], keys, ...options }, () => state.nowMs)
  const others = { tenant: "default", clientId: "c", address: "", username: undefined, certificateCommonName: undefined }
  const identify = async (token: string | Promise<string>) =>
    Effect.runPromise(
      Effect.catch(provider.identify({ ...others, password: Buffer.from(await token) }), ({ message }) => Effect.succeed(message))
    )
  return { state, identify }
}

describe("a JWT", () => {
  it.each([
    [{ exp: undefined }, /exp is missing/],
    [{ exp: startMs / 1000 }, /expired/],
    [{ nbf: startMs / 1000 + 31 }, /not valid yet/],
    [{ aud: "another" }, /aud/],
    [{ aud: undefined }, /aud is missing/],
    [{ sub: undefined }, /claim sub/],
    [{ cnf: { jkt: "x" } }, /bound to a key/],
    [{ _claim_names: { groups: "src1" } }, /instead of listing/],
    [{ hasgroups: true }, /instead of listing/],
    [{ typ: "Refresh" }, /"Refresh", not an access token/],
    [{ events: { "http://schemas.openid.net/event/backchannel-logout": {} } }, /not an access token/]
  ])("is refused with %j", async (claims, why) => {
    expect(await world().identify(signed(claims))).toMatch(why)
  })

  it.each(["logout+jwt", "secevent+jwt", "application/dpop+jwt", "id_token+jwt"])("is refused with the type %s", async (typ) => {
    expect(await world().identify(typed(typ))).toMatch(/not an access token/)
  })

  it.each(["JWT", "at+jwt", "application/at+JWT"])("is accepted with the type %s", async (typ) => {
    expect(await world().identify(typed(typ))).toMatchObject({ user: "ann" })
  })

  it("is refused unsigned, with a shared secret, another key's signature or an algorithm that is not allowed", async () => {
    const { identify } = world()
    const shared = new SignJWT(usual).setProtectedHeader({ alg: "HS256", kid: "old" }).sign(Buffer.from(JSON.stringify(old.jwk)))
    expect(await identify(new UnsecuredJWT(usual).encode())).toMatch(/algorithm/)
    expect(await identify(shared)).toMatch(/algorithm/)
    expect(await identify(signed({}, { ...fresh, kid: "old" }))).toMatch(/signature/)
    expect(await world({ algorithms: ["RS256"] }).identify(signed())).toMatch(/algorithm/)
  })

  it("is no ID token of the dashboard", async () => {
    const { identify } = world({ signOn: { clientId: "dashboard" } })
    const aud = ["dashboard", "broker"]
    for (const azp of [undefined, "dashboard"]) expect(await identify(signed({ aud, azp }))).toMatch(/ID token/)
    expect(await identify(signed({ aud, azp: "sensor" }))).toMatchObject({ user: "ann" })
    expect(() => world({ signOn: { clientId: "broker" } })).toThrow(/audience/)
  })

  it("of another issuer is left to the next provider", async () => {
    expect(await world().identify(signed({ iss: "another" }))).toBeUndefined()
  })

  it("maps to a tenant, groups and roles", async () => {
    const { identify } = world({ tenantClaim: "org.id", groupsClaim: "https://example.com/groups", rolesClaim: "scope" })
    const claims = { org: { id: "acme" }, "https://example.com/groups": "night shift", scope: "read write" }
    expect(await identify(signed(claims))).toEqual({
      tenant: "acme",
      user: "ann",
      groups: ["night shift"],
      roles: ["read", "write", rolesInToken],
      expiresAtMs: usual.exp * 1000
    })
    expect(await identify(signed())).toMatch(/claim org.id/)
  })
})

describe("signing keys", () => {
  it("are loaded again for an unknown key, but not for each token", async () => {
    const { identify, state } = world()
    await Promise.all([identify(signed()), identify(signed())])
    state.keys = [fresh.jwk]
    expect(await identify(signed({}, fresh))).toMatch(/no key/)
    expect(state.loads).toBe(1)
    state.nowMs += 2000
    expect(await identify(signed({}, fresh))).toMatchObject({ user: "ann" })
    expect(await identify(signed())).toMatch(/no key/)
  })

  it("stop working once they are withdrawn", async () => {
    const { identify, state } = world()
    await identify(signed())
    state.keys = [fresh.jwk]
    state.nowMs += 6 * 60_000
    expect(await identify(signed())).toMatch(/no key/)
  })

  it("outlast an outage by an hour", async () => {
    const { identify, state } = world()
    await identify(signed())
    state.keys = undefined
    state.nowMs += 59 * 60_000
    expect(await identify(signed())).toMatchObject({ user: "ann" })
    state.nowMs += 2 * 60_000
    expect(await identify(signed())).toMatch(/not available/)
  })
})

it("OAUTHBEARER is read as RFC 7628 writes it", () => {
  expect(parseBearerMessage("n,a=a=2Cb,\x01host=h\x01auth=Bearer t.t\x01\x01")).toEqual({ actsAs: "a,b", token: "t.t" })
  for (const wrong of ["", "\x01", "p=tls,,\x01auth=Bearer t\x01\x01", "n,,\x01auth=Basic t\x01\x01", "n,,\x01auth=Bearer t"]) {
    expect(parseBearerMessage(wrong)).toBeUndefined()
  }
})

it("a failed introspection refuses only its own token, and an issuer that stays silent is given a rest", async () => {
  const asked: Array<string> = []
  const server = createServer(async (request, response) => {
    const token = new URLSearchParams(await text(request)).get("token") ?? ""
    asked.push(token)
    if (token === "dropped") response.destroy()
    else response.writeHead(token === "good" ? 200 : 500).end(JSON.stringify({ ...usual, active: true }))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { identify } = world({ introspection: { clientId: "broker", url }, cacheSeconds: 0 })
  const tokens = "dropped good odd odd odd odd good dropped dropped dropped good".split(" ")
  const accepted: Array<number> = []
  for (const [at, token] of tokens.entries()) if (typeof (await identify(token)) === "object") accepted.push(at)
  // A request whose connection is lost is sent once more.
  const expected = tokens.slice(0, -1).flatMap((token) => (token === "dropped" ? [token, token] : [token]))
  expect([accepted, asked]).toEqual([[1, 6], expected])
})
