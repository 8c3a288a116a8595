import { randomBytes } from "node:crypto"
import { Duplex } from "node:stream"
import { Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { expect, it } from "vitest"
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
  { workingMib: 80, sizes: [65_536, 65_536, 65_536, 3392] },
  { workingMib: 312, sizes: [65_536, 65_536, 65_536, 3392] },
  { workingMib: 3200, sizes: [200_000] },
  { workingMib: 3200, stage: memoryStage.reclaiming, sizes: [...new Array(12).fill(16_000), 8000] }
])(
  "a node with $workingMib MiB of working memory encrypts a large message as $sizes",
  async ({ workingMib, sizes, stage = memoryStage.normal }) => {
    const memory = new Budget({ workingBytes: workingMib * 1024 * 1024, stage })
    const [socket, bytes] = [new SecureSocket(), randomBytes(200_000)]
    await new Promise((resolve) => writeInPieces(socket, bytes, resolve, memory))
    expect(socket.writes.map(({ length }) => length)).toEqual(sizes)
    expect(Buffer.concat(socket.writes).equals(bytes)).toBe(true)
    expect(socket._writev).toBe(SecureSocket.prototype._writev)
  }
)
