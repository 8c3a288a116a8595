/**
 * When retained messages were removed. Without it, an older copy that a returning shard group sends would bring one back.
 *
 * Invariant: no removal is forgotten while an older copy may arrive. At a limit, clients' further removals are refused instead.
 * The exception is a removal from a node of release 0.8.3 or earlier, which cannot be refused. See `makeRoom`.
 */
import { definiteError } from "@effectmq/storage/WriteOutcome"

export const tooManyRemovals = definiteError({
  reason: "full",
  message: "too many removals of retained messages are kept for a shard group that is offline or has not caught up"
})

/** Why an older copy may arrive: a group is offline, or a handover is incomplete. */
export type RemovalNeed = "outage" | "handover" | "none"

const mebibyte = 1024 * 1024

/** The memory of the removals of all tenants and shard groups in one process. */
export class RemovalBudget {
  sizeBytes = 0
  /** The limits during an outage. */
  bytesMax = 256 * mebibyte
  storeBytesMax = 112 * mebibyte
  /** A store may always have this much, so that other tenants cannot block all its removals. */
  storeBytesMin = mebibyte / 4
}

/** A restart hands over all removals that are on disk. They are forgotten soon, and should not cause refusals. */
const handoverFactor = 2
/** During an outage, a store that is above this share of a limit forgets the removals from before the outage. */
const outageTrimFactor = 0.75
/** A store keeps at most this many bytes of removals that are not needed. A replay is cut to this size, which is above the limit of an outage. */
const unneededBytesMax = 128 * mebibyte
/** Unneeded removals are trimmed to these sizes, for a store and for the process. */
const usualBytesMax = 16 * mebibyte
const usualBudgetBytesMax = 64 * mebibyte
/** Many are forgotten at once, because a map is slow to find its first entry behind deleted ones. */
const stepBytes = 8 * mebibyte
/** Of an entry, beside its topic. */
const entryBytes = 80

export class Removals {
  private readonly atMsByTopic = new Map<string, number>()
  private sizeBytes = 0
  private budget = new RemovalBudget()
  private need: () => RemovalNeed = () => "none"
  private neededSinceMs: () => number = () => 0
  /** No removal is older than this. */
  private atMsMin = Number.POSITIVE_INFINITY
  private lastBackdatedAtMs = Number.NEGATIVE_INFINITY

  /** Counts the removals against the budget of the process, until the result is called. An outage needs none from before `neededSinceMs`. */
  share(budget: RemovalBudget, need: () => RemovalNeed, neededSinceMs = () => 0): () => void {
    this.moveTo(budget)
    this.need = need
    this.neededSinceMs = neededSinceMs
    return () => this.moveTo(new RemovalBudget())
  }

  get isFull(): boolean {
    if (!this.isOverLimit(1) || this.need() === "none") return false
    const isTemporary = this.need() === "handover" || this.mayHaveOutdated()
    return !isTemporary || this.isOverLimit(handoverFactor)
  }

  atMs(topic: string): number | undefined {
    return this.atMsByTopic.get(topic)
  }

  entries(): IterableIterator<readonly [topic: string, atMs: number]> {
    return this.atMsByTopic.entries()
  }

  add(topic: string, atMs: number): void {
    const newestMs = Math.max(atMs, this.atMs(topic) ?? atMs)
    this.forget(topic)
    this.atMsByTopic.set(topic, newestMs)
    this.atMsMin = Math.min(this.atMsMin, newestMs)
    this.count(entryBytes + topic.length)
    if (this.sizeBytes > unneededBytesMax && this.need() === "none") this.makeRoom()
  }

  /** Forgets the oldest removals of a store that is too large for itself or for the process, even if they are needed. */
  makeRoom(): void {
    const bytesMax = this.budget.sizeBytes > this.budget.bytesMax ? usualBytesMax : unneededBytesMax
    if (this.sizeBytes > bytesMax) this.shrinkTo(this.sizeBytes - stepBytes)
  }

  /** A removal that was made at `nowMs` has an earlier time. If an outage needs it, times no longer tell which removals are outdated. */
  noteBackdated(nowMs: number): void {
    this.lastBackdatedAtMs = nowMs
  }

  /** Takes one step towards the usual size, unless the removals are still needed. */
  trim(): void {
    if (this.isOverLimit(outageTrimFactor) && this.need() === "outage" && this.mayHaveOutdated()) this.forgetOutdated()
    const wantedBytes = this.budget.sizeBytes > usualBudgetBytesMax ? this.budget.storeBytesMin : usualBytesMax
    if (this.sizeBytes > wantedBytes && this.need() === "none") this.shrinkTo(Math.max(wantedBytes, this.sizeBytes - stepBytes))
  }

  forget(topic: string): void {
    if (this.atMsByTopic.delete(topic)) this.count(-entryBytes - topic.length)
  }

  private isOverLimit(factor: number): boolean {
    const { budget, sizeBytes } = this
    if (sizeBytes >= factor * budget.storeBytesMax) return true
    return sizeBytes >= budget.storeBytesMin && budget.sizeBytes >= factor * budget.bytesMax
  }

  /** A replay or a handover also brings the removals from before the outage. */
  private mayHaveOutdated(): boolean {
    return Math.max(this.atMsMin, this.lastBackdatedAtMs) < this.neededSinceMs()
  }

  /** Takes one step. The map is not in the order of time, because a handover adds old removals behind new ones. */
  private forgetOutdated(): void {
    const sinceMs = this.neededSinceMs()
    const wantedBytes = this.sizeBytes - stepBytes
    let atMsMin = Number.POSITIVE_INFINITY
    for (const [topic, atMs] of this.atMsByTopic) {
      if (this.sizeBytes <= wantedBytes) return
      if (atMs < sinceMs) this.forget(topic)
      else atMsMin = Math.min(atMsMin, atMs)
    }
    this.atMsMin = atMsMin
  }

  private shrinkTo(sizeBytes: number): void {
    for (const oldest of this.atMsByTopic.keys()) {
      if (this.sizeBytes <= sizeBytes) return
      this.forget(oldest)
    }
  }

  private count(bytes: number): void {
    this.sizeBytes += bytes
    this.budget.sizeBytes += bytes
  }

  private moveTo(budget: RemovalBudget): void {
    this.budget.sizeBytes -= this.sizeBytes
    this.budget = budget
    budget.sizeBytes += this.sizeBytes
  }
}
