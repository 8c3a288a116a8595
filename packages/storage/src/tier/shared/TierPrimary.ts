/**
 * The primary's work in the shared tier, in one epoch: it uploads records, applies retention, replaces objects, and passes trims and
 * removals on to the catalog.
 *
 * Invariants
 * - An object is committed as `coming` before its upload starts, and only the call that has uploaded it commits it as `there`.
 * - `step` and `reencrypt` must not overlap, so at most one upload is running.
 */
import { byShardId, LargeWeakMap } from "@effectmq/runtime/collections/LargeWeakMap"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { type ShardId, shardIdToString } from "@effectmq/schemas/ShardId"
import type { Steps } from "@effectmq/runtime/scheduler/Steps"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import { ForwardingShard } from "../../shards/ForwardingShard.js"
import { ObjectStoreError } from "../../ObjectStore.js"
import type { Shard, ShardOptions } from "../../Shard.js"
import type { ShardEngineService } from "../../ShardEngine.js"
import type { TierLeadOptions } from "../../ports/SharedTier.js"
import { OffsetOutOfRange, type StorageError } from "../../StorageError.js"
import type { TierWriters } from "../../ports/TierWriters.js"
import { dueInSteps } from "../../shards/cleaningPasses.js"
import { SegmentBuilder } from "../../objects/Segment.js"
import { isOutage } from "../../objectStores/StoreAvailability.js"
import { isDamage, toStorageError } from "../../objectStores/StoreCalls.js"
import { hasRetention } from "../../shards/Retention.js"
import { gatherSegment } from "../gatherSegment.js"
import { cutOf, isRetainDue, retainPauseMs, type TierLimits } from "../tierPolicy.js"
import { CatalogWriter } from "./CatalogWriter.js"
import type { SharedShard } from "./SharedShard.js"
import { begin, type Change, type ObjectRow, putObject, putStart } from "./TierCatalog.js"
import type { TierNode, TierReplica } from "./TierReplica.js"
import { wrapEngine } from "../../wrapEngine.js"

export interface PrimaryNode extends TierNode {
  readonly writers: TierWriters
  readonly isEnabled: boolean
  /** A name that no other object of any node has. */
  nextObjectName(): string
}

export interface StepResult {
  /** An object was uploaded, so more may be due. */
  readonly hasCopied: boolean
  readonly errors: ReadonlyArray<unknown>
}

const attempt = <A>(run: () => Promise<A>): Effect.Effect<A, StorageError> =>
  Effect.tryPromise({ try: run, catch: (cause) => toStorageError("changing the catalog of the tier", cause) })

const uncopiedStart = ({ local, tiered }: SharedShard): number =>
  Math.max(tiered.endOffset, tiered.startOffset, local.startOffset())

/** A shard as the group's owner uses it. A trim is recorded in the catalog first, since the replicas trim only their local records. */
class PrimaryShard extends ForwardingShard {
  private trimmedTo = 0

  constructor(
    shard: Shard,
    private readonly recordTrim: (offset: number) => Effect.Effect<void, StorageError>
  ) {
    super(shard, shard.id)
  }

  override startOffset(): number {
    return Math.max(this.trimmedTo, super.startOffset())
  }

  override trim(offset: number): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      const to = Math.min(offset, this.committedOffset())
      this.trimmedTo = Math.max(this.trimmedTo, to)
      return Effect.andThen(this.recordTrim(to), super.trim(to))
    })
  }
}

export class TierPrimary {
  readonly engine: ShardEngineService
  readonly writer: CatalogWriter
  private readonly wrappers = new LargeWeakMap<Shard, Shard>(byShardId)
  /** The highest offset that a trim has asked for. It may not have reached the replica yet. */
  private readonly trimsByShard = new WeakMap<SharedShard, number>()
  private readonly leaving = new WeakSet<SharedShard>()
  private readonly removalsByName = new Map<string, Promise<unknown>>()

