/**
 * The scrub of the shared tier. A primary reads each object of its groups about once a day, as far as the rate allows.
 *
 * Half of the reads go to objects whose records are still on the disk, because those can be repaired. The objects are drawn at random, so
 * restarts do not make the scrub read the same ones each time.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { ObjectRow } from "./TierCatalog.js"
import type { TierPrimary } from "./TierPrimary.js"
import type { TierNode } from "./TierReplica.js"

export interface ScrubPace {
  /** 0 turns the scrub off. */
  readonly bytesPerSecond: number
  /** How soon a damaged object is read again. */
  readonly intervalMs: number
}

interface Candidate {
  readonly primary: TierPrimary
  readonly row: ObjectRow
  readonly isLocal: boolean
}

/** Requests cost money, so a small tier is not read all the time. */
const soundForMs = 24 * 3_600_000
const drawnMax = 32
/** A request counts as at least this many bytes. */
const requestBytesMin = 256 * 1024

const draw = (candidates: Array<Candidate>): ReadonlyArray<Candidate> =>
  Array.from({ length: Math.min(drawnMax, candidates.length) }, () => candidates.splice(Math.random() * candidates.length, 1)[0])

/** Reads some of the objects that are due. Returns false if none was. */
export const scrubTier = async (primaries: Iterable<TierPrimary>, node: TierNode, pace: () => ScrubPace): Promise<boolean> => {
  if (pace().bytesPerSecond === 0) return false
  const nowMs = node.now()
  const due: Array<Candidate> = []
  const steps = new Steps("storage.scrub-tier")
  for (const primary of [...primaries]) {
    const { catalog, damage, shardsByName } = primary.replica
    const isDue = (row: ObjectRow) =>
      Math.abs(nowMs - (damage.checkedAtMsByRow.get(row) ?? Number.NEGATIVE_INFINITY)) >=
      (damage.isDamaged(row) ? pace().intervalMs : soundForMs)
    for (const name of [...catalog.rowsByShard.keys()]) {
      if (steps.isDue()) await steps.pause()
      const shard = shardsByName.get(name)
      if (shard === undefined) continue
      for (const row of shard.tiered.rows)
        if (isDue(row)) due.push({ primary, row, isLocal: row.run.firstOffset >= shard.diskStart })
    }
  }
  const pause = (bytes: number) => {
    const { bytesPerSecond } = pace()
    return node.calls.sleep(bytesPerSecond === 0 ? 0 : (1000 * Math.max(bytes, requestBytesMin)) / bytesPerSecond)
  }
  for (const { primary, row } of [
    ...draw(due.filter(({ isLocal }) => isLocal)),
    ...draw(due.filter(({ isLocal }) => !isLocal))
  ]) {
    if (primary.writer.isClosed || pace().bytesPerSecond === 0) continue
    await primary.check(row, pause)
    // A missing object has no block to pause after.
    await pause(0)
  }
  return due.length > 0
}
