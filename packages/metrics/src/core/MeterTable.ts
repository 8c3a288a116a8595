/**
 * The values behind the port: families of series, by name and labels, as plain numbers.
 *
 * Invariants, asserted because breaking one is a bug of the caller: a name has one kind, one help text's worth of meaning,
 * one set of label names and one list of buckets; a family has at most `seriesPerNameMax` series, so that a label value that
 * comes from clients fails in the first test that tries it and not in a Prometheus server that runs out of memory.
 *
 * A user's metric, whose name lacks the prefix, is often registered while a message is handled. If it breaks an invariant, it is only omitted.
 */
import type { Counter, GaugesOptions, Histogram, HistogramSummary, LabelledValue, Labels, MetersService } from "../Meters.js"

export const seriesPerNameMaxDefault = 200

export interface CounterSeries {
  readonly kind: "counter"
  readonly labels: Labels
  readonly counter: Counter
}

export interface ObservableCounterSeries {
  readonly kind: "observable counter"
  readonly labels: Labels
  read: () => number
}

export interface GaugeSeries {
  readonly kind: "gauge"
  readonly labels: Labels
  read: () => number
}

export interface HistogramSeries {
  readonly kind: "histogram"
  readonly labels: Labels
  readonly histogram: BucketHistogram
}

export type Series = CounterSeries | ObservableCounterSeries | GaugeSeries | HistogramSeries

export interface Family {
  readonly name: string
  readonly help: string
  readonly kind: Series["kind"]
  readonly labelNames: ReadonlyArray<string>
  /** Upper bounds, ascending, of a histogram; else empty. */
  readonly buckets: ReadonlyArray<number>
  readonly seriesByLabels: Map<string, Series>
  /** Of gauges that come and go; they have no series. */
  readAll?: () => ReadonlyArray<LabelledValue>
  isOnlyExported?: boolean
}

/** A histogram of plain numbers: `counts[i]` observations lie in (`bounds[i - 1]`, `bounds[i]`]; the last count is above all bounds. */
export class BucketHistogram implements Histogram {
  readonly counts: Float64Array
  sum = 0
  count = 0

  constructor(readonly bounds: ReadonlyArray<number>) {
    this.counts = new Float64Array(bounds.length + 1)
  }

  observe(value: number): void {
    const bounds = this.bounds
    let low = 0
    let high = bounds.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((bounds[middle] as number) < value) low = middle + 1
      else high = middle
    }
    this.counts[low] = (this.counts[low] as number) + 1
    this.sum += value
    this.count += 1
  }
}

const omissionsMax = 100

/** A user may build names from clients' data, which the limit on the series of one name would not stop. */
export const userNamesMax = 1000
export const tooManyNames = `there are more than ${userNamesMax} metric names`

const isOwn = (name: string): boolean => name.startsWith("effectmq_")

/** As Effect does for its metrics, `orders.seen` becomes `orders_seen`. */
const exportedName = (name: string): string => (isOwn(name) ? name : name.replace(/[^\w:]|^(?=\d|$)/g, "_"))

const namePattern = /^effectmq_[a-z0-9]+(_[a-z0-9]+)*$/
const labelNamePattern = /^[a-zA-Z][a-zA-Z0-9_]*$/
/** Names of labels that the exposition format writes itself. */
const reservedLabelNames: ReadonlySet<string> = new Set(["le"])

