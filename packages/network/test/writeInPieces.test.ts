import { randomBytes } from "node:crypto"
import { Duplex } from "node:stream"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"
import { expect, it, onTestFinished } from "vitest"
import { writeInPieces } from "../src/sockets/writeInPieces.js"

class SecureSocket extends Duplex {
  readonly encrypted = true
  readonly writes: Array<Buffer> = []

  override _write(chunk: Buffer, _: BufferEncoding, done: () => void): void {
    this.writes.push(chunk)
    setImmediate(done)
  }

  override _writev(chunks: Array<{ chunk: Buffer }>, done: () => void): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), "binary", done)
  }
}

it.each([
  { limitMib: 256, sizes: [65_536, 65_536, 65_536, 3392] },
  { limitMib: 4096, sizes: [200_000] }
])("a node of $limitMib MiB encrypts a large message as $sizes", async ({ limitMib, sizes }) => {
  processMemory.limitBytes = limitMib * 1024 * 1024
  onTestFinished(() => void Object.assign(processMemory, { limitBytes: Number.POSITIVE_INFINITY }))
  const [socket, bytes] = [new SecureSocket(), randomBytes(200_000)]
  await new Promise((resolve) => writeInPieces(socket, bytes, resolve))
  expect(socket.writes.map(({ length }) => length)).toEqual(sizes)
  expect(Buffer.concat(socket.writes).equals(bytes)).toBe(true)
  expect(socket._writev).toBe(SecureSocket.prototype._writev)
})
