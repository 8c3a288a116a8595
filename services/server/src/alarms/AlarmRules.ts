/**
 * What this node raises alarms for. Each clears at a lower mark than it raises at: a figure that wavers does not flap.
 *
 * | alarm | holds while |
 * | --- | --- |
 * | `storage-takes-no-writes` | an engine is fenced or full |
 * | `object-store-away` | S3 or HDFS takes nothing, and its writers are paused |
 * | `object-store-behind` | the log in S3 or HDFS grows faster than it is merged |
 * | `storage-tier-away` | the storage tier takes nothing, and topics grow on the disk |
 * | `storage-slow` | a sync of the write-ahead log takes long |
 * | `event-loop-slow` | the process is too busy to answer in time |
 * | `memory-high` | the memory budget or the heap is nearly full |
 * | `connections-near-limit` | connections come near `limits.connectionsMax` |
 * | `sessions-near-limit` | a tenant's persistent sessions come near `mqtt.session.persistentMax` |
 * | `retained-near-limit`, `delayed-near-limit` | a tenant's retained or delayed messages come near their limit in number |
 * | `retained-bytes-near-limit`, `delayed-bytes-near-limit` | the same in bytes |
 */
import { Messaging } from "@effectmq/messaging/Messaging"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { type AlarmRule, Alarms, thresholdRule } from "@effectmq/metrics/Alarms"
import { type HeapUse, HeapWatch, heapProblem, makeShortageCheck, memoryHigh } from "@effectmq/metrics/process/HeapWatch"
import { type HistogramSummary, Meters } from "@effectmq/metrics/Meters"
import { longestJobStep } from "@effectmq/metrics/process/ProcessMeters"
import { ConnectionLimits } from "@effectmq/network/ConnectionLimits"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { JobStep } from "@effectmq/runtime/scheduler/Scheduler"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import { machineBytes } from "@effectmq/runtime/memory/machineBytes"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { TenantHolding } from "@effectmq/runtime/memory/TenantMemory"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { ServedProtocols } from "@effectmq/admin/Protocol"
import { holdingText } from "../memory/tenantMemory.js"
import { markPercent } from "../memory/MemoryPressure.js"

/** Where the rules read; all of it is in memory. */
export interface AlarmSources {
  storageError(): StorageError | undefined
  sharedStoreError(): StorageError | undefined
  /** The merge backlog of the engine that is closest to its limit. */
  mergeBacklog(): { readonly bytes: number; readonly load: number } | undefined
  tierFault(): string | undefined
  connections(): number
  /** Of the tenant that has most. */
  persistentSessions(): number
  retainedMessages(): number
  retainedBytes(): number
  delayedMessages(): number
  delayedBytes(): number
  residentBytes(): number
  readonly machineBytes: number
  largestTenant?(): TenantHolding | undefined
  /** Whether a memory budget is in force. From its mark on, the alarm is raised only as the last stage of the relief. */
  readonly hasBudget?: boolean
  /** undefined unless the heap is nearly full. */
  fullHeap(): HeapUse | undefined
  /** Frees what memory it can, and returns an estimate of the bytes. */
  relieveMemory(): number
  /** 99th percentile over the window that ended last; undefined where it is not measured. */
  eventLoopDelaySeconds(): number | undefined
  /** The longest step of a job in the same window. */
  longestJobStep(): JobStep | undefined
  /** Count and sum of all syncs since start. */
  walSyncs(): HistogramSummary
}

/** What has been raised clears below this share of the mark it was raised at. */
const clearAt = 0.85

/** The share of its limit from which a backlog of merges raises an alarm. */
const mergeLoadHigh = 0.5

const noSyncs: HistogramSummary = { count: 0, sum: 0 }

const percent = (part: number, whole: number): number => Math.round((100 * part) / whole)
const milliseconds = (seconds: number): number => Math.round(seconds * 1000)

/** A stopping node may check its alarms after it has closed its engines. */
const unlessClosed = (error: StorageError | undefined) => (error?.reason === "closed" ? undefined : error)

