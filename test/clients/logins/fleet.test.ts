/**
 * What a fleet logs in with: tokens whose issuer has no discovery, and passwords that came from another broker.
 */
import { pbkdf2Sync } from "node:crypto"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { exportJWK, generateKeyPair, SignJWT } from "jose"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { filesBelow, temporaryFolder } from "../../support/KnownSecrets.js"
import { until } from "../../support/Until.js"
import { adminToken, loginClients } from "./LoginClients.js"

const start = async (settings: Readonly<Record<string, string>>) => {
  const broker = await BrokerProcess.start({ settings: { "admin.token": adminToken, ...settings } })
  onTestFinished(() => broker.remove())
  return { broker, ...loginClients(() => broker) }
}

const served = async (keys: string) => {
  const server = createServer((_, response) => response.end(keys)).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close().closeAllConnections())
  await once(server, "listening")
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/keys`
}

const written = async (keys: string) => {
  const path = join(temporaryFolder(), "keys.json")
  writeFileSync(path, keys)
  return path
}

it.each([
  ["auth.token.jwksUrl", served],
  ["auth.token.jwksFile", written]
])("a JWT is checked with the keys of %s", async (setting, place) => {
  const [known, unknown] = [await generateKeyPair("ES256"), await generateKeyPair("ES256")]
  const keys = await place(JSON.stringify({ keys: [await exportJWK(known.publicKey)] }))
  const { mqtt } = await start({ "auth.token.issuer": "factory", "auth.token.audience": "effectmq", [setting]: keys })
  const logIn = async ({ privateKey }: typeof known) => {
    const token = new SignJWT({ iss: "factory", aud: "effectmq", sub: "meter" }).setProtectedHeader({ alg: "ES256" })
    return mqtt({ username: "meter", password: await token.setExpirationTime("1h").sign(privateKey) })
  }
  await logIn(known)
  await expect(logIn(unknown)).rejects.toMatchObject({ code: 0x86 })
})

it("one tenant keeps the hashes that it has imported, and another gives them a cost of its own", async () => {
  const { broker, command, mqtt, set } = await start({})
  const salt = Buffer.alloc(12, 1)
  const mosquitto = `meter:$7$101$${salt.toString("base64")}$${pbkdf2Sync("secret", salt, 101, 64, "sha512").toString("base64")}`
  for (const [tenant, ...policy] of [
    ["keeps", "--imported", "keep"],
    ["cheap", "--cost", "5"]
  ]) {
    await set("PUT", `tenants/${tenant}`)
    await set("POST", `users/import?tenant=${tenant}`, { mosquitto })
    expect(await command("user", "hashing", "--tenant", tenant, ...policy)).toMatchObject({ code: 0 })
    await mqtt({ username: `${tenant}:meter`, password: "secret" })
  }
  const costs = () =>
    new Set(
      filesBelow(broker.dataDir).flatMap(([, bytes]) => bytes.toString("latin1").match(/\$scrypt\$ln=\d+|\$argon2id/g) ?? [])
    )
  await until(() => costs().size > 0, "a hash is replaced")
  await mqtt({ username: "cheap:meter", password: "secret" })
  await expect(mqtt({ username: "keeps:meter", password: "wrong" })).rejects.toMatchObject({ code: 0x86 })
  expect([...costs()]).toEqual(["$scrypt$ln=5"])
})
