/**
 * Keeps the process within its memory budget: measures it, and carries out what `MemoryPressure` decides.
 *
 * The whole process is measured, so a part that counts nothing itself is covered too.
 */
import { emptyCaches } from "@effectmq/runtime/caches/ProcessCaches"
import { type MemoryConsumer, type MemoryStage, memoryStage, processMemory } from "@effectmq/runtime/memory/ProcessMemory"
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
    limitBytes: number,
    percent: number,
    private readonly probe: MemoryProbe,
    private readonly events: MemoryEvents
  ) {
    this.pressure = new MemoryPressure(limitBytes, percent)
    this.canTrim = probe.trim !== undefined
    Object.assign(processMemory, {
      limitBytes,
      workingBytes: this.pressure.workingBytes,
      check: this.check,
      noteShed: this.noteShed
    })
    this.tick()
  }

  stop(): void {
    clearTimeout(this.timer)
    const none = Number.POSITIVE_INFINITY
    Object.assign(processMemory, { limitBytes: none, workingBytes: none, uncheckedBytesLeft: none, spareBytes: none })
    Object.assign(processMemory, { stage: memoryStage.normal, isExhausted: false, lacksFailoverRoom: false })
    processMemory.refillBackground(none)
    this.refill(none)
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
    const [residentBytes, usedBytes] = [own.residentBytes + this.socketBytes, own.usedBytes + this.socketBytes]
    processMemory.spareBytes = pressure.burstTopBytes - residentBytes
    const countsResident = this.canTrim && residentBytes - slackBytes >= watchedBytes
    const nativeBytes = countsResident ? Math.max(0, residentBytes - slackBytes - usedBytes) : 0
    return { nativeBytes, residentBytes, usedBytes: usedBytes + nativeBytes }
  }

  private measure(): void {
    const { pressure, probe } = this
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
      if (pressure.needsRest(nowMs) && processMemory.isScarce) processMemory.backgroundBytes = 0
    }
    const isLow = usedBytes < pressure.watchedBytes
    this.isQuiet = isLow && pressure.stage === memoryStage.normal && processMemory.spareBytes > pressure.slackBytes
    processMemory.usedBytes = isLow ? usedBytes : pressure.liveBytes
    processMemory.stage = pressure.stage
    processMemory.isExhausted = pressure.isExhausted
    if (probe.movableBytes !== undefined && beganMs - this.estimatedAtMs >= estimateMs) {
      this.estimatedAtMs = beganMs
      // One node may have to take over all the shard groups of another.
      processMemory.lacksFailoverRoom = probe.movableBytes() >= pressure.workingBytes / 2
    }
    // A small message can take a hundred times its size.
    processMemory.uncheckedBytesLeft = Math.max(64 * 1024, (pressure.markBytes - usedBytes) / 256)
  }

  private readonly check = (): void => {
    const { isQuiet: wasQuiet, needsRelief: neededRelief } = this
    this.measure()
    const intakeBytes = this.pressure.intakeBytes()
    processMemory.intakeBytes = Math.min(processMemory.intakeBytes, intakeBytes)
    processMemory.backgroundBytes = Math.min(processMemory.backgroundBytes, intakeBytes)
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
    if (processMemory.lacksFailoverRoom) this.events.failoverRoomUsedUp()
    if (this.turnedAway.length > 0) this.events.shedding(this.turnedAway.splice(0))
    if (this.needsRelief) this.relieve()
    this.refillUnlessResting()
    this.schedule(this.isQuiet && !Number.isFinite(processMemory.backgroundBytes) ? quietTickMs : busyTickMs)
  }

  /** Background work pauses whenever collections take too much time. Clients pause only if they are slowed anyway. */
  private refillUnlessResting(): void {
    const { pressure } = this
    const nowMs = this.probe.nowMs()
    const intakeBytes = pressure.intakeBytes()
    const needsRest = pressure.needsRest(nowMs)
    if (needsRest && Number.isFinite(intakeBytes) && nowMs - this.refilledAtMs < restMsMax) {
      processMemory.intakeBytes = 0
      return
    }
    this.refilledAtMs = nowMs
    const backgroundRests = needsRest && processMemory.isScarce
    if (!backgroundRests || nowMs - this.backgroundRefilledAtMs >= restMsMax) {
      this.backgroundRefilledAtMs = nowMs
      processMemory.refillBackground(backgroundRests ? Math.min(intakeBytes, pressure.workingBytes / 4) : intakeBytes)
    }
    this.refill(intakeBytes)
  }

  private refill(bytes: number): void {
    processMemory.intakeBytes = bytes
    for (const listener of [...processMemory.refillListeners]) listener()
  }

  private relieve(): void {
    const { pressure } = this
    const nowMs = this.probe.nowMs()
    this.needsRelief = false
    emptyCaches()
    if (pressure.stage < memoryStage.slowing || nowMs - this.surveyedAtMs < surveyMs) return
    this.surveyedAtMs = nowMs
    const stalled = this.consumers.survey(processMemory.consumers)
    if (pressure.stage < memoryStage.shedding) return
    const { excessBytes, workingBytes } = pressure
    const pauseMs = pressure.isExhausted ? surveyMs : pauseMsMax
    const paused = pressure.stage === memoryStage.refusing ? this.senders.survey(processMemory.consumers, nowMs, pauseMs) : []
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
