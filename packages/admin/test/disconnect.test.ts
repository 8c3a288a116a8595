import { once } from "node:events"
import { createServer } from "node:http"
import { type AddressInfo, connect } from "node:net"
import type { HttpServerRequest } from "effect/http/HttpServerRequest"
import { expect, it, onTestFinished } from "vitest"
import { disconnect } from "../src/http/disconnect.js"

it("a client of HTTP/1.0 cannot take a response that was cut off for a whole one", async () => {
  const server = createServer().listen(0, "127.0.0.1")
  onTestFinished(() => void server.close())
  await once(server, "listening")
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1")
  client.write("GET / HTTP/1.0\r\n\r\n")
  const [source, response] = await once(server, "request")
  response.write("a line\n")
  await once(client, "data")
  disconnect({ source } as unknown as HttpServerRequest)
  await expect(once(client, "end")).rejects.toThrow("ECONNRESET")
})
