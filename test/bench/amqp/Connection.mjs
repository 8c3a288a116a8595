/**
 * A bare connection with one channel: asks and is answered, then hands every frame to `onFrame(type, bytes, payloadStart, payloadEnd)`.
 */
import { dial } from "../dial.mjs"
import * as frames from "./frames.mjs"

export class Connection {
  static async open(port, isTls = false) {
    const connection = new Connection(port, isTls)
    await connection.ask(frames.protocolHeader)
    await connection.ask(frames.startOk)
    connection.socket.write(frames.tuneOk)
    await connection.ask(frames.open)
    await connection.ask(frames.channelOpen)
    return connection
  }

  onFrame = undefined
  closed = false
  #rest = Buffer.alloc(0)
  #answers = []

  constructor(port, isTls) {
    this.socket = dial(port, isTls)
    this.socket.on("data", (chunk) => this.#take(chunk))
    this.socket.on("error", () => {})
    this.socket.on("close", () => {
      this.closed = true
      for (const { reject } of this.#answers.splice(0)) reject(new Error("the broker has closed the connection"))
    })
  }

  /** Writes, and resolves with the next frame. */
  ask(bytes) {
    this.socket.write(bytes)
    return new Promise((resolve, reject) => this.#answers.push({ resolve, reject }))
  }

  #take(chunk) {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk])
    let at = 0
    while (bytes.length - at >= 8) {
      const start = at + 7
      const end = start + bytes.readUInt32BE(at + 3)
      if (end + 1 > bytes.length) break
      const type = bytes[at]
      const isClose = type === 1 && bytes[start + 3] === 40 && bytes[start + 1] === 20
      if (isClose) process.stderr.write(`${bytes.toString("latin1", start + 7, end)}\n`)
      const answer = this.#answers.shift()
      if (answer !== undefined) answer.resolve(bytes.subarray(start, end))
      else this.onFrame?.(type, bytes, start, end)
      at = end + 1
    }
    this.#rest = at === bytes.length ? Buffer.alloc(0) : bytes.subarray(at)
    this.onChunk?.()
  }
}
