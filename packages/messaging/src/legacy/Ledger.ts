/**
 * The records of one shard that consumers who share it have not settled: those that somebody holds, and those that came back. It knows no
 * protocol and no consumer.
 */
import { Returned } from "@effectmq/queues/core/Returned"

/** @deprecated Kept for programs written against 0.4. The broker uses `OffsetLedger` and `Returned`. */
export class Ledger<E extends { readonly offset: number }> {
  /** undefined: the record is held, and not in memory. */
  private readonly heldByOffset = new Map<number, E | undefined>()
  readonly returned = new Returned<E>(({ offset }) => offset)

  hold(offset: number, entry?: E): void {
    this.heldByOffset.set(offset, entry)
  }

  isHeld(offset: number): boolean {
    return this.heldByOffset.has(offset)
  }

  /** The record that is held there, where it is in memory. */
  held(offset: number): E | undefined {
    return this.heldByOffset.get(offset)
  }

  settle(offset: number): void {
    this.heldByOffset.delete(offset)
  }

  giveBack(entry: E): void {
    this.heldByOffset.delete(entry.offset)
    this.returned.giveBack(entry)
  }

  heldOffsets(): IterableIterator<number> {
    return this.heldByOffset.keys()
  }

  /** The shard must keep its records from here on; Infinity where all is settled. */
  get lowest(): number {
    let lowest = this.returned.peek()?.offset ?? Number.POSITIVE_INFINITY
    for (const offset of this.heldByOffset.keys()) if (offset < lowest) lowest = offset
    return lowest
  }
}
