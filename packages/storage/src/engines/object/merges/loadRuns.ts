/**
 * Reads the runs of many shards for a merge. Runs that are close to each other in an object are fetched by one request.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { BatchTail } from "../../../shards/BatchTail.js"
import { batchesOf, type BlockReader } from "../../../objects/BlockReader.js"
import { inParallel } from "../inParallel.js"
import { objectKey } from "../../../objects/ObjectNames.js"
import { type Run, runBytes } from "../../../objects/Run.js"
import { isDamage, type StoreCalls } from "../../../objectStores/StoreCalls.js"

const requestsAtOnce = 16
/** Unwanted bytes between two runs are read too, up to this size, because that is cheaper than another request. */
const gapBytesMax = 1024 * 1024
/** A whole log object fits, even with a large directory. */
const rangeBytesMax = 9 * 1024 * 1024

interface Range {
  readonly key: string
  readonly start: number
  end: number
  readonly runs: Array<Run>
}

export interface LoadedRuns {
  readonly batchesByRun: Map<Run, BatchTail>
  /** Runs that are missing or corrupt. Any other failure of the store rejects the whole load. */
  readonly damageByRun: Map<Run, unknown>
  /** Whether no request was needed. */
  readonly isCached: boolean
}

const rangesOf = (key: string, runs: Array<Run>): ReadonlyArray<Range> => {
  const ranges: Array<Range> = []
  for (const run of runs.sort((one, other) => one.start - other.start)) {
    const last = ranges.at(-1)
    if (last !== undefined && run.start - last.end <= gapBytesMax && run.end - last.start <= rangeBytesMax) {
      last.end = run.end
      last.runs.push(run)
    } else ranges.push({ key, start: run.start, end: run.end, runs: [run] })
  }
  return ranges
}

export const loadRuns = async (
  calls: StoreCalls,
  cache: BlockReader,
  wanted: ReadonlyArray<{ readonly shard: { readonly id: ShardId }; readonly sources: ReadonlyArray<Run> }>
): Promise<LoadedRuns> => {
  const loaded = { batchesByRun: new Map<Run, BatchTail>(), damageByRun: new Map<Run, unknown>() }
  const missingByKey = new Map<string, Array<Run>>()
  for (const { shard, sources } of wanted) {
    for (const run of sources) {
      const cached = cache.kept(shard.id, run)
      const key = objectKey(shard.id, run.object)
      if (cached !== undefined) loaded.batchesByRun.set(run, cached)
      else if (missingByKey.get(key)?.push(run) === undefined) missingByKey.set(key, [run])
    }
  }
  const noteDamage = (runs: ReadonlyArray<Run>, error: unknown) => {
    if (!isDamage(error)) throw error
    for (const run of runs) loaded.damageByRun.set(run, error)
  }
  const ranges = [...missingByKey].flatMap(([key, runs]) => rangesOf(key, runs))
  await inParallel(ranges, requestsAtOnce, async ({ key, start, end, runs }) => {
    const content = await calls.run(calls.store.get(key, { start, end })).catch((error) => noteDamage(runs, error))
    if (content === undefined) return
    // A few small runs must not keep a large buffer in memory.
    const isSparse = 2 * runs.reduce((sum, run) => sum + runBytes(run), 0) < end - start
    for (const run of runs) {
      const bytes = content.bytes.subarray(run.start - start, run.end - start)
      try {
        loaded.batchesByRun.set(run, batchesOf(key, isSparse ? Buffer.from(bytes) : bytes, run))
      } catch (error) {
        noteDamage([run], error)
      }
    }
  })
  return { ...loaded, isCached: ranges.length === 0 }
}
