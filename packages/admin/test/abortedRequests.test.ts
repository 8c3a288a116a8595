/** The fiber of a request ends, whenever its client disconnects. */
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Scope from "effect/Scope"
import { once } from "node:events"
import { createServer } from "node:http"
import { type AddressInfo, connect } from "node:net"
import * as NodeHttpServer from "@effect/platform-node/NodeHttpServer"
import { HttpServerRequest } from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { expect, it, onTestFinished } from "vitest"
import { bodyText } from "../src/http/bodyText.js"
import { HttpConnection } from "../src/http/HttpConnection.js"

const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: a\r\n\r\n`

it.each([
  ["during its body", "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\nx"],
  ["during a long response", get("/long")],
  ["behind a long response", get("/long") + get("/").repeat(20)],
  ["while streams wait behind a long response", get("/long") + get("/stream").repeat(2)],
  ["after its response", get("/")]
])("a request whose client disconnects %s ends once", async (_, requests) => {
  const fibers = { begun: 0, ended: 0 }
  const app = Effect.gen(function* () {
    fibers.begun++
    yield* Effect.addFinalizer(() => Effect.sync(() => fibers.ended++))
    const request = yield* HttpServerRequest
    yield* Effect.ignore(bodyText(request, 100))
    if (request.url === "/stream")
      return HttpServerResponse.stream(Stream.concat(Stream.make(Buffer.alloc(100_000)), Stream.never))
    return HttpServerResponse.uint8Array(Buffer.alloc(request.url === "/long" ? 32 * 1024 * 1024 : 1))
  })
  const server = createServer()
  HttpConnection.serve(
    noBudget,
    server,
    Effect.runSync(NodeHttpServer.makeHandler(app, { scope: Effect.runSync(Scope.make()) })),
    () => {}
  )
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => server.close().closeAllConnections())
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1")
  client.write(requests)
  // The requests of one connection are handled one at a time, so those behind the first never begin.
  await expect.poll(() => fibers.begun).toBe(1)
  client.resetAndDestroy()
  await expect.poll(() => fibers.ended, { timeout: 10_000 }).toBe(1)
  expect(fibers.begun).toBe(1)
})
