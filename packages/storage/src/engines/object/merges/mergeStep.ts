/**
 * Carries out one step of a merge: reads the sources of its jobs, writes shared objects and segments, and gives the shards their new runs.
 *
 * A shared object has the format of a log object: an index of its runs, followed by the runs in the order of the jobs.
 */
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import type { BatchTail } from "../../../shards/BatchTail.js"
import { inParallel } from "../inParallel.js"
import { loadRuns } from "./loadRuns.js"
import { encodeLogObject, type GatheredPart } from "../LogObject.js"
import { type MergeJob, stepsOf } from "./MergePlan.js"
import type { ObjectLog } from "../ObjectLog.js"
import { logFolder, sharedObject, sharedTimesOf } from "../../../objects/ObjectNames.js"
import type { ObjectShard } from "../ObjectShard.js"
import type { Run } from "../../../objects/Run.js"
import { isStoreFailure } from "../../../objectStores/StoreCalls.js"
import { type BatchSource, writeSegments } from "./writeSegments.js"

type Job = MergeJob<ObjectShard>
type BatchesOf = (job: Job) => ReadonlyArray<Uint8Array>
/** Waits until the job's shard has its new runs. A failure of that does not affect the other jobs. */
type Finish = (job: Job, replacing: Promise<boolean>) => Promise<void>

const sharedObjectBytes = 16 * 1024 * 1024
const sharedObjectsAtOnce = 4
const shardsAtOnce = 32

const partOf = ({ shard, sources }: Job, all: ReadonlyArray<Uint8Array>): GatheredPart => {
  const startOffset = shard.startOffset()
  const batches = all.filter((batch) => batchEndOffset(batch) > startOffset)
  return {
    claim: shard.manifest.claim,
    startOffset,
    batches,
    sizeBytes: batches.reduce((sum, { length }) => sum + length, 0),
    firstOffset: batches.length === 0 ? startOffset : batchBaseOffset(batches[0]),
    endOffset: sources[sources.length - 1].endOffset,
    maxTimestampMs: sources.reduce((max, { maxTimestampMs }) => Math.max(max, maxTimestampMs), 0)
  }
}

interface StepInput {
  readonly logName: string
  readonly level: number
  readonly batchesOf: BatchesOf
  /** Whether all batches were in the cache. They stay there then, for readers that are a little behind. */
  readonly isCached: boolean
  readonly finish: Finish
}

export interface StepResult {
  /** Runs that are missing or corrupt. Their jobs were skipped. */
  readonly damageByRun: ReadonlyMap<Run, unknown>
  /** Shards whose segment or manifest could not be stored. */
  readonly errorByShard: ReadonlyMap<ObjectShard, unknown>
}

const writeShared = async (log: ObjectLog, jobs: ReadonlyArray<Job>, input: StepInput) => {
  const { batchesOf, finish, isCached, level, logName } = input
  if (log.logName !== logName) return
  const createdAtMs = log.nowMs()
  let oldestMs = createdAtMs
  for (const { sources } of jobs) oldestMs = Math.min(oldestMs, sharedTimesOf(sources[0].object)?.oldestMs ?? oldestMs)
  const object = sharedObject(logName, { level, oldestMs, createdAtMs, number: log.nextObjectNumber() })
  const gathered = jobs.map((job) => partOf(job, batchesOf(job)))
  const { bytes, parts } = encodeLogObject(object, gathered)
  const results = jobs.map((job, index) => {
    const { run } = parts[index]
    return { ...job, outputs: run === undefined ? [] : [run] }
  })
  const unsettled = new Set(results)
  // One more than the object has runs, so that it is not deleted before its upload has ended.
  const { ledger } = log
  ledger.add(object, results.filter(({ outputs }) => outputs.length > 0).length + 1)
  try {
    await log.calls.run(log.calls.store.put(`${logFolder}${object}`, bytes))
    await inParallel(results, shardsAtOnce, async (result) => {
      const { shard, sources, outputs } = result
      unsettled.delete(result)
      await finish(result, log.replace(shard, { logName, sources, outputs }))
    })
    if (isCached) log.blocks.keepPages(`${logFolder}${object}`, bytes)
  } finally {
    for (const { outputs } of unsettled) if (outputs.length > 0) ledger.release(object)
    ledger.release(object, "upload")
  }
}

/** Skips jobs whose runs have changed since they were planned. */
export const mergeStep = async (log: ObjectLog, planned: ReadonlyArray<Job>, level: number): Promise<StepResult> => {
  const { logName } = log
  const errorByShard = new Map<ObjectShard, unknown>()
  const mayUpload = (shard: ObjectShard) => shard.doubtfulChanges.length === 0 && !errorByShard.has(shard)
  const finish: Finish = async ({ shard, sources }, replacing) => {
    try {
      if (await replacing) log.blocks.forget(shard.id, sources)
    } catch (error) {
      if (!isStoreFailure(error)) throw error
      errorByShard.set(shard, error)
    }
  }
  const current = planned.filter(
    ({ shard, sources }) =>
      log.mayChange(shard) && mayUpload(shard) && sources[0].firstOffset >= shard.reservedEnd && shard.has(sources)
  )
  const { batchesByRun, damageByRun, isCached } = await loadRuns(log.calls, log.blocks, current)
  for (const { shard, sources } of current) if (!log.mayChange(shard)) for (const run of sources) damageByRun.delete(run)
  const jobs = current.filter(({ shard, sources }) => log.mayChange(shard) && sources.every((run) => batchesByRun.has(run)))
  const batchesOf: BatchesOf = ({ sources }) => {
    const batches: Array<Uint8Array> = []
    for (const run of sources) {
      const tail = batchesByRun.get(run) as BatchTail
      for (let at = 0; at < tail.count; at++) batches.push(tail.at(at))
    }
    return batches
  }
  const jobsFor = (wanted: Job["target"]) => jobs.filter(({ target }) => target === wanted)
  await inParallel(stepsOf(jobsFor("shared"), sharedObjectBytes), sharedObjectsAtOnce, (some) =>
    writeShared(log, some, { logName, level, batchesOf, isCached, finish })
  )
  await inParallel(jobsFor("segment"), shardsAtOnce, async (job) => {
    const batches: BatchSource = async (visit) => {
      // Indexing the keys takes time, so clients get a turn before each segment.
      await untilNextTurnOf("storage.merge-step")
      for (const batch of batchesOf(job)) {
        const uploading = visit(batch)
        if (uploading !== undefined) await uploading
      }
    }
    if (mayUpload(job.shard)) await finish(job, writeSegments(log, job.shard, job.sources, batches))
  })
  return { damageByRun, errorByShard }
}
