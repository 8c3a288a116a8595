/**
 * Reads the branches of a `JobPosition`. The source's job can send beyond its copied position, so a second site needs the names of all branches.
 */
import type { JobBranch, JobPosition } from "@effectmq/schemas/metadata/SourceJob"

type BranchRange = JobBranch & { readonly from: number }

const branchesOf = ({ checksumsFrom, earlier = [], logId, run }: JobPosition): ReadonlyArray<BranchRange> =>
  [...earlier, { checksumsFrom, logId, run, until: Number.POSITIVE_INFINITY }].map((branch, at) => ({
    ...branch,
    from: earlier[at - 1]?.until ?? 0
  }))

export const jobBranchAt = (position: JobPosition, offset: number): BranchRange =>
  branchesOf(position).find(({ until }) => offset < until) as BranchRange

/** Gives this run to the branches that have inherited none. Undefined removes all runs. */
export const withRun = (position: JobPosition, run: string | undefined): JobPosition => {
  const named = <A extends Pick<JobBranch, "run">>(branch: A): A => ({ ...branch, run: run && (branch.run ?? run) })
  return { ...named(position), earlier: position.earlier?.map(named) }
}

/**
 * Where to look for refusals between the position whose dead letters are `copied` and the one that was `sent`. The copied offset counts only in
 * the branches that both positions have, because a restore gives offsets to other records. After a new start, both runs can have refusals.
 */
export const refusalRangesOf = (copied: JobPosition, sent: JobPosition & { readonly until: number }) =>
  branchesOf(sent).flatMap((branch) => {
    const rangeOf = ({ logId, run }: JobBranch, start: number, end: number) => {
      const [from, until] = [Math.max(start, branch.from), Math.min(end, branch.until, sent.until)]
      return from < until ? [{ logId, run, from, until }] : []
    }
    const known = branchesOf(copied).find(({ logId, until }) => logId === branch.logId && until > branch.from)
    if (known === undefined) return rangeOf(branch, 0, sent.offset)
    if (known.run === branch.run) return rangeOf(branch, copied.offset, sent.offset)
    return [...rangeOf(known, copied.offset, sent.until), ...rangeOf(branch, 0, sent.offset)]
  })
