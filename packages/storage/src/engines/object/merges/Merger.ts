/**
 * Schedules the merges of a node, and the deletion of the objects that they leave unused. `MergePlan` describes the levels.
 *
 * Invariants
 * - One step runs at a time. It holds about `mergeBytes` of batches in memory.
 * - The log is merged between the steps of longer merges. Those advance too, so that a node that cannot keep up slows its writers and does
 *   not collect ever more shared runs.
 * - A damaged run is left in place and does not count as backlog, so it holds up no other run.
 * - A shard whose segment or manifest cannot be stored is left out for a while, and its backlog slows only the writers of such shards.
 */
import { shardIdToString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { definiteError } from "../../../WriteOutcome.js"
import { Backlog } from "./Backlog.js"
import { isLevelDue, type MergeJob, planShard, type Selection, stepsOf } from "./MergePlan.js"
import { mergeStep } from "./mergeStep.js"
import type { ObjectLog } from "../ObjectLog.js"
import { levelMax, levelOf, sharedTimesOf } from "../../../objects/ObjectNames.js"
import type { ObjectShard } from "../ObjectShard.js"
import { type Run, runBytes } from "../../../objects/Run.js"
import { Turns } from "../../../shards/Turns.js"

type Job = MergeJob<ObjectShard>

interface Step {
  readonly jobs: ReadonlyArray<Job>
  /** The level of the shared objects that the step writes. */
  readonly level: number
}

interface ObjectRuns {
  bytes: number
  runCount: number
}

/** The steps of longer merges that run for each merge of the log. A byte is written again about this often. */
const stepsPerWindow = 3
/** From this share of its limit on, the backlog is merged whatever else would delay that. */
const urgentLoad = 0.25
/** How long merges leave a shard out after it has failed. */
const retryAfterMs = 10_000

const count = (runsByObject: Map<string, ObjectRuns>, run: Run): void => {
  const known = runsByObject.get(run.object)
  if (known === undefined) runsByObject.set(run.object, { bytes: runBytes(run), runCount: 1 })
  else {
    known.bytes += runBytes(run)
    known.runCount++
  }
}

const backlogOf = (runsByObject: ReadonlyMap<string, ObjectRuns>): Backlog => {
  const backlog = new Backlog()
  for (const { bytes, runCount } of runsByObject.values()) backlog.addObject(bytes, runCount)
  return backlog
}

export class Merger {
  private readonly turns = new Turns()
  private running: Promise<void> | undefined
  /** After a failure, only the regular check starts the next merge. */
  private hasFailed = false
  /** The part of the backlog that can be merged now. */
  private mergeable = new Backlog()
  private damaged = new WeakSet<Run>()
  private failedAtMsByShard = new WeakMap<ObjectShard, number>()
  private damage: { readonly error: unknown; readonly atMs: number } | undefined

  constructor(private readonly log: ObjectLog) {
    log.onLogged = (bytes, runCount) => {
      this.mergeable.addObject(bytes, runCount)
      if (this.running === undefined && !this.hasFailed && this.isWindowFull()) this.mergeDue().catch(() => {})
      return this.running !== undefined
    }
  }

  /** Merges until nothing is due. */
  readonly mergeDue = (): Promise<void> => {
    this.running ??= this.mergeWhileDue().finally(() => {
      this.running = undefined
    })
    return this.running
  }

  /** Runs a task that replaces runs of the shard, or deletes its segments. Merges skip its present runs meanwhile. Calls must not overlap. */
  async reserve<A>(shard: ObjectShard, run: () => Promise<A>): Promise<A> {
    await this.turns.take(() => {
      shard.reservedEnd = shard.committedOffset()
    })
    try {
      return await run()
    } finally {
      shard.reservedEnd = 0
    }
  }

  /** Moves the batches before these offsets out of the log and the shared objects, to segments. Returns an error if some are left. */
  async moveToSegments(endByShard: ReadonlyMap<ObjectShard, number>): Promise<unknown> {
    this.forgetDamage()
    this.failedAtMsByShard = new WeakMap()
    const isWanted = (run: Run, shard: ObjectShard) => run.firstOffset < (endByShard.get(shard) ?? 0)
    // Other merges run between the steps, and a job is skipped if they have changed its runs.
    for (;;) {
      const jobs = this.plan(isWanted, false)
      const errors: Array<unknown> = []
      for (const step of this.stepsFor(jobs, 1)) errors.push(...(await this.turns.take(() => this.execute(step))))
      this.survey()
      if (this.damage !== undefined || errors.length > 0) return this.damage?.error ?? errors[0]
      if (jobs.length === 0) break
    }
    const left = [...endByShard.keys()].find(
      (shard) => this.log.mayChange(shard) && shard.runs.some((run) => levelOf(run.object) >= 0 && isWanted(run, shard))
    )
    return left && definiteError({ reason: "io", message: `${shardIdToString(left.id)} cannot be merged at the moment` })
  }

  /** Stores a checkpoint if that allows deletions, or in any case with `now`, and deletes unused objects. Returns false if the log is sealed. */
  collectGarbage(when: "due" | "now"): Promise<boolean> {
    return this.turns.take(() => this.log.collectGarbage(when))
  }

  private async mergeWhileDue(): Promise<void> {
    this.hasFailed = true
    if (this.damage !== undefined && this.log.nowMs() - this.damage.atMs >= this.log.options().purgeAfterMs) this.forgetDamage()
    let steps: Array<Step> = []
    for (let isBusy = true; isBusy;) {
      isBusy = await this.turns.take(() => this.mergeWindow())
      if (steps.length === 0) steps = this.dueSteps()
      for (const step of steps.splice(0, stepsPerWindow)) {
        isBusy = true
        await this.turns.take(() => this.execute(step))
      }
      await this.collectGarbage("due")
    }
    this.hasFailed = false
  }

  private forgetDamage(): void {
    this.damaged = new WeakSet()
    this.damage = undefined
  }

  /** Returns the errors of the shards that have failed. */
  private async execute({ jobs, level }: Step): Promise<ReadonlyArray<unknown>> {
    const { log } = this
    const { damageByRun, errorByShard } = await mergeStep(log, jobs, level)
    for (const run of damageByRun.keys()) this.damaged.add(run)
    const [error] = damageByRun.values()
    if (error !== undefined) {
      this.damage ??= { error, atMs: log.nowMs() }
      log.calls.tell(Effect.logWarning("damaged batches in the object store are left out of merges", error))
    }
    for (const shard of errorByShard.keys()) this.failedAtMsByShard.set(shard, log.nowMs())
    const [failed] = errorByShard
    if (failed !== undefined) {
      const warning = Effect.logWarning("merging partitions in the object store failed; retrying", failed[1])
      log.calls.tell(Effect.annotateLogs(warning, { first: shardIdToString(failed[0].id), count: errorByShard.size }))
    }
    return [...errorByShard.values()]
  }

  private isFailing(shard: ObjectShard): boolean {
    if (shard.doubtfulChanges.length > 0 || shard.renewalFault !== undefined) return true
    const failedAtMs = this.failedAtMsByShard.get(shard)
    return failedAtMs !== undefined && Math.abs(this.log.nowMs() - failedAtMs) < retryAfterMs
  }

  private isSkipped(run: Run, shard: ObjectShard): boolean {
    return run.firstOffset < shard.reservedEnd || this.damaged.has(run)
  }

  /** The shards that may have runs to merge now. */
  private shards(): ReadonlyArray<ObjectShard> {
    const { log } = this
    return [...log.shardsByName.values()].filter((shard) => shard.hasLooseRuns && log.mayChange(shard) && !this.isFailing(shard))
  }

  /** The jobs for the selected runs, sorted by topic and partition. */
  private plan(includes: (run: Run, shard: ObjectShard) => boolean, mayShare = true): ReadonlyArray<Job> {
    const limits = this.log.options()
    const selectionOf = (shard: ObjectShard): Selection => ({
      includes: (run) => includes(run, shard),
      isSkipped: (run) => this.isSkipped(run, shard),
      mayShare
    })
    return this.shards()
      .map((shard) => planShard(shard, selectionOf(shard), limits))
      .filter((jobs) => jobs.length > 0)
      .map((jobs) => ({ jobs, topic: shardIdToString({ ...jobs[0].shard.id, partition: 0 }), id: jobs[0].shard.id }))
      .sort((one, other) =>
        one.topic === other.topic ? one.id.partition - other.id.partition : one.topic < other.topic ? -1 : 1
      )
      .flatMap(({ jobs }) => jobs)
  }

  private stepsFor(jobs: ReadonlyArray<Job>, level: number): Array<Step> {
    return stepsOf(jobs, this.log.options().mergeBytes).map((some) => ({ jobs: some, level: Math.min(level, levelMax) }))
  }

  // --- the log

  /** Counts the backlog again. Returns the log objects that have runs to merge. */
  private survey(): ReadonlyMap<string, ObjectRuns> {
    const { log } = this
    const mergeable = new Map<string, ObjectRuns>()
    const [backlog, held] = [new Backlog(), new Backlog()]
    for (const shard of log.shardsByName.values()) {
      if (!shard.isOwned) continue
      const isFailing = this.isFailing(shard)
      if (!shard.hasLooseRuns) {
        shard.isStalled = isFailing
        continue
      }
      const runs = shard.runs.filter((run) => levelOf(run.object) === 0 && !this.damaged.has(run))
      shard.isStalled = isFailing || (shard.isStalled && this.isUrgent(runs))
      for (const run of runs) {
        const isReserved = run.firstOffset < shard.reservedEnd
        const counted = shard.isStalled || isReserved ? held : backlog
        counted.addRun(run)
        if (log.mayChange(shard) && !isFailing && !isReserved) count(mergeable, run)
      }
    }
    this.mergeable = backlogOf(mergeable)
    log.backlog = backlog
    log.heldBacklog = held
    return mergeable
  }

  private isUrgent(runs: ReadonlyArray<Run>): boolean {
    const backlog = new Backlog()
    for (const run of runs) backlog.addRun(run)
    return backlog.load(this.log.options().unmergedBytesMax) >= urgentLoad
  }

  private isWindowFull(): boolean {
    const { log, mergeable } = this
    const { mergeRunsMax, unmergedBytesMax } = log.options()
    if (mergeable.load(unmergedBytesMax) >= urgentLoad) return true
    // Merging costs the store as much as appending, so it lets a burst of appends pass first.
    if (log.isBusy) return false
    return mergeable.bytes >= log.options().mergeBytes || mergeable.objectCount >= mergeRunsMax
  }

  /** Merges the oldest log objects, if that is due. */
  private async mergeWindow(): Promise<boolean> {
    const { log } = this
    const { mergeAfterMs } = log.options()
    const mergeBytes = log.options().mergeBytes
    const objects = [...this.survey()].sort(([one], [other]) => (one < other ? -1 : 1))
    // An object of an earlier log is due at once.
    const isOld = (object: string) => (log.ledger.useOf(object)?.createdAtMs ?? 0) <= log.nowMs() - mergeAfterMs
    if (!this.isWindowFull() && !objects.some(([object]) => isOld(object))) return false
    const window = new Set<string>()
    let windowBytes = 0
    for (const [object, { bytes }] of objects) {
      if (windowBytes >= mergeBytes) break
      window.add(object)
      windowBytes += bytes
    }
    const jobs = this.plan((run) => window.has(run.object))
    // The window is one step, so that each object is read once. Only older runs that are joined to it can make it too large for that.
    for (const some of stepsOf(jobs, mergeBytes * 1.5)) await this.execute({ jobs: some, level: 1 })
    this.survey()
    return jobs.length > 0
  }

  // --- shared objects

  /** Since when an object may hold unneeded bytes. For an object of an earlier log that is unknown, so its creation counts. */
  private wastedSinceMs(object: string): number | undefined {
    const use = this.log.ledger.useOf(object)
    return use === undefined ? sharedTimesOf(object)?.createdAtMs : use.wastedSinceMs
  }

  /** The steps of the most urgent merge of shared objects. */
  private dueSteps(): Array<Step> {
    const limits = this.log.options()
    const nowMs = this.log.nowMs()
    const found = new Set<string>()
    for (const shard of this.shards())
      for (const run of shard.runs) if (levelOf(run.object) > 0 && !this.isSkipped(run, shard)) found.add(run.object)
    const objects = [...found]

    const old = new Set(objects.filter((object) => (sharedTimesOf(object)?.oldestMs ?? nowMs) <= nowMs - limits.sharedMsMax))
    if (old.size > 0) {
      const shards = new Set(
        this.shards().filter((shard) => shard.runs.some((run) => old.has(run.object) && !this.isSkipped(run, shard)))
      )
      const jobs = this.plan((run, shard) => shards.has(shard) && levelOf(run.object) > 0, false)
      return this.stepsFor(jobs, 1)
    }

    const overdue = objects.find(
      (object) => (this.wastedSinceMs(object) ?? Number.POSITIVE_INFINITY) <= nowMs - limits.purgeAfterMs
    )
    if (overdue !== undefined) {
      const level = levelOf(overdue)
      const wasted = new Set(objects.filter((object) => levelOf(object) === level && this.wastedSinceMs(object) !== undefined))
      const jobs = this.plan((run) => wasted.has(run.object))
      return this.stepsFor(jobs, level)
    }

    for (const level of [...new Set(objects.map(levelOf))].sort()) {
      const jobs = this.plan((run) => levelOf(run.object) === level)
      if (isLevelDue(jobs, limits)) return this.stepsFor(jobs, level + 1)
    }
    return []
  }
}
