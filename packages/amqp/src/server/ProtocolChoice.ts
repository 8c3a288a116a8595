/**
 * The first eight bytes of a connection say which AMQP it speaks [AMQP 4.2.2]; the rest belongs to that protocol's handler.
 *
 * Whoever speaks none that is served here is told one that is, and the connection ends.
 */
import type { CloseReason, Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import { amqpHeader, saslHeader } from "../codec/amqp10/Frames.js"

const headerBytes = 8

/** `AMQP 0 0 9 1`; older clients say `AMQP 1 1 0 9` for the same. */
const header091 = Buffer.from([0x41, 0x4d, 0x51, 0x50, 0, 0, 9, 1])
const header09 = Buffer.from([0x41, 0x4d, 0x51, 0x50, 1, 1, 0, 9])

export class ProtocolChoice implements ConnectionHandler {
  private chosen: ConnectionHandler | undefined = undefined
  private gathered: Buffer = Buffer.alloc(0)

  constructor(
    private readonly connection: Connection,
    private readonly make091: (connection: Connection) => ConnectionHandler,
    /** Its handler gets the header too. Absent: AMQP 1.0 is not served. */
    private readonly make10?: (connection: Connection) => ConnectionHandler
  ) {}

  onData(chunk: Buffer): void {
    if (this.chosen !== undefined) {
      this.chosen.onData(chunk)
      return
    }
    this.gathered = this.gathered.length === 0 ? chunk : Buffer.concat([this.gathered, chunk])
    if (this.gathered.length < headerBytes) return
    const { gathered, make10 } = this
    const header = gathered.subarray(0, headerBytes)
    const rest = gathered.subarray(headerBytes)
    this.gathered = Buffer.alloc(0)
    if (make10 !== undefined && (header.equals(saslHeader) || header.equals(amqpHeader))) {
      this.chosen = make10(this.connection)
      this.chosen.onData(gathered)
      return
    }
    if (!header.equals(header091) && !header.equals(header09)) {
      // A client of some other 1.x, or of 1.0 with TLS inside, is told 1.0.
      const isNewer =
        make10 !== undefined && header.subarray(0, 4).equals(header091.subarray(0, 4)) && header[5] === 1 && header[4] !== 1
      this.connection.write(isNewer ? saslHeader : header091)
      this.connection.close("protocol-error")
      return
    }
    this.chosen = this.make091(this.connection)
    if (rest.length > 0) this.chosen.onData(rest)
  }

  onDrain(): void {
    this.chosen?.onDrain()
  }

  packetSizeAt(written: Buffer, at: number): number {
    return this.chosen?.packetSizeAt?.(written, at) ?? 0
  }

  transactionBytes(): number {
    return this.chosen?.transactionBytes?.() ?? 0
  }

  onEvicted(): void {
    this.chosen?.onEvicted?.()
  }

  onIdle(): void {
    if (this.chosen?.onIdle === undefined) this.connection.close("idle-timeout")
    else this.chosen.onIdle()
  }

  onClose(reason: CloseReason): void {
    this.chosen?.onClose(reason)
  }

  onShutdown(): void {
    if (this.chosen === undefined) this.connection.close("drain")
    else this.chosen.onShutdown()
  }
}
