/**
 * Samples the delay of the event loop: a sample is the time between two runs of a timer that is set to the resolution.
 *
 * Node's `monitorEventLoopDelay` wakes an idle process at the full resolution, which costs more than everything else that it does.
 * This sampler sleeps for a longer time while the loop is mostly idle, and counts the samples that it skips as punctual.
 */
import { createHistogram, performance } from "node:perf_hooks"
import { msUntilTick } from "@effectmq/runtime/clock/Ticks"

export interface DelayWindow {
  readonly p50: number
  readonly p99: number
  readonly max: number
}

/** The long sleep, in multiples of the resolution. The utilization is measured over the same time. */
const idleSamples = 25
const idleUtilizationMax = 0.25

export class LoopDelay {
  private readonly microseconds = createHistogram()
  private timer: NodeJS.Timeout | undefined
  private utilization = performance.eventLoopUtilization()
  private isIdle = false
  private samplesLeft = idleSamples

  constructor(private readonly resolutionMs: number) {
    // The turn that builds the process is not a delay.
    this.timer = setTimeout(() => this.wait(), 0).unref()
  }

  /** In seconds, since the last reset. */
  get window(): DelayWindow {
    const { microseconds } = this
    if (microseconds.count === 0) return { p50: 0, p99: 0, max: 0 }
    return { p50: microseconds.percentile(50) / 1e6, p99: microseconds.percentile(99) / 1e6, max: microseconds.max / 1e6 }
  }

  reset(): void {
    this.microseconds.reset()
  }

  stop(): void {
    clearTimeout(this.timer)
  }

  private wait(): void {
    const waitMs = this.isIdle ? msUntilTick(this.resolutionMs * idleSamples) : this.resolutionMs
    const dueMs = performance.now() + waitMs
    this.timer = setTimeout(() => this.sample(waitMs, Math.max(0, performance.now() - dueMs)), waitMs).unref()
  }

  private sample(waitedMs: number, lateMs: number): void {
    const { microseconds, resolutionMs } = this
    const record = (ms: number) => microseconds.record(Math.ceil(ms * 1000))
    record(resolutionMs + lateMs)
    for (let skipped = Math.round(waitedMs / resolutionMs) - 1; skipped > 0; skipped--) record(resolutionMs)
    if (this.isIdle || --this.samplesLeft === 0) {
      const now = performance.eventLoopUtilization()
      this.isIdle = performance.eventLoopUtilization(now, this.utilization).utilization < idleUtilizationMax
      this.utilization = now
      this.samplesLeft = idleSamples
    }
    this.wait()
  }
}
