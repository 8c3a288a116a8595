/**
 * Lines over the last half hour, under what they say now or at the time that somebody points to.
 */
import { useEffect, useRef, useState } from "preact/hooks"
import uPlot from "uplot"
import "uplot/dist/uPlot.min.css"

const heightPx = 130
const spanSecondsMin = 120
const dark = matchMedia("(prefers-color-scheme: dark)")

const minutes = [1, 2, 5, 10, 15].map((count) => count * 60)

export interface Line {
  readonly label: string
  readonly values: ReadonlyArray<number | null>
}

/** The rate per second between each sample and the one before it. It is null where the counter was reset. */
export const ratesOf = <A extends { readonly atMs: number }>(
  samples: ReadonlyArray<A>,
  of: (sample: A) => number
): Array<number | null> =>
  samples.map((sample, at) => {
    const before = samples[at - 1]
    if (before === undefined || sample.atMs <= before.atMs || of(sample) < of(before)) return null
    return ((of(sample) - of(before)) * 1000) / (sample.atMs - before.atMs)
  })

const clock = (seconds: number): string =>
  new Date(seconds * 1000).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hour12: false })

const short = (value: number): string => value.toLocaleString("en", { notation: "compact" })

const draw = (element: HTMLDivElement, labels: ReadonlyArray<string>, data: uPlot.AlignedData, point: (at?: number) => void) => {
  const style = getComputedStyle(element)
  const colour = (name: string) => style.getPropertyValue(name)
  const axis = { stroke: colour("--quiet"), ticks: { show: false }, font: "11px system-ui, sans-serif" }
  return new uPlot(
    {
      width: element.clientWidth,
      height: heightPx,
      legend: { show: false },
      cursor: { drag: { x: false, y: false }, y: false },
      scales: {
        x: { range: (_, min, max) => [Math.min(min, max - spanSecondsMin), max] },
        y: { range: (_, __, max) => [0, Math.max(1, max * 1.15)] }
      },
      series: [
        {},
        ...labels.map((label, index) => ({
          label,
          width: 1.75,
          stroke: colour(index === 0 ? "--accent" : "--second"),
          ...(index === 0 ? { fill: colour("--accent-soft") } : {}),
          points: { show: false }
        }))
      ],
      axes: [
        { ...axis, grid: { show: false }, size: 24, space: 70, incrs: minutes, values: (_, ticks) => ticks.map(clock) },
        { ...axis, grid: { stroke: colour("--line"), width: 1 }, size: 44, space: 32, values: (_, ticks) => ticks.map(short) }
      ],
      hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? undefined)] }
    },
    data,
    element
  )
}

export const Chart = ({
  title,
  times,
  lines,
  show,
  wide = false
}: {
  readonly title: string
  /** Seconds since 1970. */
  readonly times: ReadonlyArray<number>
  readonly lines: ReadonlyArray<Line>
  /** One value in words. */
  readonly show: (value: number) => string
  readonly wide?: boolean
}) => {
  const place = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot>(undefined)
  const [pointed, setPointed] = useState<number>()
  const [isDark, setDark] = useState(dark.matches)
  const data = [times, ...lines.map(({ values }) => values)] as unknown as uPlot.AlignedData
  useEffect(() => {
    const follow = () => setDark(dark.matches)
    dark.addEventListener("change", follow)
    return () => dark.removeEventListener("change", follow)
  }, [])
  useEffect(() => {
    const element = place.current
    if (element === null) return
    const labels = lines.map(({ label }) => label)
    const made = draw(element, labels, data, setPointed)
    plot.current = made
    const resize = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: heightPx }))
    resize.observe(element)
    return () => {
      resize.disconnect()
      made.destroy()
    }
  }, [isDark])
  useEffect(() => plot.current?.setData(data))
  const at = pointed !== undefined && pointed < times.length ? pointed : times.length - 1
  return (
    <section class={`card chart${wide ? " wide" : ""}`} aria-label={title}>
      <div class="chart-head">
        <h2>{title}</h2>
        {at === times.length - 1 ? null : <span class="quiet">{clock(times[at] ?? 0)}</span>}
      </div>
      <p class="values">
        {lines.map(({ label, values }) => {
          const value = values[at]
          return (
            <span key={label}>
              <strong>{value === null || value === undefined ? "–" : show(value)}</strong> {label}
            </span>
          )
        })}
      </p>
      <div ref={place} aria-hidden="true" />
    </section>
  )
}
