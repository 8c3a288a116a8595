/**
 * A link to another node on one channel, as its caller has it from the first moment on: what is sent before it is open waits, and an
 * attempt that fails is its end. The handler never hears of that end during the constructor, when its owner cannot have registered anything yet.
 */
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import type { NodeLink, NodeLinkHandler, NodeTarget, NodeTransportService } from "./NodeTransport.js"

/** Sent and not yet on a link, above which it is saturated. */
const waitingBytesMax = 4 * 1024 * 1024

export type RunFork = <A, E>(effect: Effect.Effect<A, E>) => Fiber.Fiber<A, E>

export class DialedLink {
  isEnded = false
  private link: NodeLink | undefined
  private waiting: Array<Uint8Array> = []
  private waitingBytes = 0
  private isConstructed = false
  private readonly attempt: Fiber.Fiber<void>

  constructor(
    transport: Pick<NodeTransportService, "connect">,
    readonly target: NodeTarget,
    channel: string,
    private readonly handler: NodeLinkHandler,
    run: RunFork
  ) {
    this.attempt = run(
      transport
        .connect(target, channel, (link) => {
          this.opened(link)
          return {
            onFrame: (frame) => handler.onFrame(frame),
            onDrain: () => handler.onDrain?.(),
            onClose: (reason) => this.ended(reason)
          }
        })
        .pipe(
          Effect.asVoid,
          Effect.catch((error) => Effect.sync(() => this.ended(error.message)))
        )
    )
    this.isConstructed = true
  }

  get saturated(): boolean {
    return this.link === undefined ? this.waitingBytes > waitingBytesMax : this.link.saturated
  }

  /** As of `NodeLink`. */
  send(frame: Uint8Array): void {
    if (this.isEnded) return
    if (this.link !== undefined) {
      this.link.send(frame)
      return
    }
    this.waiting.push(frame)
    this.waitingBytes += frame.length
  }

  close(reason: string): void {
    if (this.link !== undefined) this.link.close(reason)
    else if (!this.isEnded) {
      this.attempt.interruptUnsafe()
      this.ended(reason)
    }
  }

  private opened(link: NodeLink): void {
    this.link = link
    const { waiting } = this
    const wasSaturated = this.waitingBytes > waitingBytesMax
    this.waiting = []
    this.waitingBytes = 0
    for (const frame of waiting) link.send(frame)
    if (wasSaturated && !link.saturated) this.handler.onDrain?.()
  }

  private ended(reason: string): void {
    if (this.isEnded) return
    this.isEnded = true
    this.waiting = []
    if (this.isConstructed) this.handler.onClose(reason)
    else queueMicrotask(() => this.handler.onClose(reason))
  }
}
