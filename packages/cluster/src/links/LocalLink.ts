/**
 * One end of a link between two groups of the same process. Frames arrive in a later turn, as over a socket.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"

const saturatedBytes = 4 * 1024 * 1024

export class LocalLink implements NodeLink {
  readonly peerAddress = "this process"
  handler: NodeLinkHandler | undefined
  readonly other: LocalLink
  private readonly frames: Array<Uint8Array> = []
  private bytes = 0
  private isClosed = false

  constructor(
    readonly peerNodeId: number,
    other?: LocalLink
  ) {
    this.other = other ?? new LocalLink(peerNodeId, this)
  }

  get saturated(): boolean {
    return this.bytes > saturatedBytes
  }

  send(frame: Uint8Array): void {
    if (this.isClosed) return
    this.bytes += frame.length
    // The receiver owns its frame, and the sender may send the same one again.
    if (this.frames.push(Buffer.from(frame)) === 1) setImmediate(this.deliver)
  }

  close(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    setImmediate(() => {
      this.handler?.onClose(reason)
      this.other.close(reason)
    })
  }

  private readonly deliver = (): void => {
    const { other, saturated } = this
    this.bytes = 0
    for (const frame of this.frames.splice(0)) if (!other.isClosed) other.handler?.onFrame(frame)
    if (saturated && !this.isClosed) this.handler?.onDrain?.()
  }
}
