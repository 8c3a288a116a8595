import { once } from "node:events"
import { createServer, type IncomingMessage, type RequestListener, type Server } from "node:http"
import type { AddressInfo, Socket } from "node:net"
import { buffer } from "node:stream/consumers"
import { brotliCompressSync, deflateSync, gzipSync } from "node:zlib"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { OutgoingHttp } from "../src/http/OutgoingHttp.js"

const listen = async (server: Server, port = 0) => {
  const sockets: Array<Socket> = []
  server.on("connection", (socket) => sockets.push(socket))
  await once(server.listen(port, "127.0.0.1"), "listening")
  onTestFinished(() => void server.close().closeAllConnections())
  return { sockets, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

const serve = (listener: RequestListener) => listen(createServer(listener))

const limits = { timeoutMs: 20_000, answerBytesMax: 1000, isRepeatable: false }

describe.each([
  ["shared", OutgoingHttp.shared],
  ["direct", OutgoingHttp.direct()]
])("the %s client", (_, http) => {
  it("sends the given headers, and adds none of a browser's", async () => {
    const seen: Array<[IncomingMessage["headers"], string]> = []
    const { url } = await serve(async (request, response) => {
      seen.push([request.headers, String(await buffer(request))])
      response.setHeader("x-twice", ["a", "b"]).end("é")
    })
    const headers = { Host: "elsewhere", cookie: "a=b", "sec-x": "1", absent: undefined }
    const withLogin = url.replace("//", "//a%40b:c@")
    const answer = await http.send({ ...limits, url: withLogin, method: "POST", headers, body: new URLSearchParams({ k: "é" }) })
    expect([answer.status, answer.headers.get("x-twice"), String(answer.body)]).toEqual([200, "a, b", "é"])
    const expected = {
      host: "elsewhere",
      cookie: "a=b",
      "sec-x": "1",
      authorization: `Basic ${btoa("a@b:c")}`,
      connection: "keep-alive",
      "content-length": "8",
      "content-type": "application/x-www-form-urlencoded",
      "user-agent": "effectmq"
    }
    expect(seen).toEqual([[expected, "k=%C3%A9"]])
  })

  it("reaches a port that browsers block", async () => {
    const onPort = (port: number) =>
      listen(
        createServer((_, response) => response.end()),
        port
      )
    const { url } = await onPort(10_080).catch(() => onPort(6000))
    expect((await http.send({ ...limits, url })).status).toBe(200)
  })

  it("returns a redirect, and sends a path as it is", async () => {
    const { url } = await serve((request, response) => response.writeHead(307, { location: "/next" }).end(request.url))
    const { body, status } = await http.send({ ...limits, url: { origin: url, path: "/a/../b" } })
    expect([status, String(body)]).toEqual([307, "/a/../b"])
  })

  it.each([
    ["identity", (bytes: Buffer) => bytes],
    ["gzip", gzipSync],
    ["deflate", deflateSync],
    ["br", brotliCompressSync]
  ])("limits the size of an answer in the encoding %s", async (encoding, compress) => {
    const { url } = await serve((request, response) =>
      response.setHeader("content-encoding", encoding).end(compress(Buffer.alloc(Number(request.url?.slice(1)))))
    )
    expect((await http.send({ ...limits, url: `${url}/1000` })).body).toEqual(Buffer.alloc(1000))
    await expect(http.send({ ...limits, url: `${url}/1001` })).rejects.toThrow("the response has more than 1000 bytes")
  })

  it("closes the connection of an endless answer", async () => {
    const { sockets, url } = await serve((_, response) => response.write(Buffer.alloc(2000)))
    await expect(http.send({ ...limits, url })).rejects.toThrow("more than 1000 bytes")
    await vi.waitUntil(() => sockets[0].destroyed, 20_000)
  })

  it("reads an answer that is larger than its buffers, and fails if one is cut off", async () => {
    const bytes = Buffer.alloc(4_000_000, "abc")
    const { url } = await serve((request, response) => {
      response.writeHead(200, { "content-length": bytes.length })
      if (request.url === "/cut") response.write("abc", () => response.destroy())
      else response.end(bytes)
    })
    const request = { ...limits, answerBytesMax: bytes.length }
    expect((await http.send({ ...request, url })).body.equals(bytes)).toBe(true)
    await expect(http.send({ ...request, url: `${url}/cut` })).rejects.toThrow()
  })

  it.each(["head", "body"])("closes the connection if the %s does not arrive in time", async (part) => {
    const arrived = Promise.withResolvers<void>()
    const { sockets, url } = await serve((_, response) => {
      if (part === "body") response.write("a")
      arrived.resolve()
    })
    const setTimer = vi.spyOn(globalThis, "setTimeout")
    onTestFinished(() => setTimer.mockRestore())
    const answer = http.send({ ...limits, url, timeoutMs: 77_000, isRepeatable: true })
    await arrived.promise
    setTimer.mock.calls.find(([, ms]) => ms === 77_000)?.[0]()
    await expect(answer).rejects.toThrow("no answer within 77 s")
    await vi.waitUntil(() => sockets[0].destroyed, 20_000)
  })

  it.each([
    { isRepeatable: true, lostCount: 1, outcome: 200, requestCount: 3 },
    { isRepeatable: true, lostCount: 2, outcome: "failed", requestCount: 3 },
    { isRepeatable: false, lostCount: 1, outcome: "failed", requestCount: 2 }
  ])("repeats a request once if its connection is lost: %j", async ({ isRepeatable, lostCount, outcome, requestCount }) => {
    let count = 0
    const { url } = await serve(({ socket }, response) =>
      ++count > 1 && count <= 1 + lostCount ? socket.destroy() : response.end()
    )
    const send = () => http.send({ ...limits, url, method: "POST", body: "a", isRepeatable })
    await send()
    expect([
      await send().then(
        ({ status }) => status,
        () => "failed"
      ),
      count
    ]).toEqual([outcome, requestCount])
  })
})

it("an aborted request that waits for a connection ends at once and is never sent", async () => {
  const paths: Array<string | undefined> = []
  const { url } = await serve((request, response) => {
    paths.push(request.url)
    if (request.url === "/first") response.write("a")
    else response.end()
  })
  const http = OutgoingHttp.direct({ connectionsMax: 1 })
  const first = await http.open({ ...limits, url: `${url}/first` })
  const abort = new AbortController()
  const second = http.send({ ...limits, url: `${url}/second`, signal: abort.signal })
  setImmediate(() => abort.abort(new Error("stopped")))
  await expect(second).rejects.toThrow("stopped")
  first.stream.destroy()
  await http.send({ ...limits, url: `${url}/third` })
  expect(paths).toEqual(["/first", "/third"])
  await http.close()
  await expect(http.send({ ...limits, url })).rejects.toThrow("closed")
})

it("a client for stored objects does not decompress them", async () => {
  const stored = gzipSync("a")
  const { url } = await serve((_, response) => response.setHeader("content-encoding", "gzip").end(stored))
  expect((await OutgoingHttp.direct({ decompresses: false, keepsAlive: false }).send({ ...limits, url })).body).toEqual(stored)
})
