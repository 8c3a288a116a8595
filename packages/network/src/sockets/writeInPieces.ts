/**
 * Node encrypts a write whole, and keeps a buffer of that size for as long as the connection lasts. With large messages, a few hundred TLS
 * clients would fill a small node, so they are written to in pieces whose size follows the budget.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Duplex } from "node:stream"

/** Each piece takes a turn of the event loop. Without any share, a piece is one TLS record. */
const [pieceBytesMin, recordBytes] = [64 * 1024, 16_000]

type Done = (error?: Error | null) => void

/** Like `socket.write`. */
export const writeInPieces = (socket: Duplex, bytes: Buffer, done: Done, budget: Budget): void => {
  const { bytesMax } = budget.of.tlsWrite
  const pieceBytes = bytesMax === 0 ? recordBytes : Math.max(pieceBytesMin, bytesMax)
  if (bytes.length <= pieceBytes || !("encrypted" in socket)) return void socket.write(bytes, done)
  // A stream that has `_writev` would join the waiting pieces again.
  Object.assign(socket, { _writev: undefined })
  let at = 0
  for (; at + pieceBytes < bytes.length; at += pieceBytes) socket.write(bytes.subarray(at, at + pieceBytes))
  socket.write(bytes.subarray(at), (error) => {
    if (socket.writableLength === 0) Object.assign(socket, { _writev: Object.getPrototypeOf(socket)._writev })
    done(error)
  })
}
