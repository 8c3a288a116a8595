/**
 * The Azure store, the engine over it and whole brokers, on Azurite.
 */
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import { ObjectStore } from "@effectmq/storage/ObjectStore"
import type { AzureCredentials } from "@effectmq/storage/objectStores/azure/AzureCredentials"
import * as AzureObjectStore from "@effectmq/storage/objectStores/azure/AzureObjectStore"
import { suite } from "@effectmq/testing/EngineSuite"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { objectStoreSuite } from "../../../packages/storage/test/ObjectStoreSuite.js"
import { smallObjects } from "../../../packages/storage/test/ObjectSupport.js"
import { kafkajsClient } from "../../conformance/kafka/Kafkajs.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { makeCertificates } from "../../support/Certificates.js"
import { survivesWith } from "../../support/S3Topics.js"
import { isTakenOver } from "../../support/StoreTakeover.js"
import { survivesMerges } from "../s3/mergingKills.js"
import { startAzurite } from "./AzuriteServer.js"

let azurite: Awaited<ReturnType<typeof startAzurite>>
beforeAll(async () => {
  azurite = await startAzurite()
})
afterAll(() => azurite?.stop())

const optionsOf = (prefix: string, credentials: AzureCredentials = { source: "key", accountKey: azurite.accountKey }) => ({
  endpoint: azurite.endpoint,
  container: "tests",
  prefix,
  credentials
})
const store = (prefix: string, credentials?: () => AzureCredentials) =>
  Layer.suspend(() => AzureObjectStore.layer(optionsOf(prefix, credentials?.())))
const keysIn = (prefix: string, options = optionsOf(prefix)) =>
  Effect.flatMap(ObjectStore, (objects) => objects.list("")).pipe(
    Effect.map(({ objects }) => objects.map(({ key }) => key)),
    Effect.provide(AzureObjectStore.layer(options)),
    Effect.runPromise
  )
const settingsOf = (prefix: string) => ({
  "storage.azure.endpoint": azurite.endpoint,
  "storage.azure.container": "tests",
  "storage.azure.prefix": prefix,
  "storage.azure.accountKey": azurite.accountKey,
  "storage.s3.gatherMs": 20
})

const temporaryFolder = () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-azure-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

objectStoreSuite("object store with a key", store("key"))
objectStoreSuite(
  "object store with a SAS token",
  store("sas", () => ({ source: "sas", sasToken: `?${azurite.sasToken}` }))
)

let count = 0
suite("object engine", () => ({
  layer: ObjectEngine.layer(smallObjects).pipe(Layer.provide(Layer.orDie(store(`engine-${count++}`)))),
  survives: true,
  runs: 8
}))

it("names the cause of a refusal", async () => {
  await expect(keysIn("", { ...optionsOf(""), container: "absent" })).rejects.toThrow("ContainerNotFound")
  await expect(keysIn("", optionsOf("", { source: "key", accountKey: "d3Jvbmc=" }))).rejects.toThrow("status 403")
  const readOnly = store("denied", () => ({ source: "sas", sasToken: azurite.readOnlySasToken }))
  const put = Effect.flatMap(ObjectStore, (objects) => objects.put("a", Buffer.from("a")))
  await expect(Effect.runPromise(Effect.provide(put, readOnly))).rejects.toThrow("AuthorizationPermissionMismatch")
})

it("topics outlive their broker and its disk", () => survivesWith(settingsOf("topics")))

it("topics are taken over from a node that stands still or is killed", () => isTakenOver("s3", settingsOf("cluster")))

it("merges lose no acknowledged record and leak no object", { timeout: 240_000 }, () => survivesMerges(optionsOf("merges")))

it("has the tier, backups and the files of a Parquet connector", async () => {
  const port = await freePort()
  const tier = { "storage.tier.store": "s3", "storage.tier.allTopics": true, "storage.tier.afterSeconds": 1 }
  const broker = await BrokerProcess.start({ settings: { ...settingsOf("node"), ...tier, "kafka.tcp.port": port } })
  onTestFinished(() => broker.remove())
  const succeeded = async (...args: ReadonlyArray<string>) => {
    const result = await broker.command(...args)
    expect(result).toMatchObject({ code: 0, stderr: "" })
    return result.stdout
  }
  const has = (prefix: string, part: string) =>
    expect.poll(async () => (await keysIn(prefix)).join(), { timeout: 60_000, interval: 500 }).toContain(part)
  await succeeded("topic", "create", "orders")
  await kafkajsClient.produce({ port }, "orders", [["none", ["one", "two"]]])
  await has("node/tier", "/orders/")

  const lake = ["connector", "parquet", "lake", "az://tests/lake", "--endpoint", azurite.endpoint, "--topic", "orders"]
  await succeeded(...lake, "--flush", "1", "--node-identity")
  await has("lake", ".parquet")

  const flags = broker.settingsFlags().filter((flag) => flag.startsWith("storage.azure."))
  const access = flags.flatMap((flag) => ["--set", flag])
  await succeeded("backup", "az://tests/backups", ...access)
  expect(await succeeded("restore", "az://tests/backups", "--data-dir", temporaryFolder(), ...access)).toContain("topics: 1")
})

it("a broker logs in with its workload identity", async () => {
  const certificates = makeCertificates()
  onTestFinished(certificates.remove)
  const secure = await startAzurite(certificates)
  onTestFinished(secure.stop)
  const requests: Array<object> = []
  const entra = createServer(async (request, response) => {
    requests.push({ url: request.url, ...Object.fromEntries(new URLSearchParams(await text(request))) })
    const iat = Math.floor(Date.now() / 1000) - 10
    const claims = { iss: "https://sts.windows.net/tenant/", aud: "https://storage.azure.com", iat, nbf: iat, exp: iat + 3600 }
    const token = [{ alg: "RS256" }, claims, "signature"].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    response.end(JSON.stringify({ access_token: token.join("."), expires_in: 3590 }))
  })
  await once(entra.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => entra.close().closeAllConnections())
  const tokenPath = join(temporaryFolder(), "token")
  writeFileSync(tokenPath, "of-the-service-account\n")
  const port = await freePort()
  const broker = await BrokerProcess.start({
    settings: {
      "storage.azure.endpoint": secure.endpoint,
      "storage.azure.container": "tests",
      "storage.s3.caFile": certificates.caFile,
      "kafka.tcp.port": port
    },
    environment: {
      AZURE_AUTHORITY_HOST: `http://127.0.0.1:${(entra.address() as AddressInfo).port}/`,
      AZURE_TENANT_ID: "tenant",
      AZURE_CLIENT_ID: "client",
      AZURE_FEDERATED_TOKEN_FILE: tokenPath
    }
  })
  onTestFinished(() => broker.remove())
  expect(await broker.command("topic", "create", "logs", "--engine", "s3")).toMatchObject({ code: 0 })
  await kafkajsClient.produce({ port }, "logs", [["none", ["stored"]]])
  expect(await kafkajsClient.seek({ port }, "logs", 0)).toEqual([0, 1, "stored"])
  expect(requests).toMatchObject([
    { url: "/tenant/oauth2/v2.0/token", client_id: "client", client_assertion: "of-the-service-account" }
  ])
})
