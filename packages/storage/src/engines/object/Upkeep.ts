/**
 * What the object engine does beside appends: retention, compaction by key, key rotation and sweeps. `Merger` runs beside all of them.
 *
 * Invariants
 * - New segments are stored before a manifest names them, and the old are removed after. A crash in between leaves objects to sweep.
 * - One shard is rewritten at a time, in the order of the requests. Merges of other shards and of newer runs do not wait for that.
 */
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { untilNextTurnOf } from "@effectmq/runtime/scheduler/turns"
import type { Rewrite } from "../../ports/Rewrite.js"
import { retains } from "../../Shard.js"
import type { StorageError } from "../../StorageError.js"
import { definiteError } from "../../WriteOutcome.js"
import { dueInSteps } from "../../shards/cleaningPasses.js"
import { CompactionPass } from "../../compaction/CompactionPass.js"
import { dueCompactionEnd, rollMsOf, runsMayNeedCompaction } from "../../compaction/CompactionPolicy.js"
import { mayNeedRetention, type RetainedRun, retentionCut } from "../../shards/Retention.js"
import { hasBatch } from "../../objects/BlockReader.js"
import { inParallel } from "./inParallel.js"
import { groupsOf, segmentBytesOf } from "./merges/MergePlan.js"
import { Merger } from "./merges/Merger.js"
import type { ObjectLog } from "./ObjectLog.js"
import { isOfLog } from "../../objects/ObjectNames.js"
import type { ObjectShard } from "./ObjectShard.js"
import { type Run, runBytes, runIndexOf, totalBytes } from "../../objects/Run.js"
import type { Block } from "../../objects/Segment.js"
import { isDamage, isStoreFailure } from "../../objectStores/StoreCalls.js"
import { type Reserve, sweep, sweepLogs } from "./Sweep.js"
import { Turns } from "../../shards/Turns.js"
import { type BatchFilter, type BatchVisitor, writeSegments } from "./merges/writeSegments.js"

/** Blocks that are on their way while one is worked on. */
const blocksAhead = 3
const manifestsAtOnce = 16

function* sized(runs: ReadonlyArray<Run>): Iterable<RetainedRun> {
  for (const run of runs) yield { endOffset: run.endOffset, maxTimestampMs: run.maxTimestampMs, sizeBytes: runBytes(run) }
}

export class Upkeep {
  readonly merger: Merger
  private readonly turns = new Turns()
  /** Set while a key rotation may have left stale batches in objects that also hold runs before these offsets. */
  private staleEnds: ReadonlyMap<ObjectShard, number> | undefined

  constructor(
    private readonly log: ObjectLog,
    private readonly now: () => number
  ) {
    this.merger = new Merger(log)
  }

  /** A doubtful change would replace runs behind the task's back, so it is completed first. */
  private readonly reserve: Reserve = (shard, run) =>
    this.turns.take(() => this.merger.reserve(shard, () => this.log.resolveDoubt(shard).then(run)))

  private committedEnds(): ReadonlyMap<ObjectShard, number> {
    return new Map([...this.log.shardsByName.values()].map((shard) => [shard, shard.committedOffset()]))
  }

  /** Returns an error if some batches are left. */
  private async moveToSegments(ends: ReadonlyMap<ObjectShard, number>): Promise<unknown> {
    const failure = await this.resolveDoubts().catch((error: unknown) => error)
    const left = await this.turns.take(() => this.merger.moveToSegments(ends))
    return failure ?? left
  }

  /** Stores a manifest for each shard whose last one has an unknown outcome. Throws the first error after it has tried them all. */
  readonly resolveDoubts = async (): Promise<void> => {
    const { log } = this
    const shards = [...log.shardsByName.values()].filter((shard) => shard.doubtfulChanges.length > 0 && log.mayChange(shard))
    const errors: Array<unknown> = []
    await inParallel(shards, manifestsAtOnce, (shard) => log.resolveDoubt(shard).catch((error) => errors.push(error)))
    if (errors.length > 0) throw errors[0]
  }

  /** `all` does at once what would be due later, and sweeps. `only` limits the work to the retention and compaction of one shard. */
  async clean(which: "due" | "all", only?: ObjectShard): Promise<void> {
    const { log, merger } = this
    log.endedLogs.forgetUnused()
    const shards = () => (only === undefined ? log.shardsByName.values() : [only])
    const steps = new Steps("storage.upkeep")
    await this.retain(shards(), steps)
    const mayCompact = (shard: ObjectShard, nowMs: number) =>
      (which === "all" ? shard.compacts() : runsMayNeedCompaction(shard, runBytes, nowMs) && this.mayCompact(shard)) &&
      log.mayChange(shard)
    let failure: unknown
    for await (const shard of dueInSteps(shards(), mayCompact, this.now, steps)) {
      try {
        await this.compactIfDue(shard, which)
      } catch (error) {
        // A shard that fails holds up no other.
        if (!isStoreFailure(error)) throw error
        failure ??= error
      }
    }
    const mergeFailure = which === "all" ? await this.moveToSegments(this.committedEnds()) : undefined
    if (only === undefined) await merger.collectGarbage(which === "all" ? "now" : "due")
    if ((failure ?? mergeFailure) !== undefined) throw failure ?? mergeFailure
    if (which === "all") await this.sweep()
  }

