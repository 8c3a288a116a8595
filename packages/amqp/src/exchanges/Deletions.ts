/**
 * Queues and exchanges whose deletion is being stored. They are still in use, since the write may fail. Whoever wants to declare or bind
 * one waits for the outcome: else the deletion would take away what was confirmed after it began.
 */
import { AmqpError } from "../codec/ReplyCode.js"

export class Deletions {
  private readonly waitingByTarget = new Map<object | undefined, Array<() => void>>()

  begin(target: object): void {
    this.waitingByTarget.set(target, [])
  }

  end(target: object): void {
    const waiting = this.waitingByTarget.get(target) ?? []
    this.waitingByTarget.delete(target)
    for (const again of waiting) again()
  }

  /** Whether the target is being deleted. If so, `again` is called after that, and `failed` with what it throws. */
  defers(target: object | undefined, failed: (error: AmqpError) => void, again: () => void): boolean {
    const waiting = this.waitingByTarget.get(target)
    waiting?.push(() => {
      try {
        again()
      } catch (error) {
        if (!(error instanceof AmqpError)) throw error
        failed(error)
      }
    })
    return waiting !== undefined
  }
}
