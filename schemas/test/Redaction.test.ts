import { generateKeyPairSync, randomBytes } from "node:crypto"
import { inspect } from "node:util"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { resolve, type SettingsInput } from "../src/config/Settings.js"
import { redactText } from "../src/config/Redaction.js"

const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" })
const pem = String(privateKey.export({ type: "pkcs8", format: "pem" }))
const line = pem.split("\n")[1].slice(0, 40)
const base64Of = (text: string) => Buffer.from(text).toString("base64")
const jwk = privateKey.export({ format: "jwk" })
const [masterKey, token] = [randomBytes(32).toString("base64"), `hvs.${randomBytes(16).toString("hex")}`]
const file = (content: unknown): SettingsInput => ({ file: { path: "broker.yaml", content } })

it.each<readonly [string, SettingsInput, string]>([
  ["a key as the name of its file", file({ "mqtt.tls.certFile": "a.pem", "mqtt.tls.keyFile": pem }), line],
  ["a key as bytes", file({ "mqtt.tls.keyFile": Buffer.from(pem) }), "45,"],
  ["a key under an unknown name", file({ mqtt: { tls: { pem } } }), line],
  ["a key in a list", file({ "mqtt.tls.keyFile": [{ pem }] }), line],
  ["a key as the configuration", file(pem), line],
  ["a key in Base64", { environment: { EFFECTMQ_ADMIN_TLS_KEY_FILE: base64Of(pem) } }, base64Of(pem).slice(60, 100)],
  ["a JSON Web Key", file({ "auth.token.jwksFile": JSON.stringify({ keys: [jwk] }) }), jwk.d as string],
  ["a master key", { flags: [`encryption.keyFile=${masterKey}`] }, masterKey],
  ["a token of Vault", file({ "encryption.vault.tokenFile": token }), token],
  ["credentials of AWS", file({ "storage.s3.credentialsFile": "[default]\naws_secret_access_key = sesame" }), "sesame"],
  ["a password in a URL", file({ "mqtt.tcp.host": "mqtt://ann:sesame@host" }), "sesame"],
  ["a password under an unknown name", file({ "mqtt.password": "sesame" }), "sesame"],
  ["a password in an unknown variable", { environment: { EFFECTMQ_PASSWORD: "sesame" } }, "sesame"],
  ["a password in a list of users", file({ users: [{ name: "ann", password: "sesame" }] }), "sesame"],
  ["a token that is given twice", file({ "admin.token": "sesame", admin: { token: "sesame" } }), "sesame"],
  ["a flag without an equals sign", { flags: ["admin.token:sesame"] }, "sesame"]
])("refuses %s without repeating it", (_, input, secret) => {
  const error = Result.getOrThrow(Result.flip(resolve(input)))
  expect([error.message, error.stack, inspect(error.problems, { depth: 9 })].join()).not.toContain(secret)
})

it.each(["", "RSA ", "EC ", "ENCRYPTED ", "OPENSSH "])("redacts a %sprivate key, also in Base64 or cut short", (kind) => {
  const key = pem.replaceAll("PRIVATE", `${kind}PRIVATE`)
  expect(redactText(`open '${key}' failed`)).toBe("open '[redacted]\n' failed")
  expect(redactText(key.slice(0, 80))).toBe("[redacted]")
  expect(redactText(base64Of(key))).toBe("[redacted]")
})

it("takes the names of files as they are", () => {
  const names = ["/run/secrets/master.key", `/keys/${"0".repeat(64)}`, "hvs.token"]
  for (const name of names) expect(Result.isSuccess(resolve(file({ "encryption.keyFile": name })))).toBe(true)
})