  /** Removes what crashes have left. */
  readonly sweep = (): Promise<number> => sweep(this.log, this.reserve)

  /** Deletes the objects of earlier logs, some time after this node has stopped using one of them. */
  readonly sweepEarlierLogs = async (): Promise<void> => {
    const { log } = this
    if (log.sweepWantedAtMs === undefined || this.now() - log.sweepWantedAtMs < log.options().mergeAfterMs) return
    log.sweepWantedAtMs = undefined
    try {
      await sweepLogs(log)
    } catch (error) {
      log.sweepWantedAtMs = this.now()
      throw error
    }
  }

  /** Of the shards that this node owns. Answers whether objects were replaced. */
  async convert(rewrite: Rewrite): Promise<boolean> {
    const { log, merger } = this
    const due = [...log.shardsByName.values()]
      .filter((shard) => shard.isOwned && (shard.manifest.keyGeneration ?? 0) < rewrite.generation)
      .map((shard) => ({ shard, end: shard.endOffset() }))
    // An earlier owner may have stopped before it had moved these shards out of objects that hold stale batches of other shards.
    const inherited = [...log.shardsByName.values()].filter((shard) => shard.isOwned && shard.inheritedEnd > 0)
    const hasOwnWork = due.length > 0 || !rewrite.isRepeated
    if (!hasOwnWork && inherited.length === 0 && this.staleEnds === undefined) return false
    rewrite.plan(due.reduce((bytes, { shard }) => bytes + shard.sizeBytes(), 0))
    let damage: unknown
    for (const { end, shard } of due) {
      try {
        while (shard.isOwned && shard.committedOffset() < end) await this.pause(shard)
        for (let offset = 0; offset < end && shard.isOwned;)
          offset = await this.reserve(shard, () => this.convertNext(shard, offset, rewrite))
        if (shard.isOwned) await log.store(shard, () => shard.nextManifest({ keyGeneration: rewrite.generation }))
      } catch (error) {
        if (!isDamage(error)) throw error
        damage ??= error
      }
    }
    // An object that held stale batches stays as long as any shard has a run in it.
    if (this.staleEnds === undefined ? hasOwnWork : due.length > 0 && damage === undefined) this.staleEnds = this.committedEnds()
    const ends = new Map(this.staleEnds)
    for (const shard of inherited) ends.set(shard, Math.max(shard.inheritedEnd, ends.get(shard) ?? 0))
    const { logName } = log
    const isRenewing = [...log.shardsByName.values()].some((shard) => shard.isOwned && !log.mayChange(shard))
    const mergeFailure = await this.moveToSegments(ends)
    const isCollected = await merger.collectGarbage("now")
    await this.sweep()
    if ((damage ?? mergeFailure) !== undefined) throw damage ?? mergeFailure
    if (!isCollected || isRenewing || log.logName !== logName)
      throw definiteError({ reason: "io", message: "the log was ended before its old objects were deleted" })
    this.staleEnds = undefined
    for (const shard of inherited) shard.inheritedEnd = 0
    return true
  }

  /** Waits briefly for the shard's appends or for its next manifest. Throws if that manifest cannot be stored. */
  private pause({ renewalFault }: ObjectShard): Promise<void> {
    return renewalFault === undefined ? this.log.calls.sleep(50) : Promise.reject(renewalFault)
  }

  /** A segment, or as much of the log as fills one. Answers where to go on. */
  private async convertNext(shard: ObjectShard, offset: number, rewrite: Rewrite): Promise<number> {
    const { log } = this
    const rest = shard.runs.slice(runIndexOf(shard.runs, offset), runIndexOf(shard.runs, shard.reservedEnd))
    if (rest.length === 0) return Number.POSITIVE_INFINITY
    const isLoose = isOfLog(rest[0].object)
    const sources = isLoose
      ? groupsOf(rest, segmentBytesOf(shard.options, log.options()), Number.POSITIVE_INFINITY)[0]
      : [rest[0]]
    shard.reservedEnd = sources[sources.length - 1].endOffset
    const filter = (batch: Uint8Array) => rewrite.convert(shard.id, batch)
    try {
      const isStale = isLoose || (await hasBatch(log.blocks, shard.id, sources[0], rewrite.isStale))
      if (isStale && !(log.mayChange(shard) && (await this.rewrite(shard, sources, { endOffset: shard.cleanEnd, filter })))) {
        // Its log was ended meanwhile.
        await this.pause(shard)
        return offset
      }
    } catch (error) {
      // Retention has deleted a source meanwhile.
      if (isDamage(error) && !shard.has(sources)) return offset
      throw error
    }
    await rewrite.advance(totalBytes(sources))
    return sources[sources.length - 1].endOffset
  }

