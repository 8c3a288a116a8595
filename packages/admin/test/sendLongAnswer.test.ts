/**
 * A long list on its way to a client that reads it, stalls or leaves, and one that fails midway.
 */
import { once } from "node:events"
import { createServer, get, type IncomingMessage } from "node:http"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"
import * as NodeHttpServer from "@effect/platform-node/NodeHttpServer"
import * as HttpMiddleware from "@effect/platform/HttpMiddleware"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { okList } from "../src/AdminRequest.js"
import { withErrors } from "../src/AdminServer.js"
import { sendLongAnswer } from "../src/internal/sendLongAnswer.js"

const padding = "x".repeat(1000)

/** Requests a list of so many items of 1 KB. `ended` resolves when the server has finished with the request. */
const request = async (count: number, { failAt = -1, waitMsMax = 600_000 } = {}) => {
  const seen = { converted: 0 }
  const convert = (at: number) => {
    if (seen.converted++ === failAt) throw new Error("broken")
    return { at, padding }
  }
  const ended = Effect.unsafeMakeLatch()
  const app = withErrors(okList(Array(count).keys(), convert)).pipe(
    Effect.flatMap((response) => sendLongAnswer(response, waitMsMax)),
    Effect.ensuring(ended.open)
  )
  const server = createServer(await Effect.runPromise(NodeHttpServer.makeHandler(HttpMiddleware.withLoggerDisabled(app))))
  onTestFinished(() => server.close().closeAllConnections())
  await once(server.listen(0, "127.0.0.1"), "listening")
  const { port } = server.address() as AddressInfo
  const response = await new Promise<IncomingMessage>((resolve) => get({ host: "127.0.0.1", port, agent: false }, resolve))
  return { ended: Effect.runPromise(ended.await), response, seen }
}

it.each([
  { count: 100, encoding: undefined },
  { count: 3000, encoding: "chunked" }
])("sends all $count items", async ({ count, encoding }) => {
  const { response } = await request(count)
  expect(response.headers).toMatchObject({ "content-type": "application/json" })
  expect([JSON.parse(await text(response)).length, response.headers["transfer-encoding"]]).toEqual([count, encoding])
})

it("converts no more than the connection takes, and closes that of a client that has stopped reading", async () => {
  const { ended, response, seen } = await request(200_000, { waitMsMax: 200 })
  await ended
  expect(seen.converted).toBeLessThan(100_000)
  await expect(text(response)).rejects.toThrow("aborted")
})

it("stops when the client disconnects", async () => {
  const { ended, response, seen } = await request(200_000)
  response.destroy()
  await ended
  expect(seen.converted).toBeLessThan(100_000)
})

it("answers 500 to an early failure, and closes the connection after a later one", async () => {
  expect((await request(3000, { failAt: 10 })).response.statusCode).toBe(500)
  const { response } = await request(3000, { failAt: 2900 })
  await expect(text(response)).rejects.toThrow("aborted")
})
