/**
 * `Presets.passwords` and clients that send no password.
 */
import { inspect } from "node:util"
import { Authenticator, type Credentials } from "@effectmq/security/Authenticator"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { expect, expectTypeOf, it } from "vitest"
import * as Presets from "../src/Presets.js"

type Check = Parameters<typeof Presets.passwords>[0]

const certified: Credentials = {
  tenant: "default",
  clientId: "c",
  address: "",
  username: undefined,
  password: undefined,
  certificateCommonName: "admin"
}

const admits = (check: Check, options?: Presets.PasswordOptions, credentials = certified) =>
  Effect.flatMap(Authenticator, (authenticator) => authenticator.authenticate(credentials)).pipe(
    Effect.isSuccess,
    Effect.provide(Presets.passwords(check, options)),
    Effect.runPromise
  )

it("a function that cannot see the certificate is not asked about a client without a password", async () => {
  const asked: Array<string> = []
  const check: Check = (user, password) => asked.push(user) > 0 && password === ""
  expect([await admits(check), asked]).toEqual([false, []])
  expect(await admits(check, {}, { ...certified, username: "ann", password: Buffer.alloc(0) })).toBe(true)
})

it("a function that ignores the certificate cannot admit a client without a password", async () => {
  expect(await admits((_user, password, { tenant }) => tenant === "default" && password === "")).toBe(false)
  expect(await admits(() => true)).toBe(false)
})

it("a function that reads the certificate decides, also behind a wrapper", async () => {
  const check: Check = async (user, _password, credentials) => credentials.certificateCommonName === user
  expect([await admits(check), await admits((...given) => check(...given))]).toEqual([true, true])
  expect(await admits(check, { checksCertificates: false })).toBe(false)
})

it("a function that only logs the credentials or decodes the password cannot admit a client without one", async () => {
  const log: Array<unknown> = []
  const checks: ReadonlyArray<Check> = [
    (_user, password, credentials) => log.push({ ...credentials }) > 0 && password === "",
    (_user, password, credentials) => log.push(JSON.stringify(credentials)) > 0 && password === "",
    (_user, password, credentials) => log.push(inspect(credentials)) > 0 && password === "",
    (_user, _password, { password }) => Buffer.from(password ?? []).toString() === ""
  ]
  for (const check of checks) expect(await admits(check), String(check)).toBe(false)
  expect(log).toContain(inspect(certified))
})

it("a function decides if it tells such a client from one with an empty password, however it gets the credentials", async () => {
  const isCertified = (user: string, { certificateCommonName }: Partial<Credentials>) => certificateCommonName === user
  const checks: ReadonlyArray<Check> = [
    (user, _password, credentials) => isCertified(user, { ...credentials }),
    (user, _password, credentials: Partial<Credentials> = {}) => isCertified(user, credentials),
    (user, ...rest) => isCertified(user, rest[1]),
    (user, _password, { password }) => password === undefined && user === "admin"
  ]
  for (const check of checks) expect(await admits(check), String(check)).toBe(true)
})

it("checksCertificates lets any function decide", async () => {
  expect(await admits((user) => user === "admin", { checksCertificates: true })).toBe(true)
  expect(await admits((user) => user === "ann", { checksCertificates: true })).toBe(false)
})

it("the types that a program derives from the function need no services", () => {
  expectTypeOf<ReturnType<Check>>().toEqualTypeOf<boolean | Promise<boolean>>()
  expectTypeOf<ReturnType<typeof Presets.passwords>>().toEqualTypeOf<Layer.Layer<Authenticator>>()
})
