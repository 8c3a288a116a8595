/**
 * The client's side of a warm-up connection. It parses no protocol: it sends bytes, and waits until expected bytes have arrived.
 */
import type { Socket } from "node:net"

export const user = "warm-up"

/** The body of every message. It occurs nowhere else in an answer. */
export const payload = Buffer.from("a message that warms up the broker".padEnd(64, "."))

/** Five times as many rounds double the cost of the warm-up, and do not make the first messages any faster. */
export const rounds = 30

/** Logs in, and then receives its own messages. Resolves with their number. */
export type Script = (conversation: Conversation, password: string) => Promise<number>

/** A big-endian integer of up to six bytes. */
export const integer = (value: number, sizeBytes: number): Buffer => {
  const bytes = Buffer.alloc(sizeBytes)
  if (value < 0) bytes.writeIntBE(value, 0, sizeBytes)
  else bytes.writeUIntBE(value, 0, sizeBytes)
  return bytes
}

/** The bytes behind their length, which has `lengthBytes` bytes. */
export const sized = (lengthBytes: number, value: string | Uint8Array): Buffer =>
  Buffer.concat([integer(Buffer.byteLength(value), lengthBytes), Buffer.from(value)])

export class Conversation {
  private unread: Buffer = Buffer.alloc(0)
  private isClosed = false
  private changed = (): void => {}

  constructor(private readonly socket: Socket) {
    socket.on("data", (chunk: Buffer) => {
      this.unread = Buffer.concat([this.unread, chunk])
      this.changed()
    })
    socket.on("close", () => {
      this.isClosed = true
      this.changed()
    })
  }

  send(...parts: ReadonlyArray<Buffer>): this {
    this.socket.write(Buffer.concat(parts))
    return this
  }

  /** Reads up to the end of `expected`, and resolves with the bytes that came before it. */
  async until(expected: Buffer): Promise<Buffer> {
    for (;;) {
      const { unread } = this
      const at = unread.indexOf(expected)
      if (at >= 0) {
        this.unread = unread.subarray(at + expected.length)
        return unread.subarray(0, at)
      }
      if (this.isClosed) throw new Error("the temporary broker closed the connection")
      await new Promise<void>((resolve) => (this.changed = resolve))
    }
  }
}
