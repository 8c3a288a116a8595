/**
 * Records a watched connection whose protocol writes bytes: finds the packets in its output, and keeps a copy of the beginning of each.
 */
import { isUtf8 } from "node:buffer"
import type { TracedPacket } from "@effectmq/schemas/admin/Trace"
import type { Connection } from "../connections/Connection.js"
import type { DecodedPacket, PacketWatches } from "./PacketTraces.js"

export interface PacketFormat {
  readonly protocol: TracedPacket["protocol"]
  /** Of the packet that begins at `at`; 0 while too few bytes are there to tell. */
  sizeAt(bytes: Buffer, at: number): number
  /** `head` is the whole packet, or its beginning where it is large. */
  decode(head: Buffer, sizeBytes: number): DecodedPacket | Promise<DecodedPacket>
}

const headBytesMax = 8 * 1024
/** More than any protocol needs to tell a size. */
const sizeBytesMax = 16
const previewBytesMax = 256

/** The beginning of a payload, as text or in hex. */
export const payloadPreview = (payload: Buffer): string => {
  const shown = payload.subarray(0, previewBytesMax)
  const isCut = shown.length < payload.length
  const isText = [0, 1, 2, 3].some((cut) => (cut === 0 || isCut) && isUtf8(shown.subarray(0, shown.length - cut)))
  return `${isText ? shown.toString() : `0x${shown.toString("hex")}`}${isCut ? "..." : ""}`
}

export class PacketTap {
  /** Output to pass over: what was written before the tap began, or the rest of a large packet. */
  private skipBytes: number
  /** The beginning of a packet whose rest is still to be sent. */
  private begun: Buffer | undefined = undefined

  private constructor(
    private readonly watches: PacketWatches,
    private readonly clientId: string,
    private readonly connection: Connection,
    private readonly format: PacketFormat
  ) {
    this.skipBytes = connection.tapOutput((bytes) => this.sent(bytes))
  }

  /** The tap that the connection is to have now, where it had `tap`. Call it between two packets of output. */
  static follow(
    tap: PacketTap | undefined,
    watches: PacketWatches | undefined,
    { clientId, connection }: { readonly clientId: string; readonly connection: Connection },
    format: () => PacketFormat
  ): PacketTap | undefined {
    if (watches?.isWatched(clientId) === true) return tap ?? new PacketTap(watches, clientId, connection, format())
    if (tap !== undefined) connection.tapOutput(undefined)
    return undefined
  }

  /** Whole packets. */
  received(bytes: Buffer, start: number, end: number): void {
    for (let at = start; at < end;) {
      const size = this.format.sizeAt(bytes, at) || end - at
      this.record("in", bytes, at, size)
      at += size
    }
  }

  private sent(chunk: Buffer): void {
    const bytes = this.begun === undefined ? chunk : Buffer.concat([this.begun, chunk])
    this.begun = undefined
    let at = this.skipBytes
    while (at < bytes.length) {
      const size = this.format.sizeAt(bytes, at)
      if (size === 0 && bytes.length - at > sizeBytesMax) return void this.connection.tapOutput(undefined)
      if (size === 0 || bytes.length - at < Math.min(size, headBytesMax)) {
        this.begun = Buffer.from(bytes.subarray(at))
        break
      }
      this.record("out", bytes, at, size)
      at += size
    }
    this.skipBytes = Math.max(0, at - bytes.length)
  }

  private record(direction: TracedPacket["direction"], bytes: Buffer, at: number, sizeBytes: number): void {
    const { connection, format } = this
    const head = Buffer.from(bytes.subarray(at, at + Math.min(sizeBytes, headBytesMax)))
    const decode = () => format.decode(head, sizeBytes)
    this.watches.record(this.clientId, { protocol: format.protocol, direction, sizeBytes, connection, decode })
  }
}
