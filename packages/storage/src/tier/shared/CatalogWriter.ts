/**
 * The primary's changes to the catalog, and the deletions that follow from them, in one epoch.
 *
 * Invariants
 * - Changes are committed one at a time, and each is decided from all that were committed before. They fail once the epoch is over.
 * - An object is deleted only when its committed state is `going` or `abandoned`. No change leads out of these states.
 * - Objects are uploaded and deleted only in the store that has the group's mark.
 */
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import type { Shard } from "../../Shard.js"
import type { ShardEngineService } from "../../ShardEngine.js"
import type { StorageError } from "../../StorageError.js"
import type { TierWriters } from "../../ports/TierWriters.js"
import { copyMarkerName, writerOf } from "../writerMarks.js"
import { definiteError } from "../../WriteOutcome.js"
import { dueInSteps } from "../../shards/cleaningPasses.js"
import { objectKey } from "../../objects/ObjectNames.js"
import { hasReason } from "../../objectStores/StoreCalls.js"
import { Turns } from "../../shards/Turns.js"
import { abandonedMs } from "../tierPolicy.js"
import type { SharedShard } from "./SharedShard.js"
import {
  belongsTo,
  type Change,
  catalogId,
  catalogOptions,
  encodeChanges,
  forgetObject,
  type ObjectRow,
  putKeepers,
  putObject,
  putStart,
  putStoreMark
} from "./TierCatalog.js"
import type { TierNode, TierReplica } from "./TierReplica.js"

const changesPerBatch = 1000
const keepersMax = 64

export class CatalogWriter {
  isClosed = false
  /** The error with which `requireStore` has last refused this node's store. */
  wrongStore: StorageError | undefined
  private hasFoundStore = false
  private readonly turns = new Turns()
  private shard: Shard | undefined
  /** Names that had rows and no shard when the epoch began. A node without the tier has removed those shards. */
  private orphans: Set<string> | undefined
  private readonly deletedOnce = new WeakSet<ObjectRow>()
  private hasWarnedOfCopy = false

  constructor(
    private readonly replica: TierReplica,
    private readonly engine: ShardEngineService,
    private readonly node: TierNode,
    private readonly writers: TierWriters
  ) {}

  /** Returns false if `decide` has returned no change. */
  commit(decide: () => ReadonlyArray<Change>): Promise<boolean> {
    return this.turns.take(async () => {
      const changes = decide()
      for (const some of Arr.chunksOf(changes, changesPerBatch)) {
        const shard = await this.openShard()
        await new Promise<void>((resolve, reject) => {
          shard.append(encodeChanges(some, this.node.now()), (error) => (error === undefined ? resolve() : reject(error)))
        })
      }
      return changes.length > 0
    })
  }

  async close(): Promise<void> {
    this.isClosed = true
    await this.turns.take(() => {})
  }

  /** Must resolve before a shard is opened. Makes sure that a new shard of this name finds no rows. */
  async prepare(name?: string): Promise<void> {
    if (this.orphans === undefined) {
      await this.replica.loaded()
      const names = [...this.replica.catalog.rowsByShard.keys()]
      const stored = new Set(names.length === 0 ? [] : (await this.node.calls.run(this.engine.list)).map(shardIdToString))
      this.orphans ??= new Set(names.filter((one) => !stored.has(one)))
    }
    const { orphans } = this
    for (const one of name === undefined ? [...orphans] : orphans.has(name) ? [name] : []) {
      await this.commit(() => (orphans.has(one) ? this.dropping(one) : []))
      orphans.delete(one)
    }
  }

  /**
   * Must resolve before an object is uploaded or deleted. A node with the wrong bucket finds all objects missing. It would replace them by
   * objects that no other replica can read, and forget the deleted ones without deleting them.
   */
  async requireStore(): Promise<void> {
    if (this.hasFoundStore) return
    const { calls } = this.node
    const { catalog, options } = this.replica
    const key = catalog.storeMark ?? `marks/${options.groupId}-${this.writers.current}`
    if (catalog.storeMark === undefined) {
      await calls.run(calls.store.put(key, Buffer.from("A shard group recognises its store by this object. Do not delete it.\n")))
      await this.commit(() => [putStoreMark(key)])
    } else {
      await calls.run(calls.store.head(key)).catch((cause: unknown) => {
        if (!hasReason(cause, "absent")) throw cause
        const advice = "give all nodes the same store, or create that object if this is the right one"
        this.wrongStore = definiteError({ reason: "io", message: `${key} is not in this node's shared tier: ${advice}`, cause })
        throw this.wrongStore
      })
    }
    this.hasFoundStore = true
  }

  /**
   * A group that continues from an incomplete replica can have objects with offsets that its shard has not reached. New records get those
   * offsets, and the objects would be read in their place. So the catalog forgets these objects, and they stay in the store.
   */
  async forgetBeyondEnd(shard: SharedShard): Promise<void> {
    const { calls } = this.node
    if (Math.max(shard.tiered.endOffset, shard.tiered.startOffset) <= shard.committedOffset()) return
    const endOffset = shard.committedOffset()
    const isChanged = await this.commit(() => {
      const { rows, startOffset } = shard.tiered
      const incarnation = shard.incarnation()
      const forgotten = rows.filter(({ run }) => run.endOffset > shard.committedOffset()).map(forgetObject)
      if (incarnation === undefined || startOffset <= shard.committedOffset()) return forgotten
      return [...forgotten, putStart(shard.name, { ...incarnation, offset: shard.committedOffset() })]
    })
    const message = "a partition ends before its objects in the tier; the later objects stay in the store, but are no longer read"
    if (isChanged) calls.tell(Effect.annotateLogs(Effect.logWarning(message), { shard: shard.name, endOffset }))
  }

