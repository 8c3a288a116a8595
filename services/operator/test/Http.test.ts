import { once } from "node:events"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { HttpClient } from "effect/http/HttpClient"
import * as NodeHttpClient from "@effect/platform-node/NodeHttpClient"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { requestJson } from "../src/clients/Http.js"

it("does not read a response beyond its limit", async () => {
  const server = createServer((_, response) => response.end(Buffer.alloc(65 * 1024 * 1024, " ")))
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/pods`
  const request = Effect.flatMap(HttpClient, (client) =>
    requestJson(client, { method: "GET", url, token: "t", timeoutMs: 600_000 })
  )
  const failure = await Effect.runPromise(Effect.provide(Effect.flip(request), NodeHttpClient.layerNodeHttp))
  expect(failure.message).toMatch(/^GET \/pods: .*maxBytes exceeded/)
})
