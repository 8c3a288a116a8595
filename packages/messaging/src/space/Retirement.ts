/**
 * Closes the spaces of deleted tenants in one shard group. See docs/architecture/shard-groups.md#deleted-tenants.
 *
 * Invariants
 * - Only an empty space without unfinished work is closed. A successor therefore loses nothing, even if this node has not heard of it yet.
 * - The last check and the detachment of all holders are one synchronous step. That step and the removal of shards hold the lock that opens spaces.
 */
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { isDeletedTenant } from "@effectmq/metadata/views/TenantRetirement"
import { logTopic, spaceStateTopics } from "@effectmq/schemas/ReservedTopics"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { EngineName } from "@effectmq/schemas/Ids"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type { SpaceHolder } from "./SpaceHolder.js"
import type { TenantSpace } from "./TenantSpace.js"
import type { Time } from "@effectmq/runtime/clock/Time"

export interface RetirementParts {
  readonly metadata: Pick<MetadataService, "image" | "sync">
  readonly time: Time
  /** The lock under which spaces are opened. */
  readonly opening: (effect: Effect.Effect<void, StorageError>) => Effect.Effect<void, StorageError>
  /** Whether nothing is on its way to or from other shard groups. */
  readonly arePeersIdle: (tenant: string) => boolean
  readonly close: (space: TenantSpace) => void
  readonly engines: ShardEnginesService
  /** The engine of the spaces' shards. */
  readonly engineName: EngineName
}

interface Usage {
  readonly holders: Set<SpaceHolder>
  isPinned: boolean
  /** Since when the tenant has been deleted and idle, and the space's message count at that time. */
  quiet: { readonly sinceMs: number; readonly messagesIn: number } | undefined
}

/** A borrower without a holder must be done with the space within this time. */
const quietMs = 60_000

const isEmpty = (space: TenantSpace): boolean => {
  const { delayed, groupStore, log, retained, routes, streams } = space
  const isUnused = routes.isEmpty && space.onMessageEvent === undefined
  // The log is trimmed to its end only when no session and no other shard group needs a message of it.
  const isLogEmpty = () => log.ends().every((end, source) => log.start(source) === end)
  return isUnused && retained.isIdle && delayed.isIdle && groupStore.isIdle && streams.isIdle && isLogEmpty()
}

export class Retirement {
  private readonly usageBySpace = new Map<TenantSpace, Usage>()
  private readonly due = new Set<TenantSpace>()
  private readonly wakeup = Latch.makeUnsafe()

  constructor(private readonly parts: RetirementParts) {}

  /** The space is never closed. */
  pin(space: TenantSpace): void {
    this.usageOf(space).isPinned = true
  }

  lend(space: TenantSpace, holder: SpaceHolder | undefined): void {
    const usage = this.usageOf(space)
    usage.quiet = undefined
    if (holder !== undefined) usage.holders.add(holder)
  }

  /** To be called for each space at every upkeep. */
  review(space: TenantSpace): void {
    if (!this.isDue(space)) return
    this.due.add(space)
    this.wakeup.openUnsafe()
  }

  /** Retires the spaces that `review` has found. It runs apart from the upkeep, because it may wait for a leader or a disk. */
  readonly run: Effect.Effect<never> = Effect.gen({ self: this }, function* () {
    yield* this.wakeup.await
    // The latch resumes this fiber within `review`, whose caller goes on to use the space.
    yield* Effect.yieldNow
    this.wakeup.closeUnsafe()
    const spaces = [...this.due]
    this.due.clear()
    // The tenant may have been created again through another node.
    if (yield* Effect.isSuccess(this.parts.metadata.sync)) for (const space of spaces) yield* this.retire(space)
  }).pipe(Effect.forever, (loop) =>
    Effect.andThen(
      Effect.suspend(() => this.removeLeftovers()),
      loop
    )
  )

  /** A crash during a retirement leaves the empty log, as every retirement did up to release 0.8. The delay keeps this work out of the start. */
  private removeLeftovers(): Effect.Effect<void> {
    const { metadata, opening } = this.parts
    return this.removeLoneLogs((tenant) => isDeletedTenant(metadata.image(), tenant)).pipe(
      opening,
      Effect.ignoreCause({ log: "Debug" }),
      Effect.delay(quietMs / 2)
    )
  }

  private retire(space: TenantSpace): Effect.Effect<void> {
    const { parts } = this
    const { tenant } = space
    return Effect.gen({ self: this }, function* () {
      if (!this.usageBySpace.has(space)) return
      // Closing saves this too, and must find nothing left to write.
      space.peers?.save()
      if (!this.isDue(space)) return
      const { holders } = this.usageOf(space)
      this.usageBySpace.delete(space)
      this.due.delete(space)
      parts.close(space)
      for (const holder of holders) holder.forget(tenant)
      yield* this.removeShards(tenant, holders)
    }).pipe(
      parts.opening,
      Effect.catch(({ message, reason }) =>
        Effect.annotateLogs(Effect.logWarning("empty shards of a deleted tenant remain"), { tenant, reason, error: message })
      )
    )
  }

  /** A crash can end this at any step. The log goes last, because the other shards refer to its offsets. */
  private removeShards(tenant: string, holders: Iterable<SpaceHolder>): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const { engineName, engines } = this.parts
      const engine = yield* engines.engine(engineName)
      if (engine.isShared === true) return
      for (const topic of spaceStateTopics) yield* engine.remove({ tenant, topic, partition: 0 })
      for (const holder of holders) yield* holder.removeShards?.(tenant) ?? Effect.void
      yield* this.removeLoneLogs((name) => name === tenant)
    })
  }

  /** Removes the logs to which no other shard refers. An open space has other shards, and a node without MQTT leaves the sessions in place. */
  private removeLoneLogs(isChosen: (tenant: string) => boolean): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const { engineName, engines } = this.parts
      const engine = yield* engines.engine(engineName)
      if (engine.isShared === true) return
      const logs = (yield* engine.list).filter(({ tenant, topic }) => topic === logTopic && isChosen(tenant))
      if (logs.length === 0) return
      const inUse = new Set<string>()
      for (const { list } of engines.all.filter(({ isShared }) => isShared !== true))
        for (const { tenant, topic } of yield* list)
          if (topic === "__sessions" || spaceStateTopics.includes(topic)) inUse.add(tenant)
      for (const id of logs) if (!inUse.has(id.tenant)) yield* engine.remove(id)
    })
  }

  /** Restarts the quiet period if the space is in use. */
  private isDue(space: TenantSpace): boolean {
    const usage = this.usageBySpace.get(space)
    if (usage === undefined || usage.isPinned) return false
    if (!this.isIdle(space, usage)) {
      usage.quiet = undefined
      return false
    }
    const { time } = this.parts
    const nowMs = time.uptimeMs()
    const { messagesIn } = space.counters
    if (usage.quiet?.messagesIn !== messagesIn) usage.quiet = { sinceMs: nowMs, messagesIn }
    return nowMs - usage.quiet.sinceMs >= quietMs
  }

  private isIdle(space: TenantSpace, { holders }: Usage): boolean {
    const { tenant } = space
    const image = this.parts.metadata.image()
    if (!isDeletedTenant(image, tenant)) return false
    return isEmpty(space) && this.parts.arePeersIdle(tenant) && [...holders].every((holder) => holder.isIdle(tenant))
  }

  private usageOf(space: TenantSpace): Usage {
    const usage = this.usageBySpace.get(space) ?? { holders: new Set(), isPinned: false, quiet: undefined }
    this.usageBySpace.set(space, usage)
    return usage
  }
}