export const alarmRules = (live: Live<Settings>, sources: AlarmSources): ReadonlyArray<AlarmRule> => {
  const setting = (key: AlarmKey | LimitKey): number => live.current[key]
  const above = (name: string, high: () => number, read: () => number, describe: (value: number) => string): AlarmRule => ({
    name,
    check: (raised) => thresholdRule({ name, read, high: high(), low: clearAt * high(), describe }).check(raised)
  })
  const nearLimit = (name: string, key: LimitKey, what: string, read: () => number) =>
    above(
      name,
      () => (setting("alarms.nearLimitPercent") / 100) * setting(key),
      read,
      (count) => `${count} ${what}, ${percent(count, setting(key))} % of ${key}`
    )
  const isShort = makeShortageCheck(() => sources.relieveMemory())
  const residentProblem = (raised: boolean): string | undefined => {
    if (sources.hasBudget === true && setting("alarms.memoryPercent") >= markPercent) return undefined
    const bytes = sources.residentBytes()
    const highBytes = (setting("alarms.memoryPercent") / 100) * sources.machineBytes
    if (!isShort(bytes, raised ? clearAt * highBytes : highBytes + 1)) return undefined
    return `${Math.round(bytes / 1024 / 1024)} MiB of memory, ${percent(bytes, sources.machineBytes)} % of the machine's`
  }
  let syncsBefore = sources.walSyncs()
  /** Over the syncs since the last look. */
  const meanSyncSeconds = () => {
    const syncs = sources.walSyncs()
    const count = syncs.count - syncsBefore.count
    const seconds = syncs.sum - syncsBefore.sum
    syncsBefore = syncs
    return count <= 0 ? 0 : seconds / count
  }
  return [
    {
      name: "storage-takes-no-writes",
      check: () => {
        const error = unlessClosed(sources.storageError())
        return error === undefined ? undefined : `storage rejects writes (${error.reason}): ${error.message}`
      }
    },
    // Apart from the alarm above, which blocks all AMQP publishers.
    { name: "object-store-away", check: () => unlessClosed(sources.sharedStoreError())?.message },
    above(
      "object-store-behind",
      () => mergeLoadHigh,
      () => sources.mergeBacklog()?.load ?? 0,
      (load) =>
        `${Math.round((sources.mergeBacklog()?.bytes ?? 0) / 1024 / 1024)} MiB in the object store are not merged yet, ${percent(load, 1)} % of the limit at which writers are slowed`
    ),
    {
      name: "storage-tier-away",
      check: () => {
        const fault = sources.tierFault()
        return fault === undefined ? undefined : `the storage tier rejects writes, so topics grow on disk: ${fault}`
      }
    },
    above(
      "storage-slow",
      () => setting("alarms.walSyncMs") / 1000,
      meanSyncSeconds,
      (seconds) => `a sync of the write-ahead log takes ${milliseconds(seconds)} ms`
    ),
    above(
      "event-loop-slow",
      () => setting("alarms.eventLoopDelayMs") / 1000,
      () => sources.eventLoopDelaySeconds() ?? 0,
      (seconds) => {
        const step = sources.longestJobStep()
        const job = step === undefined ? "" : `; the job with the longest step was ${step.name} (${Math.round(step.ms)} ms)`
        return `the event loop is ${milliseconds(seconds)} ms late${job}`
      }
    ),
    {
      name: memoryHigh,
      check: (raised) => {
        const heap = sources.fullHeap()
        const problem = heap === undefined ? residentProblem(raised) : heapProblem(heap)
        const largest = sources.largestTenant?.()
        return problem === undefined || largest === undefined ? problem : `${problem}; ${holdingText(largest)}`
      }
    },
    nearLimit("connections-near-limit", "limits.connectionsMax", "connections", sources.connections),
    nearLimit("sessions-near-limit", "mqtt.session.persistentMax", "persistent sessions", sources.persistentSessions),
    nearLimit("retained-near-limit", "mqtt.retained.messagesMax", "retained messages", sources.retainedMessages),
    nearLimit("retained-bytes-near-limit", "mqtt.retained.bytesMax", "bytes of retained messages", sources.retainedBytes),
    nearLimit("delayed-near-limit", "mqtt.delayed.countMax", "delayed messages", sources.delayedMessages),
    nearLimit("delayed-bytes-near-limit", "mqtt.delayed.bytesMax", "bytes of delayed messages", sources.delayedBytes)
  ]
}

