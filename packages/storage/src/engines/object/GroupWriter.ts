/**
 * The log of an owner: gathers what all his shards append, and puts it as one object at a time or a few at once.
 *
 * Invariants
 * - Objects are committed in the order of their numbers, so a shard's offsets are too. One that is stored before its elders waits for them.
 * - A put is repeated with the same bytes until it succeeds or the log is found sealed; the store may be away for as long as it likes.
 * - What a seal keeps from being committed is handed back whole and in order: nobody was told that it is stored.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import { encodeLogObject, type GatheredPart, type LogPart, readLogHead } from "./LogObject.js"
import { logFolder, logObject } from "../../objects/ObjectNames.js"
import type { Entry, ObjectShard } from "./ObjectShard.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"

export interface GroupOptions {
  /** How long a batch may wait for others; 250 ms. */
  readonly gatherMs: number
  /** An object of a log has no more bytes than this, or one batch; 8 MiB. */
  readonly groupBytes: number
  /** Objects that are put at once; 4. */
  readonly putsMax: number
  /** How long the writer waits before it repeats a put that the store did not take; twice as long each time, up to 10 s; 250 ms. */
  readonly retryMs: number
}

/** An object that is stored, or on its way. */
export interface Group {
  readonly number: number
  readonly entries: ReadonlyArray<Entry>
  readonly parts: ReadonlyArray<{
    readonly shard: ObjectShard
    readonly batches: ReadonlyArray<Uint8Array>
    readonly part: LogPart
  }>
  readonly bytes: Buffer
  state: "putting" | "stored" | "sealed"
}

export interface GroupHost {
  /** The group is stored, and so are all before it. */
  committed(group: Group): void
  /** Another owner has ended the log. */
  sealed(entries: ReadonlyArray<Entry>): void
  /** The store does not take a group, for now. */
  troubled(error: unknown): void
}

/** Limits the cost of `expedite`: with the default `gatherMs`, to 20 requests a second. */
const earlyPutsPerGatherMax = 5
const retryMsMax = 10_000
/** Objects from this size on are built in buffers that are used again: fresh memory costs more than what is written to it. */
const pooledBytesMin = 1024 * 1024
/** A directory of some thousand shards. */
const directoryBytesMax = 256 * 1024

interface GrowingPart {
  readonly claim: number
  readonly startOffset: number
  readonly batches: Array<Uint8Array>
  sizeBytes: number
  firstOffset: number
  endOffset: number
  maxTimestampMs: number
}

export class GroupWriter {
  private pending: Array<Entry> = []
  /** Bytes that wait or are on their way. */
  waitingBytes = 0
  private pendingBytes = 0
  private flying: Array<Group> = []
  private timer: NodeJS.Timeout | undefined
  /** Runs from one early put until the next may begin. */
  private earlyPause: NodeJS.Timeout | undefined
  private isExpedited = false
  /** How many of the oldest entries have waited long enough. */
  private dueCount = 0
  private isEnded = false
  private whenIdle: Array<() => void> = []
  private readonly spare: Array<Buffer> = []
  /** The number of the object that comes next. */
  private next = 0

  constructor(
    readonly log: string,
    private readonly calls: StoreCalls,
    private readonly options: () => GroupOptions,
    private readonly host: GroupHost
  ) {}

  /** The first object that is not committed. */
  get committedEnd(): number {
    return this.flying[0]?.number ?? this.next
  }

  /** The first object whose upload has not started. */
  get launchedEnd(): number {
    return this.next
  }

  /** Whether as much is on its way as may be. */
  get isBusy(): boolean {
    return this.flying.length >= this.options().putsMax
  }

  get isIdle(): boolean {
    return !this.isEnded && this.pending.length === 0 && this.flying.length === 0
  }

  push(entry: Entry): void {
    this.pending.push(entry)
    const bytes = entry.batch?.length ?? 0
    this.pendingBytes += bytes
    this.waitingBytes += bytes
    if (this.pendingBytes >= this.options().groupBytes) this.flushFull()
    else this.wait()
  }

  /** Puts what has gathered as soon as the limit on early puts allows. */
  expedite(): void {
    this.isExpedited = this.pending.length > 0
    if (!this.isExpedited || this.earlyPause !== undefined) return
    this.earlyPause = setTimeout(() => {
      this.earlyPause = undefined
      if (this.isExpedited) this.expedite()
    }, this.options().gatherMs / earlyPutsPerGatherMax)
    clearTimeout(this.timer)
    this.whenDue()
  }

  /** If all earlier entries leave, their timer ends too. It would put a nearly empty object soon after the full one. */
  private flushFull(): void {
    this.flush()
    if (this.pending.length > 1) return
    clearTimeout(this.timer)
    this.timer = undefined
    if (this.pending.length === 1) this.wait()
  }

  private wait(): void {
    this.timer ??= setTimeout(this.whenDue, this.options().gatherMs)
  }

  private readonly whenDue = () => {
    this.isExpedited = false
    this.timer = undefined
    this.dueCount = this.pending.length
    this.flush()
  }

  /** Puts what has gathered, as far as it is due. */
  private flush(): void {
    const { groupBytes, putsMax } = this.options()
    while (!this.isEnded && this.flying.length < putsMax && (this.dueCount > 0 || this.pendingBytes >= groupBytes))
      this.launch(this.take(groupBytes))
    if (this.pending.length > this.dueCount) this.wait()
    if (this.flying.length === 0 && this.pending.length === 0) for (const resolve of this.whenIdle.splice(0)) resolve()
  }

