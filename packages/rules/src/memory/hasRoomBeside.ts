/**
 * Decides whether a job may add to an allowance that all jobs share.
 */
import type { Allowance } from "@effectmq/runtime/memory/Allowance"

/** For the first work of a job, the largest job does not count. So one stalled job never stops the others, however much it holds. */
export const hasRoomBeside = (all: Allowance, jobs: Iterable<Allowance>, isFirst: boolean): boolean =>
  !all.isFull || (isFirst && [...jobs].some(({ bytes }) => bytes + all.freeBytes > 0))
