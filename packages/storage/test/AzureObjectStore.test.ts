/**
 * The answers of Azure that its emulator does not give. test/peers/azure runs the port's suite against Azurite.
 */
import { once } from "node:events"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { defaults } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { Disk } from "../src/disk/Disk.js"
import * as NodeDisk from "../src/disk/NodeDisk.js"
import { ObjectStore, type ObjectStoreError, type ObjectStoreService } from "../src/ObjectStore.js"
import { azureProblem, nodeAzureCredentials } from "../src/objectStores/azure/AzureCredentials.js"
import * as AzureObjectStore from "../src/objectStores/azure/AzureObjectStore.js"
import { EntraToken } from "../src/objectStores/azure/EntraToken.js"

type Reply = readonly [status: number, headers?: Record<string, string>, body?: string] | "lost"

/** Gives the replies in turn. Returns the result or the reason of the error, and the requests' URLs. */
const against = async (
  replies: Array<Reply>,
  act: (store: ObjectStoreService) => Effect.Effect<unknown, ObjectStoreError>,
  { acceptsHierarchy = false, hasHierarchy = false } = {}
) => {
  const urls: Array<string> = []
  const server = createServer((request, response) => {
    if (request.url?.includes("restype=account"))
      return void response.writeHead(200, { "x-ms-is-hns-enabled": String(hasHierarchy) }).end()
    urls.push(request.url ?? "")
    const reply = replies.shift() ?? "lost"
    if (reply === "lost") request.socket.destroy()
    else response.writeHead(reply[0], reply[1]).end(reply[2])
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => server.close().closeAllConnections())
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}/account`
  const credentials = { source: "key", accountKey: "a2V5" } as const
  const layer = AzureObjectStore.layer({ endpoint, container: "c", credentials, attemptsMax: 2, retryMs: 1, acceptsHierarchy })
  const acted = Effect.provide(Effect.flatMap(ObjectStore, act), layer)
  return { result: await Effect.runPromise(Effect.catch(acted, ({ reason }) => Effect.succeed(reason))), urls }
}

const error = (status: number, code: string): Reply => [status, { "x-ms-error-code": code }]

it.each([
  ["mine", '"1"'],
  ["other", "conflict"]
])("after the lost answer to a conditional put, a blob with the bytes %s gives %s", async (stored, expected) => {
  const replies: Array<Reply> = ["lost", error(409, "BlobAlreadyExists"), [200, { etag: '"1"' }, stored]]
  expect((await against(replies, (store) => store.put("k", Buffer.from("mine"), "absent"))).result).toBe(expected)
})

it.each<readonly [Reply, string]>([
  [error(404, "BlobNotFound"), "absent"],
  [error(404, "ContainerNotFound"), "refused"],
  [[404], "unreachable"],
  [error(503, "ServerBusy"), "throttled"],
  [error(412, "LeaseIdMissing"), "refused"]
])("reads %j as %s", async (reply, expected) => {
  expect((await against([reply, reply], (store) => store.get("k"))).result).toBe(expected)
})

const page = (names: ReadonlyArray<string>, marker: string, more = ""): Reply => {
  const blobs = names.map((name) => `<Blob><Name>${name}</Name><Content-Length>1</Content-Length>${more}</Blob>`)
  return [200, {}, `<EnumerationResults>${blobs.join("")}<NextMarker>${marker}</NextMarker></EnumerationResults>`]
}

it("skips to a key over empty pages, and then continues from Azure's marker", async () => {
  const { result, urls } = await against([page(["a"], "m1"), page([], "m2"), page(["b", "c"], "m3"), page(["d"], "")], (store) =>
    Effect.flatMap(store.list("", { after: "b" }), (first) =>
      Effect.map(store.list("", { after: first.next }), (last) => [first, last])
    )
  )
  expect(result).toMatchObject([
    { objects: [{ key: "c" }], next: "c" },
    { objects: [{ key: "d" }], next: undefined }
  ])
  expect(urls.map((url) => /marker=(\w+)/.exec(url)?.[1])).toEqual([undefined, "m1", "m2", "m3"])
})

it("refuses the listing of a proxy, and that of an account with a hierarchical namespace", async () => {
  const replies: ReadonlyArray<Reply> = [[200, {}, "<html></html>"], page(["a"], "", "<ResourceType>directory</ResourceType>")]
  for (const reply of replies) expect((await against([reply], (store) => store.list(""))).result).toBe("refused")
})

it("refuses an account with a hierarchical namespace before the first write", async () => {
  const write = (store: ObjectStoreService) => store.put("k", Buffer.from("a"))
  expect(await against([[201]], write, { hasHierarchy: true })).toEqual({ result: "refused", urls: [] })
})

it("lists the files of such an account without its folders, for a caller that accepts it", async () => {
  const [folder, file] = ["directory", "file"].map((type) => `<ResourceType>${type}</ResourceType>`)
  const replies = [page(["r/a"], "m1", folder), page(["r/a/1"], "", file)]
  const { result } = await against(replies, (store) => store.list("r/", { countMax: 1 }), {
    acceptsHierarchy: true,
    hasHierarchy: true
  })
  expect(result).toMatchObject({ objects: [{ key: "r/a/1" }] })
})

it("sends no token without TLS", () => {
  expect(azureProblem("http://storage.example/account", { source: "sas", sasToken: "sig=a" })).toContain("https")
})

it("renews an access token before it expires, and keeps it while the renewal fails", async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-entra-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const tokenPath = join(folder, "token")
  writeFileSync(tokenPath, "assertion")
  let [nowMs, count, isDown] = [0, 0, false]
  const failures: Array<unknown> = []
  const token = new EntraToken(
    { source: "workload-identity", authorityUrl: "http://127.0.0.1", tenantId: "t", clientId: "c", tokenPath },
    {
      disk: await Effect.runPromise(Effect.provide(Disk, NodeDisk.layer)),
      fetch: async () =>
        isDown ? Promise.reject(new Error("down")) : JSON.stringify({ access_token: `t${++count}`, expires_in: 100 }),
      now: () => nowMs,
      onFailure: (failure) => failures.push(failure)
    }
  )
  expect(await Promise.all([token.get(), token.get()])).toEqual(["t1", "t1"])
  ;[nowMs, isDown] = [85_000, true]
  await expect.poll(async () => [await token.get(), failures.length]).toEqual(["t1", 1])
  ;[nowMs, isDown] = [96_000, false]
  await expect.poll(() => token.get()).toBe("t2")
  ;[nowMs, isDown] = [200_000, true]
  await expect(token.get()).rejects.toThrow("down")
})

it("finds a workload identity whose variables are set after an earlier look", async () => {
  onTestFinished(() => void vi.unstubAllEnvs())
  const find = () => Effect.runPromise(nodeAzureCredentials(defaults))
  for (const name of ["AZURE_AUTHORITY_HOST", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE"]) vi.stubEnv(name, "given")
  vi.stubEnv("AZURE_CLIENT_ID", "")
  await expect(find()).rejects.toContain("no Azure identity")
  vi.stubEnv("AZURE_CLIENT_ID", "client")
  expect(await find()).toMatchObject({ source: "workload-identity", clientId: "client" })
})
