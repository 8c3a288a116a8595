/**
 * Keeps the process within its memory budget: measures it, and carries out what `MemoryPressure` decides.
 *
 * The whole process is measured, so a part that counts nothing itself is covered too.
 */
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import type { MemoryConsumer } from "@effectmq/runtime/memory/ClientRelief"
import { type Budget, memoryStage, type MemoryStage, unmeasured } from "@effectmq/runtime/memory/MemoryBudget"
import { afterAllocating, stopWatchingAllocations } from "@effectmq/runtime/memory/allocations"
import { takeThreadSharesFrom } from "@effectmq/runtime/memory/threadShares"
import { MemoryPressure } from "./MemoryPressure.js"
import { PausedSenders } from "./PausedSenders.js"
import { type Holding, largestOf, StalledConsumers } from "./StalledConsumers.js"

export interface MemoryProbe {
  /** `usedBytes` is the heap and the buffers, including garbage. `residentBytes` may be too high as long as it is below `exactFromBytes`. */
  measure(exactFromBytes: number): { readonly usedBytes: number; readonly residentBytes: number }
  collect(): void
  /** Gives the allocator's free memory back to the system. Returns false if that is not possible. */
  trim?(): boolean
  /** The system's buffers of sockets, where they count against the limit. undefined if they cannot be read now. */
  socketBytes?(): number | undefined
  /** The memory of the state that moves to another node if this one fails. */
  movableBytes?(): number
  isHeapFull?(): boolean
  nowMs(): number
}

export interface MemoryEvents {
  stageChanged(stage: MemoryStage): void
  failoverRoomUsedUp(): void
  shedding(holdings: ReadonlyArray<Holding>): void
}

export const busyTickMs = 100
const quietTickMs = 1000
const surveyMs = 500
const estimateMs = 20
const tenantSurveyMs = 50
/** A paused sender may wait so long for memory, unless that is exhausted. */
const pauseMsMax = 10_000
/** Clients and connectors make some progress even if they are not the ones that cause the collections. */
const restMsMax = 1000

export class MemoryWatch {
  readonly pressure: MemoryPressure
  private readonly consumers = new StalledConsumers()
  private readonly senders = new PausedSenders()
  /** The clients that listeners have disconnected since the last tick. */
  private readonly turnedAway: Array<Holding> = []
  private toldStage: MemoryStage = memoryStage.normal
  private surveyedAtMs = Number.NEGATIVE_INFINITY
  private estimatedAtMs = Number.NEGATIVE_INFINITY
  private nextTenantSurveyMs = Number.NEGATIVE_INFINITY
  private lacksFailoverRoom = false
  private spareBytes = Number.POSITIVE_INFINITY
  private refilledAtMs = Number.NEGATIVE_INFINITY
  private backgroundRefilledAtMs = Number.NEGATIVE_INFINITY
  private socketBytes = 0
  private collectedSocketBytes = 0
  private socketsReadAtMs = Number.NEGATIVE_INFINITY
  private needsRelief = false
  private isQuiet = true
  private canTrim: boolean
  private timer: ReturnType<typeof setTimeout> | undefined

  constructor(
    private readonly budget: Budget,
    limitBytes: number,
    percent: number,
    private readonly probe: MemoryProbe,
    private readonly events: MemoryEvents
  ) {
    this.pressure = new MemoryPressure(limitBytes, percent)
    this.canTrim = probe.trim !== undefined
    budget.update({ limitBytes, workingBytes: this.pressure.workingBytes })
    budget.clients.noteShed = this.noteShed
    this.tick()
  }

  /** Another watch may take over the budget as it is. */
  stop(): void {
    clearTimeout(this.timer)
    stopWatchingAllocations(this.check)
  }

  /** Ends the relief for good, so that nothing waits for memory while the node stops. */
  end(): void {
    const { budget } = this
    this.stop()
    budget.update(unmeasured)
    takeThreadSharesFrom(budget)
    budget.background.renew(Number.POSITIVE_INFINITY)
    budget.intake.renew(Number.POSITIVE_INFINITY)
    budget.wake()
  }

  /**
   * Where the allocator can be trimmed, all resident memory counts near the mark. The allocator's free memory then starts a collection as
   * garbage does, and what a collection leaves includes the memory of native libraries such as OpenSSL.
   */
  private sample(): ReturnType<MemoryProbe["measure"]> & { readonly nativeBytes: number } {
    const { pressure, probe } = this
    if (probe.socketBytes !== undefined && probe.nowMs() - this.socketsReadAtMs >= estimateMs) {
      this.socketsReadAtMs = probe.nowMs()
      this.socketBytes = probe.socketBytes() ?? this.socketBytes
    }
    const { slackBytes, watchedBytes } = pressure
    const own = probe.measure(watchedBytes + slackBytes - this.socketBytes)
    const residentBytes = own.residentBytes + this.socketBytes
    const usedBytes = own.usedBytes + this.socketBytes + this.budget.clients.threadBytes
    this.spareBytes = pressure.burstTopBytes - residentBytes
    const countsResident = this.canTrim && residentBytes - slackBytes >= watchedBytes
    const nativeBytes = countsResident ? Math.max(0, residentBytes - slackBytes - usedBytes) : 0
    return { nativeBytes, residentBytes, usedBytes: usedBytes + nativeBytes }
  }