  constructor(
    readonly replica: TierReplica,
    private readonly options: TierLeadOptions<ShardEngineService>,
    private readonly node: PrimaryNode
  ) {
    const { engine } = options
    this.writer = new CatalogWriter(replica, engine, node, node.writers)
    this.engine = wrapEngine(engine, {
      open: (id, given) => (isReservedTopic(id.topic) ? engine.open(id, given) : attempt(() => this.open(id, given))),
      remove: (id) => (isReservedTopic(id.topic) ? engine.remove(id) : attempt(() => this.remove(id)))
    })
  }

  /** Brings the catalog up to date at the start of the epoch, and before each step. Returns whether the group shares its tier. */
  async prepare(): Promise<boolean> {
    const { node, options, replica, writer } = this
    await writer.prepare()
    if (!replica.catalog.isBegun && !(node.isEnabled && options.mayBegin())) return false
    await writer.commit(() => (replica.catalog.isBegun ? [] : [begin]))
    await writer.followCopyMarker()
    return true
  }

  /** Uploads at most one object of each shard. A shard that fails holds up no other, and retention needs no store. */
  async step(steps: Steps): Promise<StepResult> {
    const { node, replica, writer } = this
    const errors: Array<unknown> = []
    const note = (error: unknown) => void (error instanceof OffsetOutOfRange || errors.push(error))
    const isAway = () =>
      errors.some((error) => error === writer.wrongStore || (error instanceof ObjectStoreError && isOutage(error)))
    if (!(await this.prepare())) return { hasCopied: false, errors }
    const limits = node.limits()
    const uncopied: Array<SharedShard> = []
    const mayNeedRetention = (shard: SharedShard, nowMs: number) => {
      if (this.mayNeedCopy(shard, limits, nowMs)) uncopied.push(shard)
      return this.needsRetentionCheck(shard, nowMs)
    }
    for await (const shard of dueInSteps(replica.shardsByName.values(), mayNeedRetention, node.now, steps))
      await this.retain(shard).catch(note)
    await writer.markUnused(steps)
    await writer.deleteUnused().catch(note)
    for (const row of replica.damage.current().suspects) if (!isAway()) await this.check(row).catch(note)
    for (const row of [...replica.damage.current().messagesByRow.keys()]) if (!isAway()) await this.repair(row).catch(note)
    let hasCopied = false
    for (const shard of uncopied) {
      if (isAway()) break
      if (steps.isDue()) await steps.pause()
      if ((await this.copy(shard).catch(note)) === true) hasCopied = true
    }
    return { hasCopied, errors }
  }

  /** Reads a whole object, and records whether it is damaged. `pace` is called with the size of each block. */
  async check(row: ObjectRow, pace?: (bytes: number) => Promise<void>): Promise<void> {
    const { calls, now, objects } = this.node
    const { catalog, damage } = this.replica
    let message: string | undefined
    try {
      for await (const block of objects.blocks(this.replica.storedIdOf(row.shard), row.run)) await pace?.(block.sizeBytes)
    } catch (error) {
      if (!isDamage(error)) throw error
      message = (error as Error).message
    }
    // Another primary may have deleted the object.
    if (this.writer.isClosed || !catalog.has(row)) return
    if (message !== undefined && !damage.isDamaged(row))
      calls.tell(Effect.logError(`an object in the tier is damaged: ${message}`))
    damage.checked(row, message, now())
  }

  /** Replaces an object by one that has this node's current key. */
  async reencrypt(row: ObjectRow): Promise<void> {
    const { calls, objects } = this.node
    const id = this.replica.storedIdOf(row.shard)
    const cipher = await objects.cipherOf(id)
    if (cipher === undefined || !this.replica.catalog.has(row)) return
    await this.writer.requireStore()
    const { generation } = cipher
    const builder = new SegmentBuilder()
    for await (const block of objects.blocks(id, row.run)) {
      const begunAt = performance.now()
      const batches = Array.from({ length: block.count }, (_, at) => block.at(at))
      for (const batch of await objects.decrypt(id, batches)) builder.add(cipher.encrypt(batch))
      await calls.sleep(2 * (performance.now() - begunAt))
    }
    await this.replace(row, builder, generation)
  }

