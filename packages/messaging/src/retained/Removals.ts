/**
 * When retained messages were removed. Without it, an older copy that a returning shard group sends would bring one back.
 *
 * Invariant: no removal is forgotten while an older copy may arrive. At a limit, clients' further removals are refused instead.
 * The exception is a replay beyond its limit.
 * The shard keeps a tombstone for a day, so the removals that are still needed are written again before that. See `renew`.
 */
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { AgedMap } from "./AgedMap.js"

export const tooManyRemovals = definiteError({
  reason: "full",
  message:
    "too many removals of retained messages are kept for a shard group that is offline or has not caught up: " +
    "see cluster.retained.removalsBytesMax and cluster.retained.processRemovalsBytesMax"
})

/** Why an older copy may arrive: a group is offline, or a handover is incomplete. */
export type RemovalNeed = "outage" | "handover" | "none"

export interface RemovalLimits {
  readonly removalsBytesMax?: number | undefined
  readonly processRemovalsBytesMax?: number | undefined
}

const mebibyte = 1024 * 1024

/** Covers differences between clocks, and a handover that was incomplete before this group started. */
export const outageMarginMs = 5 * 60_000

/** The memory of the removals of all tenants and shard groups in one process. */
export class RemovalBudget {
  sizeBytes = 0
  /** A store may always have this much, so that other tenants cannot block all its removals. */
  storeBytesMin = mebibyte / 4
  /** All stores renew their removals at the same time, so they share an allowance for each second. */
  renewal = { second: 0, bytesLeft: renewalStepBytes }
}

/** A restart hands over all removals that are on disk. They are forgotten soon, and should not cause refusals. */
const handoverFactor = 2
/** During an outage, a store that is above this share of a limit forgets the removals from before the outage. */
const outageTrimFactor = 0.75
/** Unneeded removals are trimmed to these sizes, for a store and for the process. */
const usualBytesMax = 16 * mebibyte
const usualBudgetBytesMax = 64 * mebibyte
/** Many are forgotten at once, because a map is slow to find its first entry behind deleted ones. */
const stepBytes = 8 * mebibyte
/** This is more than the entries in `stepBytes`, so the search keeps up with a replay. */
const searchVisitsMax = 150_000
/** Of an entry, beside its topic. */
const entryBytes = 80
/** A quarter of the time for which the shard keeps a tombstone. */
const renewalMs = 6 * 3_600_000
const renewalStepBytes = mebibyte / 2
/** The time of a tombstone with such a key says when backdated removals were made. No message of `$SYS/` is stored, so it removes none. */
const markerPrefix = "$SYS/backdated/"
const markerGapMs = 1000

export class Removals {
  private readonly atMsByTopic = new AgedMap<string, number>()
  /** The removals that a replay has forgotten at its limit, although an outage may need them. */
  forgottenCount = 0
  private isShared = false
  private sizeBytes = 0
  private budget = new RemovalBudget()
  private need: () => RemovalNeed = () => "none"
  private neededSinceMs: () => number = () => 0
  /** No removal is older than this. */
  private atMsMin = Number.POSITIVE_INFINITY
  private lastBackdatedAtMs = Number.NEGATIVE_INFINITY
  /** The size after `add` last looked for outdated removals. */
  private cutToBytes = 0
  /** Every needed removal has been written since this time, or is in `unrenewed`. */
  private renewedAtMs: number | undefined
  private unrenewed: Iterator<readonly [topic: string, atMs: number]> | undefined
  /** A renewal ends after the size that it began with, because later removals have new tombstones. */
  private unrenewedBytes = 0
  /** The search for outdated removals that is under way, with the oldest time that it has kept. */
  private search: { readonly entries: Iterator<readonly [topic: string, atMs: number]>; atMsMin: number } | undefined

  constructor(
    private readonly limits: () => RemovalLimits,
    private readonly writeTombstone: (key: string, atMs: number) => void
  ) {}

  /** To be called before a replay, so that it keeps all removals that the outage needs. */
  expectOutage(sinceMs: number): void {
    this.need = () => "outage"
    this.neededSinceMs = () => sinceMs - outageMarginMs
  }

  /** To be called for each tombstone of a replay. */
  noteReplayed(key: string, atMs = 0): void {
    if (key.startsWith(markerPrefix)) this.lastBackdatedAtMs = Math.max(this.lastBackdatedAtMs, atMs)
  }

  /** Counts the removals against the budget of the process, until the result is called. An outage needs none from before `neededSinceMs`. */
  share(budget: RemovalBudget, need: () => RemovalNeed, neededSinceMs = () => 0): () => void {
    this.moveTo(budget)
    this.isShared = true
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
    // A repeated removal may write no tombstone, so it must not move behind the end of a renewal.
    if (this.unrenewed !== undefined && this.atMsByTopic.replace(topic, newestMs)) return
    this.forget(topic)
    this.atMsByTopic.append(topic, newestMs)
    this.atMsMin = Math.min(this.atMsMin, newestMs)
    this.count(entryBytes + topic.length)
    if (this.sizeBytes <= this.unneededBytesMax) return
    if (this.need() === "none") this.makeRoom()
    else if (this.sizeBytes >= this.cutToBytes + stepBytes && this.need() === "outage" && this.mayHaveOutdated()) {
      this.forgetOutdated()
      this.cutToBytes = this.sizeBytes
    }
    // No limit applied while the group that is now offline still had its quorum, so a replay can find any number of removals.
    if (!this.isShared && this.sizeBytes > handoverFactor * this.storeBytesMax + 2 * stepBytes)
      this.forgottenCount += this.shrinkTo(this.sizeBytes - stepBytes)
  }

