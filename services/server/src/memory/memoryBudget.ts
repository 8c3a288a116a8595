/**
 * Gives the process its memory budget for as long as a server runs, and reports the relief in the log and the metrics.
 */
import { Meters } from "@effectmq/metrics/Meters"
import { HeapWatch } from "@effectmq/metrics/process/HeapWatch"
import { isInContainer, machineBytes } from "@effectmq/runtime/memory/machineBytes"
import { memoryGauge, memoryParts } from "@effectmq/schemas/admin/Memory"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { findSocketCounter } from "@effectmq/storage/disk/ResidentMemory"
import { Budget, noBudget, MemoryBudget, memoryStage, type MemoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { OtherProcesses } from "../processes/OtherProcesses.js"
import { failoverGauge } from "./MemoryMeters.js"
import { koffiPackage } from "./cLibrary.js"
import { type MemoryEvents, MemoryWatch } from "./MemoryWatch.js"
import { processProbe } from "./processProbe.js"
import { socketLimitsFor } from "./socketMemory.js"

const mebibyte = 1024 * 1024

/** The process that supervises the others takes about this much. */
const supervisorBytes = 48 * mebibyte

export const budgetBytesOf = (nodeBytes: number, processes: number): number =>
  processes === 1 ? nodeBytes : Math.max(nodeBytes - supervisorBytes, nodeBytes / 2) / processes

/** A container can be resized while it runs, and other processes can retire. */
const limitCheckMs = 2000

const linesByStage: Record<MemoryStage, string> = {
  0: "memory is sufficient again",
  1: "memory is short: emptying caches and writing checkpoints",
  2: "memory is short: slowing publishers",
  3: "memory is short: disconnecting stalled consumers",
  4: "memory is short: refusing new state"
}

const failoverLine =
  "new persistent sessions, retained messages, delayed messages and consumer groups are refused, because the rest of the memory is kept for a failover"

const noKoffiLine = `the optional package ${koffiPackage} is not available, so clients that do not read can fill the container's memory`

/** Under lasting load, the first stages come and go several times a second. */
const repeatMs = 60_000
const namedClientsMax = 10

const inMebibytes = (bytes: number): number => Math.round((10 * bytes) / mebibyte) / 10

/** Servers that run in one process each measure all of it against their own budget. */
export const layer = (live: Live<Settings>): Layer.Layer<never, never, Meters> =>
  Layer.effectContext(
    Effect.gen(function* () {
      const meters = yield* Meters
      const heap = yield* HeapWatch
      const given = yield* MemoryBudget
      const budget = given === noBudget ? new Budget() : given
      const { count: countProcesses } = yield* OtherProcesses
      let count = countProcesses?.() ?? 1
      const run = Effect.runForkWith(yield* Effect.context<never>())
      const shed = meters.counter("effectmq_memory_shed_clients_total", "Clients that were disconnected to free memory")
      meters.gauge("effectmq_memory_budget_bytes", "Memory budget of the process", () => budget.measured.limitBytes)
      meters.gauge("effectmq_memory_used_bytes", "Memory that counts against the budget", () => budget.measured.usedBytes)
      meters.gauge("effectmq_memory_relief_stage", "Stage of the relief of memory, from 0 to 4", () => budget.measured.stage)
      const figures = () => ({
        usedMiB: inMebibytes(budget.measured.usedBytes),
        budgetMiB: inMebibytes(budget.measured.limitBytes),
        ...(budget.tenants.largest && { largestTenant: budget.tenants.largest.tenant }),
        ...Object.fromEntries(memoryParts.map((part) => [`${part}MiB`, inMebibytes(meters.value(memoryGauge, { part }) || 0)]))
      })
      const toldAtMsByLine = new Map<string, number>()
      const tell = (line: string, log: typeof Effect.logWarning): boolean => {
        const nowMs = performance.now()
        if (nowMs - (toldAtMsByLine.get(line) ?? Number.NEGATIVE_INFINITY) < repeatMs) return false
        toldAtMsByLine.set(line, nowMs)
        run(Effect.annotateLogs(log(line), figures()))
        return true
      }
      let hasWarned = false
      const events: MemoryEvents = {
        stageChanged: (stage) => {
          if (stage === memoryStage.reclaiming) tell(linesByStage[stage], Effect.logInfo)
          else if (stage !== memoryStage.normal) hasWarned = tell(linesByStage[stage], Effect.logWarning) || hasWarned
          else if (hasWarned) {
            hasWarned = false
            run(Effect.annotateLogs(Effect.logInfo(linesByStage[stage]), figures()))
          }
        },
        failoverRoomUsedUp: () => tell(failoverLine, Effect.logWarning),
        shedding: (holdings) => {
          shed.value += holdings.length
          const largest = holdings
            .slice(0, namedClientsMax)
            .map(({ bytes, consumer }) => `${consumer.describe()}: ${Math.round(bytes / 1024)} KiB`)
          const line = Effect.logWarning("disconnected clients to free the memory that they held")
          run(Effect.annotateLogs(line, { count: holdings.length, largest: largest.join("; "), ...figures() }))
        }
      }
      const socketCounter = isInContainer() ? findSocketCounter() : undefined
      const socketBytes = () => {
        const containerBytes = socketCounter?.()
        return containerBytes && containerBytes / count
      }
      const probe = {
        ...processProbe,
        movableBytes: () => meters.value(failoverGauge) || 0,
        isHeapFull: () => heap.nearlyFull() !== undefined,
        ...(socketCounter && { socketBytes })
      }
      const { "node.memoryBytes": givenBytes } = live.current
      let nodeBytes = givenBytes || machineBytes()
      const newWatch = (): MemoryWatch => {
        const limitBytes = budgetBytesOf(nodeBytes, count)
        budget.clients.sockets = socketCounter && socketLimitsFor(limitBytes, nodeBytes)
        return new MemoryWatch(budget, limitBytes, live.current["alarms.memoryPercent"], probe, events)
      }
      let watch = newWatch()
      const watchAgain = (): void => {
        watch.stop()
        watch = newWatch()
      }
      const followLimit = (): void => {
        const [bytes, processes] = [givenBytes || machineBytes(), countProcesses?.() ?? 1]
        if (bytes === nodeBytes && processes === count) return
        nodeBytes = bytes
        count = processes
        watchAgain()
        run(Effect.annotateLogs(Effect.logInfo("the memory limit has changed"), figures()))
      }
      if (socketCounter !== undefined && budget.clients.sockets === undefined) yield* Effect.logWarning(noKoffiLine)
      const timer = givenBytes && count === 1 ? undefined : setInterval(followLimit, limitCheckMs).unref()
      const stopFollowing = live.map((now) => now["alarms.memoryPercent"]).onChange(watchAgain)
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          clearInterval(timer)
          stopFollowing()
          watch.end()
        })
      )
      const nearlyFull = () => {
        const { limitBytes, stage, usedBytes } = budget.measured
        return stage === memoryStage.refusing ? { liveBytes: usedBytes, limitBytes, isBudget: true } : heap.nearlyFull()
      }
      return Context.add(Context.make(MemoryBudget, budget), HeapWatch, { ...heap, nearlyFull })
    })
  )