  private async open(id: ShardId, options: ShardOptions): Promise<Shard> {
    const name = shardIdToString(id)
    await this.removalsByName.get(name)
    await this.writer.prepare(name)
    this.writer.throwIfClosed()
    const opened = await this.node.calls.run(this.options.engine.open(id, options))
    const shard = this.replica.shardsByName.get(name)
    if (shard === undefined) return opened
    await this.writer.forgetBeyondEnd(shard)
    const wrapper = this.wrappers.get(opened) ?? new PrimaryShard(opened, (offset) => this.recordTrim(shard, offset))
    this.wrappers.set(opened, wrapper)
    return wrapper
  }

  private remove(id: ShardId): Promise<void> {
    const name = shardIdToString(id)
    const remove = async (before: Promise<unknown> | undefined) => {
      await before
      await this.writer.prepare(name)
      const shard = this.replica.shardsByName.get(name)
      if (shard !== undefined) this.leaving.add(shard)
      await this.writer.commit(() => this.writer.dropping(name))
      this.writer.throwIfClosed()
      await this.node.calls.run(this.options.engine.remove(id))
    }
    const removal = remove(this.removalsByName.get(name))
    const ended: Promise<unknown> = removal
      .catch(() => {})
      .then(() => this.removalsByName.get(name) === ended && this.removalsByName.delete(name))
    this.removalsByName.set(name, ended)
    return removal
  }

  private recordTrim(shard: SharedShard, offset: number): Effect.Effect<void, StorageError> {
    this.trimsByShard.set(shard, Math.max(offset, this.trimsByShard.get(shard) ?? 0))
    if (!this.replica.catalog.rowsByShard.has(shard.name)) return Effect.void
    return Effect.asVoid(attempt(() => this.moveStart(shard, offset)))
  }

  /** A shard without objects needs no row: its local start counts, and its next upload records that. */
  private moveStart(shard: SharedShard, offset: number): Promise<boolean> {
    return this.writer.commit(() => (shard.tiered.rows.length === 0 ? [] : this.starting(shard, offset)))
  }

  private starting(shard: SharedShard, offset: number): ReadonlyArray<Change> {
    const incarnation = this.incarnationOf(shard)
    return incarnation !== undefined && offset > shard.tiered.startOffset
      ? [putStart(shard.name, { ...incarnation, offset })]
      : []
  }

  /** undefined for a shard that is being removed. */
  private incarnationOf(shard: SharedShard) {
    return shard.isRemoved || this.leaving.has(shard) || this.writer.isClosed ? undefined : shard.incarnation()
  }

  private needsRetentionCheck(shard: SharedShard, nowMs: number): boolean {
    if (shard.mode === "own" || !hasRetention(shard.options) || !isRetainDue(shard.retainAtMs, nowMs)) return false
    return shard.local.startOffset() < shard.local.committedOffset() || shard.tiered.rows.length > 0
  }

  /** Retention of the whole shard. The local engine only keeps its own part below the size. */
  private async retain(shard: SharedShard): Promise<void> {
    const { calls, now } = this.node
    const { local, options, tiered } = shard
    const { retentionBytes, retentionMs } = options
    if (!this.needsRetentionCheck(shard, now()) || this.incarnationOf(shard) === undefined) return
    shard.retainAtMs = now() + retainPauseMs(options)
    const isOvertaken =
      local.sizeBytes() >= (retentionBytes ?? Number.POSITIVE_INFINITY) && local.startOffset() > tiered.endOffset
    let to = isOvertaken ? local.startOffset() : (cutOf(tiered.runs, { retentionMs, retentionBytes, nowMs: now() }) ?? 0)
    if (retentionMs !== undefined && to >= tiered.endOffset)
      to = Math.max(to, await calls.run(local.offsetForTimestamp(now() - postponedMs() - retentionMs)))
    if (to <= shard.startOffset()) return
    // The disk goes first, because a full disk may not take the change of the catalog.
    await calls.run(local.trim(to))
    await this.moveStart(shard, to)
  }

