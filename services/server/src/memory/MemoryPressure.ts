/**
 * Decides from measurements when to collect garbage, which stage of relief applies, and how much clients may send.
 *
 * | used memory | meaning |
 * | --- | --- |
 * | the mark | live data above it starts the relief |
 * | the ceiling | live data and garbage together stay below it |
 * | the limit | the rest above the ceiling is for the program's code, the sockets and the allocator's waste |
 */
import { memoryStage, type MemoryStage } from "@effectmq/runtime/memory/MemoryBudget"

const mebibyte = 1024 * 1024

/** An idle node uses about this much. */
const programBytes = 96 * mebibyte
const reserveBytesMin = 80 * mebibyte

/** The share of the limit at which the relief starts, unless the alarm is set higher. */
export const markPercent = 80

/** The time that a stage gets to take effect before the next one begins. It shrinks with the room below the ceiling. */
const patienceMsByStage = [0, 100, 1000, 2000]
/** Slightly below the mark, the relief ends only after this time, so that the alarm does not flap. */
const settleMs = 10_000
/** After refusing new state for so long only because of resident memory, the node accepts that the allocator keeps that memory. */
const unreturnedMs = 20_000
/** Clients always make some progress, because their requests may be what frees the memory. */
const intakeBytesMin = 64 * 1024

export interface Collection {
  /** The heap and the buffers that the collection has left. */
  readonly liveBytes: number
  /** The part of `liveBytes` that is neither heap nor buffers, but was counted because it is resident. */
  readonly nativeBytes?: number
  /** The memory that the system counts. It includes memory that the allocator has not given back, and that of native libraries. */
  readonly residentBytes: number
  readonly tookMs: number
}

export class MemoryPressure {
  stage: MemoryStage = memoryStage.normal
  liveBytes = 0
  readonly workingBytes: number
  private readonly fullMarkBytes: number
  /** The distance between the mark and the ceiling. */
  private readonly gapBytes: number
  /** By how much the mark is lowered, because resident memory is near the limit. */
  private lostBytes = 0
  /** Resident memory up to this figure does not lower the mark. */
  private acceptedResidentBytes = 0
  /** By how much the relief starts above the mark, because memory that it cannot free holds the node there. The ceiling stays. */
  private toleratedBytes = 0
  /** So little is left that there is no time to try the stages one by one. */
  private isResidentNearLimit = false
  private stageSinceMs = 0
  private overAtMs = 0
  private collectedAtMs = Number.NEGATIVE_INFINITY
  private collectionMs = 0
  private restUntilMs = Number.NEGATIVE_INFINITY

  constructor(
    readonly limitBytes: number,
    percent = markPercent
  ) {
    const wantedBytes = (limitBytes * Math.min(Math.max(percent, markPercent), 95)) / 100
    this.fullMarkBytes = Math.min(wantedBytes, Math.max(limitBytes - reserveBytesMin, (2 / 3) * limitBytes))
    this.gapBytes = (limitBytes - this.fullMarkBytes) / 2
    this.workingBytes = Math.max(this.fullMarkBytes - programBytes, 64 * mebibyte)
  }

  get markBytes(): number {
    return this.fullMarkBytes - this.lostBytes
  }

  private get reliefFromBytes(): number {
    return this.markBytes + (this.lostBytes > 0 ? 0 : this.toleratedBytes)
  }

  private get ceilingBytes(): number {
    return this.markBytes + this.gapBytes
  }

  /** So much resident memory is not counted, because the partly filled pages of the heap and of the allocator cannot be given back. */
  get slackBytes(): number {
    return this.gapBytes / 2
  }

  /** A burst may take resident memory up to this figure. */
  get burstTopBytes(): number {
    return Math.max((7 / 8) * this.limitBytes, this.fullMarkBytes + this.gapBytes, this.acceptedResidentBytes + this.gapBytes / 8)
  }

  /** The live bytes that the relief should free. */
  get excessBytes(): number {
    return Math.max(0, this.liveBytes - this.reliefFromBytes)
  }

  /** Consumers must be able to connect to a full node, so they are refused only well above the mark. */
  get isExhausted(): boolean {
    return this.liveBytes - this.markBytes >= (this.stage === memoryStage.refusing ? 0.75 : 1) * this.gapBytes
  }

  /** Below this figure, V8 alone decides when to collect. */
  get watchedBytes(): number {
    return Math.min(this.markBytes, Math.max(this.limitBytes / 2, this.markBytes - 128 * mebibyte))
  }