  /** Forgets the oldest removals of a store that is too large for itself or for the process. */
  private makeRoom(): void {
    const bytesMax = this.budget.sizeBytes > this.processBytesMax ? usualBytesMax : this.unneededBytesMax
    if (this.sizeBytes > bytesMax) this.shrinkTo(this.sizeBytes - stepBytes)
  }

  /** A removal that is about to be written has an earlier time than `nowMs`. If an outage needs it, times no longer tell which removals are outdated. */
  noteBackdated(nowMs: number): void {
    if (nowMs < this.lastBackdatedAtMs + markerGapMs) return
    this.lastBackdatedAtMs = nowMs
    this.writeTombstone(markerPrefix + nowMs, nowMs)
  }

  /** Takes one step in writing the needed removals again, if that is due. After a restart, the age of the outage decides. */
  renew(nowMs: number): void {
    if (this.need() === "none") {
      this.renewedAtMs = this.unrenewed = this.search = undefined
      return
    }
    const sinceMs = this.neededSinceMs()
    const hasBackdated = this.lastBackdatedAtMs >= sinceMs
    this.renewedAtMs ??= sinceMs > 0 ? sinceMs : nowMs
    if (this.unrenewed === undefined) {
      if (Math.abs(nowMs - this.renewedAtMs) < renewalMs) return
      this.renewedAtMs = nowMs
      this.unrenewed = this.entries()
      this.unrenewedBytes = this.sizeBytes
      if (hasBackdated) this.writeTombstone(markerPrefix + nowMs, this.lastBackdatedAtMs)
    }
    const { budget } = this
    const second = Math.floor(nowMs / 1000)
    if (budget.renewal.second !== second) budget.renewal = { second, bytesLeft: renewalStepBytes }
    while (budget.renewal.bytesLeft > 0) {
      const next = this.unrenewed.next()
      if (next.done === true || this.unrenewedBytes <= 0) {
        this.unrenewed = undefined
        return
      }
      const [topic, atMs] = next.value
      if (hasBackdated || atMs >= sinceMs) this.writeTombstone(topic, atMs)
      budget.renewal.bytesLeft -= entryBytes + topic.length
      this.unrenewedBytes -= entryBytes + topic.length
    }
  }

  /** Takes one step towards the usual size, unless the removals are still needed. */
  trim(): void {
    if (this.isOverLimit(outageTrimFactor) && this.need() === "outage" && this.mayHaveOutdated()) this.forgetOutdated()
    // An iterator that rests keeps every table that its map has replaced since, so it would grow with each further removal.
    else this.search = undefined
    this.cutToBytes = Math.min(this.cutToBytes, this.sizeBytes)
    const wantedBytes = this.budget.sizeBytes > usualBudgetBytesMax ? this.budget.storeBytesMin : usualBytesMax
    if (this.sizeBytes > wantedBytes && this.need() === "none") this.shrinkTo(Math.max(wantedBytes, this.sizeBytes - stepBytes))
  }

  forget(topic: string): void {
    if (this.atMsByTopic.delete(topic)) this.count(-entryBytes - topic.length)
  }

  private get storeBytesMax(): number {
    return this.limits().removalsBytesMax ?? 112 * mebibyte
  }

  private get processBytesMax(): number {
    return this.limits().processRemovalsBytesMax ?? 256 * mebibyte
  }

  /** Above this size, unneeded removals are forgotten at once. That also limits the memory of a replay. */
  private get unneededBytesMax(): number {
    return this.storeBytesMax + 2 * stepBytes
  }

  private isOverLimit(factor: number): boolean {
    const { budget, sizeBytes } = this
    if (sizeBytes >= factor * this.storeBytesMax) return true
    return sizeBytes >= budget.storeBytesMin && budget.sizeBytes >= factor * this.processBytesMax
  }

  /** A replay or a handover also brings the removals from before the outage. */
  private mayHaveOutdated(): boolean {
    return Math.max(this.atMsMin, this.lastBackdatedAtMs) < this.neededSinceMs()
  }

  /** Takes one step. The map is not in the order of time, because a handover adds old removals behind new ones. */
  private forgetOutdated(): void {
    const sinceMs = this.neededSinceMs()
    const wantedBytes = this.sizeBytes - stepBytes
    const search = (this.search ??= { entries: this.entries(), atMsMin: Number.POSITIVE_INFINITY })
    for (let visits = 0; visits < searchVisitsMax && this.sizeBytes > wantedBytes; visits++) {
      const next = search.entries.next()
      if (next.done === true) {
        this.atMsMin = search.atMsMin
        this.search = undefined
        return
      }
      const [topic, atMs] = next.value
      if (atMs < sinceMs) this.forget(topic)
      else search.atMsMin = Math.min(search.atMsMin, atMs)
    }
  }

  /** Returns the number of removals that it has forgotten. */
  private shrinkTo(sizeBytes: number): number {
    let count = 0
    for (const [oldest] of this.entries()) {
      if (this.sizeBytes <= sizeBytes) break
      this.forget(oldest)
      count++
    }
    return count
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
