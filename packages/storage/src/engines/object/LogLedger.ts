/**
 * The objects of the log that this node writes, including its shared objects: how many runs each holds, and when it may be deleted.
 *
 * An object is deleted only after these steps, in this order:
 * 1. No shard has a run in it, and no manifest that may be the stored one needs it.
 * 2. A checkpoint that was made after step 1 is stored.
 * 3. The log is found to have no seal. A node that seals it later reads that checkpoint or a newer one. A node that sealed it earlier may
 *    have adopted runs in any object, so only a sweep deletes the objects of a sealed log.
 */
import type { ObjectVersion, PutCondition } from "../../ObjectStore.js"
import { isSeal } from "./LogObject.js"
import { type ClaimState, encodeCheckpoint } from "./LogRecovery.js"
import { checkpointKey, levelOf, logFolder, numberOf } from "../../objects/ObjectNames.js"
import type { Run } from "../../objects/Run.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"
import { Turns } from "../../shards/Turns.js"

interface LogPosition {
  readonly log: string
  /** The number of the first object that is not committed. */
  readonly committedEnd: number
  /** The number of the first object whose upload has not started. */
  readonly launchedEnd: number
}

interface HeldShard {
  readonly isOwned: boolean
  readonly runs: ReadonlyArray<Run>
}

export interface ObjectUse {
  readonly createdAtMs: number
  runCount: number
  /** When the object first lost a run. From then on it holds bytes that no shard needs. */
  wastedSinceMs: number | undefined
}

/** Checkpoints that only allow deletions are spaced so that they upload no more than this. */
const checkpointBytesPerMs = 256

export class LogLedger {
  private readonly usesByObject = new Map<string, ObjectUse>()
  /** Objects that have passed step 1. */
  private unused: Array<string> = []
  /** Objects that have passed step 2. */
  private deletable: Array<string> = []
  /** Whether an unused object holds batches. */
  private hasUnusedBatches = false
  private readonly turns = new Turns()
  /** A checkpoint that arrives late must not replace a newer one. */
  private condition: PutCondition = "absent"
  private stored = { next: 0, sizeBytes: 0, atMs: 0 }
  private pendingCount = 0
  private sealCheckedAtMs: number

  constructor(
    private readonly position: LogPosition,
    private readonly calls: StoreCalls,
    private readonly now: () => number
  ) {
    this.sealCheckedAtMs = now()
  }

  /** Registers a log object when it is committed, and a shared object before its upload starts. */
  add(object: string, runCount: number, hasWaste = false): void {
    const nowMs = this.now()
    this.usesByObject.set(object, { createdAtMs: nowMs, runCount, wastedSinceMs: hasWaste ? nowMs : undefined })
    if (runCount > 0) return
    this.unused.push(object)
    this.hasUnusedBatches ||= hasWaste
  }

  useOf(object: string): Readonly<ObjectUse> | undefined {
    return this.usesByObject.get(object)
  }

  /** Counts one run less, or ends the count that protects an upload. Returns false if the object belongs to another log. */
  release(object: string, held: "run" | "upload" = "run"): boolean {
    const use = this.usesByObject.get(object)
    if (use === undefined) return false
    if (held === "run") use.wastedSinceMs ??= this.now()
    if (--use.runCount === 0) {
      this.unused.push(object)
      this.hasUnusedBatches = true
    }
    return true
  }

  /** Whether an object of this log was deleted before, and exists only because an upload arrived late. */
  isStray(object: string): boolean {
    return !this.usesByObject.has(object) && (levelOf(object) > 0 || numberOf(object) < this.stored.next)
  }

  /** Whether the next owner would have to read too many objects. Large checkpoints are written less often. */
  isCheckpointDue(objectsMax: number): boolean {
    const { next, sizeBytes } = this.stored
    return this.pendingCount === 0 && this.position.committedEnd > next + Math.max(objectsMax, sizeBytes / 65536)
  }

  /** Whether a checkpoint would allow batches to be deleted, and the last one is long enough ago. */
  get isCheckpointUseful(): boolean {
    return this.hasUnusedBatches && Math.abs(this.now() - this.stored.atMs) >= this.stored.sizeBytes / checkpointBytesPerMs
  }

  /** Stores where the next owner starts to read the log. `states` returns undefined if this node has left the log. */
  checkpoint(states: () => Iterable<readonly [number, ClaimState]> | undefined): Promise<void> {
    this.pendingCount++
    const write = async () => {
      const claims = states()
      if (claims === undefined) return
      const next = this.position.committedEnd
      const unusedCount = this.unused.length
      const bytes = encodeCheckpoint(next, claims)
      this.condition = { version: await this.put(bytes) }
      this.stored = { next, sizeBytes: bytes.length, atMs: this.now() }
      this.deletable = this.deletable.concat(this.unused.splice(0, unusedCount))
      this.hasUnusedBatches &&= this.unused.length > 0
    }
    return this.turns.take(write).finally(() => this.pendingCount--)
  }

  private async put(bytes: Buffer): Promise<ObjectVersion> {
    const { store } = this.calls
    const key = checkpointKey(this.position.log)
    try {
      return await this.calls.run(store.put(key, bytes, this.condition))
    } catch (error) {
      if (!hasReason(error, "conflict")) throw error
    }
    // No other node writes the checkpoint. Either an answer was lost, or a sweep has sealed the log and deleted the checkpoint.
    const found = await this.calls.run(store.head(key)).catch((error) => {
      if (!hasReason(error, "absent")) throw error
    })
    return this.calls.run(store.put(key, bytes, found === undefined ? "absent" : { version: found.version }))
  }

  get hasDeletable(): boolean {
    return this.deletable.length > 0
  }

  /**
   * Whether an idle writer should look for a seal. The runs of a shard that has left this node keep their objects here, and other nodes sweep
   * nothing of a log that a manifest names. So those objects stay until this node has noticed the seal and moved to a new log.
   */
  isSealCheckDue(shards: Iterable<HeldShard>, intervalMs: number): boolean {
    if (Math.abs(this.now() - this.sealCheckedAtMs) < intervalMs) return false
    for (const shard of shards) if (!shard.isOwned && shard.runs.some(({ object }) => this.usesByObject.has(object))) return true
    return false
  }

  /** Deletes the objects that have passed step 2. Returns false, and deletes nothing, if the log is sealed. Calls must not overlap. */
  async deleteUnused(): Promise<boolean> {
    const objects = [...this.deletable]
    const { committedEnd, launchedEnd, log } = this.position
    const numbers = Array.from({ length: launchedEnd - committedEnd + 1 }, (_, index) => committedEnd + index)
    if ((await Promise.all(numbers.map((number) => isSeal(this.calls, log, number)))).includes(true)) return false
    this.sealCheckedAtMs = this.now()
    if (objects.length > 0) await this.calls.run(this.calls.store.deleteMany(objects.map((object) => `${logFolder}${object}`)))
    this.deletable.splice(0, objects.length)
    for (const object of objects) this.usesByObject.delete(object)
    return true
  }
}
