/**
 * The memory engine: shards of one process, gone with it. Bounded by each shard's retention and by one bound on all of them.
 *
 * At the bound, each append applies retention to its shard and to the next 1,000 shards that have one. What does not fit then is refused as
 * `full`, and nothing else is dropped.
 * A tenant leaves a part of the free space to the others.
 */
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { countPartitionMemory } from "@effectmq/runtime/memory/HeldMessages"
import type { ShardId } from "@effectmq/schemas/ShardId"
import { shardIdFromString, shardIdToString } from "@effectmq/schemas/ShardId"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import { type Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { TenantSource } from "@effectmq/runtime/memory/TenantMemory"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { dueInSteps, passPauseMs } from "./shards/cleaningPasses.js"
import { guard } from "./shards/guard.js"
import { type MemoryEntry, type MemoryHost, MemoryShard } from "./engines/memory/MemoryShard.js"
import { hasRetention } from "./shards/Retention.js"
import { compacts, type ShardOptions } from "./Shard.js"
import { ShardEngine, type ShardEngineService } from "./ShardEngine.js"
import type { StorageError } from "./StorageError.js"
import { definiteError } from "./WriteOutcome.js"

export interface MemoryEngineOptions {
  /** Bytes that all shards may hold together, including the memory that it takes to keep each batch; 256 MiB. */
  readonly bytesMax?: number | undefined
  /** Largest batch; 16 MiB. */
  readonly batchBytesMax?: number | undefined
  /** How long compaction keeps the record that removes a key; 5 minutes. */
  readonly tombstoneRetentionMs?: number | undefined
  /** How often retention by age and compaction run; 5 s. With more than 20,000 shards, the interval grows up to three times. */
  readonly cleanIntervalMs?: number | undefined
}

/** A tenant may write while it holds at most this multiple of the free bytes: alone, seven eighths of the engine. */
const heldPerFreeMax = 7
/** An append that does not fit looks at so many other shards at most. */
const looksPerAppendMax = 1000
/** The memory of a batch beyond its bytes: its view and its slot in the shard's list. */
const batchOverheadBytes = 120

interface Usage {
  sizeBytes: number
  batchCount: number
}

const bytesOf = (usage: Usage | undefined): number =>
  usage === undefined ? 0 : usage.sizeBytes + usage.batchCount * batchOverheadBytes

class MemoryLog implements MemoryHost {
  readonly shardsByName = new Map<string, MemoryShard>()
  readonly cleanings = { count: 0 }
  readonly #shardsWithRetention = new Set<MemoryShard>()
  /** Where the next append that does not fit continues in `#shardsWithRetention`. */
  #roomCursor: Iterator<MemoryShard> | undefined
  bytesMax = 0
  readonly batchBytesMax: number
  readonly #usage: Usage = { sizeBytes: 0, batchCount: 0 }
  readonly #usageByTenant = new Map<string, Usage>()
  closed = false
  #cleaning = Promise.resolve()
  #pending: Array<{ readonly shard: MemoryShard; readonly entry: MemoryEntry }> = []
  readonly #commitTask = () => this.#commit()

  constructor(
    readonly options: MemoryEngineOptions,
    readonly now: () => number,
    private readonly budget: Budget
  ) {
    this.configure(options)
    countPartitionMemory(this)
    this.batchBytesMax = options.batchBytesMax ?? 16 * 1024 * 1024
  }

  /** What is held stays, also where that is more than may be taken now. */
  get tails(): { readonly sizeBytes: number } {
    return this.#usage
  }

  configure({ bytesMax }: MemoryEngineOptions): void {
    this.bytesMax = bytesMax ?? 256 * 1024 * 1024
  }

  shortage(tenant: string, sizeBytes: number): string | undefined {
    const freeBytes = this.bytesMax - bytesOf(this.#usage) - sizeBytes - batchOverheadBytes
    if (freeBytes < 0) return `the memory engine holds at most ${this.bytesMax} bytes: see storage.memory.bytesMax`
    if (this.budget.refusesState(tenant, false)) return "the node is short of memory: see node.memoryBytes"
    const heldBytes = bytesOf(this.#usageByTenant.get(tenant))
    if (heldBytes <= heldPerFreeMax * freeBytes) return undefined
    return `tenant ${tenant} holds its share of the memory engine: ${heldBytes} of ${this.bytesMax} bytes; see storage.memory.bytesMax`
  }

  readonly countTenants: TenantSource = (add) => {
    for (const [tenant, usage] of this.#usageByTenant) add(tenant, bytesOf(usage))
  }

  count(tenant: string, sizeBytes: number, batchCount: number): void {
    this.#usage.sizeBytes += sizeBytes
    this.#usage.batchCount += batchCount
    const usage = this.#usageByTenant.get(tenant) ?? { sizeBytes: 0, batchCount: 0 }
    usage.sizeBytes += sizeBytes
    usage.batchCount += batchCount
    if (usage.batchCount === 0) this.#usageByTenant.delete(tenant)
    else this.#usageByTenant.set(tenant, usage)
  }

  open(id: ShardId, options: ShardOptions): MemoryShard {
    const name = shardIdToString(id)
    const known = this.shardsByName.get(name)
    if (known !== undefined) {
      known.options = options
      this.#noteOptions(known)
      this.cleanings.count++
      known.retain(this.now())
      return known
    }
    if (shardIdFromString(name) === undefined)
      throw definiteError({ reason: "malformed", message: `invalid shard name: ${name}` })
    const shard = new MemoryShard(this, id, options)
    this.shardsByName.set(name, shard)
    this.#noteOptions(shard)
    return shard
  }

  #noteOptions(shard: MemoryShard): void {
    if (hasRetention(shard.options)) this.#shardsWithRetention.add(shard)
    else this.#shardsWithRetention.delete(shard)
  }

  remove(id: ShardId): void {
    const name = shardIdToString(id)
    const shard = this.shardsByName.get(name)
    if (shard === undefined) return
    shard.remove()
    // An iterator that stands still would keep the deleted entries alive.
    if (this.#shardsWithRetention.delete(shard)) this.#roomCursor = undefined
    this.shardsByName.delete(name)
  }

  soon(shard: MemoryShard, entry: MemoryEntry): void {
    this.#pending.push({ shard, entry })
    if (this.#pending.length === 1) queueMicrotask(this.#commitTask)
  }

  #commit(): void {
    const pending = this.#pending
    this.#pending = []
    for (const { shard, entry } of pending) shard.committed = entry.endOffset
    for (const { entry } of pending) guard(() => entry.done(undefined, entry.baseOffset))
    for (const { shard } of pending) {
      if (!shard.notify()) continue
      if (shard.options.retentionBytes !== undefined && shard.sizeBytes() > shard.options.retentionBytes) shard.retain(this.now())
    }
  }

  makeRoom(shard: MemoryShard): void {
    const nowMs = this.now()
    shard.retain(nowMs)
    for (let looks = 0; looks < Math.min(this.#shardsWithRetention.size, looksPerAppendMax);) {
      this.#roomCursor ??= this.#shardsWithRetention.values()
      const next = this.#roomCursor.next()
      if (next.done === true) this.#roomCursor = undefined
      else {
        next.value.retain(nowMs)
        looks++
      }
    }
  }

  /** Retention and compaction, one run at a time. */
  clean(which: "due" | "all"): Promise<void> {
    const result = this.#cleaning.then(() => this.#clean(which))
    this.#cleaning = result
    return result
  }

  async #clean(which: "due" | "all"): Promise<void> {
    // An iterator that rests keeps every former table of its set alive.
    this.#roomCursor = undefined
    const steps = new Steps("storage.memory-engine")
    const mayExpire = (shard: MemoryShard, nowMs: number) => shard.mayNeedRetention(nowMs)
    for await (const shard of dueInSteps(this.#shardsWithRetention, mayExpire, this.now, steps)) shard.retain(this.now())
    const { tombstoneRetentionMs = 5 * 60 * 1000 } = this.options
    const mayCompact = (shard: MemoryShard, nowMs: number) =>
      which === "due" ? shard.mayNeedCompaction(nowMs) : compacts(shard.options.cleanup)
    for await (const shard of dueInSteps(this.shardsByName.values(), mayCompact, this.now, steps))
      await shard.compact(which, shard.options.tombstoneRetentionMs ?? tombstoneRetentionMs, this.now)
  }
}

const service = (log: MemoryLog): ShardEngineService => ({
  name: "memory",
  batchBytesMax: log.batchBytesMax,
  open: (id, options) => Effect.try({ try: () => log.open(id, options), catch: (cause) => cause as StorageError }),
  list: Effect.sync(() => [...log.shardsByName.values()].map((shard) => shard.id)),
  remove: (id) => Effect.sync(() => log.remove(id)),
  clean: Effect.promise(() => log.clean("all")),
  fenced: () => (log.closed ? definiteError({ reason: "closed", message: "the storage engine was closed" }) : undefined)
})

/** `bytesMax` may change; the rest stays as it was first. */
export const make = (given: Options<MemoryEngineOptions> = {}) =>
  Effect.gen(function* () {
    const live = liveOf(given)
    const options = live.current
    const clock = yield* nodeClock
    const budget = yield* MemoryBudget
    const log = yield* Effect.acquireRelease(
      Effect.sync(() => new MemoryLog(options, () => clock.nowMs(), budget)),
      (log) => Effect.sync(() => void (log.closed = true))
    )
    yield* budget.tenants.count(log.countTenants)
    const stop = live.onChange((changed) => log.configure(changed))
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    const pause = Effect.suspend(() => Effect.sleep(passPauseMs(options.cleanIntervalMs ?? 5000, log.shardsByName.size)))
    const pass = Effect.promise(() => log.clean("due"))
    yield* Effect.andThen(pause, pass).pipe(Effect.forever, Effect.forkScoped)
    return service(log)
  })

export const layer = (options: Options<MemoryEngineOptions> = {}): Layer.Layer<ShardEngine> =>
  Layer.effect(ShardEngine, make(options))
