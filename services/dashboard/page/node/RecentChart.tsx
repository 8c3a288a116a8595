/**
 * A chart of figures of which the broker keeps no history: it begins when the page is opened.
 */
import { useEffect, useRef, useState } from "preact/hooks"
import { Chart } from "./charts.js"

const sampleMs = 2000
const samplesMax = 300

export const RecentChart = ({
  title,
  values,
  show
}: {
  readonly title: string
  /** By label, as they are now. */
  readonly values: Readonly<Record<string, number>>
  readonly show: (value: number) => string
}) => {
  const now = useRef(values)
  now.current = values
  const sample = () => ({ seconds: Date.now() / 1000, values: now.current })
  const [samples, setSamples] = useState(() => [sample()])
  useEffect(() => {
    const timer = setInterval(() => setSamples((before) => [...before, sample()].slice(-samplesMax)), sampleMs)
    return () => clearInterval(timer)
  }, [])
  const all = [...samples, { seconds: Math.max(Date.now() / 1000, (samples.at(-1)?.seconds ?? 0) + 0.01), values }]
  return (
    <Chart
      title={title}
      times={all.map(({ seconds }) => seconds)}
      lines={Object.keys(values).map((label) => ({ label, values: all.map((one) => one.values[label] ?? null) }))}
      show={show}
    />
  )
}
