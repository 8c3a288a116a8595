/**
 * The lag of one node's connectors or mirrors in the last half hour, for the dashboard's charts.
 *
 * Only changes are kept, so an idle job takes almost no memory. All nodes report the same instants, so that their samples can be added.
 */
import type { LagHistory, LagSample } from "@effectmq/schemas/admin/LagHistory"
import type { MergedList } from "../http/ListOrder.js"

export type LagFigures = Omit<LagSample, "atMs">

const stepMs = 5000
const spanMs = 360 * stepMs
/** This many busy jobs take about 15 MB. Further jobs have no history. */
const jobsMax = 500

export class LagHistories {
  private changesByKey = new Map<string, Array<LagSample>>()

  /** Takes the figures of all jobs, by `<tenant>/<name>`. The history of any other job is dropped. */
  record(jobs: Iterable<readonly [key: string, figures: LagFigures]>, nowMs: number): void {
    const before = this.changesByKey
    this.changesByKey = new Map()
    const atMs = Math.ceil(nowMs / stepMs) * stepMs
    for (const [key, figures] of jobs) {
      if (this.changesByKey.size === jobsMax) return
      const changes = before.get(key) ?? []
      this.changesByKey.set(key, changes)
      // The clock may have been set back.
      while (changes.length > 0 && changes[changes.length - 1].atMs >= atMs) changes.pop()
      const last = changes.at(-1)
      if (Object.entries(figures).some(([name, value]) => last?.[name as keyof LagFigures] !== value))
        changes.push({ atMs, ...figures })
      while (changes.length > 1 && changes[1].atMs <= atMs - spanMs) changes.shift()
    }
  }

  of(tenant: string, name: string, nowMs: number): LagHistory {
    const changes = this.changesByKey.get(`${tenant}/${name}`) ?? []
    const endMs = (Math.floor(nowMs / stepMs) + 1) * stepMs
    const samples: Array<LagSample> = []
    for (const [index, change] of changes.entries()) {
      // The lag was not known at that time.
      if (Number.isNaN(change.lag)) continue
      const untilMs = Math.min(endMs, changes.at(index + 1)?.atMs ?? endMs)
      for (let atMs = Math.max(change.atMs, endMs - spanMs); atMs < untilMs; atMs += stepMs) samples.push({ ...change, atMs })
    }
    return { samples }
  }
}

const added = (left: LagSample, right: LagSample): LagSample => {
  const sum = (name: keyof LagFigures) => (left[name] === undefined ? undefined : left[name] + (right[name] ?? 0))
  const most = (name: keyof LagFigures) => (left[name] === undefined ? undefined : Math.max(left[name], right[name] ?? 0))
  return {
    atMs: left.atMs,
    lag: left.lag + right.lag,
    sent: sum("sent"),
    lagSeconds: most("lagSeconds"),
    partitions: most("partitions"),
    knownPartitions: sum("knownPartitions")
  }
}

const sumHistories = (histories: ReadonlyArray<LagHistory>): LagHistory => {
  const byTime = new Map<number, LagSample>()
  for (const sample of histories.flatMap(({ samples }) => samples)) {
    const other = byTime.get(sample.atMs)
    byTime.set(sample.atMs, other === undefined ? sample : added(other, sample))
  }
  // A node that has answered later may have one more sample than the others.
  const lastMs = Math.min(...histories.flatMap(({ samples }) => samples.at(-1)?.atMs ?? []))
  return { samples: [...byTime.values()].filter(({ atMs }) => atMs <= lastMs).sort((left, right) => left.atMs - right.atMs) }
}

/** Combines the answers of the nodes for a resource that has both histories and other answers, which `sum` combines. */
export const summedWithHistories = (sum: NonNullable<MergedList["sum"]>): MergedList => ({
  sum: (answers, isPartial) =>
    "samples" in (answers[0] as object) ? sumHistories(answers as ReadonlyArray<LagHistory>) : sum(answers, isPartial)
})