type AlarmKey = "alarms.memoryPercent" | "alarms.eventLoopDelayMs" | "alarms.walSyncMs" | "alarms.nearLimitPercent"

type LimitKey =
  | "limits.connectionsMax"
  | "mqtt.session.persistentMax"
  | "mqtt.retained.messagesMax"
  | "mqtt.retained.bytesMax"
  | "mqtt.delayed.countMax"
  | "mqtt.delayed.bytesMax"

export const layer = (
  live: Live<Settings>
): Layer.Layer<never, never, Alarms | ConnectionLimits | Messaging | Meters | ServedProtocols | ShardEngines> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const alarms = yield* Alarms
      const limits = yield* ConnectionLimits
      const engines = yield* ShardEngines
      const messaging = yield* Messaging
      const meters = yield* Meters
      const protocols = [...(yield* ServedProtocols).values()]
      const largest = (of: (space: TenantSpace) => number) =>
        messaging.spaces().reduce((most, space) => Math.max(most, of(space)), 0)
      const faultOf = (isShared: boolean) =>
        engines.all
          .filter((engine) => (engine.isShared === true) === isShared)
          .map((engine) => engine.fenced())
          .find((error) => error !== undefined)
      const heap = yield* HeapWatch
      const run = yield* FiberSet.makeRuntime<never>()
      // The rest of the heap can fill up before the next periodic check.
      const stopWatching = heap.onNearlyFull((use) => run(alarms.raise(memoryHigh, heapProblem(use))))
      yield* Effect.addFinalizer(() => Effect.sync(stopWatching))
      const budget = yield* MemoryBudget
      const hasBudget = Number.isFinite(budget.measured.limitBytes)
      const wholeBytes = machineBytes()
      const limitBytes = () => (hasBudget ? budget.measured.limitBytes : wholeBytes)
      const rules = alarmRules(live, {
        storageError: () => faultOf(false),
        sharedStoreError: () => faultOf(true),
        mergeBacklog: () =>
          engines.all.flatMap((engine) => engine.mergeBacklog?.() ?? []).sort((one, other) => other.load - one.load)[0],
        tierFault: () => engines.all.map((engine) => engine.tierFault?.()).find((fault) => fault !== undefined),
        connections: () => limits.connections(),
        persistentSessions: () =>
          largest((space) => protocols.reduce((sum, one) => sum + (one.persistentSessions?.(space.tenant) ?? 0), 0)),
        retainedMessages: () => largest((space) => space.retained.count),
        retainedBytes: () => largest((space) => space.retained.bytes),
        delayedMessages: () => largest((space) => space.delayed.count),
        delayedBytes: () => largest((space) => space.delayed.bytes),
        residentBytes: () => (hasBudget ? budget.measured.usedBytes : process.memoryUsage.rss()),
        get machineBytes() {
          return limitBytes()
        },
        largestTenant: () => budget.tenants.largest,
        hasBudget,
        fullHeap: () => heap.nearlyFull(),
        relieveMemory: () => heap.relieve(),
        eventLoopDelaySeconds: () => meters.value("effectmq_event_loop_delay_seconds", { statistic: "p99" }),
        longestJobStep: () => longestJobStep(meters),
        walSyncs: () => meters.summary("effectmq_wal_sync_seconds") ?? noSyncs
      })
      meters.gauge("effectmq_memory_alarm_threshold_bytes", "Used memory at which the alarm memory-high is raised", () =>
        Math.floor(Math.min((live.current["alarms.memoryPercent"] / 100) * limitBytes(), budget.measured.markBytes))
      )
      yield* Effect.forEach(rules, (rule) => alarms.watch(rule), { discard: true })
    })
  )