const escapeLabelValue = (value: string): string => value.replace(/\\/g, "\\\\").replace(/"/g, '\\"').replace(/\n/g, "\\n")

/** `{a="1",b="2"}` with names in order, or "" without labels. */
const labelsToString = (labels: Labels): string => {
  const names = Object.keys(labels).sort()
  if (names.length === 0) return ""
  return `{${names.map((name) => `${name}="${escapeLabelValue(String(labels[name]))}"`).join(",")}}`
}

export class MeterTable implements MetersService {
  readonly familiesByName = new Map<string, Family>()
  /** The names of the metrics that have had more values than `seriesPerNameMax`. */
  readonly cutNames = new Set<string>()
  /** The first reason for which a series of a user's metric has been omitted. */
  readonly omissionsByName = new Map<string, string>()
  private userNameCount = 0

  /**
   * @param onFamily called once per new family, so that an exporter can register it
   */
  constructor(
    readonly seriesPerNameMax: number = seriesPerNameMaxDefault,
    private readonly onFamily: (family: Family) => void = () => {}
  ) {}

  counter(name: string, help: string, labels: Labels = {}): Counter {
    const family = this.family("counter", name, help, labels, [])
    if (family === undefined) return { value: 0 }
    const key = labelsToString(labels)
    const known = family.seriesByLabels.get(key)
    if (known !== undefined) return (known as CounterSeries).counter
    const series: CounterSeries = { kind: "counter", labels, counter: { value: 0 } }
    this.add(family, key, series)
    return series.counter
  }

  observableCounter(name: string, help: string, read: () => number, labels: Labels = {}): void {
    this.observe("observable counter", name, help, read, labels)
  }

  gauge(name: string, help: string, read: () => number, labels: Labels = {}): void {
    this.observe("gauge", name, help, read, labels)
  }

  gauges(name: string, help: string, read: () => ReadonlyArray<LabelledValue>, options: GaugesOptions = {}): void {
    const family = this.family(options.isCounter === true ? "observable counter" : "gauge", name, help, {}, [])
    if (family === undefined) return
    family.isOnlyExported = options.isOnlyExported === true
    family.readAll = () => {
      try {
        const values = read()
        if (values.length > this.seriesPerNameMax) this.cutNames.add(name)
        return values.slice(0, this.seriesPerNameMax)
      } catch {
        return []
      }
    }
  }

  histogram(name: string, help: string, buckets: ReadonlyArray<number>, labels: Labels = {}): Histogram {
    const family = this.family("histogram", name, help, labels, buckets)
    if (family === undefined) return new BucketHistogram([])
    const key = labelsToString(labels)
    const known = family.seriesByLabels.get(key)
    if (known !== undefined) return (known as HistogramSeries).histogram
    const series: HistogramSeries = { kind: "histogram", labels, histogram: new BucketHistogram(family.buckets) }
    this.add(family, key, series)
    return series.histogram
  }

  snapshot(): ReadonlyMap<string, number> {
    const values = new Map<string, number>()
    for (const family of this.familiesByName.values()) {
      if (family.isOnlyExported === true) continue
      for (const { labels, value } of family.readAll?.() ?? []) values.set(family.name + labelsToString(labels), value)
      for (const [labels, series] of family.seriesByLabels) {
        switch (series.kind) {
          case "counter":
            values.set(family.name + labels, series.counter.value)
            break
          case "observable counter":
          case "gauge":
            values.set(family.name + labels, readNow(series))
            break
          case "histogram":
            values.set(`${family.name}_count${labels}`, series.histogram.count)
            values.set(`${family.name}_sum${labels}`, series.histogram.sum)
        }
      }
    }
    return values
  }

  value(name: string, labels: Labels = {}): number | undefined {
    const series = this.series(name, labels)
    if (series === undefined || series.kind === "histogram") return undefined
    return series.kind === "counter" ? series.counter.value : readNow(series)
  }

  summary(name: string, labels: Labels = {}): HistogramSummary | undefined {
    const series = this.series(name, labels)
    return series?.kind === "histogram" ? { count: series.histogram.count, sum: series.histogram.sum } : undefined
  }

  omit(name: string, reason: string): void {
    if (!this.omissionsByName.has(name) && this.omissionsByName.size < omissionsMax) this.omissionsByName.set(name, reason)
  }

  private observe(kind: "observable counter" | "gauge", name: string, help: string, read: () => number, labels: Labels): void {
    const family = this.family(kind, name, help, labels, [])
    if (family === undefined) return
    const key = labelsToString(labels)
    const known = family.seriesByLabels.get(key)
    if (known === undefined) this.add(family, key, { kind, labels, read })
    else (known as GaugeSeries | ObservableCounterSeries).read = read
  }

  private series(name: string, labels: Labels): Series | undefined {
    return this.familiesByName.get(exportedName(name))?.seriesByLabels.get(labelsToString(labels))
  }

  /** Undefined if a user's metric is omitted. */
  private family(
    kind: Series["kind"],
    given: string,
    help: string,
    labels: Labels,
    buckets: ReadonlyArray<number>
  ): Family | undefined {
    const name = exportedName(given)
    const labelNames = Object.keys(labels).sort()
    const known = this.familiesByName.get(name)
    const problem =
      namingProblem(kind, name, known) ??
      (known === undefined
        ? definitionProblem(kind, name, help, labelNames, buckets)
        : conflictWith(known, kind, labelNames, buckets))
    if (problem !== undefined) {
      if (isOwn(name)) throw new Error(`metrics: ${problem}`)
      return void this.omit(name, problem)
    }
    if (known !== undefined) return known
    if (!isOwn(name) && ++this.userNameCount > userNamesMax) return void this.omit(name, tooManyNames)
    const family: Family = { name, help, kind, labelNames, buckets: [...buckets], seriesByLabels: new Map() }
    this.familiesByName.set(name, family)
    this.onFamily(family)
    return family
  }

  private add({ name, seriesByLabels }: Family, key: string, series: Series): void {
    if (seriesByLabels.size < this.seriesPerNameMax) seriesByLabels.set(key, series)
    else if (isOwn(name)) throw new Error(`metrics: ${name} would have more than ${this.seriesPerNameMax} series: ${key}`)
    else this.cutNames.add(name)
  }
}

/** The conventions for the broker's own names. */
const namingProblem = (kind: Series["kind"], name: string, known: Family | undefined): string | undefined => {
  if (!isOwn(name)) return undefined
  if (kind === "gauge" && name.endsWith("_total")) return `gauge ${name} is named like a counter`
  if (kind.endsWith("counter") && !name.endsWith("_total")) return `the name of counter ${name} has to end in _total`
  if (known === undefined && !namePattern.test(name))
    return `${name} is no metric name: effectmq_, then lower-case words joined by _`
  return undefined
}

const definitionProblem = (
  kind: Series["kind"],
  name: string,
  help: string,
  labelNames: ReadonlyArray<string>,
  buckets: ReadonlyArray<number>
): string | undefined => {
  if (help.length === 0 && isOwn(name)) return `${name} needs a help text`
  const wrongLabel = labelNames.find((label) => !labelNamePattern.test(label) || reservedLabelNames.has(label))
  if (wrongLabel !== undefined) return `${wrongLabel} of ${name} is no label name`
  if (kind === "histogram" && buckets.length === 0) return `histogram ${name} needs buckets`
  return buckets.every((bound, at) => at === 0 || buckets[at - 1] < bound) ? undefined : `the buckets of ${name} do not ascend`
}

const conflictWith = (
  known: Family,
  kind: Series["kind"],
  labelNames: ReadonlyArray<string>,
  buckets: ReadonlyArray<number>
): string | undefined => {
  if (known.kind !== kind) return `${known.name} is a ${known.kind}, not a ${kind}`
  if (!sameItems(known.labelNames, labelNames)) return `${known.name} has the labels ${known.labelNames}, not ${labelNames}`
  return sameItems(known.buckets, buckets) ? undefined : `${known.name} has other buckets`
}

/** The current value; NaN where the reader throws, so that one broken reader does not hide every other value. */
export const readNow = (series: GaugeSeries | ObservableCounterSeries): number => {
  try {
    return series.read()
  } catch {
    return Number.NaN
  }
}

const sameItems = (a: ReadonlyArray<string | number>, b: ReadonlyArray<string | number>): boolean =>
  a.length === b.length && a.every((item, i) => item === b[i])
