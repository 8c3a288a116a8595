/**
 * `GET /history`: a sample of the node's figures every few seconds, kept for half an hour.
 */
import { memoryUsage } from "node:process"
import type { History as Answer, HistorySample } from "@effectmq/schemas/admin/History"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Meters } from "@effectmq/metrics/Meters"
import { memoryByPart, memoryGauge } from "@effectmq/schemas/admin/Memory"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { directoryBytes, diskSpace } from "@effectmq/storage/disk/DiskSpace"
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NodeState } from "../NodeState.js"
import { ServerSettings } from "../ServerSettings.js"
import { ok } from "../http/AdminRequest.js"
import { parentNodeOf } from "../ProcessLayout.js"
import { ServedProtocols } from "../Protocol.js"
import { sumHistory } from "../monitoring/sumFigures.js"
import { isLoading } from "@effectmq/metrics/StoredGauges"
import { handle } from "../http/handle.js"

const intervalMs = 5000
const samplesMax = 360

/** A walk through the data directory takes about 60 µs of processor time for each file. This pause keeps it near a thousandth of a core. */
const walkPauseMsPerFile = 50

export interface HistoryService {
  samples(): ReadonlyArray<HistorySample>
}

export class History extends Context.Service<History, HistoryService>()("@effectmq/admin/History") {}

/** How long a sync took since it was asked last; undefined where there was none. */
const meanSyncMs = (meters: typeof Meters.Service) => {
  let before = { count: 0, sum: 0 }
  return (): number | undefined => {
    const now = meters.summary("effectmq_wal_sync_seconds") ?? before
    const [count, seconds] = [now.count - before.count, now.sum - before.sum]
    before = now
    return count <= 0 ? undefined : (1000 * seconds) / count
  }
}

export const layer: Layer.Layer<History, never, Meters | ServedProtocols | Metadata | ServerSettings> = Layer.effect(
  History,
  Effect.gen(function* () {
    const meters = yield* Meters
    const samples: Array<HistorySample> = []
    const { settings } = (yield* ServerSettings).atStart
    const metadata = yield* Metadata
    const protocols = [...(yield* ServedProtocols).values()]
    const counters = protocols.flatMap((one) => one.meters ?? [])
    const syncMsNow = meanSyncMs(meters)
    let dataBytes: number | undefined
    const measureData = Effect.gen(function* () {
      let fileCount = 0
      dataBytes = yield* directoryBytes(settings["data.dir"], () => fileCount++)
      yield* Effect.sleep(Math.max(intervalMs, walkPauseMsPerFile * fileCount))
    })
    const sampleProtocols = Effect.forEach(protocols, (one) => one.sample?.(metadata.image().tenantsById.keys()) ?? Effect.void)
    const take = Effect.gen(function* () {
      const now = meters.snapshot()
      const sum = (names: ReadonlyArray<string>) => names.reduce((total, name) => total + (now.get(name) ?? 0), 0)
      const syncMs = syncMsNow()
      const eventLoopSeconds = meters.value("effectmq_event_loop_delay_seconds", { statistic: "p99" })
      const disk = yield* diskSpace(settings["data.dir"])
      const waiting = yield* Effect.all(protocols.flatMap((one) => one.waiting?.(now, metadata.image().tenantsById.keys()) ?? []))
      samples.push({
        atMs: Date.now(),
        messagesIn: sum(counters.map(({ messagesIn }) => messagesIn)),
        messagesOut: sum(counters.map(({ messagesOut }) => messagesOut)),
        connections: now.get("effectmq_connections") ?? 0,
        residentMemoryBytes: memoryUsage.rss(),
        ...(isLoading(meters) || waiting.some(Number.isNaN)
          ? {}
          : { waiting: waiting.reduce((total, count) => total + count, 0) }),
        memoryByPart: memoryByPart((part) => meters.value(memoryGauge, { part })),
        ...(syncMs === undefined ? {} : { syncMs }),
        ...(eventLoopSeconds === undefined ? {} : { eventLoopMs: 1000 * eventLoopSeconds }),
        ...(disk === undefined ? {} : { diskFreeBytes: disk.freeBytes, diskTotalBytes: disk.totalBytes }),
        ...(dataBytes === undefined ? {} : { dataBytes })
      })
      if (samples.length > samplesMax) samples.shift()
    })
    yield* take.pipe(repeatEvery(intervalMs), Effect.forkScoped)
    if (settings["admin.dashboard.enabled"]) {
      yield* sampleProtocols.pipe(repeatEvery(intervalMs), Effect.forkScoped)
      // The first process measures the folders of the others too. The delay keeps the walk out of the node's start.
      if (parentNodeOf(settings) === undefined) yield* Effect.forever(measureData).pipe(Effect.delay(1000), Effect.forkScoped)
    }
    return { samples: () => samples }
  })
)

export const handlers = [
  handle(coreRoutes, "GET /history", function* () {
    const samples = (yield* History).samples()
    const { ofProcesses } = yield* NodeState
    if (ofProcesses === undefined) return ok({ samples })
    const others = (yield* ofProcesses("/api/v1/history")).map((text) => (JSON.parse(text) as Answer).samples)
    return ok({ samples: sumHistory(samples, others) })
  })
]
