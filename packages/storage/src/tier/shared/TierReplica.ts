/**
 * One replica's part in the shared tier: it follows the group's catalog, adds the objects to its shards, and frees its disk behind them.
 * It only reads the store.
 */
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { type ShardId, shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import * as Effect from "effect/Effect"
import { replayShard } from "../../shards/replayShard.js"
import type { Shard, ShardOptions } from "../../Shard.js"
import type { ShardEngineService } from "../../ShardEngine.js"
import type { GroupTierOptions } from "../../ports/SharedTier.js"
import type { StorageError } from "../../StorageError.js"
import { withoutCompaction } from "../../topics/TopicShard.js"
import { dueInSteps } from "../../shards/cleaningPasses.js"
import type { Run } from "../../objects/Run.js"
import { type StoreCalls, toStorageError } from "../../objectStores/StoreCalls.js"
import { Turns } from "../../shards/Turns.js"
import { localCutOf, localOptionsOf, mayNeedLocalCut, type TierLimits } from "../tierPolicy.js"
import { SharedShard, type TierMode } from "./SharedShard.js"
import { CatalogShard, catalogId, catalogOptions, TierCatalog } from "./TierCatalog.js"
import { TierDamage } from "./TierDamage.js"
import { probeOf, type TierObjects } from "./TierObjects.js"
import { wrapEngine } from "../../wrapEngine.js"

/** What the groups of a node have in common. */
export interface TierNode {
  readonly calls: StoreCalls
  readonly objects: TierObjects
  limits(): TierLimits
  usesTier(options: ShardOptions): boolean
  now(): number
}

const isCatalog = (id: ShardId): boolean => id.topic === catalogId.topic

export class TierReplica {
  readonly engine: ShardEngineService
  readonly catalog = new TierCatalog(() => void this.configureAll().catch(() => {}))
  readonly damage = new TierDamage(this.catalog)
  readonly shardsByName = new Map<string, SharedShard>()
  private catalogShard: CatalogShard | undefined
  private isLoaded = false
  private readonly catalogTurns = new Turns()

  constructor(
    readonly options: GroupTierOptions<ShardEngineService>,
    private readonly node: TierNode
  ) {
    const { engine } = options
    const attempt = <A>(run: () => Promise<A>): Effect.Effect<A, StorageError> =>
      Effect.tryPromise({ try: run, catch: (cause) => toStorageError("using the catalog of the tier", cause) })
    this.engine = wrapEngine(engine, {
      open: (id, given) => {
        if (isCatalog(id)) return attempt(() => this.catalogTurns.take(() => this.openCatalog(given)))
        return isReservedTopic(id.topic) ? engine.open(id, given) : attempt(() => this.open(id, given))
      },
      remove: (id) => {
        if (isCatalog(id)) return attempt(() => this.catalogTurns.take(() => this.removeCatalog()))
        return isReservedTopic(id.topic) ? engine.remove(id) : attempt(() => this.remove(id))
      }
    })
  }

  /** The shard's name in the store. */
  storedIdOf(name: string): ShardId {
    const id = shardIdFromString(name) as ShardId
    return { ...id, tenant: `${id.tenant}~${this.options.groupId}` }
  }

  /** Resolves once the catalog is read from the disk, if there is one. */
  async loaded(): Promise<void> {
    if (this.isLoaded) return
    await this.catalogTurns.take(async () => {
      if (this.isLoaded) return
      // Only the journal knows how far a replica may compact.
      if ((await this.node.calls.run(this.options.engine.list)).some(isCatalog))
        await this.openCatalog({ ...catalogOptions, ...withoutCompaction })
      this.isLoaded = true
    })
  }

  /** Returns false only if `trimLocal` would do nothing. */
  mayNeedTrim(shard: SharedShard, limits: TierLimits, nowMs: number): boolean {
    if (!this.catalog.isBegun && shard.mode === "own") return false
    if (shard.mode !== this.modeOf(shard.name, shard.options, shard)) return true
    const { endOffset, runs, startOffset } = shard.tiered
    const localStart = shard.local.startOffset()
    if (shard.settledEnd !== endOffset || startOffset > localStart) return true
    if (endOffset <= localStart) return false
    return shard.diskStart > localStart || mayNeedLocalCut(runs, localStart, shard.options, limits, nowMs)
  }

  /** Drops the shard's local records that the tier has and that are due. Returns why some of them must stay. */
  async trimLocal(shard: SharedShard): Promise<string | undefined> {
    await this.configure(shard)
    const { calls, limits, now, objects } = this.node
    const { diskStart, local, settledEnd, tiered } = shard
    // A copy stays on the disk until the next pass, so that Kafka's producer state gets a snapshot first.
    shard.settledEnd = tiered.endOffset
    if (tiered.startOffset > local.startOffset()) await calls.run(local.trim(tiered.startOffset))
    const isLocal = ({ endOffset }: Run) => endOffset > local.startOffset()
    const cut = localCutOf(tiered.runs.filter(isLocal), shard.options, limits(), now()) ?? 0
    // Records before the disk's start are in the node's own tier, which is not needed for them any more.
    const end = Math.min(Math.max(cut, diskStart), settledEnd, local.committedOffset())
    for (const row of tiered.rows.filter(({ run }) => isLocal(run) && run.endOffset <= end)) {
      const problem = await objects.problemOf(shard.storedId, { isEncrypted: row.generation > 0, probe: probeOf(row.run) })
      if (shard.isRemoved || !this.catalog.has(row)) return undefined
      if (problem !== undefined) {
        if (row.generation === 0 || objects.hasKeys) this.damage.suspect([row])
        return problem
      }
      if (this.damage.isDamaged(row)) return `${row.run.object} of ${shard.name} is damaged`
      await calls.run(local.trim(row.run.endOffset))
    }
    return undefined
  }

  private async openCatalog(options: ShardOptions): Promise<Shard> {
    const { calls } = this.node
    const stored = await calls.run(this.options.engine.open(catalogId, options))
    if (this.catalogShard !== undefined) return this.catalogShard
    const steps: Array<() => void> = []
    await calls.run(replayShard(stored, stored.startOffset(), (batch) => void steps.push(this.catalog.decode(batch))))
    for (const step of steps) step()
    this.isLoaded = true
    this.catalogShard = new CatalogShard(stored, this.catalog)
    return this.catalogShard
  }

  private async removeCatalog(): Promise<void> {
    await this.node.calls.run(this.options.engine.remove(catalogId))
    this.catalogShard = undefined
    this.catalog.clear()
  }

  private async open(id: ShardId, options: ShardOptions): Promise<Shard> {
    await this.loaded()
    const name = shardIdToString(id)
    const known = this.shardsByName.get(name)
    if (known !== undefined) {
      known.options = options
      known.retainAtMs = 0
      await known.turns.take(() => this.reopen(known, id))
      return known.isRemoved ? this.open(id, options) : known
    }
    const { catalog, damage, node } = this
    const mode = this.modeOf(name, options, undefined)
    const local = await node.calls.run(this.options.engine.open(id, this.localOptions(options, mode)))
    const incarnation = this.options.incarnationOf(id)
    const parts = {
      name,
      storedId: this.storedIdOf(name),
      incarnation,
      catalog,
      damage,
      objects: node.objects,
      nowMs: node.now()
    }
    const shard = this.shardsByName.get(name) ?? new SharedShard(local, options, mode, parts)
    this.shardsByName.set(name, shard)
    return shard
  }

  private async remove(id: ShardId): Promise<void> {
    const name = shardIdToString(id)
    const shard = this.shardsByName.get(name)
    const remove = () => this.node.calls.run(this.options.engine.remove(id))
    if (shard === undefined) return remove()
    await shard.turns.take(async () => {
      shard.isRemoved = true
      try {
        await remove()
      } finally {
        if (this.shardsByName.get(name) === shard) this.shardsByName.delete(name)
      }
    })
  }

  private async configureAll(): Promise<void> {
    const isOutdated = (shard: SharedShard) => shard.mode !== this.modeOf(shard.name, shard.options, shard)
    for await (const shard of dueInSteps(this.shardsByName.values(), isOutdated, this.node.now)) await this.configure(shard)
  }

  private async configure(shard: SharedShard): Promise<void> {
    if (shard.mode === this.modeOf(shard.name, shard.options, shard)) return
    await shard.turns.take(() => this.reopen(shard, shardIdFromString(shard.name) as ShardId))
  }

  private async reopen(shard: SharedShard, id: ShardId): Promise<void> {
    if (shard.isRemoved) return
    const mode = this.modeOf(shard.name, shard.options, shard)
    await this.node.calls.run(this.options.engine.open(id, this.localOptions(shard.options, mode)))
    shard.mode = mode
  }

  /** The node's own tier keeps the disk from filling up until the shared tier has caught up with it, and during a long copy of the replica. */
  private modeOf(name: string, options: ShardOptions, shard: SharedShard | undefined): TierMode {
    if (!this.catalog.isBegun || !(this.node.usesTier(options) || this.catalog.rowsByShard.has(name))) return "own"
    if (shard === undefined) return "shared"
    const { diskStart, local } = shard
    if (shard.incarnation() !== undefined)
      return local.startOffset() < diskStart && shard.tiered.endOffset < diskStart ? "both" : "shared"
    const { localBytes, objectBytes } = this.node.limits()
    return local.sizeBytes() > 2 * ((options.tier?.localBytes ?? localBytes) + objectBytes) ? "both" : "shared"
  }

  private localOptions(options: ShardOptions, mode: TierMode): ShardOptions {
    if (mode === "own") return options
    const local = localOptionsOf(options, this.node.limits())
    return mode === "both" ? local : { ...local, tier: { ...options.tier, isOn: false } }
  }
}