  /** The oldest entries, up to a size. */
  private take(bytesMax: number): ReadonlyArray<Entry> {
    let bytes = 0
    let count = 0
    for (const { batch } of this.pending) {
      if (count > 0 && bytes + (batch?.length ?? 0) > bytesMax) break
      bytes += batch?.length ?? 0
      count++
    }
    this.pendingBytes -= bytes
    this.dueCount = Math.max(0, this.dueCount - count)
    return this.pending.splice(0, count)
  }

  private launch(taken: ReadonlyArray<Entry>): void {
    // What waited when its shard was taken over is refused.
    const entries = taken.filter(({ shard, batch, done }) => {
      const { fault } = shard
      if (fault === undefined) return true
      this.waitingBytes -= batch?.length ?? 0
      queueMicrotask(() => done(fault, -1))
      return false
    })
    if (entries.length === 0) return
    const gathered = new Map<ObjectShard, GrowingPart>()
    for (const { shard, batch, baseOffset, endOffset, maxTimestampMs } of entries) {
      let part = gathered.get(shard)
      if (part === undefined) {
        const { claim } = shard.manifest
        part = {
          claim,
          startOffset: shard.startOffset(),
          batches: [],
          sizeBytes: 0,
          firstOffset: baseOffset,
          endOffset,
          maxTimestampMs
        }
        gathered.set(shard, part)
      }
      if (batch === undefined) continue
      if (part.batches.length === 0) part.firstOffset = baseOffset
      part.batches.push(batch)
      part.sizeBytes += batch.length
      part.endOffset = endOffset
      part.maxTimestampMs = Math.max(part.maxTimestampMs, maxTimestampMs)
    }
    const number = this.next++
    const shards = [...gathered.keys()]
    const all: ReadonlyArray<GatheredPart> = [...gathered.values()]
    const { bytes, parts } = encodeLogObject(logObject(this.log, number), all, this.room)
    const group: Group = {
      number,
      entries,
      parts: shards.map((shard, index) => ({ shard, batches: all[index].batches, part: parts[index] })),
      bytes,
      state: "putting"
    }
    this.flying.push(group)
    void this.put(group)
  }

  private readonly room = (sizeBytes: number): Buffer => {
    const capacity = this.options().groupBytes + directoryBytesMax
    if (sizeBytes < pooledBytesMin || sizeBytes > capacity) return Buffer.allocUnsafe(sizeBytes)
    const spare = this.spare.pop()
    return (spare?.length === capacity ? spare : Buffer.allocUnsafeSlow(capacity)).subarray(0, sizeBytes)
  }

  /** Nothing sends these bytes any more. */
  private free({ buffer, length }: Buffer): void {
    if (length >= pooledBytesMin && this.spare.length < this.options().putsMax) this.spare.push(Buffer.from(buffer))
  }

  private async put(group: Group): Promise<void> {
    const key = `${logFolder}${logObject(this.log, group.number)}`
    for (let retries = 0; group.state === "putting"; retries++) {
      const retryMs = backoffMs({ firstMs: this.options().retryMs, maxMs: retryMsMax }, retries)
      try {
        await this.calls.run(this.calls.store.put(key, group.bytes, "absent"))
        group.state = "stored"
      } catch (error) {
        if (this.calls.isStopped) return
        try {
          if (hasReason(error, "conflict")) {
            // Nobody else writes here but whoever ends the log: else it is this very group, and its answer was lost.
            const head = await readLogHead(this.calls, this.log, group.number)
            if (head !== undefined) group.state = "sealedBy" in head ? "sealed" : "stored"
            continue
          }
          this.host.troubled(error)
          await this.calls.sleep(retryMs)
        } catch (again) {
          if (this.calls.isStopped) return
          this.host.troubled(again)
          await this.calls.sleep(retryMs).catch(() => {})
        }
      }
    }
    this.settle()
  }

  /** Commits what is stored without a gap before it. */
  private settle(): void {
    while (this.flying[0]?.state === "stored") {
      const group = this.flying.shift() as Group
      for (const { batch } of group.entries) this.waitingBytes -= batch?.length ?? 0
      this.host.committed(group)
      this.free(group.bytes)
    }
    if (this.flying[0]?.state === "sealed" && !this.isEnded) {
      const entries = this.giveBack()
      this.host.sealed(entries)
    } else this.flush()
  }

  /** Ends the writer; returns what was not committed. */
  giveBack(): ReadonlyArray<Entry> {
    this.isEnded = true
    clearTimeout(this.earlyPause)
    clearTimeout(this.timer)
    this.timer = undefined
    const entries = [...this.flying.flatMap((group) => group.entries), ...this.pending]
    for (const group of this.flying) group.state = "sealed"
    // The log ends here. A checkpoint must not point past the seal, and the ledger looks for the seal at this number.
    this.next = this.committedEnd
    this.flying = []
    this.pending = []
    this.dueCount = 0
    this.pendingBytes = 0
    this.waitingBytes = 0
    for (const resolve of this.whenIdle.splice(0)) resolve()
    return entries
  }

  /** Resolves once nothing waits and nothing is on its way. */
  readonly idle: Effect.Effect<void> = awaitCallback<void>((resume) => {
    this.whenIdle.push(() => resume(Effect.void))
    this.dueCount = this.pending.length
    this.flush()
  })
}
