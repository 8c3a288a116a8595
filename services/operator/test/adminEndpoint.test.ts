import { once } from "node:events"
import { readFileSync } from "node:fs"
import { createServer } from "node:https"
import type { AddressInfo } from "node:net"
import * as NodeHttpClient from "@effect/platform-node/NodeHttpClient"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { adminEndpoint } from "../src/clients/adminEndpoint.js"
import { requestJson } from "../src/clients/Http.js"
import { clientsTlsPath, nodesTlsPath } from "../src/core/BrokerSettings.js"
import type { Pod } from "../src/core/Objects.js"
import { brokerContainer } from "../src/core/Resources.js"

const fixture = (name: string) =>
  readFileSync(new URL(`../../../packages/network/test/fixtures/${name}`, import.meta.url), "utf8")

const podWith = (...args: ReadonlyArray<string>): Pod => ({
  kind: "Pod",
  metadata: { name: "mq-1-0" },
  spec: {
    containers: [{ name: brokerContainer, args }],
    volumes: ["clients-tls", "nodes-tls"].map((name) => ({ name, secret: { secretName: "tls" } }))
  },
  status: { podIP: "127.0.0.1" }
})

const endpointOf = (pod: Pod, certificate: string) =>
  adminEndpoint(pod, (name) => Effect.succeed({ kind: "Secret", metadata: { name }, data: { "tls.crt": certificate } })).pipe(
    Effect.provide(NodeHttpClient.layerNodeHttp)
  )

it("sends the token over TLS to a pod that has a certificate, and only if the pod shows that certificate", async () => {
  const chain = fixture("server.pem") + fixture("authority.pem")
  const server = createServer({ cert: chain, key: fixture("server.key.pem") }, ({ headers }, response) =>
    response.end(JSON.stringify(headers.authorization))
  ).listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  const pod = podWith(`admin.tls.certFile=${clientsTlsPath}/tls.crt`, `admin.tls.port=${(server.address() as AddressInfo).port}`)
  const ask = (certificate: string) =>
    Effect.gen(function* () {
      const { client, url } = yield* endpointOf(pod, certificate)
      return yield* requestJson(yield* client, { method: "GET", url, token: "sesame", timeoutMs: 30_000 })
    }).pipe(Effect.scoped, Effect.runPromise)
  expect(await ask(chain)).toBe("Bearer sesame")
  await expect(ask(fixture("server2.pem") + fixture("authority.pem"))).rejects.toThrow(/certificate/)
  await expect(ask("")).rejects.toThrow("the Secret tls has no certificate")
})

it("uses the plain port of a pod without a certificate", async () => {
  expect((await Effect.runPromise(endpointOf(podWith(), ""))).url).toBe("http://127.0.0.1:9644")
})

it("uses the TLS port of a pod that has only the nodes' certificate", async () => {
  const pod = podWith(`admin.tls.certFile=${nodesTlsPath}/tls.crt`)
  expect((await Effect.runPromise(endpointOf(pod, fixture("server.pem")))).url).toBe("https://127.0.0.1:9643")
})
