/**
 * The time that each long job has taken within one window.
 */
import type { JobStep } from "@effectmq/runtime/scheduler/Scheduler"
import type { LabelledValue } from "../Meters.js"

/** The broker's names are constants, but a program that embeds it may compute names. Further jobs count as "other". */
export const jobNamesMax = 512
const listedJobsMax = 10

export class JobTimes {
  longestStep: JobStep | undefined
  /** It is never empty, so that an idle node has the metric too. */
  private readonly timesByName = new Map([["other", { sumMs: 0, maxMs: 0 }]])

  add(step: JobStep): void {
    const { timesByName } = this
    if (step.ms > (this.longestStep?.ms ?? 0)) this.longestStep = step
    const name = timesByName.size < jobNamesMax || timesByName.has(step.name) ? step.name : "other"
    const { maxMs = 0, sumMs = 0 } = timesByName.get(name) ?? {}
    timesByName.set(name, { sumMs: sumMs + step.ms, maxMs: Math.max(maxMs, step.ms) })
  }

  /** The gauges of the jobs with the longest steps, in seconds. */
  values(): Array<LabelledValue> {
    return [...this.timesByName]
      .sort(([, left], [, right]) => right.maxMs - left.maxMs)
      .slice(0, listedJobsMax)
      .flatMap(([name, { maxMs, sumMs }]) => [
        { labels: { name, statistic: "max" }, value: maxMs / 1000 },
        { labels: { name, statistic: "sum" }, value: sumMs / 1000 }
      ])
  }
}
