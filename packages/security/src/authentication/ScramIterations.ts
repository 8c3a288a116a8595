/**
 * Counts the users by the iterations of their SCRAM keys. The challenge for an unknown user names the iterations of a real one, because a
 * number of its own would tell that the user does not exist.
 */
import type { User } from "@effectmq/schemas/metadata/User"

export class ScramIterations {
  private readonly countsByIterations = new Map<number, number>()

  /** Additions and removals may come in any order. */
  count({ scram }: User, by: 1 | -1): void {
    if (scram === undefined) return
    const count = (this.countsByIterations.get(scram.iterations) ?? 0) + by
    if (count === 0) this.countsByIterations.delete(scram.iterations)
    else this.countsByIterations.set(scram.iterations, count)
  }

  /** The iterations at this quantile of the users, from 0 to below 1. undefined if no user has SCRAM keys. */
  at(quantile: number): number | undefined {
    const counts = [...this.countsByIterations].sort(([left], [right]) => left - right)
    let rank = quantile * counts.reduce((sum, [, count]) => sum + count, 0)
    return counts.find(([, count]) => (rank -= count) < 0)?.[0]
  }
}
