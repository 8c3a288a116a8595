/** What HTTP clients can make a process with a small memory budget hold. */
import { once } from "node:events"
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"
import { createServer as createTlsServer } from "node:https"
import { createRequire } from "node:module"
import { type AddressInfo, connect, type Socket } from "node:net"
import { connect as connectTls } from "node:tls"
import { Budget, MemoryBudget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { fromWeb, HttpServerRequest } from "effect/http/HttpServerRequest"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { expect, it, onTestFinished, vi } from "vitest"
import { body, headerBytesMax, publishBytesMax } from "../src/http/AdminRequest.js"
import { bodyText } from "../src/http/bodyText.js"
import { HttpConnection, openRequestsMax, silentTurnMsMax } from "../src/http/HttpConnection.js"
import { httpMemoryOf } from "../src/http/HttpMemory.js"

const budget = new Budget()

const mebibyte = 1024 * 1024
const heldBytesMax = 4 * mebibyte
const freeHttpBytes = () => httpMemoryOf(budget).freeBytes
const unsendable = Buffer.alloc(32 * mebibyte)

/** `/long` gets more than a socket's buffers take, `/early` an immediate response, and `/never` none. Others get the length of their body. */
const serve = async () => {
  budget.update({ limitBytes: 256 * mebibyte, workingBytes: 4 * heldBytesMax })
  const seen = { evictions: 0, requests: [] as Array<IncomingMessage>, sockets: [] as Array<Socket> }
  const handler = (source: IncomingMessage, response: ServerResponse) => {
    seen.requests.push(source)
    if (source.url === "/long") response.end(unsendable)
    else if (source.url === "/early") response.end()
    else if (source.url !== "/never") {
      const text = bodyText({ source } as unknown as HttpServerRequest, publishBytesMax)
      Effect.runFork(Effect.map(text, ({ length }) => response.end(String(length))))
    }
  }
  const server = createServer({ maxHeaderSize: headerBytesMax }).on("connection", (socket) => seen.sockets.push(socket))
  HttpConnection.serve(budget, server, handler, () => seen.evictions++)
  await once(server.listen(0, "127.0.0.1"), "listening")
  const { port } = server.address() as AddressInfo
  onTestFinished(async () => {
    vi.useRealTimers()
    server.close().closeAllConnections()
    await vi.waitFor(() => expect(freeHttpBytes()).toBe(heldBytesMax))
    budget.update({ limitBytes: Number.POSITIVE_INFINITY, workingBytes: Number.POSITIVE_INFINITY })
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
  ["bodies after their response", `POST /early HTTP/1.1\r\nhost: a\r\nx: ${"x".repeat(100_000)}\r\ncontent-length: 9\r\n\r\n`],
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
  send(get("/never").repeat(openRequestsMax + 2))
  await expect.poll(() => seen.evictions).toBe(1)
})

it("counts unfinished trailers, until their request ends", async () => {
  const { seen, send } = await serve()
  const client = send("POST /early HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n0\r\n")
  await once(client, "data")
  const freeBytes = freeHttpBytes()
  client.write(`x: ${"x".repeat(200_000)}`)
  await expect.poll(freeHttpBytes).toBeLessThan(freeBytes - 200_000)
  client.write("\r\n\r\n")
  await expect.poll(freeHttpBytes).toBe(heldBytesMax)
  expect(seen.sockets[0].destroyed).toBe(false)
})

it("keeps bodies that wait for their turn, in up to half of the limit", async () => {
  const { post, seen, send } = await serve()
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  const uploader = send(`${headOf(mebibyte)}x`)
  await vi.waitUntil(() => seen.requests[0]?.readableDidRead, { interval: 1 })
  for (let at = 1; at < 50; at++) {
    uploader.write("x")
    send(`${headOf(mebibyte)}x`)
    await vi.waitUntil(() => seen.requests[at]?.isPaused(), { interval: 1 })
  }
  expect(seen.sockets.findIndex(({ destroyed }) => destroyed)).toBe(17)
  expect(await post("x".repeat(120_000))).toBe(120_000)
})

it.each([
  ["bytes", JSON.stringify("x".repeat(3 * mebibyte))],
  ["values", JSON.stringify(Array(90_000).fill(0))]
])("refuses an import with more %s than a small node can parse", async (_, text) => {
  await serve()
  const read = () =>
    body(Schema.Unknown, { bytesMax: 64 * mebibyte, setting: "admin.importBytesMax" }).pipe(
      Effect.provideService(HttpServerRequest, fromWeb(new Request("http://a/", { method: "POST", body: text }))),
      Effect.provideService(MemoryBudget, budget),
      Effect.match({ onSuccess: () => "read", onFailure: ({ message, status }) => `${status} ${message}` }),
      Effect.runPromise
    )
  expect(await read()).toMatch(/^413 .*: see node.memoryBytes$/)
  budget.update({ workingBytes: 2048 * mebibyte })
  expect(await read()).toBe("read")
  budget.update({ workingBytes: 4 * heldBytesMax })
})

it("refuses the newest long bodies while memory is short, and keeps those that wait", async () => {
  const { post, seen, send } = await serve()
  budget.update({ stage: memoryStage.reclaiming })
  onTestFinished(() => budget.update({ stage: memoryStage.normal }))
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  const uploader = send(`${headOf(mebibyte)}x`)
  await vi.waitUntil(() => seen.requests[0]?.readableDidRead, { interval: 1 })
  for (let at = 1; at < 12; at++) {
    uploader.write("x")
    send(`${headOf(mebibyte)}x`)
    await vi.waitUntil(() => seen.requests[at]?.isPaused(), { interval: 1 })
  }
  expect(seen.sockets.flatMap(({ destroyed }, at) => (destroyed ? [at] : []))).toEqual([9, 10, 11])
  expect(await post("x".repeat(120_000))).toBe(120_000)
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

it("reads a long body that does not fit beside another only after that one, although the limit is not reached", async () => {
  const { seen, send } = await serve()
  const bodyBytes = 0.75 * mebibyte
  const first = send(`${headOf(bodyBytes)}x`)
  await vi.waitUntil(() => seen.requests[0]?.readableDidRead)
  const second = send(headOf(bodyBytes) + "x".repeat(bodyBytes))
  await vi.waitUntil(() => seen.requests[1]?.isPaused())
  first.write("x".repeat(bodyBytes - 1))
  expect(String(await once(second, "data"))).toContain(String(bodyBytes))
  expect(seen.evictions).toBe(0)
})

it("reads a body of the largest size beside a slow one that holds little", async () => {
  const { post, seen, send } = await serve()
  send(`${headOf(200_000)}x`)
  await vi.waitUntil(() => seen.requests[0]?.readableDidRead)
  expect([await post("x".repeat(publishBytesMax)), seen.evictions]).toEqual([publishBytesMax, 0])
})

it("offers a connection with an unread response to the relief of memory, but none that waits for its answer or has only announced a body", async () => {
  const { seen, send } = await serve()
  send(get("/never", "x".repeat(100_000)))
  await vi.waitUntil(() => seen.requests.length === 1)
  send(get("/long"))
  await vi.waitUntil(() => seen.sockets[1]?.writableLength > 0)
  send(headOf(100_000))
  await vi.waitUntil(() => seen.requests.length === 3)
  const stalled = () => [...budget.clients.consumers].flatMap((all) => [...all]).filter((one) => one.heldBytes() > 1000)
  // The first survey sees that bytes have moved.
  expect(stalled()).toEqual([])
  expect(stalled().map((one) => one.describe())).toEqual([`HTTP client at 127.0.0.1:${seen.sockets[1].remotePort}`])
  stalled()[0].shed()
  expect(seen.sockets.map(({ destroyed }) => destroyed)).toEqual([false, true, false])
})

it("offers a connection to the relief of memory although its headers still trickle in", async () => {
  const { seen, send } = await serve()
  const client = send(`GET /${"x".repeat(100_000)}`)
  for (const bytes of [100_005, 100_006]) {
    await vi.waitUntil(() => seen.sockets[0]?.bytesRead === bytes)
    const held = [...budget.clients.consumers].flatMap((all) => [...all]).map((one) => one.heldBytes())
    expect(Math.max(...held)).toBeGreaterThan(100_000)
    client.write("x")
  }
})

it("reads a long body only as fast as the intake is refilled", async () => {
  const { post, seen } = await serve()
  const refill = (intakeBytes: number) => {
    budget.intake.renew(intakeBytes)
  }
  onTestFinished(() => refill(Number.POSITIVE_INFINITY))
  refill(100_000)
  const answer = post("x".repeat(2 * mebibyte))
  await expect.poll(() => budget.intake.freeBytes).toBeLessThan(0)
  expect(seen.requests[0].isPaused()).toBe(true)
  refill(Number.POSITIVE_INFINITY)
  expect(await answer).toBe(2 * mebibyte)
})

it("leaves a new connection with much input unread while clients are slowed, and serves short requests meanwhile", async () => {
  const { post, seen, send } = await serve()
  const refill = (intakeBytes: number) => {
    budget.intake.renew(intakeBytes)
  }
  const inputBytesOf = (socket: object) => (socket === seen.sockets[0] ? 50_000 : 100)
  budget.clients.sockets = { outputBytesMax: 0, limitBuffers() {}, discardOutput() {}, inputBytesOf }
  onTestFinished(() => {
    budget.clients.sockets = undefined
    refill(Number.POSITIVE_INFINITY)
  })
  refill(0)
  const long = send(get("/early", "x".repeat(50_000)))
  await expect.poll(() => seen.sockets.length).toBe(1)
  expect(await post("abc")).toBe(3)
  expect(seen.sockets[0].bytesRead).toBe(0)
  refill(100_000)
  expect(String(await once(long, "data"))).toMatch(/^HTTP.1.1 200/)
})

it("keeps few parsers of closed connections, because each keeps its unfinished headers", async () => {
  const { seen, send } = await serve()
  const { parsers } = createRequire(import.meta.url)("_http_common") as { parsers: { list: Array<unknown> } }
  const countBefore = parsers.list.length
  const clients = Array.from({ length: countBefore + 30 }, () => send("GET /unfinished"))
  await expect.poll(() => seen.sockets.length).toBe(clients.length)
  for (const client of clients) client.destroy()
  await expect.poll(() => seen.sockets.every(({ closed }) => closed)).toBe(true)
  expect(parsers.list.length).toBeLessThan(10)
})

it("closes the oldest connections without a request when their system buffers would not fit the spare memory", async () => {
  const { post, seen, send } = await serve()
  budget.update({ spareBytes: 100 * 128 * 1024 })
  onTestFinished(() => budget.update({ spareBytes: Number.POSITIVE_INFINITY }))
  send(get("/never"))
  await expect.poll(() => seen.requests.length).toBe(1)
  for (let count = 0; count < 110; count++) send("GET /unfinished")
  await expect.poll(() => seen.sockets.length).toBe(111)
  expect(seen.sockets.flatMap(({ destroyed }, at) => (destroyed ? [at] : []))).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  expect(await post("abc")).toBe(3)
})

it("closes the oldest unfinished TLS handshakes of a flooded port, and neither its served clients nor those of another port", async () => {
  const { seen, send } = await serve()
  budget.update({ spareBytes: 0 })
  // A shared key needs no certificate.
  const [psk, suite] = [Buffer.alloc(16), { ciphers: "PSK", maxVersion: "TLSv1.2" } as const]
  const accepted: Array<Socket> = []
  const server = createTlsServer({ ...suite, pskCallback: () => psk }).on("connection", (socket: Socket) => accepted.push(socket))
  HttpConnection.serve(
    budget,
    server,
    (_, response) => response.end(),
    () => seen.evictions++
  )
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => {
    budget.update({ spareBytes: Number.POSITIVE_INFINITY })
    for (const socket of accepted) socket.destroy()
    server.close()
  })
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port }
  const served = connectTls({ ...address, ...suite, rejectUnauthorized: false, pskCallback: () => ({ psk, identity: "test" }) })
  served.on("error", () => {}).write(get("/"))
  await once(served, "data")
  send("GET /probe")
  await expect.poll(() => seen.sockets.length).toBe(1)
  for (let count = 0; count < 66; count++) connect(address).on("error", () => {})
  await expect.poll(() => accepted.length).toBe(67)
  expect(accepted.flatMap(({ destroyed }, at) => (destroyed ? [at] : []))).toEqual([1, 2, 3])
  expect([seen.sockets[0].destroyed, seen.evictions]).toEqual([false, 3])
})

it("parses no further long headers in a turn in which closed connections still hold much", async () => {
  const { seen, send } = await serve()
  for (let count = 0; count < 200; count++) send("GET /")
  await expect.poll(() => seen.sockets.filter(({ bytesRead }) => bytesRead > 0).length).toBe(200)
  let parsedBytes = 0
  for (const socket of seen.sockets) socket.on("data", ({ length }) => void (parsedBytes += length))
  for (const socket of seen.sockets) socket.emit("data", Buffer.alloc(100_000, "x"))
  expect(parsedBytes).toBeGreaterThan(heldBytesMax)
  expect(parsedBytes).toBeLessThan(2 * heldBytesMax)
})
