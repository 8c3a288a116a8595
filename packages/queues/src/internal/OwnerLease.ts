/**
 * Keeps a node from delivering messages of queues that another node may have taken over. A former owner has an outdated copy of the queues, and
 * would deliver messages whose acknowledgement the new owner has committed.
 *
 * A node is in doubt while it is cut off from the metadata leader, and for a second after that or after a pause of its process, because the news
 * of a failover may still be on its way. It then delivers only just after one of its own writes has been committed, which a former owner cannot
 * achieve. A group with one replica cannot fail over, and commits that write by itself.
 */
import { msUntilTick } from "@effectmq/schemas/Ticks"
import { provesOwnership } from "@effectmq/storage/provesOwnership"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Time } from "../Time.js"

export interface OwnerLeaseParts {
  readonly time: Time
  isCutOff(): boolean
  isReplicated(): boolean
  /** Appends a record to a shard of the group. */
  write(done: (error: StorageError | undefined) => void): void
}

export interface LeaseWaiter {
  wake(): void
}

const tickMs = 250
/** A longer gap between two ticks is a pause. Doubt also lasts this long after its cause. */
const doubtMs = 1000
const leaseMs = 250

export class OwnerLease {
  private readonly waiters = new Set<LeaseWaiter>()
  private tickedAtMs = 0
  private doubtUntilMs = 0
  private sureUntilMs = 0
  private isWriting = false

  /** Ticks for as long as `time` runs timers. */
  constructor(private readonly parts: OwnerLeaseParts) {
    this.tickedAtMs = this.uptimeMs()
    this.tick()
  }

  /** If it returns false, the waiter is woken when it should ask again. */
  allows(waiter: LeaseWaiter): boolean {
    const nowMs = this.uptimeMs()
    if (nowMs < this.sureUntilMs || (nowMs >= this.doubtUntilMs && nowMs - this.tickedAtMs <= doubtMs)) return true
    this.waiters.add(waiter)
    if (!this.isWriting) this.write()
    return false
  }

  private write(isRepeat = false): void {
    const beganAtMs = this.uptimeMs()
    this.isWriting = true
    this.parts.write((error) => {
      this.isWriting = false
      if (!provesOwnership(error, this.parts.isReplicated())) return
      // A pause or a partition may have held the answer back during a failover. One repetition is enough, so that a slow group still delivers.
      if (error === undefined && !isRepeat && this.uptimeMs() - beganAtMs > doubtMs) return this.write(true)
      this.sureUntilMs = this.uptimeMs() + leaseMs
      this.wakeAll()
    })
  }

  private tick(): void {
    const { time } = this.parts
    const nowMs = this.uptimeMs()
    if (this.parts.isCutOff() || nowMs - this.tickedAtMs > doubtMs) this.doubtUntilMs = nowMs + doubtMs
    this.tickedAtMs = nowMs
    this.wakeAll()
    time.after(msUntilTick(tickMs, time.nowMs()), () => this.tick())
  }

  private wakeAll(): void {
    for (const waiter of this.waiters) waiter.wake()
    this.waiters.clear()
  }

  private uptimeMs(): number {
    const { time } = this.parts
    return time.uptimeMs?.() ?? time.nowMs()
  }
}