  private measure(): void {
    const { budget, pressure, probe } = this
    const { residentBytes, usedBytes } = this.sample()
    const beganMs = probe.nowMs()
    this.collectedSocketBytes = Math.min(this.collectedSocketBytes, this.socketBytes)
    if (pressure.needsCollection(usedBytes, residentBytes, beganMs, this.socketBytes - this.collectedSocketBytes)) {
      probe.collect()
      this.canTrim = probe.trim?.() === true
      const [after, nowMs] = [this.sample(), probe.nowMs()]
      pressure.collected({ ...after, liveBytes: after.usedBytes, tookMs: nowMs - beganMs }, nowMs)
      this.collectedSocketBytes = this.socketBytes
      this.needsRelief = pressure.excessBytes > 0
      if (pressure.needsRest(nowMs)) budget.background.lower(0)
    }
    const isLow = usedBytes < pressure.watchedBytes
    this.isQuiet = isLow && pressure.stage === memoryStage.normal && this.spareBytes > pressure.slackBytes

    if (probe.movableBytes !== undefined && beganMs - this.estimatedAtMs >= estimateMs) {
      this.estimatedAtMs = beganMs
      // One node may have to take over all the shard groups of another.
      this.lacksFailoverRoom = probe.movableBytes() >= budget.of.failover.bytesMax
    }
    const { isExhausted, markBytes, stage } = pressure
    const { lacksFailoverRoom, spareBytes } = this
    const isHeapFull = probe.isHeapFull?.() === true
    budget.update({
      usedBytes: isLow ? usedBytes : pressure.liveBytes,
      markBytes,
      spareBytes,
      stage,
      isExhausted,
      lacksFailoverRoom,
      isHeapFull
    })
    takeThreadSharesFrom(budget)
    // A survey visits every tenant, so a node with much free memory makes none.
    if (usedBytes < budget.of.tenants.bytesMax / 2 && !isHeapFull) budget.tenants.clear()
    else if (beganMs >= this.nextTenantSurveyMs) this.surveyTenants()
    // A small message can take a hundred times its size.
    afterAllocating(Math.max(64 * 1024, (pressure.markBytes - usedBytes) / 256), this.check)
  }

  /** With thousands of tenants, the surveys take at most a fiftieth of the time. */
  private surveyTenants(): void {
    const beganMs = this.probe.nowMs()
    this.budget.tenants.survey(this.pressure.stage >= memoryStage.reclaiming)
    this.nextTenantSurveyMs = beganMs + Math.max(tenantSurveyMs, 50 * (this.probe.nowMs() - beganMs))
  }

  private readonly check = (): void => {
    const { isQuiet: wasQuiet, needsRelief: neededRelief } = this
    this.measure()
    const intakeBytes = this.pressure.intakeBytes()
    this.budget.intake.lower(intakeBytes)
    this.budget.background.lower(intakeBytes)
    if ((wasQuiet && !this.isQuiet) || (this.needsRelief && !neededRelief && this.toldStage === memoryStage.normal))
      this.schedule(0)
  }

  private readonly noteShed = (consumer: MemoryConsumer, bytes: number): void => void this.turnedAway.push({ consumer, bytes })

  private schedule(delayMs: number): void {
    clearTimeout(this.timer)
    this.timer = setTimeout(() => this.tick(), delayMs).unref()
  }

  private tick(): void {
    this.measure()
    const { stage } = this.pressure
    if (stage !== this.toldStage) this.events.stageChanged(stage)
    this.toldStage = stage
    if (this.lacksFailoverRoom) this.events.failoverRoomUsedUp()
    if (this.turnedAway.length > 0) this.events.shedding(this.turnedAway.splice(0))
    if (this.needsRelief) this.relieve()
    this.refillUnlessResting()
    this.schedule(this.isQuiet && !this.budget.background.isLimited ? quietTickMs : busyTickMs)
  }

  /** Background work pauses whenever collections take too much time. Clients pause only if they are slowed anyway. */
  private refillUnlessResting(): void {
    const { budget, pressure } = this
    const nowMs = this.probe.nowMs()
    const intakeBytes = pressure.intakeBytes()
    const needsRest = pressure.needsRest(nowMs)
    if (needsRest && Number.isFinite(intakeBytes) && nowMs - this.refilledAtMs < restMsMax) {
      budget.intake.lower(0)
      return
    }
    this.refilledAtMs = nowMs

    if (!needsRest || nowMs - this.backgroundRefilledAtMs >= restMsMax) {
      this.backgroundRefilledAtMs = nowMs
      budget.background.renew(needsRest ? Math.min(intakeBytes, pressure.workingBytes / 4) : intakeBytes)
    }
    budget.intake.renew(intakeBytes)
    budget.wake()
  }

  private relieve(): void {
    const { pressure } = this
    const nowMs = this.probe.nowMs()
    this.needsRelief = false
    emptyCaches()
    if (pressure.stage < memoryStage.slowing || nowMs - this.surveyedAtMs < surveyMs) return
    this.surveyedAtMs = nowMs
    const stalled = this.consumers.survey(this.budget.clients.consumers)
    if (pressure.stage < memoryStage.shedding) return
    const { excessBytes, workingBytes } = pressure
    const pauseMs = pressure.isExhausted ? surveyMs : pauseMsMax
    const paused =
      pressure.stage === memoryStage.refusing ? this.senders.survey(this.budget.clients.consumers, nowMs, pauseMs) : []
    const wantedBytes = excessBytes + workingBytes / 4
    let chosen = largestOf(stalled, wantedBytes, workingBytes / 16)
    // Paused senders are not at fault, so they are the last resort, and only if their input explains much of the shortage.
    if (chosen.length === 0) chosen = largestOf(paused, wantedBytes, Math.max(excessBytes / 2, workingBytes / 64))
    if (chosen.length === 0) return
    pressure.noteShed(nowMs)
    this.events.shedding(chosen)
    for (const { consumer } of chosen) consumer.shed()
  }
}
