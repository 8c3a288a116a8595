/**
 * The figures of several processes as those of one node. What counts is added up; what says how long something takes, or when it was, is that
 * of the slowest.
 */
import type { HistorySample } from "@effectmq/schemas/admin/History"
import { memoryByPart } from "@effectmq/schemas/admin/Memory"
import type { Status } from "@effectmq/schemas/admin/Status"

/** By the name of a meter, without its labels. Each process has all retained messages; the last three are 0 or 1. */
const isLargest = (name: string): boolean =>
  /(_seconds|_info|_ratio|_percent|_retained_messages|_retained_bytes|_alarm_active|_fenced|_watermark)$/.test(name)

const nameOf = (series: string): string => series.slice(0, series.includes("{") ? series.indexOf("{") : undefined)

/** Every process has these figures for the whole cluster. */
const isOfCluster = (series: string): boolean => series.startsWith("effectmq_tenant_")

const both = (series: string, left: number, right: number, isCounted: boolean): number =>
  (!isCounted && isLargest(nameOf(series))) || isOfCluster(series) || /[{,]quantile="/.test(series)
    ? Math.max(left, right)
    : left + right

interface Family {
  readonly comments: Array<string>
  readonly valuesBySeries: Map<string, number>
  isGauge: boolean
}

/** Texts in Prometheus' format. */
export const sumMetrics = (texts: ReadonlyArray<string>): string => {
  const families = new Map<string, Family>()
  for (const text of texts) {
    let family: Family | undefined
    for (const line of text.split("\n")) {
      if (line.startsWith("#")) {
        const [, kind, name = "", type] = line.split(" ")
        const known = families.get(name)
        family = known ?? { comments: [], valuesBySeries: new Map(), isGauge: false }
        families.set(name, family)
        if (kind === "TYPE") family.isGauge = type === "gauge"
        if (!family.comments.includes(line)) family.comments.push(line)
      } else if (line !== "" && family !== undefined) {
        const at = line.lastIndexOf(" ")
        const series = line.slice(0, at)
        const value = Number(line.slice(at + 1))
        const known = family.valuesBySeries.get(series)
        family.valuesBySeries.set(series, known === undefined ? value : both(series, known, value, !family.isGauge))
      }
    }
  }
  const lines = [...families.values()].flatMap(({ comments, valuesBySeries }) => [
    ...comments,
    ...Array.from(valuesBySeries, ([series, value]) => `${series} ${Number.isNaN(value) ? "Nan" : value}`),
    ""
  ])
  return lines.join("\n")
}

export const sumStatus = (own: Status, others: ReadonlyArray<Status>): Status => {
  const meters: Record<string, number> = { ...own.meters }
  for (const other of others) {
    for (const [series, value] of Object.entries(other.meters)) {
      const known = meters[series]
      meters[series] = known === undefined ? value : both(series, known, value, nameOf(series).endsWith("_total"))
    }
  }
  const residentMemoryBytes = others.reduce((sum, other) => sum + other.residentMemoryBytes, own.residentMemoryBytes)
  return { ...own, meters, residentMemoryBytes }
}

/** The newest samples belong together: all processes take them at the same pace. */
export const sumHistory = (
  own: ReadonlyArray<HistorySample>,
  others: ReadonlyArray<ReadonlyArray<HistorySample>>
): ReadonlyArray<HistorySample> =>
  own.map((sample, index) => {
    const fromEnd = own.length - index
    const sum: { -readonly [Key in keyof HistorySample]: HistorySample[Key] } = { ...sample }
    for (const samples of others) {
      const other = samples[samples.length - fromEnd]
      if (other === undefined) continue
      sum.messagesIn += other.messagesIn
      sum.messagesOut += other.messagesOut
      sum.connections += other.connections
      sum.residentMemoryBytes += other.residentMemoryBytes
      if (other.waiting === undefined) delete sum.waiting
      else if (sum.waiting !== undefined) sum.waiting += other.waiting
      const parts = sum.memoryByPart
      if (parts !== undefined) sum.memoryByPart = memoryByPart((part) => parts[part] + (other.memoryByPart?.[part] ?? 0))
      if (other.syncMs !== undefined) sum.syncMs = Math.max(sum.syncMs ?? 0, other.syncMs)
      if (other.eventLoopMs !== undefined) sum.eventLoopMs = Math.max(sum.eventLoopMs ?? 0, other.eventLoopMs)
    }
    return sum
  })
