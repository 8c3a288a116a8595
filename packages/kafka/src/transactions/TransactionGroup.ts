/**
 * Kafka's controller for transactions: the coordinators and the pending offsets of one shard group. A tenant's log is created by its first
 * transactional request, and opened with the group from then on, since its transactions must end whether or not a client comes.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { EngineName } from "@effectmq/schemas/Ids"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { transactionsTopic } from "@effectmq/schemas/ReservedTopics"
import { postponedMs } from "@effectmq/runtime/clock/NodeClock"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { OffsetOutOfRange, StorageError } from "@effectmq/storage/StorageError"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as FiberSet from "effect/FiberSet"
import * as Schedule from "effect/Schedule"
import type { TransactionOptions } from "../options/TransactionOptions.js"
import { CoordinatorLog } from "../groups/CoordinatorLog.js"
import type { Transaction } from "./core/Transaction.js"
import { decodeKey } from "./core/TransactionRecords.js"
import { PendingOffsets } from "./PendingOffsets.js"
import { TransactionCoordinator } from "./TransactionCoordinator.js"

export interface TenantTransactions {
  readonly coordinator: TransactionCoordinator
  readonly pending: PendingOffsets
}

export interface TransactionGroup {
  readonly openByTenant: ReadonlyMap<string, TenantTransactions>
  /** Whether the tenant may have a log that is not open yet. */
  isLoading(tenant: string): boolean
  open(tenant: string): Effect.Effect<TenantTransactions, StorageError | OffsetOutOfRange>
}

export interface TransactionGroupHost {
  readonly engine: EngineName
  readonly metadata: Pick<MetadataService, "image" | "onChange" | "sync">
  options(): TransactionOptions
  newProducerId(tenant: string): Effect.Effect<number, unknown>
  deliver(tenant: string, transactionalId: string, prepared: Transaction, from: ActiveGroup): Effect.Effect<void>
}

const reopenMs = 5000
const expiryMs = 600_000

export const activateTransactions = (group: ActiveGroup, host: TransactionGroupHost) =>
  Effect.gen(function* () {
    const engines = yield* ShardEngines
    const run = yield* FiberSet.makeRuntime<never>()
    const openByTenant = new Map<
      string,
      TenantTransactions & { readonly log: CoordinatorLog; readonly expiry: Fiber.Fiber<never> }
    >()
    const opening = inTurns(1)
    let isLeaving = false
    /** Whether the metadata are at least as new as the stored logs. Until then, a deletion may be older than the ids in them. */
    let isMetadataCurrent = false
    const synced = Effect.retry(host.metadata.sync, Schedule.spaced(reopenMs))

    const load = (tenant: string) =>
      Effect.gen(function* () {
        const known = openByTenant.get(tenant)
        if (known !== undefined) return known
        const engine = yield* engines.engine(host.engine)
        const id = { tenant, topic: transactionsTopic, partition: 0 }
        const shard = yield* engine.open(id, { durability: "fsync", cleanup: "compact" })
        const log = new CoordinatorLog(shard, systemTime, () => host.metadata.image().tenantsById.get(tenant)?.createdAtMs)
        const memory = (yield* MemoryBudget).of.transactions
        const pending = new PendingOffsets(log, host.options, memory)
        const coordinator = new TransactionCoordinator(log, {
          memory,
          time: systemTime,
          ownership: group.ownership,
          options: host.options,
          newProducerId: (done) => {
            const giving = run(host.newProducerId(tenant))
            giving.addObserver((exit) => done(exit._tag === "Success" ? exit.value : undefined))
          },
          deliver: (transactionalId, prepared, done) =>
            void run(Effect.map(host.deliver(tenant, transactionalId, prepared, group), done)),
          timedOut: (transactionalId) =>
            void run(
              Effect.annotateLogs(Effect.logInfo("a transaction has timed out, and is aborted"), { tenant, transactionalId })
            )
        })
        yield* log.replay(({ key, value }) => {
          const about = key && decodeKey(key)
          if (about?.kind === "transaction") coordinator.restore(about.transactionalId, value)
          else if (about !== undefined) pending.restore(about.groupId, about.producerId, value)
        })
        const expire = Effect.sync(() => {
          const { idRetentionMs, timeoutMsMax } = host.options()
          pending.expire(systemTime.nowMs() - postponedMs() - Math.max(idRetentionMs, 7 * 86_400_000) - timeoutMsMax)
        })
        const opened = { coordinator, pending, log, expiry: run(Effect.forever(Effect.delay(expire, expiryMs))) }
        openByTenant.set(tenant, opened)
        if (isLeaving) coordinator.close()
        else coordinator.start()
        return opened
      }).pipe(opening)

    const leave = () => {
      isLeaving = true
      for (const { coordinator, log } of openByTenant.values()) {
        coordinator.close()
        log.flush()
      }
    }
    group.onLeave(leave)
    yield* Effect.addFinalizer(() => Effect.sync(leave))

    const insist = <A>(effect: Effect.Effect<A, StorageError | OffsetOutOfRange>) =>
      effect.pipe(
        Effect.tapError((error) => Effect.logError("stored transactions cannot be opened; retrying", error)),
        Effect.retry(Schedule.spaced(reopenMs))
      )
    let stored: Set<string> | undefined

    const isDeleted = (tenant: string) => {
      const { tenantsById } = host.metadata.image()
      return tenantsById.size > 0 && !tenantsById.has(tenant)
    }
    const remove = (tenant: string) =>
      Effect.gen(function* () {
        const opened = openByTenant.get(tenant)
        if (opened === undefined || isLeaving || !isDeleted(tenant)) return
        openByTenant.delete(tenant)
        stored?.delete(tenant)
        opened.coordinator.close()
        opened.log.flush()
        yield* Fiber.interrupt(opened.expiry)
        yield* (yield* engines.engine(host.engine)).remove({ tenant, topic: transactionsTopic, partition: 0 })
      }).pipe(opening)
    /** With old metadata, the log could be that of a later tenant of the same name, whose transactions would then never end. */
    const removeIfDeleted = (tenant: string) =>
      synced.pipe(
        Effect.andThen(remove(tenant)),
        Effect.catch((error) => Effect.logError("the transactions of a deleted tenant cannot be removed", error)),
        Effect.when(Effect.sync(() => openByTenant.has(tenant) && isDeleted(tenant)))
      )
    const stopFollowing = host.metadata.onChange(({ tenants }) => {
      for (const tenant of tenants.removed.keys()) {
        // If the tenant is created again at once, its log stays.
        if (isMetadataCurrent) openByTenant.get(tenant)?.coordinator.forgetIdle()
        run(removeIfDeleted(tenant))
      }
    })
    yield* Effect.addFinalizer(() => Effect.sync(stopFollowing))

    const openStored = Effect.gen(function* () {
      const engine = engines.all.find(({ name }) => name === host.engine)
      const ids = engine === undefined ? [] : yield* insist(engine.list)
      stored = new Set(ids.filter(({ topic }) => topic === transactionsTopic).map(({ tenant }) => tenant))
      for (const tenant of stored) run(insist(load(tenant)))
      if (stored.size > 0) yield* Effect.ignore(synced)
      isMetadataCurrent = true
    })
    yield* group.afterActivation(Effect.sync(() => void run(openStored)))

    const service: TransactionGroup = {
      openByTenant,
      isLoading: (tenant) => stored === undefined || (stored.has(tenant) && !openByTenant.has(tenant)),
      open: (tenant) => {
        const known = openByTenant.get(tenant)
        return known === undefined ? load(tenant) : Effect.succeed(known)
      }
    }
    return service
  })
