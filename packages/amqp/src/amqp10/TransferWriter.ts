/**
 * Cuts a session's deliveries into transfer frames, within the client's frame size and window [AMQP-1.0 2.5.6].
 *
 * Invariant: a delivery begins only when the one before is complete, so at most one waits for the window.
 */
import type { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { putTransferHead, transferHeadBytes } from "../codec/amqp10/Transfer.js"
import type { Link, Peer } from "./Peer.js"

/** Payloads from this size on are not copied. */
const sharedBytesMin = 32 * 1024

let headBuffer: Buffer | undefined
let headView: Uint8Array = new Uint8Array(0)

/** Heads mostly have one size, so the last view fits. `copyBytes` would make one for each, and forget the source of the payloads. */
const viewOfHead = ({ buffer, position }: ByteWriter): Uint8Array => {
  if (buffer !== headBuffer || position !== headView.length) {
    headBuffer = buffer
    headView = buffer.subarray(0, position)
  }
  return headView
}

interface Unfinished {
  readonly link: Link
  readonly deliveryId: number
  readonly settled: boolean
  readonly parts: Array<Buffer>
  leftBytes: number
}

export class TransferWriter {
  nextOutgoingId = 0
  private nextDeliveryId = 0
  private unfinished: Unfinished | undefined = undefined

  constructor(
    private readonly peer: Pick<Peer, "output" | "frameMax" | "flushSoon">,
    private readonly channel: number,
    /** Frames that the client still takes. */
    private window: number
  ) {}

  get hasRoom(): boolean {
    return this.window > 0 && this.unfinished === undefined
  }

  get sendingLink(): Link | undefined {
    return this.unfinished?.link
  }

  onFlow(nextIncomingId: number, incomingWindow: number): void {
    this.window = Math.max(0, incomingWindow - ((this.nextOutgoingId - nextIncomingId) | 0))
    if (this.unfinished !== undefined) this.proceed(this.unfinished)
  }

  /** The link has ended, and with it a delivery that is not complete. */
  forget(link: Link): void {
    if (this.unfinished?.link === link) this.unfinished = undefined
  }

  write(link: Link, head: ByteWriter, bytes: Buffer, start: number, end: number, tail: Buffer, settled: boolean): number {
    const { frameMax, output } = this.peer
    const deliveryId = this.nextDeliveryId
    this.nextDeliveryId = (deliveryId + 1) >>> 0
    const sizeBytes = head.position + end - start + tail.length
    this.peer.flushSoon()
    if (tail.length > 0 || sizeBytes >= sharedBytesMin || sizeBytes + transferHeadBytes > frameMax) {
      this.unfinished = {
        link,
        deliveryId,
        settled,
        parts: [head.copy(), bytes.subarray(start, end), tail],
        leftBytes: sizeBytes
      }
      this.proceed(this.unfinished)
      return deliveryId
    }
    output.reserve(transferHeadBytes + sizeBytes)
    const { buffer, length } = output
    putTransferHead(buffer, length, this.channel, link.handle, deliveryId, settled, false, sizeBytes)
    buffer.set(viewOfHead(head), length + transferHeadBytes)
    output.length = copyBytes(buffer, length + transferHeadBytes + head.position, bytes, start, end)
    this.count()
    return deliveryId
  }

  private count(): void {
    this.nextOutgoingId = (this.nextOutgoingId + 1) >>> 0
    this.window--
  }

  private proceed(unfinished: Unfinished): void {
    const { frameMax, output } = this.peer
    const { deliveryId, link, parts, settled } = unfinished
    while (this.window > 0 && unfinished.leftBytes > 0) {
      const frameBytes = Math.min(unfinished.leftBytes, frameMax - transferHeadBytes)
      unfinished.leftBytes -= frameBytes
      output.reserve(transferHeadBytes)
      putTransferHead(
        output.buffer,
        output.length,
        this.channel,
        link.handle,
        deliveryId,
        settled,
        unfinished.leftBytes > 0,
        frameBytes
      )
      output.length += transferHeadBytes
      for (let left = frameBytes; left > 0;) {
        const part = parts[0] as Buffer
        const piece = part.subarray(0, left)
        if (piece.length >= sharedBytesMin) output.writeShared(piece)
        else output.write(piece)
        left -= piece.length
        if (piece.length === part.length) parts.shift()
        else parts[0] = part.subarray(piece.length)
      }
      this.count()
    }
    if (unfinished.leftBytes === 0) this.unfinished = undefined
  }
}
