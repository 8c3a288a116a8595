/**
 * Reads the forks of a partition. They divide its offsets into branches, and a record keeps the id of its branch for good.
 */
import type { JobBranch } from "@effectmq/schemas/metadata/SourceJob"
import type { Fork } from "@effectmq/schemas/state/PartitionForks"

/** The offsets from `from` up to `until`. The first branch of a partition has no fork. */
export interface Branch {
  readonly forkId: number | undefined
  readonly from: number
  readonly until: number
  /** A mirror has copied these records, and the target knows them by these names of the mirror's source. */
  readonly inherited?: Omit<JobBranch, "until">
}

/** The first offset that these forks have given to other records. It is infinite if there are none. */
export const divergenceOf = (forks: ReadonlyArray<Fork>): number => Math.min(...forks.map(({ offset }) => offset))

export const isPrivate = ({ within }: Fork): boolean => within !== undefined

/** The forks that apply to every reader. */
export const commonForks = (forks: ReadonlyArray<Fork>): ReadonlyArray<Fork> => forks.filter((fork) => !isPrivate(fork))

/** The common forks and these private ones. A private fork divides only its own branch, so it precedes the forks that end that branch. */
export const forksOfTarget = (forks: ReadonlyArray<Fork>, privateIds: ReadonlySet<number>): ReadonlyArray<Fork> => {
  const own = [...commonForks(forks)]
  for (const fork of forks) {
    if (isPrivate(fork) && privateIds.has(fork.id)) own.splice(own.findIndex(({ id }) => id === fork.within) + 1, 0, fork)
  }
  return own
}

export const branchAt = (forks: ReadonlyArray<Fork>, offset: number): Branch => {
  const at = forks.findLastIndex((fork) => fork.offset <= offset)
  return { forkId: forks[at]?.id, from: forks[at]?.offset ?? 0, until: divergenceOf(forks.slice(at + 1)) }
}

/** The forks after the one with this id. All are returned if the id is absent or unknown. */
export const forksAfter = (forks: ReadonlyArray<Fork>, forkId: number | undefined): ReadonlyArray<Fork> =>
  forks.slice(forks.findIndex(({ id }) => id === forkId) + 1)
