/**
 * The program's own metrics of Effect's module `Metric`, in the text format of Prometheus. This module is loaded by the first scrape.
 */
import * as Context from "effect/Context"
import * as Metric from "effect/Metric"
import * as PrometheusMetrics from "effect/observability/PrometheusMetrics"
import type { MeterTable } from "./MeterTable.js"

/**
 * Prometheus refuses a whole scrape that has two families of one name, so a name keeps its first type, and the table's names come first.
 * The table's limit on series applies too, and the table is told what is omitted.
 */
export const effectMetricsText = (context: Context.Context<never>, table: MeterTable): string => {
  const exported: Metric.MetricRegistry = new Map()
  const familiesByName = new Map<string, { readonly type: string; readonly labelSets: Set<string> }>()
  for (const [key, metric] of Context.get(context, Metric.MetricRegistry)) {
    const name = metric.id.replace(/[^a-zA-Z0-9:]+/g, "_").replace(/_$/, "")
    const family = familiesByName.getOrInsertComputed(name, () => ({ type: metric.type, labelSets: new Set() }))
    const labels = JSON.stringify(Object.entries(metric.attributes ?? {}).sort())
    if (table.familiesByName.has(name) || family.type !== metric.type || family.labelSets.has(labels))
      table.omit(name, "another metric has the same name")
    else if (family.labelSets.size >= table.seriesPerNameMax) table.cutNames.add(name)
    else {
      family.labelSets.add(labels)
      exported.set(key, metric.type === "Frequency" ? withFewValues(metric, name, table) : metric)
    }
  }
  return PrometheusMetrics.formatUnsafe(Context.add(context, Metric.MetricRegistry, exported))
}

/** A frequency has a series for each value that has occurred. */
const withFewValues = (metric: Metric.Metric.Metadata<string, Metric.FrequencyState>, name: string, table: MeterTable) => {
  const get = (context: Context.Context<never>) => {
    const { occurrences } = metric.hooks.get(context)
    if (occurrences.size > table.seriesPerNameMax) table.cutNames.add(name)
    return { occurrences: new Map(occurrences.entries().take(table.seriesPerNameMax)) }
  }
  return { ...metric, hooks: { ...metric.hooks, get } }
}
