/**
 * The memory that one ShareFetch takes from its connection's account, from its first read until its answer is complete.
 */
import type { MemoryAccount } from "@effectmq/network/budgets/AccountPool"

export class AnswerMemory {
  private bytes = 0

  constructor(private readonly account: MemoryAccount) {}

  get freeBytes(): number {
    return this.account.freeBytes
  }

  /** Makes sure that it holds at least this much. False if there is no room. */
  growTo(bytes: number): boolean {
    if (bytes > this.bytes && !this.account.take(bytes - this.bytes)) return false
    this.bytes = Math.max(this.bytes, bytes)
    return true
  }

  shrinkTo(bytes: number): void {
    if (bytes >= this.bytes) return
    this.account.give(this.bytes - bytes)
    this.bytes = bytes
  }
}
