/**
 * One direction of a relayed connection, at its sender: bytes leave as the other side gives credit and the link has room. Credit may be
 * overdrawn by one piece, and by more only in `flush`.
 */
import { dataFrame, relayWindowBytes } from "./core/RelayFrame.js"

export interface RelayLink {
  readonly saturated: boolean
  send(frame: Uint8Array): void
}

export const pieceBytes = 64 * 1024

export class RelayOutput {
  private credit = relayWindowBytes
  private waiting: Array<Buffer> = []
  /** To be sent behind what waits; nothing comes after it. */
  private last: Uint8Array | undefined
  private isOver = false

  constructor(
    private readonly link: RelayLink,
    private readonly connection: number,
    /** All that was written has left, and there is room for more. */
    private readonly onRoom: () => void
  ) {}

  /** False: the bytes must stay as they are until `onRoom`, and who can wait until then does. */
  write(bytes: Buffer): boolean {
    if (this.isOver || this.last !== undefined) return true
    if (this.waiting.length > 0) {
      this.waiting.push(bytes)
      return false
    }
    return this.send(bytes) && this.hasRoom
  }

  /** The last frame of this direction. */
  end(frame: Uint8Array): void {
    if (this.isOver) return
    this.last ??= frame
    if (this.waiting.length === 0) this.finish()
  }

  credited(bytes: number): void {
    const wasOut = this.credit <= 0
    this.credit += bytes
    if (wasOut) this.goOn()
  }

  /** Sends the waiting bytes without credit, so that the next frame does not overtake them. */
  flush(): void {
    for (const bytes of this.waiting.splice(0)) {
      for (let at = 0; at < bytes.length; at += pieceBytes)
        this.link.send(dataFrame(this.connection, bytes.subarray(at, at + pieceBytes)))
      this.credit -= bytes.length
    }
  }

  /** The link may have room again. */
  goOn(): void {
    if (this.isOver) return
    for (let next = this.waiting.shift(); next !== undefined; next = this.waiting.shift()) if (!this.send(next)) return
    if (this.last !== undefined) this.finish()
    else if (this.hasRoom) this.onRoom()
  }

  private finish(): void {
    this.isOver = true
    this.link.send(this.last as Uint8Array)
  }

  private get hasRoom(): boolean {
    return this.credit > 0 && !this.link.saturated
  }

  /** Whatever does not leave goes to the front of what waits; answers whether all has left. */
  private send(bytes: Buffer): boolean {
    let at = 0
    while (at < bytes.length) {
      if (!this.hasRoom) {
        this.waiting.unshift(bytes.subarray(at))
        return false
      }
      const piece = bytes.subarray(at, at + pieceBytes)
      this.link.send(dataFrame(this.connection, piece))
      this.credit -= piece.length
      at += piece.length
    }
    return true
  }
}
