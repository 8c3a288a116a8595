/**
 * `Claims` to the records of one log, which consumers hold for a time. It knows offsets, not records: the caller reads the log from `nextOffset`,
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
import { type Claim, Claims, claimState } from "./Claims.js"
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

interface Outstanding extends Claim<string> {
  readonly offset: number
}

export class Leases {
  /** Records that were given up at the delivery limit. */
  droppedCount = 0
  private readonly ledger: OffsetLedger
  private readonly claims = new Claims<string, Outstanding>()
  private readonly returned = new Returned<Outstanding>(({ offset }) => offset)
  private readonly recordsByOffset = new Map<number, Outstanding>()

  /** `leasesByOffset` has the unsettled records that stay with their holders. */
  constructor(
    { end, runs }: LeasesState,
    public limits: LeaseLimits,
    leasesByOffset?: ReadonlyMap<number, Lease>
  ) {
    this.ledger = new OffsetLedger(runs[0]?.from ?? end)
    for (const { deliveryCount, from, to } of runs) {
      for (let offset = from; offset < to; offset++) {
        const [record, lease] = [this.enter(offset, deliveryCount), leasesByOffset?.get(offset)]
        if (lease === undefined) this.returned.push(record)
        else this.claims.give(record, lease.holder, lease.dueMs)
      }
    }
    this.ledger.settle(this.ledger.end, end)
  }

  /** When `expire` may have something to do. */
  get wakeMs(): number {
    return this.claims.dueMs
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
    return this.returned.peek()?.offset ?? (this.outstandingCount < this.limits.outstandingMax ? this.end : undefined)
  }

  /** The next record has one delivery left. It is given out alone, so that a record that kills its consumer takes no others with it. */
  get isLastAttemptNext(): boolean {
    const failures = this.returned.peek()?.failures ?? 0
    return failures >= 2 && failures + 1 >= this.limits.deliveryCountMax
  }

  /** Gives out what is free of `[from, to)`, up to `countMax`, and appends it to `runs`. Answers how many. */
  acquire(from: number, to: number, countMax: number, lease: Lease, runs: Array<DeliveredRun>): number {
    let count = 0
    for (let offset = this.nextOffset(); offset !== undefined && offset >= from && offset < to; offset = this.nextOffset()) {
      const isAlone = this.isLastAttemptNext
      if (count >= countMax || (isAlone && runs.length > 0)) break
      const record = this.returned.shift() ?? this.enter(offset, 0)
      this.claims.give(record, lease.holder, lease.dueMs)
      addTo(runs, offset, record.failures + 1)
      count++
      if (isAlone) break
    }
    return count
  }

  /** The log has nothing to give out in `[from, to)`. What is leased there stays with its holder. */
  skip(from: number, to: number): void {
    for (
      let next = this.returned.peek();
      next !== undefined && next.offset >= from && next.offset < to;
      next = this.returned.peek()
    )
      this.settle(this.returned.shift() as Outstanding)
    if (from <= this.end) this.ledger.settle(this.end, to)
  }

  /** All of them or, where the holder does not hold one of the records, none. Offsets before the first unsettled one are passed over. */
  apply(lease: Lease, settlements: ReadonlyArray<Settlement>): boolean {
    const { lowest } = this.ledger
    for (const { from, to } of settlements) {
      for (let offset = Math.max(from, lowest); offset < to; offset++) {
        const record = this.recordsByOffset.get(offset)
        if (record?.state !== claimState.held || record.holder !== lease.holder) return false
      }
    }
    for (const { from, outcome, to } of settlements) {
      for (let offset = Math.max(from, lowest); offset < to; offset++) {
        const record = this.recordsByOffset.get(offset)
        if (record === undefined || !this.claims.takeBack(record)) continue
        if (outcome === "renew") this.claims.give(record, lease.holder, lease.dueMs)
        else if (outcome === "release") this.giveBack(record)
        else this.settle(record)
      }
    }
    return true
  }

  get leasedCount(): number {
    return this.claims.heldCount
  }

  leasesByOffset(): Map<number, Lease> {
    return new Map(Array.from(this.claims.deadlines(), ([{ holder = "", offset }, dueMs]) => [offset, { holder, dueMs }]))
  }

  /** Whether the record is leased, and this is the delivery with that number. */
  isLeased(offset: number, deliveryCount: number): boolean {
    const record = this.recordsByOffset.get(offset)
    return record?.state === claimState.held && record.failures + 1 === deliveryCount
  }

  /** Gives a leased record another lease, whoever holds it; without one it is settled. */
  replace(offset: number, lease: Lease | undefined): void {
    const record = this.recordsByOffset.get(offset)
    if (record === undefined || !this.claims.takeBack(record)) return
    if (lease === undefined) this.settle(record)
    else this.claims.give(record, lease.holder, lease.dueMs)
  }

  /** The holder is gone. Answers whether it held anything. */
  releaseAll(holder: string): boolean {
    return this.endLeases(this.claims.heldBy(new Set([holder])))
  }

  /** Answers whether a lease has ended. */
  expire(nowMs: number): boolean {
    return this.endLeases(this.claims.overdue(nowMs))
  }

  /** A delivery that is under way does not count: its holder may never have got the record. */
  state(): LeasesState {
    const runs: Array<DeliveredRun> = []
    for (const offset of this.ledger.outstanding()) addTo(runs, offset, this.recordsByOffset.get(offset)?.failures ?? 0)
    return { end: this.end, runs }
  }

  private enter(offset: number, failures: number): Outstanding {
    const record = { offset, failures, state: claimState.ready, holder: undefined, timedAt: -1 }
    this.ledger.hold(offset)
    this.recordsByOffset.set(offset, record)
    return record
  }

  private endLeases(records: ReadonlyArray<Outstanding>): boolean {
    for (const record of [...records].sort((left, right) => left.offset - right.offset)) {
      this.claims.takeBack(record)
      this.giveBack(record)
    }
    return records.length > 0
  }

  private giveBack(record: Outstanding): void {
    if (this.claims.fail(record, this.limits.deliveryCountMax - 1)) return this.returned.giveBack(record)
    this.droppedCount++
    this.settle(record)
  }

  private settle({ offset }: Outstanding): void {
    this.recordsByOffset.delete(offset)
    this.ledger.settle(offset)
  }
}
