/**
 * Encryption at rest with the master key in a real Vault.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import {
  admin,
  expectSecrets,
  filesBelow,
  keyFileWith,
  newMasterKey,
  revealing,
  storeSecrets,
  temporaryFolder
} from "../../support/KnownSecrets.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"
import { startPeer } from "../PeerProcess.js"

const rootToken = "root-token-of-the-test"

it("takes over from a key file, follows Vault's rotation, outlives its absence, and says why it cannot start", async () => {
  const url = `http://127.0.0.1:${await freePort()}`
  const vault = async (path: string, body: object) => {
    const response = await fetch(`${url}/v1/${path}`, {
      method: "POST",
      headers: { "x-vault-token": rootToken },
      body: JSON.stringify(body)
    })
    const text = await response.text()
    expect(response.ok, text).toBe(true)
    return text === "" ? undefined : JSON.parse(text)
  }
  const peer = await startPeer("vault", () => ({
    command: join(installed("vault"), "bin", "vault"),
    args: [
      "server",
      "-dev",
      "-dev-no-store-token",
      `-dev-root-token-id=${rootToken}`,
      `-dev-listen-address=${new URL(url).host}`
    ],
    isReady: (output) => output.includes("Root Token:")
  }))
  onTestFinished(() => peer.stop())
  await vault("sys/mounts/transit", { type: "transit" })
  await vault("transit/keys/effectmq", {})
  await vault("transit/keys/other", {})
  const policy = ["encrypt", "decrypt"].map((action) => `path "transit/${action}/*" { capabilities = ["update"] }`).join("\n")
  await vault("sys/policies/acl/broker", { policy })
  const token: string = (await vault("auth/token/create", { policies: ["broker"] })).auth.client_token
  const tokenFile = join(temporaryFolder(), "token")
  writeFileSync(tokenFile, `${token}\n`)

  const broker = await BrokerProcess.prepare({
    settings: { "auth.allowAnonymous": true, "auth.defaultAcl": "allow" },
    hasAllProtocols: true
  })
  onTestFinished(() => broker.remove())
  const rotated = async () => (await broker.command("encryption", "rotate", "--wait")).stdout
  const byFile = { "encryption.keyFile": keyFileWith(newMasterKey()) }
  const byVault = { "encryption.vault.url": url, "encryption.vault.tokenFile": tokenFile }
  await broker.start(byFile)
  await storeSecrets(broker, "file", ["orders"])
  await broker.stop()
  await broker.start({ ...byFile, ...byVault })
  expect(await rotated()).toMatch(/vault:v1 +file +2 of 2 +done/)
  await vault("transit/keys/effectmq/rotate", {})
  expect(await rotated()).toMatch(/vault:v2 +file +3 of 3 +done/)
  await vault("transit/keys/effectmq/config", { min_decryption_version: 2 })
  await broker.kill9()

  await expect(broker.start({ "encryption.vault.url": url, "encryption.vault.token": "wrong" })).rejects.toThrow(
    /status 403.*permission denied/
  )
  await expect(broker.start({ ...byVault, "encryption.vault.key": "other" })).rejects.toThrow(
    /does not decrypt with transit\/other: status 400/
  )
  await broker.start(byVault)
  await peer.stop()
  await storeSecrets(broker, "away", ["orders"])
  await admin(broker, "POST", "encryption/rotate")
  await until(
    async () => /Vault at .* does not encrypt/.test((await admin(broker, "GET", "encryption"))[0].keys.problem),
    "the status says why"
  )
  for (const round of ["file", "away"]) await expectSecrets(broker, round, ["orders"])
  await broker.stop()
  await expect(broker.start(byVault)).rejects.toThrow(/Vault at .* does not decrypt.*ECONNREFUSED/)
  expect(revealing(filesBelow(broker.dataDir), token)).toEqual([])
  expect(broker.output).not.toContain(token)
})
