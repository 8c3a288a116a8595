/**
 * The shards of one replica, to which committed entries are applied.
 *
 * Invariants
 * - Shards hold only what is committed, so they are never cut back, and a copy that is behind is a prefix of the others.
 * - Applying entries again changes nothing. That is how a crash, or a write that failed, is recovered from.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { type Catalogued, DropRange, OpenOptions, TrimOffset } from "@effectmq/schemas/journal/JournalState"
import { entryIndex, entryOperations, type Operation } from "@effectmq/schemas/journal/JournalEntry"
import type { ShardState } from "@effectmq/schemas/journal/JournalMessage"
import { batchBaseOffset, batchEndOffset } from "@effectmq/schemas/record/RecordBatch"
import { sharedTierTopic } from "@effectmq/schemas/ReservedTopics"
import { forEachInSteps, slicesOf, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { lendRecords } from "@effectmq/storage/batches/FrameMemory"
import { compacts, type Shard, type ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { noEngine } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import type { TailEntry } from "../core/EntryTail.js"
import { keyOf, placeOf, type Run, Writes } from "../storageCalls.js"
import { CleaningPolicy } from "./CleaningPolicy.js"
import { type JournalStore, journalTopic } from "./JournalStore.js"
import { PrimaryCleaning } from "./PrimaryCleaning.js"
import { type HeldShard, isOpen, type OpenShard, ShardOpenings } from "./ShardOpenings.js"
import { sharedOptions } from "./sharedOptions.js"

/** Whether it is certain that the entry at `index`, or a later one, removes the shard that the entry `born` has created. */
export type IsRemovedLater = (key: string, at: { readonly born: number; readonly index: number }) => boolean

type AppliedEntry = Pick<TailEntry, "bytes"> & Partial<Pick<TailEntry, "logged" | "isOwn">>

export class ShardDamaged extends Error {
  constructor(readonly key: string) {
    super(`shard ${key} lacks records that were applied to it`)
  }
}

/** Until the owner opens the shard. */
const keepAll: ShardOptions = { durability: "fsync", cleanup: "delete" }
export const smallBatchBytes = 32 * 1024
/** The catalog's records for this many shards fit into the room that `makeRoomForRemoval` makes. */
const fullDiskRemovalsMax = 16
const removalsMax = 256
/** Matches no shard of the owner, so the next copy replaces it. */
export const neverBorn = -1

export class ShardSet {
  readonly held = new Map<string, HeldShard>()
  /** Absent for shards that end with the process. */
  store: JournalStore | undefined

  readonly primary: PrimaryCleaning
  readonly openings: ShardOpenings
  readonly cleaning: CleaningPolicy

  constructor(
    private readonly engines: ReadonlyArray<ShardEngineService>,
    /** The name of the engine that has the store. */
    private readonly storeEngine: string,
    readonly run: Run
  ) {
    this.primary = new PrimaryCleaning(this.held, run)
    this.cleaning = new CleaningPolicy(this, run)
    this.openings = new ShardOpenings({
      held: this.held,
      run,
      optionsVersion: () => this.cleaning.version,
      open: (key, { options }) => this.opening(key, options),
      roomBytes: () => engines.find(({ name }) => name === storeEngine)?.space?.roomBytes(),
      opened: (key) => this.primary.opened(key)
    })
  }

  /**
   * Compacted ones first: their compaction waits until they are copied. The shards are read in steps, so each state includes at least the
   * entries that were applied at the call. A shard that is created or removed meanwhile may be missing.
   */
  async states(): Promise<ReadonlyArray<ShardState>> {
    if (this.openings.hasUnopened) await this.openings.openAll()
    const [compacted, others]: [Array<ShardState>, Array<ShardState>] = [[], []]
    const steps = new Steps("journal.shard-set")
    // The map's own iterator would visit a key again if its shard is removed and created anew.
    for (const key of [...this.held.keys()]) {
      if (steps.isDue()) await steps.pause()
      const held = this.held.get(key)
      if (!isOpen(held)) continue
      const { born, options, shard } = held
      const state = { key, born, options, end: shard.committedOffset() }
      const tiered = shard.tieredPrefix?.()
      ;(compacts(options.cleanup) ? compacted : others).push(tiered === undefined ? state : { ...state, tiered })
    }
    return compacted.concat(others)
  }

  /**
   * Holds the shards of the catalog. Those of the store's engine are opened later, because that engine cannot lose one without its journal.
   * The exception is the catalog of the shared tier. It is read when it opens, and its damage must fail the load.
   */
  async restore(catalog: ReadonlyMap<string, Catalogued>): Promise<void> {
    await this.openings.clear()
    const others: Array<readonly [string, Catalogued]> = []
    const prefix = `${this.storeEngine}/`
    const steps = new Steps("journal.shard-set")
    for (const [key, catalogued] of catalog) {
      if (key.startsWith(prefix) && !key.includes(`/${sharedTierTopic}/`)) this.openings.add(key, catalogued)
      else others.push([key, catalogued])
      if (steps.isDue()) await steps.pause()
    }
    await this.load(others)
  }