  /** The changes that give up all objects of a shard. Its start goes last, so that a crash between two batches brings no record back. */
  dropping(name: string): ReadonlyArray<Change> {
    const rows = this.replica.catalog.rowsByShard.get(name)
    const objects = [...(rows?.objects.values() ?? [])].flatMap((row) => this.givingUp(row))
    return rows?.start === undefined ? objects : [...objects, putStart(name, undefined)]
  }

  givingUp(row: ObjectRow): ReadonlyArray<Change> {
    if (row.state !== "coming" && row.state !== "there") return []
    return [putObject({ ...row, state: row.state === "coming" ? "abandoned" : "going", atMs: this.node.now() })]
  }

  /** Gives up the objects that no shard needs. No upload of this epoch may be running. */
  async markUnused(steps = new Steps("storage.catalog-writer")): Promise<void> {
    // The journal has the catalog without options if it began after the catalog did.
    await this.turns.take(() => this.openShard())
    const names: Array<string> = []
    const all = this.replica.catalog.rowsByShard.keys()
    for await (const name of dueInSteps(all, (one) => this.hasUnused(one), this.node.now, steps)) names.push(name)
    for (const some of Arr.chunksOf(names, changesPerBatch)) await this.commit(() => some.flatMap((name) => this.unused(name)))
  }

  /** An open shard has already sorted out its rows, so most shards need no look at each of them. */
  private hasUnused(name: string): boolean {
    const rows = this.replica.catalog.rowsByShard.get(name)
    const tiered = this.replica.shardsByName.get(name)?.tiered
    const isAllUsed =
      tiered !== undefined && tiered.rows.length === rows?.objects.size && (rows.start === undefined || tiered.startOffset > 0)
    return !isAllUsed && this.unused(name).length > 0
  }

  /** The changes that give up the rows that the shard does not need. */
  private unused(name: string): ReadonlyArray<Change> {
    const { catalog, options } = this.replica
    const rows = catalog.rowsByShard.get(name)
    if (rows === undefined) return []
    const { objects, start } = rows
    const incarnation = options.incarnationOf(shardIdFromString(name) as ShardId)()
    const startOffset = start !== undefined && belongsTo(start, incarnation) ? start.offset : undefined
    const isUsed = (row: ObjectRow) =>
      row.state === "there" && belongsTo(row, incarnation) && row.run.endOffset > (startOffset ?? 0)
    const changes = [...objects.values()].flatMap((row) => (isUsed(row) ? [] : this.givingUp(row)))
    return start !== undefined && startOffset === undefined ? [...changes, putStart(name, undefined)] : changes
  }

  /**
   * Records in the catalog whether the group runs on a copy of its data directories. A primary that has joined the copy later gets the
   * marker file too. The protection ends only when a running primary sees the file disappear, because a file that is missing at the start
   * may have been lost with its folder.
   */
  async followCopyMarker(): Promise<void> {
    const { catalog } = this.replica
    const { current, keepsInherited, markAsCopy } = this.writers
    const isKeeper = catalog.keepers.includes(current)
    const isMarked = keepsInherited?.() === true
    if (isKeeper && !isMarked) await this.commit(() => [putKeepers([])])
    if (isKeeper || !(isMarked || catalog.keepers.length > 0) || this.isClosed) return
    if (!isMarked && markAsCopy === undefined) return
    if (!isMarked) await markAsCopy?.()
    await this.commit(() => [putKeepers([...catalog.keepers, current].slice(-keepersMax))])
  }

  /** Deletes the objects that were given up. */
  async deleteUnused(): Promise<void> {
    const { calls, now } = this.node
    const { catalog } = this.replica
    const isFinal = (row: ObjectRow) => row.state === "going" || Math.abs(now() - row.atMs) >= abandonedMs
    const unused = [...catalog.givenUpByKey.values()].filter((row) => isFinal(row) || !this.deletedOnce.has(row))
    const isCopy = unused.length > 0 && (catalog.keepers.length > 0 || this.writers.keepsInherited?.() === true)
    const deletable = unused.filter(({ run }) => !isCopy || this.writers.all.has(writerOf(run.object)))
    if (deletable.length < unused.length && !this.hasWarnedOfCopy) {
      this.hasWarnedOfCopy = true
      const advice = `delete shards/${copyMarkerName} on all running nodes once the original is retired`
      calls.tell(Effect.logWarning(`this data directory is a copy, so it keeps its original's objects in the tier; ${advice}`))
    }
    if (deletable.length > 0) await this.requireStore()
    const keyOf = ({ run, shard }: ObjectRow) => objectKey(this.replica.storedIdOf(shard), run.object)
    for (const some of Arr.chunksOf(deletable, changesPerBatch)) {
      const done = some.filter(isFinal)
      await calls.run(calls.store.deleteMany(some.map(keyOf)))
      for (const row of some) this.deletedOnce.add(row)
      await this.commit(() => done.map(forgetObject))
    }
  }

  /** A group without a journal has nothing else that stops a late write. */
  throwIfClosed(): void {
    if (this.isClosed)
      throw definiteError({ reason: "not-owner", message: "this node is no longer the primary of the shard group" })
  }

  private async openShard(): Promise<Shard> {
    this.throwIfClosed()
    this.shard ??= await this.node.calls.run(this.engine.open(catalogId, catalogOptions))
    return this.shard
  }
}