  /** Returns false only if no upload is due. For a shard with nothing to upload, it restarts the wait. */
  private mayNeedCopy(shard: SharedShard, { afterMs, objectBytes }: TierLimits, nowMs: number): boolean {
    if (!this.node.usesTier(shard.options)) return false
    const from = uncopiedStart(shard)
    if (from < shard.local.committedOffset())
      return from < shard.diskStart || nowMs - shard.pendingSinceMs >= afterMs || shard.pendingBytes >= objectBytes
    shard.pendingBytes = 0
    shard.pendingSinceMs = nowMs
    return false
  }

  /** Uploads the shard's next object, if that is due. */
  private async copy(shard: SharedShard): Promise<boolean> {
    const { calls, limits, now, objects } = this.node
    const { afterMs, objectBytes } = limits()
    const { local } = shard
    if (this.incarnationOf(shard) === undefined || !this.mayNeedCopy(shard, limits(), now())) return false
    const from = uncopiedStart(shard)
    const isOverdue = from < shard.diskStart || now() - shard.pendingSinceMs >= afterMs
    await this.writer.requireStore()
    const cipher = await objects.cipherOf(shard.storedId)
    const generation = cipher?.generation ?? 0
    const builder = await calls.run(gatherSegment(local, { from, bytesMax: objectBytes, convert: cipher?.encrypt.bind(cipher) }))
    if (builder.sizeBytes === 0 || (!isOverdue && builder.sizeBytes < objectBytes)) {
      shard.pendingBytes = builder.sizeBytes
      return false
    }
    // The object may hold records that were trimmed before or during its upload.
    const start = () => this.starting(shard, Math.max(shard.startOffset(), this.trimsByShard.get(shard) ?? 0))
    if (!(await this.upload(shard, builder, generation, start))) return false
    shard.pendingBytes = Math.max(0, shard.pendingBytes - builder.sizeBytes)
    shard.pendingSinceMs = now()
    return true
  }

  /** Uploads a damaged object again, if this node still has its records. */
  private async repair(row: ObjectRow): Promise<void> {
    const { calls, objects } = this.node
    const shard = this.replica.shardsByName.get(row.shard)
    if (shard === undefined) return
    const from = Math.max(row.run.firstOffset, shard.startOffset())
    if (from < shard.local.startOffset()) return
    await this.writer.requireStore()
    const cipher = await objects.cipherOf(shard.storedId)
    const generation = cipher?.generation ?? 0
    const gathering = { from, to: row.run.endOffset, bytesMax: Number.POSITIVE_INFINITY, convert: cipher?.encrypt.bind(cipher) }
    const builder = await calls.run(gatherSegment(shard.local, gathering))
    if (builder.sizeBytes > 0 && (await this.replace(row, builder, generation)))
      calls.tell(Effect.annotateLogs(Effect.logInfo("a damaged object in the tier was replaced"), { shard: row.shard }))
  }

  private async replace(old: ObjectRow, builder: SegmentBuilder, generation: number): Promise<boolean> {
    const shard = this.replica.shardsByName.get(old.shard)
    const swap = () => (shard?.tiered.rows.includes(old) === true ? this.writer.givingUp(old) : undefined)
    return shard !== undefined && this.upload(shard, builder, generation, swap)
  }

  /** `along` gives the changes that are committed together with the object, or undefined if the object is no longer wanted. */
  private async upload(
    shard: SharedShard,
    builder: SegmentBuilder,
    generation: number,
    along: () => ReadonlyArray<Change> | undefined
  ): Promise<boolean> {
    const { nextObjectName, now, objects } = this.node
    const { pieces, run } = builder.finish(nextObjectName())
    const inState = (state: ObjectRow["state"], changes: ReadonlyArray<Change> | undefined) => {
      const incarnation = this.incarnationOf(shard)
      if (incarnation === undefined || changes === undefined) return []
      return [...changes, putObject({ state, ...incarnation, shard: shard.name, run, generation, atMs: now() })]
    }
    if (!(await this.writer.commit(() => inState("coming", [])))) return false
    await objects.put(shard.storedId, run, pieces)
    const isComing = () => this.replica.catalog.rowsByShard.get(shard.name)?.objects.get(run.object)?.state === "coming"
    return this.writer.commit(() => (isComing() ? inState("there", along()) : []))
  }
}