  async load(catalog: Iterable<readonly [string, Catalogued]>): Promise<void> {
    const hold = ([key, { born, options }]: readonly [string, Catalogued]) =>
      Effect.map(this.opening(key, options), (shard) => this.held.set(key, { born, options, shard }))
    await this.run(forEachInSteps("journal.shard-set", catalog, hold))
  }

  /**
   * The shards that an engine other than the store's has lost, as when its damaged files were set aside. Only an engine with `sync` can tell,
   * because it has made a shard durable before the catalog names it. Shards that were created after the entry `applied` come back from the log.
   */
  async missing(catalog: ReadonlyMap<string, Catalogued>, applied: number): Promise<ReadonlyArray<string>> {
    const missing: Array<string> = []
    for (const engine of this.engines) {
      if (engine.name === this.storeEngine || engine.sync === undefined) continue
      const prefix = `${engine.name}/`
      const named: Array<string> = []
      await this.run(
        visitInSteps(
          "journal.shard-set",
          catalog,
          ([key, { born }]) => born <= applied && key.startsWith(prefix) && named.push(key)
        )
      )
      if (named.length === 0) continue
      const stored = new Set((await this.run(engine.list)).map((id) => keyOf(engine.name, id)))
      for (const key of named) if (!stored.has(key)) missing.push(key)
    }
    return missing
  }

  /** Takes in all that the engines have, as it is. */
  async adopt(): Promise<void> {
    await this.openings.clear()
    const adopted: Catalogued = { born: 0, options: keepAll }
    await this.load((await this.storedKeys()).map((key) => [key, adopted]))
    // The shards may have been written without syncs, and the checkpoint that vouches for them syncs only the store's engine.
    for (const { name, sync } of this.engines) if (sync !== undefined && name !== this.storeEngine) await this.run(sync)
    await this.catalogueAll()
  }

  async catalogueAll(): Promise<void> {
    const writes = new Writes()
    const steps = new Steps("journal.shard-set")
    for (const [key, { born, options }] of this.held) {
      this.store?.catalogue(writes, key, { born, options })
      if (steps.isDue()) await steps.pause()
    }
    await writes.settled()
  }

  /** Whether the shard's engine knows which of its records are damaged, so that `repairReplica` replaces only those. */
  isRepairedInPlace(key: string): boolean {
    const engine = this.engineOf(key)
    return engine.damage?.().some(({ id }) => keyOf(engine.name, id) === key) === true
  }

  async clear(): Promise<void> {
    await this.openings.openAll()
    await this.removeAll([...new Set([...this.held.keys(), ...(await this.storedKeys())])])
  }

  async copyOf(key: string, options: ShardOptions): Promise<{ readonly shard: Shard; readonly options?: ShardOptions }> {
    const known = this.held.get(key)
    if (known === undefined) return { shard: await this.create(key, options) }
    const held = isOpen(known) ? known : await this.openings.open(key)
    if (held === undefined) throw definiteError({ reason: "not-owner", message: `shard ${key} has left this replica` })
    return held
  }

  /** An empty shard. A crash during a removal may have left one of that name. */
  private async create(key: string, options: ShardOptions): Promise<Shard> {
    const shard = await this.open(key, options)
    if (shard.endOffset() === 0) return shard
    await this.run(this.engineOf(key).remove(placeOf(key).id))
    return this.open(key, options)
  }

  async markDamaged(key: string): Promise<void> {
    const held = await this.openings.open(key)
    if (held === undefined) return
    const writes = new Writes()
    await this.put(writes, key, neverBorn, held.options)
    await writes.settled()
  }

  /**
   * Index 0 is a piece of a copy, for the shards as they are now. Other entries come with `isRemovedLater`.
   * If `removesEarly` allows it, a shard is removed instead of taking a large batch.
   */
  async apply(
    entries: ReadonlyArray<AppliedEntry>,
    isRemovedLater?: IsRemovedLater,
    removesEarly?: IsRemovedLater
  ): Promise<void> {
    const writes = new Writes()
    const steps = new Steps("journal.apply")
    try {
      for (const { bytes, isOwn, logged } of entries) {
        const index = entryIndex(bytes) || Number.POSITIVE_INFINITY
        // The batches wait in the engines until a checkpoint, so they are views of the pooled copy, and `bytes` can die young.
        for (const operation of entryOperations(logged ?? bytes)) {
          if (steps.isDue()) {
            await steps.pause()
            // A batch that the engine has refused meanwhile explains the gap that its shard's next batch would find.
            if (writes.hasFailed) return
          }
          const { key, kind, payload } = operation
          const known = this.held.get(key)
          const held = known === undefined || isOpen(known) ? known : await this.openings.open(key)
          // A batch may have been refused while the shard was being opened.
          if (held !== known && writes.hasFailed) return
          // A later entry has created it anew.
          if (held !== undefined && held.born > index) continue
          if (kind !== "append") await this.change(writes, index, operation, held)
          else if (held !== undefined && batchEndOffset(payload) > held.shard.endOffset()) {
            if (batchBaseOffset(payload) !== held.shard.endOffset()) {
              // If a removed shard's entries are applied again, one that only changed its options recreates it empty. That is not damage.
              if (held.shard.endOffset() > 0 || isRemovedLater?.(key, { born: held.born, index }) !== true)
                throw new ShardDamaged(key)
              await this.change(writes, index, { ...operation, kind: "remove" }, held)
              continue
            }
            if (payload.length > smallBatchBytes && removesEarly?.(key, { born: held.born, index }) === true) {
              await this.change(writes, index, { ...operation, kind: "remove" }, held)
              continue
            }
            const destination = this.store?.destinationOf(key)
            lendRecords(payload)
            if (!writes.append(held.shard, payload, { destination, isChecked: isOwn })) return
          }
        }
      }
    } finally {
      // A failed write explains a gap after it, so its error wins.
      await writes.settled()
    }
  }

