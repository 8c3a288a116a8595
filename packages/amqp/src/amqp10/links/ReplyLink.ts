/**
 * A link for replies that no queue holds: those of the management node, and direct reply-to. They are sent settled.
 */
import type { AmqpMessage } from "../../messages/AmqpMessage.js"
import type { Composite } from "../../codec/amqp10/Composite.js"
import { limits } from "../../codec/amqp10/limits.js"
import type { LinkSession } from "../Peer.js"
import { OutgoingLink } from "./OutgoingLink.js"

const replyOverheadBytes = 256

export class ReplyLink extends OutgoingLink {
  /** Of the replies that wait, taken from the memory budget. */
  private heldBytes = 0

  constructor(
    session: LinkSession,
    attach: Composite<"attach">,
    private readonly onEnd: () => void
  ) {
    super(session, attach)
  }

  /** False: it is dropped, because too many wait for credit. */
  reply(message: AmqpMessage): boolean {
    const sizeBytes = message.sizeBytes + replyOverheadBytes
    if (this.isEnded) return false
    const { budget, context, output } = this.session.peer
    const isFull = this.waiting.size >= (context.options.waitingRepliesMax ?? limits.waitingRepliesMax)
    if (isFull || !budget.memory.take(sizeBytes)) {
      const setting = isFull ? "amqp.waitingRepliesMax" : "limits.memoryBytesMax"
      context.log("info", `a reply that waits for credit is dropped: see ${setting}`, { address: output.remoteAddress })
      return false
    }
    this.heldBytes += sizeBytes
    this.offer(message, false, 0, undefined)
    return true
  }

  override end(failed: boolean): void {
    super.end(failed)
    this.session.peer.budget.memory.give(this.heldBytes)
    this.heldBytes = 0
    this.onEnd()
  }

  protected whenDrained(callback: () => void): void {
    callback()
  }

  protected available(): number {
    return this.waiting.size
  }

  protected sent(_deliveryId: number, message: AmqpMessage): void {
    const sizeBytes = message.sizeBytes + replyOverheadBytes
    this.heldBytes -= sizeBytes
    this.session.peer.budget.memory.give(sizeBytes)
  }
}
