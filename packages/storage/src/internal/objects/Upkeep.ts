/**
 * What the object engine does beside appends: retention, moving batches from the log to segments of their shards, compaction by key.
 *
 * Invariants
 * - New segments are stored before a manifest names them, and the old are removed after. A crash in between leaves objects to sweep.
 * - One thing at a time, in the order in which it was asked for.
 */
import { batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import * as Effect from "effect/Effect"
import type { Rewrite } from "../../Rewrite.js"
import { retains } from "../../Shard.js"
import { StorageError } from "../../StorageError.js"
import { CompactionPass } from "../compaction/CompactionPass.js"
import { dueCompactionEnd, rollMsOf } from "../compaction/CompactionPolicy.js"
import { retentionCut } from "../Retention.js"
import { hasBatch } from "./BlockReader.js"
import type { ObjectLog } from "./ObjectLog.js"
import { isOfLog, objectKey } from "./ObjectNames.js"
import type { ObjectShard } from "./ObjectShard.js"
import { mergeRange, type Run, runBytes, runIndexOf } from "./Run.js"
import { type Block, bytesOf, SegmentBuilder } from "./Segment.js"
import { hasReason } from "./StoreCalls.js"
import { sweep } from "./Sweep.js"

/** A segment up to this size goes in one request. */
const onePutBytes = 8 * 1024 * 1024
/** Blocks that are on their way while one is worked on. */
const blocksAhead = 3
/** Retention removes whole segments: one holds about this part of the size or the time that is kept. */
const retainedPart = 8

const isDamage = (error: unknown): boolean =>
  hasReason(error, "absent") || (error instanceof StorageError && error.reason === "corrupt")

export class Upkeep {
  private running: Promise<unknown> = Promise.resolve()
  private segments = 0

  constructor(
    private readonly log: ObjectLog,
    private readonly now: () => number
  ) {}

  private inTurn<A>(run: () => Promise<A>): Promise<A> {
    const result = this.running.then(run)
    this.running = result.catch(() => {})
    return result
  }

  /** `all` does at once what would be due later, and sweeps. */
  clean(which: "due" | "all"): Promise<void> {
    return this.inTurn(async () => {
      await this.retain()
      let failure: unknown
      for (const shard of [...this.log.shardsByName.values()]) {
        if (shard.fault !== undefined || shard.removed || shard.isReleased) continue
        try {
          if (shard.compacts() && (which === "all" || this.mayCompact(shard))) await this.compact(shard, which)
          if (which === "all" || this.isDue(shard)) await this.merge(shard, which)
        } catch (error) {
          // A damaged shard holds up no other.
          if (!isDamage(error)) throw error
          failure ??= error
        }
      }
      if (which === "all") await this.log.checkpoint()
      await this.log.collectGarbage()
      if (failure !== undefined) throw failure
      if (which === "all") await sweep(this.log)
    })
  }

  /** Removes what crashes have left. */
  readonly sweep = (): Promise<number> => this.inTurn(() => sweep(this.log))

  /** Of the shards that this node owns. Answers whether objects were replaced. */
  async convert(rewrite: Rewrite): Promise<boolean> {
    const { log } = this
    const isOwn = (shard: ObjectShard) => shard.fault === undefined && !shard.removed && !shard.isReleased
    const due = [...log.shardsByName.values()]
      .filter((shard) => isOwn(shard) && (shard.manifest.keyGeneration ?? 0) < rewrite.generation)
      .map((shard) => ({ shard, end: shard.endOffset() }))
    if (due.length === 0 && rewrite.isRepeated) return false
    rewrite.plan(due.reduce((bytes, { shard }) => bytes + shard.sizeBytes(), 0))
    let damage: unknown
    for (const { end, shard } of due) {
      try {
        while (isOwn(shard) && shard.committedOffset() < end) await log.calls.sleep(50)
        for (let offset = 0; offset < end && isOwn(shard); )
          offset = await this.inTurn(() => this.convertNext(shard, offset, rewrite))
        if (isOwn(shard)) await log.store(shard, () => shard.nextManifest(shard.runs, { keyGeneration: rewrite.generation }))
      } catch (error) {
        if (!isDamage(error)) throw error
        damage ??= error
      }
    }
    await this.inTurn(async () => {
      await log.checkpoint()
      await log.collectGarbage()
      await sweep(log, "thorough")
    })
    if (damage !== undefined) throw damage
    return true
  }

  /** A segment, or as much of the log as fills one. Answers where to go on. */
  private async convertNext(shard: ObjectShard, offset: number, rewrite: Rewrite): Promise<number> {
    const rest = shard.runs.slice(runIndexOf(shard.runs, offset))
    if (rest.length === 0) return Number.POSITIVE_INFINITY
    const isLoose = isOfLog(rest[0].object)
    const sources = rest.slice(0, isLoose ? mergeRange(rest, { segmentBytes: this.segmentBytesOf(shard), spanMs: 0 })?.to : 1)
    const filter = (batch: Uint8Array) => rewrite.convert(shard.id, batch)
    const isStale = isLoose || (await hasBatch(this.log.blocks, shard.id, sources[0], rewrite.isStale))
    if (isStale && !(await this.rewrite(shard, sources, { endOffset: shard.cleanEnd, filter }))) {
      // Its log was ended meanwhile.
      await this.log.calls.sleep(50)
      return offset
    }
    await rewrite.advance(sources.reduce((bytes, run) => bytes + runBytes(run), 0))
    return sources[sources.length - 1].endOffset
  }

  private async retain(): Promise<void> {
    const nowMs = this.now()
    const moving = [...this.log.shardsByName.values()].map((shard) => {
      const { retentionMs, retentionBytes, cleanup } = shard.options
      if (!retains(cleanup) || (retentionMs === undefined && retentionBytes === undefined) || shard.removed) return undefined
      if (shard.isReleased) return undefined
      const runs = shard.runs.map((run) => ({ ...run, sizeBytes: runBytes(run) }))
      const cut = retentionCut(runs, shard.sizeBytes(), { retentionMs, retentionBytes, nowMs }, shard.keptFrom?.())
      if (cut === undefined) return undefined
      return new Promise<StorageError | undefined>((resolve) => shard.moveStart(cut, resolve))
    })
    const failed = (await Promise.all(moving)).find((error) => error !== undefined && error.reason !== "fenced")
    if (failed !== undefined) throw failed
  }

  private isDue(shard: ObjectShard): boolean {
    const { looseSinceMs } = shard
    if (looseSinceMs === undefined) return false
    const { mergeAfterMs, mergeRunsMax, segmentBytes } = this.log.options()
    if (this.now() - looseSinceMs >= mergeAfterMs) return true
    // Moving batches costs the store as much as taking them: while it is busy with that, only what waits for long is moved.
    if (this.log.isBusy) return false
    const loose = shard.runs.filter(({ object }) => isOfLog(object))
    return loose.length >= mergeRunsMax || loose.reduce((sum, run) => sum + runBytes(run), 0) >= segmentBytes
  }

  /** Each compaction costs requests: they are as far apart as merges, unless the topic asks for less. */
  private mayCompact(shard: ObjectShard): boolean {
    const pauseMs = Math.min(this.log.options().mergeAfterMs, rollMsOf(shard.options))
    return this.isDue(shard) || this.now() >= shard.compactedAtMs + pauseMs
  }

  private segmentBytesOf({ options: { cleanup, retentionBytes, segmentBytes: wanted } }: ObjectShard): number {
    const segmentBytes = Math.min(wanted ?? Number.POSITIVE_INFINITY, this.log.options().segmentBytes)
    if (retentionBytes === undefined || !retains(cleanup)) return segmentBytes
    return Math.min(segmentBytes, Math.ceil(retentionBytes / retainedPart))
  }

  /** Moves batches out of the log until what is left there is not due. */
  private async merge(shard: ObjectShard, which: "due" | "all"): Promise<void> {
    const { cleanup, retentionMs } = shard.options
    const retainedMs = retentionMs !== undefined && retains(cleanup) ? retentionMs / retainedPart : Number.POSITIVE_INFINITY
    const spanMs = Math.min(retainedMs, rollMsOf(shard.options))
    do {
      const range = mergeRange(shard.runs, { segmentBytes: this.segmentBytesOf(shard), spanMs })
      if (range === undefined) break
      const sources = shard.runs.slice(range.from, range.to)
      if (!(await this.rewrite(shard, sources))) return
    } while (which === "all" || this.isDue(shard))
  }

  private async compact(shard: ObjectShard, which: "due" | "all"): Promise<void> {
    const { cleanEnd } = shard
    const nowMs = this.now()
    const sized = shard.runs.map((run) => ({ ...run, sizeBytes: runBytes(run) }))
    const limit = await dueCompactionEnd(shard, sized, which, nowMs)
    if (limit === undefined) return
    shard.compactedAtMs = nowMs
    const { tombstoneRetentionMs = this.log.options().tombstoneRetentionMs } = shard.options
    const pass = new CompactionPass({ cleanEnd, nowMs: this.now(), tombstoneRetentionMs, cipher: shard.options.cipher })
    const runs = shard.runs.filter(({ endOffset }) => endOffset <= limit)
    for (const run of runs)
      if (run.endOffset > cleanEnd && !pass.isFull) await this.each(shard, [run], (batch) => pass.note(batch))
    const sources = runs.filter(({ firstOffset }) => firstOffset < pass.endOffset)
    if (sources.length > 0 && (await this.rewrite(shard, sources, pass))) shard.tombstonesDueMs = pass.tombstonesDueMs
  }

  /** Puts the batches, or what `pass` leaves of them, into new segments; false where the shard became another's meanwhile. */
  private async rewrite(
    shard: ObjectShard,
    sources: ReadonlyArray<Run>,
    pass?: Pick<CompactionPass, "endOffset" | "filter">
  ): Promise<boolean> {
    const cleanEnd = pass?.endOffset ?? shard.cleanEnd
    const { log } = shard.manifest
    const segmentBytes = this.segmentBytesOf(shard)
    const startOffset = shard.startOffset()
    const outputs: Array<Run> = []
    let isNamed = false
    try {
      let builder = new SegmentBuilder()
      const finish = async () => {
        const built = builder
        builder = new SegmentBuilder()
        if (built.sizeBytes > 0) outputs.push(await this.upload(shard, built, `${log}.${++this.segments}`))
      }
      const add = (kept: Uint8Array | undefined) => {
        if (kept === undefined) return undefined
        const full = builder.sizeBytes > 0 && builder.sizeBytes + kept.length > segmentBytes ? finish() : undefined
        builder.add(kept)
        return full
      }
      await this.each(shard, sources, (batch) => {
        if (batchEndOffset(batch) <= startOffset) return undefined
        return pass === undefined ? add(batch) : pass.filter(batch).then(add)
      })
      await finish()
      const isStored = await this.log.store(shard, () => {
        // A segment of a log that is not the shard's any more could be swept by others.
        if (shard.manifest.log !== log) return undefined
        isNamed = true
        return shard.nextManifest(shard.replaced(sources, outputs), { cleanEnd })
      })
      if (isStored) {
        shard.replace(sources, outputs)
        shard.looseSinceMs = shard.runs.some(({ object }) => isOfLog(object)) ? this.now() : undefined
      }
      return isStored
    } finally {
      // Once a manifest was tried, only a sweep can tell whether it was stored.
      if (!isNamed) await this.discard(shard, outputs)
    }
  }

  /** Visits the batches of runs in order; other work gets its turn after each block. */
  private async each(
    shard: ObjectShard,
    runs: ReadonlyArray<Run>,
    visit: (batch: Uint8Array) => Promise<void> | undefined | void
  ): Promise<void> {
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
      await new Promise<void>((resolve) => setImmediate(resolve))
    }
  }

  private async upload(shard: ObjectShard, builder: SegmentBuilder, name: string): Promise<Run> {
    const { pieces, run } = builder.finish(name)
    const key = objectKey(shard.id, name)
    const { calls } = this.log
    const sizeBytes = run.end + run.indexBytes
    const read = (start: number, end: number) => Effect.sync(() => bytesOf(pieces, start, end))
    await calls.run(
      sizeBytes <= onePutBytes
        ? calls.store.put(key, bytesOf(pieces, 0, sizeBytes))
        : calls.store.putLarge(key, { sizeBytes, read })
    )
    return run
  }

  /** Segments that no manifest will name. */
  private async discard(shard: ObjectShard, outputs: ReadonlyArray<Run>): Promise<void> {
    const { calls } = this.log
    const keys = outputs.map(({ object }) => objectKey(shard.id, object))
    if (keys.length > 0 && !calls.isStopped) await calls.run(calls.store.deleteMany(keys)).catch(() => {})
  }
}
