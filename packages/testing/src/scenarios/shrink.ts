/**
 * Removes faults from a failed scenario for as long as it fails in the same way.
 *
 * Without a fault the timing of the whole run changes, so the result is small but need not be the smallest.
 */
import type { Replay } from "./Replay.js"

export interface Failure<Outcome> {
  readonly replay: Replay
  readonly outcome: Outcome
}

/** The text before the first colon names the invariant, goal or check. */
const kindOf = ({ violations }: { readonly violations: ReadonlyArray<string> }) => violations[0]?.split(":")[0]

/** Each fault alone; then the list without each half, each quarter and so on. */
function* sublists(faults: ReadonlyArray<number>): Generator<ReadonlyArray<number>> {
  if (faults.length < 2) return
  for (const fault of faults.slice(0, 10)) yield [fault]
  for (let size = Math.floor(faults.length / 2); size >= 1; size = Math.floor(size / 2)) {
    for (let start = 0; start < faults.length; start += size) yield faults.toSpliced(start, size)
  }
}

/** The cheapest runs come first. A single node is simulated several times faster than three. */
function* candidates(replay: Replay): Generator<Replay> {
  if (!replay.isSingleNode) yield { ...replay, nodeFaults: [], isSingleNode: true }
  if (replay.nodeFaults.length > 0) yield { ...replay, nodeFaults: [] }
  if (replay.processFaults.length > 0) yield { ...replay, processFaults: [] }
  for (const processFaults of sublists(replay.processFaults)) yield { ...replay, processFaults }
  for (const nodeFaults of sublists(replay.nodeFaults)) yield { ...replay, nodeFaults }
}

export const shrink = async <Outcome extends { readonly violations: ReadonlyArray<string> }>(
  first: Failure<Outcome>,
  simulate: (replay: Replay) => Promise<Outcome>,
  runsMax: number
): Promise<Failure<Outcome>> => {
  const tried = new Set<string>()
  const smaller = async (than: Replay): Promise<Failure<Outcome> | undefined> => {
    for (const replay of candidates(than)) {
      const key = JSON.stringify(replay)
      if (tried.size >= runsMax) return undefined
      if (tried.has(key)) continue
      tried.add(key)
      const outcome = await simulate(replay)
      if (kindOf(outcome) === kindOf(first.outcome)) return { replay, outcome }
    }
    return undefined
  }
  let smallest = first
  for (let next = await smaller(first.replay); next !== undefined; next = await smaller(next.replay)) smallest = next
  return smallest
}