  private async change(
    writes: Writes,
    index: number,
    { key, kind, payload }: Operation,
    held: OpenShard | undefined
  ): Promise<void> {
    if (kind === "open") return this.put(writes, key, held?.born ?? index, parseChecked(OpenOptions, payload))
    if (kind === "remove") {
      await writes.settled()
      return this.removeAll([key])
    }
    if (held === undefined) return
    if (kind === "drop") return held.shard.drop?.(...parseChecked(DropRange, payload))
    const offset = parseChecked(TrimOffset, payload)
    if (offset > held.shard.committedOffset()) await writes.settled()
    writes.add(this.run(held.shard.trim(offset, { isJournaled: true })))
  }

  /** The catalog names a shard before it has records. */
  async put(writes: Writes, key: string, born: number, given: ShardOptions): Promise<void> {
    const options = sharedOptions(given)
    const isNew = !this.held.has(key)
    const shard = await (isNew ? this.create(key, options) : this.open(key, options))
    const { name, sync } = this.engineOf(key)
    if (isNew && this.store !== undefined && name !== this.storeEngine && sync !== undefined) await this.run(sync)
    this.held.set(key, { born, options, shard })
    if (this.store?.catalogue(writes, key, { born, options }) === false || placeOf(key).engine !== this.storeEngine)
      await writes.settled()
  }

  /** The catalog forgets a shard before its records go. */
  async removeAll(keys: ReadonlyArray<string>): Promise<void> {
    for (const step of this.removalSteps(keys)) {
      const writes = new Writes()
      for (const key of step) this.store?.catalogue(writes, key, undefined)
      await writes.settled()
      for (const key of step) {
        this.primary.forget(key)
        this.held.delete(key)
        writes.add(this.run(this.engineOf(key).remove(placeOf(key).id)))
      }
      await writes.settled()
      // Shards in memory are removed without any I/O.
      if (keys.length > removalsMax) await this.run(nextTurnOf("journal.shard-set"))
    }
  }

  /** A full disk may never have room to record all removals at once. It removes a few shards at a time, and the largest first. */
  private removalSteps(keys: ReadonlyArray<string>): ReadonlyArray<ReadonlyArray<string>> {
    if (keys.length <= fullDiskRemovalsMax) return [keys]
    if (!this.engines.some(({ space }) => space?.isExhausted() === true)) return slicesOf(keys, removalsMax)
    const sized = keys.map((key) => ({ key, sizeBytes: this.held.get(key)?.shard?.sizeBytes() ?? 0 }))
    const largestFirst = sized.sort((left, right) => right.sizeBytes - left.sizeBytes).map(({ key }) => key)
    return slicesOf(largestFirst, fullDiskRemovalsMax)
  }

  private open(key: string, options: ShardOptions): Promise<Shard> {
    return this.run(this.opening(key, options))
  }

  private opening(key: string, options: ShardOptions): Effect.Effect<Shard, StorageError> {
    return Effect.suspend(() => {
      const engine = this.engineOf(key)
      return engine.open(placeOf(key).id, this.cleaning.engineOptions(key, options, engine.name === this.storeEngine))
    })
  }

  private engineOf(key: string): ShardEngineService {
    const name = key.slice(0, key.indexOf("/"))
    const engine = this.engines.find((one) => one.name === name)
    if (engine === undefined)
      throw noEngine(
        name,
        this.engines.map((one) => one.name)
      )
    return engine
  }

  async storedKeys(): Promise<ReadonlyArray<string>> {
    const keys: Array<string> = []
    const steps = new Steps("journal.shard-set")
    for (const engine of this.engines) {
      for (const id of await this.run(engine.list)) {
        if (id.topic !== journalTopic) keys.push(keyOf(engine.name, id))
        if (steps.isDue()) await steps.pause()
      }
    }
    return keys
  }
}