  private async retain(shards: Iterable<ObjectShard>, steps: Steps): Promise<void> {
    const mayExpire = (shard: ObjectShard, nowMs: number) =>
      shard.sizeBytes() > 0 && mayNeedRetention(shard.options, shard.runs[0].maxTimestampMs, shard.sizeBytes(), nowMs)
    const moving: Array<Promise<StorageError | undefined>> = []
    for await (const shard of dueInSteps(shards, mayExpire, this.now, steps)) {
      const { cleanup, retentionMs, retentionBytes } = shard.options
      if (!retains(cleanup) || !this.log.mayChange(shard)) continue
      const limits = { retentionMs, retentionBytes, nowMs: this.now() }
      const cut = retentionCut(sized(shard.runs), shard.sizeBytes(), limits, shard.keptFrom?.())
      if (cut !== undefined) moving.push(new Promise((resolve) => shard.moveStart(cut, resolve)))
    }
    const failed = (await Promise.all(moving)).find((error) => error !== undefined && error.reason !== "fenced")
    if (failed !== undefined) throw failed
  }

  /** Each compaction costs requests, so they are far apart, unless the topic asks for less or has a segment's worth of new batches. */
  private mayCompact(shard: ObjectShard): boolean {
    const { mergeAfterMs, segmentBytes } = this.log.options()
    if (this.now() >= shard.compactedAtMs + Math.min(mergeAfterMs, rollMsOf(shard.options))) return true
    return totalBytes(shard.runs.slice(runIndexOf(shard.runs, shard.cleanEnd))) >= segmentBytes
  }

  private async compactIfDue(shard: ObjectShard, which: "due" | "all"): Promise<void> {
    if ((await dueCompactionEnd(shard, sized(shard.runs), which, this.now())) === undefined) return
    const startOffset = shard.startOffset()
    await this.reserve(shard, () => this.compact(shard, which)).catch((error) => {
      // Retention or a removal may have deleted a source meanwhile.
      if (!isDamage(error) || (shard.isOwned && shard.startOffset() === startOffset)) throw error
    })
  }

  private async compact(shard: ObjectShard, which: "due" | "all"): Promise<void> {
    const { cleanEnd } = shard
    const nowMs = this.now()
    const reserved = shard.runs.slice(0, runIndexOf(shard.runs, shard.reservedEnd))
    const limit = await dueCompactionEnd(shard, sized(reserved), which, nowMs)
    if (limit === undefined) return
    shard.reservedEnd = limit
    shard.compactedAtMs = nowMs
    const { tombstoneRetentionMs = this.log.options().tombstoneRetentionMs } = shard.options
    const pass = new CompactionPass({ cleanEnd, nowMs: this.now(), tombstoneRetentionMs, cipher: shard.options.cipher })
    const runs = shard.runs.filter(({ endOffset }) => endOffset <= limit)
    try {
      for (const run of runs)
        if (run.endOffset > cleanEnd && !pass.isFull) await this.each(shard, [run], (batch) => pass.note(batch))
      const sources = runs.filter(({ firstOffset }) => firstOffset < pass.endOffset)
      if (sources.length > 0 && (await this.rewrite(shard, sources, pass))) shard.tombstonesDueMs = pass.tombstonesDueMs
    } finally {
      pass.close()
    }
  }

  private async rewrite(shard: ObjectShard, sources: ReadonlyArray<Run>, pass: BatchFilter): Promise<boolean> {
    await this.log.resolveDoubt(shard)
    return writeSegments(this.log, shard, sources, (visit) => this.each(shard, sources, visit), pass)
  }

  /** Visits the batches of runs in order; other work gets its turn after each block. */
  private async each(shard: ObjectShard, runs: ReadonlyArray<Run>, visit: BatchVisitor): Promise<void> {
    const places: Array<{ readonly object: string; readonly block: Block }> = []
    for (const run of runs)
      for (const block of await this.log.blocks.blocksOf(shard.id, run)) places.push({ object: run.object, block })
    const loading = places.map(() => undefined as ReturnType<ObjectLog["blocks"]["read"]> | undefined)
    for (let index = 0; index < places.length; index++) {
      for (let ahead = index; ahead <= index + blocksAhead && ahead < places.length; ahead++) {
        if (loading[ahead] !== undefined) continue
        const { object, block } = places[ahead]
        const load = this.log.blocks.read(shard.id, object, block, "passing")
        if (load instanceof Promise) load.catch(() => {})
        loading[ahead] = load
      }
      const tail = await (loading[index] as NonNullable<(typeof loading)[number]>)
      loading[index] = undefined
      for (let at = 0; at < tail.count; at++) {
        const waiting = visit(tail.at(at))
        if (waiting !== undefined) await waiting
      }
      await untilNextTurnOf("storage.upkeep")
    }
  }
}
