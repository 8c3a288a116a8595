import { execFileSync } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:https"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as NodeHttpClient from "@effect/platform-node/NodeHttpClient"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { expect, it, onTestFinished } from "vitest"
import * as Kubernetes from "../src/clients/Kubernetes.js"

it("trusts the service account's authority, also beside the client for the brokers", async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-account-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [certFile, keyFile] = [join(folder, "ca.crt"), join(folder, "ca.key")]
  const selfSigned = "req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1".split(" ")
  execFileSync("openssl", [...selfSigned, "-keyout", keyFile, "-out", certFile], { stdio: "ignore" })
  writeFileSync(join(folder, "namespace"), "brokers")
  writeFileSync(join(folder, "token"), "t")
  const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, async (request, response) => {
    const body = Buffer.concat(await request.toArray()).toString()
    response.end(JSON.stringify({ url: request.url, type: request.headers["content-type"], body }))
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  const port = String((server.address() as AddressInfo).port)
  const env = { SERVICE_ACCOUNT_DIR: folder, KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: port }
  const layer = Layer.provide(Kubernetes.layer, [
    NodeHttpClient.layerNodeHttp,
    NodeFileSystem.layer,
    ConfigProvider.layer(ConfigProvider.fromEnv({ env }))
  ])
  const patch = Kubernetes.Kubernetes.use((kubernetes) => kubernetes.patch({ kind: "Pod", metadata: { name: "one" } }, { a: 1 }))
  expect(await Effect.runPromise(Effect.provide(patch, layer))).toEqual({
    url: "/api/v1/namespaces/brokers/pods/one",
    type: "application/merge-patch+json",
    body: '{"a":1}'
  })
})