  /** `usedBytes` includes garbage, and `newSocketBytes`, by which the system's buffers have grown since the last collection. */
  needsCollection(usedBytes: number, residentBytes: number, nowMs: number, newSocketBytes = 0): boolean {
    this.noteResident(residentBytes)
    this.liveBytes = Math.min(this.liveBytes, usedBytes)
    const roomBytes = this.lostBytes > 0 ? 0 : this.ceilingBytes - this.liveBytes
    const garbageBytesMax = Math.max(roomBytes / 2, this.gapBytes / 8)
    // Sockets fill during a collection. If that started the next one at once, the broker would get no time to empty them.
    const hasJustCollected = nowMs - this.collectedAtMs < 4 * this.collectionMs
    const newBytes = usedBytes - this.liveBytes - (hasJustCollected ? newSocketBytes : 0)
    if (usedBytes >= this.watchedBytes && newBytes >= garbageBytesMax) return true
    if (this.stage === memoryStage.normal && usedBytes < this.reliefFromBytes) return false
    // A node that has slowed its clients allocates little, so only a timed collection notices that memory has been freed.
    const pauseMs = this.stage === memoryStage.refusing ? 2000 : 250
    return nowMs - this.collectedAtMs >= Math.max(pauseMs, 10 * this.collectionMs)
  }

  private noteResident(residentBytes: number): void {
    const fullCeilingBytes = this.fullMarkBytes + this.gapBytes
    if (residentBytes < fullCeilingBytes) this.acceptedResidentBytes = 0
    const fromBytes = Math.max(fullCeilingBytes, this.acceptedResidentBytes)
    const share = (residentBytes - fromBytes) / ((this.limitBytes - fromBytes) / 2)
    this.isResidentNearLimit = share >= 1
    // The mark stays above an idle node, because the allocator may never give its free memory back.
    const floorBytes = Math.min(0.75 * this.fullMarkBytes, 2 * programBytes)
    this.lostBytes = Math.min(Math.max(share, 0), 1) * (this.fullMarkBytes - floorBytes)
  }

  /** Compiled code, native libraries and the allocator's waste grow as features are used, and can hold an idle node above the mark. */
  private tolerateNative(liveBytes: number, nativeBytes: number, nowMs: number): void {
    const marginBytes = this.gapBytes / 4
    const excessBytes = liveBytes - this.fullMarkBytes
    // Ordinary load needs the margin. Beyond the slack, resident memory would pass the ceiling.
    const wantedBytes = Math.min(excessBytes + marginBytes, this.slackBytes)
    const isStuck = this.stage === memoryStage.refusing && nowMs - this.stageSinceMs >= unreturnedMs
    const isNative = liveBytes - nativeBytes < this.fullMarkBytes - marginBytes
    const fits = excessBytes <= this.slackBytes - marginBytes / 4
    if (isStuck && isNative && fits) this.toleratedBytes = Math.max(this.toleratedBytes, wantedBytes)
    else if (liveBytes < this.fullMarkBytes - marginBytes) this.toleratedBytes = 0
  }

  collected({ liveBytes, nativeBytes = 0, residentBytes, tookMs }: Collection, nowMs: number): void {
    this.tolerateNative(liveBytes, nativeBytes, nowMs)
    if (this.stage === memoryStage.refusing && liveBytes < this.fullMarkBytes && nowMs - this.stageSinceMs >= unreturnedMs)
      this.acceptedResidentBytes = Math.min(residentBytes, this.limitBytes - this.gapBytes / 2)
    this.noteResident(residentBytes)
    this.liveBytes = liveBytes
    const pauseMs = nowMs - tookMs - this.collectedAtMs
    if (pauseMs < 2 * tookMs) this.restUntilMs = nowMs + 2 * tookMs
    this.collectedAtMs = nowMs
    this.collectionMs = tookMs
    if (liveBytes < this.reliefFromBytes) {
      if (liveBytes < this.markBytes - this.gapBytes / 4 || nowMs - this.overAtMs >= settleMs) this.stage = memoryStage.normal
      return
    }
    this.overAtMs = nowMs
    if (this.stage === memoryStage.refusing) return
    const roomShare = 1 - this.excessBytes / (this.ceilingBytes - this.reliefFromBytes)
    const patienceMs = patienceMsByStage[this.stage] * Math.max(0, roomShare) ** 2
    if (this.isResidentNearLimit) this.stage = memoryStage.refusing
    else if (nowMs - this.stageSinceMs >= patienceMs) this.stage++
    else return
    this.stageSinceMs = nowMs
  }

  /** Consumers were shed. New state is refused only if that has not helped in time. */
  noteShed(nowMs: number): void {
    this.stageSinceMs = nowMs
  }

  /**
   * Near the ceiling, a few large requests make enough garbage for a collection. Once collections take a third of the time, their cause
   * must pause after each. Node accepts one connection in each turn of its event loop, so without idle turns a probe would wait behind hundreds.
   */
  needsRest(nowMs: number): boolean {
    return nowMs < this.restUntilMs
  }

  /** What all clients together may send in the next tenth of a second. */
  intakeBytes(): number {
    const roomBytes = this.ceilingBytes - this.liveBytes
    if (this.stage < memoryStage.slowing && roomBytes > this.gapBytes / 2) return Number.POSITIVE_INFINITY
    return Math.max(roomBytes / 32, intakeBytesMin)
  }
}
