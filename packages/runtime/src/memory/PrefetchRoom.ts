/**
 * Limits in bytes what a rule or a shovel has taken from a queue, because a prefetch counts only messages.
 */
import { processMemory } from "./ProcessMemory.js"

/** A message that the destination keeps refusing must not be the only one, because it is recognised by the success of a later one. */
const messagesMin = 2

const bytesMax = (): number => processMemory.cappedIfScarce(Number.POSITIVE_INFINITY, 1 / 16)

export class PrefetchRoom {
  messages = 0
  private bytes = 0
  private hasRefused = false

  /** `resume` is called when a message is settled after `hasRoom` has returned false. */
  constructor(private readonly resume: () => void) {}

  get isMostlyFree(): boolean {
    return this.bytes <= bytesMax() / 4
  }

  hasRoom(): boolean {
    if (this.messages < messagesMin || this.bytes < bytesMax()) return true
    this.hasRefused = true
    return false
  }

  take(bytes: number): void {
    this.messages++
    this.bytes += bytes
  }

  settle(bytes: number): void {
    this.messages--
    this.bytes -= bytes
    if (!this.hasRefused) return
    this.hasRefused = false
    this.resume()
  }
}
