/**
 * Node encrypts a write whole, and keeps a buffer of that size for as long as the connection lasts. With large messages, a few hundred TLS
 * clients would fill a small node, so such a node writes to them in pieces.
 */
import type { Duplex } from "node:stream"
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** Each piece takes a turn of the event loop. The smaller size is that of one TLS record. */
const [usualPieceBytes, shortPieceBytes] = [64 * 1024, 16_000]

type Done = (error?: Error | null) => void

/** Like `socket.write`. */
export const writeInPieces = (socket: Duplex, bytes: Buffer, done: Done): void => {
  const pieceBytes = processMemory.isShort ? shortPieceBytes : usualPieceBytes
  if (bytes.length <= pieceBytes || !processMemory.isScarce || !("encrypted" in socket)) return void socket.write(bytes, done)
  // A stream that has `_writev` would join the waiting pieces again.
  Object.assign(socket, { _writev: undefined })
  let at = 0
  for (; at + pieceBytes < bytes.length; at += pieceBytes) socket.write(bytes.subarray(at, at + pieceBytes))
  socket.write(bytes.subarray(at), (error) => {
    if (socket.writableLength === 0) Object.assign(socket, { _writev: Object.getPrototypeOf(socket)._writev })
    done(error)
  })
}
