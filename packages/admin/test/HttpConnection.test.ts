/** What HTTP clients can make a process with a small memory budget hold. */
import { once } from "node:events"
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"
import { type AddressInfo, connect, type Socket } from "node:net"
import type { HttpServerRequest } from "@effect/platform/HttpServerRequest"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished, vi } from "vitest"
import { headerBytesMax, publishBytesMax } from "../src/http/AdminRequest.js"
import { bodyText } from "../src/http/bodyText.js"
import { freeHttpBytes, HttpConnection, silentTurnMsMax } from "../src/http/internal/HttpConnection.js"

const mebibyte = 1024 * 1024
const heldBytesMax = 4 * mebibyte
const unsendable = Buffer.alloc(32 * mebibyte)

/** `/long` gets more than a socket's buffers take, and `/never` no response. Any other request gets the length of its body. */
const serve = async () => {
  processMemory.workingBytes = 4 * heldBytesMax
  const seen = { evictions: 0, requests: [] as Array<IncomingMessage>, sockets: [] as Array<Socket> }
  const handler = (source: IncomingMessage, response: ServerResponse) => {
    seen.requests.push(source)
    if (source.url === "/long") response.end(unsendable)
    else if (source.url !== "/never") {
      const text = bodyText({ source } as unknown as HttpServerRequest, publishBytesMax)
      Effect.runFork(Effect.map(text, ({ length }) => response.end(String(length))))
    }
  }
  const server = createServer({ maxHeaderSize: headerBytesMax }).on("connection", (socket) => seen.sockets.push(socket))
  HttpConnection.serve(server, handler, () => seen.evictions++)
  await once(server.listen(0, "127.0.0.1"), "listening")
  const { port } = server.address() as AddressInfo
  onTestFinished(async () => {
    vi.useRealTimers()
    server.close().closeAllConnections()
    await vi.waitFor(() => expect(freeHttpBytes()).toBe(heldBytesMax))
    processMemory.workingBytes = Number.POSITIVE_INFINITY
  })
  const send = (text: string) => {
    const socket = connect(port, "127.0.0.1").on("error", () => {})
    onTestFinished(() => void socket.destroy())
    socket.write(text)
    return socket
  }
  const post = async (body: string | ReadableStream) => {
    const response = await fetch(`http://127.0.0.1:${port}/`, { method: "POST", body, duplex: "half" } as RequestInit)
    return Number(await response.text())
  }
  return { post, seen, send }
}

const get = (path: string, header = "") => `GET ${path} HTTP/1.1\r\nhost: a\r\nx: ${header}\r\n\r\n`
const headOf = (bodyBytes: number) => `POST / HTTP/1.1\r\nhost: a\r\ncontent-length: ${bodyBytes}\r\n\r\n`

it.each([
  ["headers", `GET /${"x".repeat(100_000)}`],
  ["headers behind a whole request", `${get("/")}GET /${"x".repeat(100_000)}`],
  ["short bodies", headOf(100_000)]
])("closes the oldest connections with unfinished %s, and serves a larger request", async (_, beginning) => {
  const { post, seen, send } = await serve()
  for (let at = 0; at < 50; at++) {
    send(beginning)
    await expect.poll(() => seen.sockets[at]?.bytesRead, { interval: 1 }).toBe(beginning.length)
  }
  expect(seen.evictions).toBeGreaterThanOrEqual(8)
  expect(seen.sockets.map(({ destroyed }) => destroyed)).toEqual(seen.sockets.map((_, at) => at < seen.evictions))
  expect(await post("x".repeat(120_000))).toBe(120_000)
})

it("refuses further long requests instead of closing those that are being handled", async () => {
  const { post, seen, send } = await serve()
  for (let at = 0; at < 30; at++) {
    send(get("/never", "x".repeat(200_000)))
    await expect.poll(() => seen.requests.length + seen.evictions, { interval: 1 }).toBe(at + 1)
  }
  expect(seen.requests.map(({ socket }) => socket.destroyed)).toEqual(Array(20).fill(false))
  expect(await post("x")).toBe(1)
})

it("sends a response that exceeds the limit, and closes connections that leave such responses unread", async () => {
  const { post, seen, send } = await serve()
  for (let at = 0; at < 5; at++) {
    send(get("/long"))
    await expect.poll(() => seen.requests.length).toBe(at + 1)
  }
  expect(seen.sockets.map(({ destroyed }) => destroyed)).toEqual([true, true, true, true, false])
  expect(await post("x".repeat(100_000))).toBe(100_000)
  expect(seen.evictions).toBe(4)
})

it("answers pipelined requests one at a time", async () => {
  const { seen, send } = await serve()
  const client = send(get("/long") + get("/").repeat(100))
  await expect.poll(() => seen.requests.length).toBe(1)
  // Node pauses a connection that sends requests while its output waits.
  client.write(get("/").repeat(100))
  await expect.poll(() => seen.sockets[0].isPaused()).toBe(true)
  client.write(get("/").repeat(100))
  expect(seen.requests).toHaveLength(1)
  client.resume()
  await expect.poll(() => seen.requests.length).toBe(301)
  expect(seen.evictions).toBe(0)
})

it("closes a connection whose pipelined requests exceed the limit", async () => {
  const { seen, send } = await serve()
  send(get("/never").repeat(5000))
  await expect.poll(() => seen.evictions).toBe(1)
})

it("accepts simultaneous long bodies, up to the largest size", async () => {
  const { post, seen } = await serve()
  const sizes = [publishBytesMax, ...Array<number>(10).fill(mebibyte)]
  const inChunks = (size: number) => new Blob(["x".repeat(size)]).stream()
  const posts = sizes.flatMap((size) => [post("x".repeat(size)), post(inChunks(size))])
  expect(await Promise.all(posts)).toEqual(sizes.flatMap((size) => [size, size]))
  expect(seen.evictions).toBe(0)
})

it("lets a long body wait behind a stalled one, which is closed only then, and lets short ones pass", async () => {
  const { post, seen, send } = await serve()
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  send(`${headOf(mebibyte)}x`)
  await vi.waitUntil(() => seen.requests[0]?.readableDidRead)
  vi.advanceTimersByTime(silentTurnMsMax)
  const waiting = send(headOf(mebibyte) + "x".repeat(mebibyte))
  await vi.waitUntil(() => seen.requests[1]?.isPaused())
  expect([await post("x"), seen.evictions]).toEqual([1, 0])
  vi.advanceTimersByTime(silentTurnMsMax)
  expect(seen.sockets[0].destroyed).toBe(true)
  expect(String(await once(waiting, "data"))).toContain(String(mebibyte))
})
