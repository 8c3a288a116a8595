/** The memory of open gRPC calls. */
import { once } from "node:events"
import { type ClientHttp2Session, connect, constants } from "node:http2"
import { type AddressInfo, createServer } from "node:net"
import { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it, onTestFinished, vi } from "vitest"
import { MemoryAccount } from "../src/budgets/AccountPool.js"
import { callBytes, GrpcConnection, type GrpcService } from "../src/clients/GrpcConnection.js"

const budget = new Budget()

/** A server with room for ten calls with short headers, beside the first of each connection. It never answers. */
const serve = async (workingBytes = 4 * 10.5 * callBytes) => {
  budget.update({ workingBytes })

  const calls = { open: 0, connections: 0 }
  const messages: Array<string> = []
  const service: GrpcService = {
    messageBytesMax: 100,
    accept: () => {
      calls.open++
      return { onMessage: (message) => messages.push(String(message)), onEnd: () => {}, onClose: () => calls.open-- }
    },
    refused: () => {},
    onClose: () => calls.connections--
  }
  const server = createServer((socket) => {
    calls.connections++
    const connection = {
      write: (bytes: Buffer) => socket.write(bytes),
      close: () => socket.destroy(),
      pause() {},
      resume() {},
      budget: { tenant: "", node: budget, memory: new MemoryAccount([]) }
    }
    const grpc = new GrpcConnection(connection as never, service)
    socket.on("data", (chunk: Buffer) => grpc.onData(chunk)).on("close", () => grpc.onClose())
    socket.on("error", () => {})
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const sessions: Array<ClientHttp2Session> = []
  onTestFinished(async () => {
    server.close()
    for (const session of sessions) session.destroy()
    await vi.waitFor(() => expect(calls).toEqual({ open: 0, connections: 0 }))
  })
  const open = (count: number, padding = "") => {
    const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`).on("error", () => {})
    sessions.push(session)
    const request = () => session.request({ ":method": "POST", padding }).on("error", () => {})
    return { session, streams: Array.from({ length: count }, request) }
  }
  return { calls, messages, open }
}

it.each([
  { headerBytes: 0, callsMax: 11 },
  { headerBytes: callBytes, callsMax: 5 }
])("refuses more than $callsMax open calls with headers of $headerBytes bytes", async ({ callsMax, headerBytes }) => {
  const { calls, open } = await serve()
  const { streams } = open(callsMax + 1, "x".repeat(headerBytes))
  await expect.poll(() => streams[callsMax].rstCode).toBe(constants.NGHTTP2_REFUSED_STREAM)
  expect(calls.open).toBe(callsMax)
})

it("serves a client beside many connections with one idle call each", async () => {
  const { calls, open } = await serve()
  for (let at = 0; at < 20; at++) open(1)
  await expect.poll(() => calls.open).toBe(20)
  open(5)
  await expect.poll(() => calls.open).toBe(25)
})

it("refuses no call if the budget is large", async () => {
  const { calls, open } = await serve(2 ** 31)
  open(30)
  await expect.poll(() => calls.open).toBe(30)
})

it("closes the connection with the most calls for the call of another", async () => {
  const { calls, open } = await serve()
  const { session } = open(11)
  await expect.poll(() => calls.open).toBe(11)
  open(2)
  await expect.poll(() => [session.destroyed, calls.open]).toEqual([true, 2])
})

it.each([1, 3, 7, 12, 1000])("reads messages from frames of %i bytes", async (frameBytes) => {
  const { messages, open } = await serve()
  const texts = ["first", "", "x".repeat(100), "last"]
  const bytes = Buffer.concat(texts.flatMap((text) => [Buffer.of(0, 0, 0, 0, text.length), Buffer.from(text)]))
  const [stream] = open(1).streams
  for (let at = 0; at < bytes.length; at += frameBytes)
    await new Promise((resolve) => stream.write(bytes.subarray(at, at + frameBytes), resolve))
  await expect.poll(() => messages).toEqual(texts)
})
