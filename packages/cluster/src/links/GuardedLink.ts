/**
 * The receiving side of one link under `FenceGuard`. While the node is in doubt, it holds frames back until one of three proofs succeeds:
 *
 * - The node has caught up with the metadata leader.
 * - The node has the metadata that the sender has. This works while there is no leader.
 * - The sender answers, and has left the link open for some time. It would have closed the link if it knew of a fence.
 */
import { type NodeLink, type NodeLinkHandler, nodeFrameBytesMax } from "@effectmq/network/nodes/NodeTransport"

export interface LinkWitness {
  isInDoubt(nowMs: number): boolean
  /** Resolves with true once the node has applied every change of the metadata that was acknowledged before the call. */
  catchUp(): Promise<boolean>
  /** The version of this node's image. */
  ownVersion(): number
  /** The version of another node's image; undefined if it does not answer. */
  versionOf(nodeId: number): Promise<number | undefined>
  ended(link: GuardedLink): void
}

/** How long a proof, or the handshake, lets frames pass. */
const leaseMs = 500
const askAgainMs = 100
/** Longer than TCP usually takes to repeat the end of a link after a cut. */
const stillOpenMs = 3_000
const heldBytesMax = 4 * nodeFrameBytesMax

export class GuardedLink implements NodeLinkHandler {
  readonly peerNodeId: number
  private held: Array<Uint8Array> | undefined
  private heldBytes = 0
  private leaseEndMs = performance.now() + leaseMs
  /** The sender has left the link open although it has this version of the metadata. */
  private harmlessVersion = 0
  private isEnded = false

  constructor(
    private readonly link: NodeLink,
    private readonly handler: NodeLinkHandler,
    private readonly witness: LinkWitness
  ) {
    this.peerNodeId = link.peerNodeId
  }

  onFrame(frame: Uint8Array): void {
    if (this.isEnded) return
    if (this.held === undefined) {
      const nowMs = performance.now()
      if (nowMs < this.leaseEndMs || !this.witness.isInDoubt(nowMs)) return this.handler.onFrame(frame)
      this.held = []
      void this.prove(this.held)
    }
    this.held.push(frame)
    this.heldBytes += frame.length
    if (this.heldBytes > heldBytesMax) this.end("too much has arrived while this node may have been fenced")
  }

  onDrain(): void {
    this.handler.onDrain?.()
  }

  onClose(reason: string): void {
    this.drop()
    this.handler.onClose(reason)
  }

  end(reason: string): void {
    this.drop()
    this.link.close(reason)
  }

  private drop(): void {
    this.isEnded = true
    this.held = undefined
    this.witness.ended(this)
  }

  private async prove(held: ReadonlyArray<Uint8Array>): Promise<void> {
    const { witness } = this
    let first: { readonly version: number; readonly atMs: number } | undefined
    while (this.held === held && witness.isInDoubt(performance.now())) {
      const askedAtMs = performance.now()
      if (first === undefined) void witness.catchUp().then((hasCaughtUp) => hasCaughtUp && this.release(held, askedAtMs))
      const version = await witness.versionOf(this.peerNodeId)
      first = version === undefined ? undefined : (first ?? { version, atMs: performance.now() })
      if (first !== undefined && askedAtMs - first.atMs >= stillOpenMs) {
        this.harmlessVersion = first.version
        return this.release(held, askedAtMs)
      }
      if (version !== undefined && version <= Math.max(witness.ownVersion(), this.harmlessVersion))
        return this.release(held, askedAtMs)
      await new Promise((resolve) => setTimeout(resolve, askAgainMs))
    }
    this.release(held, performance.now())
  }

  private release(held: ReadonlyArray<Uint8Array>, provenAtMs: number): void {
    if (this.held !== held) return
    this.held = undefined
    this.heldBytes = 0
    this.leaseEndMs = provenAtMs + leaseMs
    try {
      for (const frame of held) if (!this.isEnded) this.handler.onFrame(frame)
    } catch (error) {
      // The transport ends a link whose handler throws, but it is not the caller here.
      this.end(`the link's handler failed: ${error}`)
    }
  }
}
