/**
 * Cuts a pure computation into steps by counting its work: `if (pace.spend(units)) yield`. A unit is one look at a partition or a topic.
 */
export class Pace {
  unitsLeft = Number.POSITIVE_INFINITY

  /** True if the current step is used up. */
  spend(units = 1): boolean {
    this.unitsLeft -= units
    return this.unitsLeft < 0
  }
}

export type Paced<Result = void> = Generator<void, Result>
