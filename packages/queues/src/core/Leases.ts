/**
 * Competing consumers of one log, who hold records for a time. It knows offsets, not records: the caller reads the log from `nextOffset`,
 * and says what it found with `acquire` and `skip`.
 *
 *     new -> leased -> settled: accepted, rejected, or returned once too often
 *              ^  '--> returned: released, or its lease has ended
 *              '---------'
 *
 * Invariants
 * - A record has one holder at a time, and is never given out once it is settled.
 * - Every outstanding record of the ledger is either leased or returned. Returned ones are given out first, in their order.
 */
import { OffsetLedger } from "./OffsetLedger.js"
import { Returned } from "./Returned.js"

/** The offsets `[from, to)`, which have been delivered equally often. */
export interface DeliveredRun {
  readonly from: number
  to: number
  readonly deliveryCount: number
}

/** What outlasts the holders: all before `end` is settled, but for `runs`. */
export interface LeasesState {
  readonly end: number
  readonly runs: ReadonlyArray<Readonly<DeliveredRun>>
}

export interface Lease {
  readonly holder: string
  readonly dueMs: number
}

export interface Settlement {
  readonly from: number
  readonly to: number
  readonly outcome: "settle" | "release" | "renew"
}

export interface LeaseLimits {
  readonly deliveryCountMax: number
  /** No new record is given out while so many are not settled. */
  readonly outstandingMax: number
}

const addTo = (runs: Array<DeliveredRun>, offset: number, deliveryCount: number): void => {
  const last = runs[runs.length - 1]
  if (last?.to === offset && last.deliveryCount === deliveryCount) last.to++
  else runs.push({ from: offset, to: offset + 1, deliveryCount })
}

export class Leases {
  /** When `expire` may have something to do. */
  wakeMs = Number.POSITIVE_INFINITY
  /** Records that were given up at the delivery limit. */
  droppedCount = 0
  private readonly ledger: OffsetLedger
  private readonly returned = new Returned<number>((offset) => offset)
  private readonly leasesByOffset = new Map<number, Lease>()
  /** Deliveries that have ended. */
  private readonly failuresByOffset = new Map<number, number>()

  constructor(
    { end, runs }: LeasesState,
    public limits: LeaseLimits
  ) {
    this.ledger = new OffsetLedger(runs[0]?.from ?? end)
    for (const { deliveryCount, from, to } of runs) {
      for (let offset = from; offset < to; offset++) {
        this.ledger.hold(offset)
        this.returned.push(offset)
        if (deliveryCount > 0) this.failuresByOffset.set(offset, deliveryCount)
      }
    }
    this.ledger.settle(this.ledger.end, end)
  }

  get outstandingCount(): number {
    return this.ledger.outstandingCount
  }

  /** One past the last record that was given out or passed over. */
  get end(): number {
    return this.ledger.end
  }

  /** Where to read; undefined while nothing may be given out. */
  nextOffset(): number | undefined {
    return this.returned.peek() ?? (this.outstandingCount < this.limits.outstandingMax ? this.end : undefined)
  }

  /** The next record has one delivery left. It is given out alone, so that a record that kills its consumer takes no others with it. */
  get isLastAttemptNext(): boolean {
    const failures = this.failuresByOffset.get(this.returned.peek() ?? -1) ?? 0
    return failures >= 2 && failures + 1 >= this.limits.deliveryCountMax
  }

  /** Gives out what is free of `[from, to)`, up to `countMax`, and appends it to `runs`. Answers how many. */
  acquire(from: number, to: number, countMax: number, lease: Lease, runs: Array<DeliveredRun>): number {
    let count = 0
    for (let offset = this.nextOffset(); offset !== undefined && offset >= from && offset < to; offset = this.nextOffset()) {
      const isAlone = this.isLastAttemptNext
      if (count >= countMax || (isAlone && runs.length > 0)) break
      if (this.returned.shift() === undefined) this.ledger.hold(offset)
      this.leasesByOffset.set(offset, lease)
      addTo(runs, offset, (this.failuresByOffset.get(offset) ?? 0) + 1)
      count++
      if (isAlone) break
    }
    if (count > 0) this.wakeMs = Math.min(this.wakeMs, lease.dueMs)
    return count
  }

  /** The log has nothing to give out in `[from, to)`. What is leased there stays with its holder. */
  skip(from: number, to: number): void {
    for (
      let offset = this.returned.peek();
      offset !== undefined && offset >= from && offset < to;
      offset = this.returned.peek()
    ) {
      this.settle(this.returned.shift() as number)
    }
    if (from <= this.end) this.ledger.settle(this.end, to)
  }

  /** All of them or, where the holder does not hold one of the records, none. Offsets before the first unsettled one are passed over. */
  apply(lease: Lease, settlements: ReadonlyArray<Settlement>): boolean {
    const { lowest } = this.ledger
    for (const { from, to } of settlements) {
      for (let offset = Math.max(from, lowest); offset < to; offset++) {
        if (this.leasesByOffset.get(offset)?.holder !== lease.holder) return false
      }
    }
    for (const { from, outcome, to } of settlements) {
      for (let offset = Math.max(from, lowest); offset < to; offset++) {
        if (outcome === "renew") this.leasesByOffset.set(offset, lease)
        else if (outcome === "release") this.giveBack(offset)
        else this.settle(offset)
      }
      if (outcome === "renew") this.wakeMs = Math.min(this.wakeMs, lease.dueMs)
    }
    return true
  }

  /** The holder is gone. Answers whether it held anything. */
  releaseAll(holder: string): boolean {
    return this.endLeases((lease) => lease.holder === holder)
  }

  /** Answers whether a lease has ended. */
  expire(nowMs: number): boolean {
    return nowMs >= this.wakeMs && this.endLeases(({ dueMs }) => dueMs <= nowMs)
  }

  /** A delivery that is under way does not count: its holder may never have got the record. */
  state(): LeasesState {
    const runs: Array<DeliveredRun> = []
    for (const offset of this.ledger.outstanding()) addTo(runs, offset, this.failuresByOffset.get(offset) ?? 0)
    return { end: this.end, runs }
  }

  private endLeases(isOver: (lease: Lease) => boolean): boolean {
    const before = this.leasesByOffset.size
    this.wakeMs = Number.POSITIVE_INFINITY
    for (const [offset, lease] of this.leasesByOffset) {
      if (isOver(lease)) this.giveBack(offset)
      else this.wakeMs = Math.min(this.wakeMs, lease.dueMs)
    }
    return this.leasesByOffset.size < before
  }

  private giveBack(offset: number): void {
    const failures = (this.failuresByOffset.get(offset) ?? 0) + 1
    if (failures >= this.limits.deliveryCountMax) {
      this.droppedCount++
      this.settle(offset)
      return
    }
    this.leasesByOffset.delete(offset)
    this.failuresByOffset.set(offset, failures)
    this.returned.giveBack(offset)
  }

  private settle(offset: number): void {
    this.leasesByOffset.delete(offset)
    this.failuresByOffset.delete(offset)
    this.ledger.settle(offset)
  }
}
