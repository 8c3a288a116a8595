/**
 * Lets a bridge store many incoming messages at once, so that they share syncs, and acknowledges them in the order of their arrival [MQTT-4.6.0-2].
 *
 * The window begins with one message and grows by one with each that is stored. After a failure, the other broker sends the unacknowledged
 * messages again on a new connection. So a message that keeps failing comes first and alone, and those behind it are not stored repeatedly.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"

export const windowMessagesMax = 1000
const windowBytesMax = 16 * 1024 * 1024

export class InboundWindow {
  private messagesMax = 1
  private messages = 0
  private bytes = 0
  private acknowledged: Promise<unknown> = Promise.resolve()
  private resume: (() => void) | undefined

  constructor(
    private readonly failed: (error: unknown) => void,
    private readonly memory: Allowance
  ) {}

  /** Calls `readNext` when there is room for another message. Nothing is acknowledged after a message that was not stored. */
  add(sizeBytes: number, stored: Promise<void>, acknowledge: () => void, readNext: () => void): void {
    this.messages++
    this.bytes += sizeBytes
    this.acknowledged = Promise.all([stored, this.acknowledged]).then(() => {
      acknowledge()
      this.messages--
      this.bytes -= sizeBytes
      this.messagesMax = Math.min(this.messagesMax + 1, windowMessagesMax)
      this.resumeIfRoom()
    })
    this.acknowledged.catch((error) => {
      this.messagesMax = 0
      this.failed(error)
    })
    this.resume = readNext
    this.resumeIfRoom()
  }

  private resumeIfRoom(): void {
    const { resume } = this
    if (resume === undefined || this.messages >= this.messagesMax || this.bytes >= this.memory.capped(windowBytesMax)) return
    this.resume = undefined
    resume()
  }
}
