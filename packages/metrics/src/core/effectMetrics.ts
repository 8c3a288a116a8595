/**
 * The program's own metrics of Effect's module `Metric`, in the text format of Prometheus. This module is loaded by the first scrape.
 */
import * as Context from "effect/Context"
import * as Metric from "effect/Metric"
import * as PrometheusMetrics from "effect/observability/PrometheusMetrics"
import { type MeterTable, tooManyNames, userNamesMax } from "./MeterTable.js"

/**
 * Prometheus refuses a whole scrape that has two families of one name, so a name keeps its first type, and the table's names come first.
 * The table's limit on series applies too, and the table is told what is omitted.
 */
export const effectMetricsText = (context: Context.Context<never>, table: MeterTable): string => {
  const exported: Metric.MetricRegistry = new Map()
  const familiesByName = new Map<string, { readonly type: string; readonly labelSets: Set<string>; room: number }>()
  for (const [key, metric] of Context.get(context, Metric.MetricRegistry)) {
    const name = metric.id.replace(/[^a-zA-Z0-9:]+/g, "_").replace(/_$/, "")
    if (familiesByName.size >= userNamesMax && !familiesByName.has(name)) {
      table.omit(name, tooManyNames)
      continue
    }
    const family = familiesByName.getOrInsertComputed(name, () => ({
      type: metric.type,
      labelSets: new Set(),
      room: table.seriesPerNameMax
    }))
    if (family.room === 0 && family.type === metric.type) {
      table.cutNames.add(name)
      continue
    }
    const labels = JSON.stringify(Object.entries(metric.attributes ?? {}).sort())
    if (table.familiesByName.has(name) || family.type !== metric.type || family.labelSets.has(labels)) {
      table.omit(name, "another metric has the same name")
      continue
    }
    family.labelSets.add(labels)
    // A frequency has a series for each value that has occurred.
    const seriesCount = metric.type === "Frequency" ? metric.hooks.get(context).occurrences.size : 1
    const isCut = metric.type === "Frequency" && seriesCount > family.room
    exported.set(key, isCut ? withFewValues(metric, family.room) : metric)
    if (isCut) table.cutNames.add(name)
    family.room = Math.max(0, family.room - seriesCount)
  }
  return PrometheusMetrics.formatUnsafe(Context.add(context, Metric.MetricRegistry, exported))
}

const withFewValues = (metric: Metric.Metric.Metadata<string, Metric.FrequencyState>, countMax: number) => {
  const get = (context: Context.Context<never>) => ({
    occurrences: new Map(metric.hooks.get(context).occurrences.entries().take(countMax))
  })
  return { ...metric, hooks: { ...metric.hooks, get } }
}
