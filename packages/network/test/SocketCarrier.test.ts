import { Writable } from "node:stream"
import { expect, it } from "vitest"
import { socketCarrier } from "../src/sockets/SocketCarrier.js"
import type { StreamConnection } from "../src/connections/StreamConnection.js"

/** A connection whose socket finishes no write, as if the system's buffer were full. */
const stalled = (transport: string) => {
  const writes: Array<Array<Buffer>> = []
  const socket = new Writable({ writev: (chunks) => void writes.push(chunks.map(({ chunk }) => chunk)) })
  return { connection: { socket, transport } as unknown as StreamConnection, writes }
}

it("writes a header with its payload at once, and keeps it while the caller reuses its memory", () => {
  const { connection, writes } = stalled("tcp")
  const [header, payload] = [Buffer.from("header"), Buffer.alloc(40_000, 1)]
  expect(socketCarrier.prepend?.(connection, header)).toBe(true)
  expect(socketCarrier.send(connection, payload)).toBe(false)
  header.fill(0)
  expect(writes.map((chunks) => chunks.map(({ length }) => length))).toEqual([[6, 40_000]])
  expect(writes[0][0].toString()).toBe("header")
})

it.each([
  ["tls", 6],
  ["tcp", 4097]
])("leaves a header to the caller over %s if it has %d bytes", (transport, sizeBytes) => {
  const { connection } = stalled(transport)
  expect(socketCarrier.prepend?.(connection, Buffer.alloc(sizeBytes))).toBe(false)
  expect((connection.socket as Writable).writableLength).toBe(0)
})
