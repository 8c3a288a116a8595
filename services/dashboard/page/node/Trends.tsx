/**
 * The last half hour: what comes and goes, who is there, what waits, and what it takes.
 */
import type { History, HistorySample } from "@effectmq/schemas/admin/History"
import { useLive } from "../live.js"
import { bytes, number, rate } from "../text.js"
import { Chart } from "./charts.js"

/** What each second brought, from totals at both ends of it; none where the broker started in between. */
const ratesOf = (samples: History["samples"], of: (sample: HistorySample) => number): Array<number | null> =>
  samples.map((sample, at) => {
    const before = samples[at - 1]
    if (before === undefined || sample.atMs <= before.atMs || of(sample) < of(before)) return null
    return ((of(sample) - of(before)) * 1000) / (sample.atMs - before.atMs)
  })

const mebibyte = 1024 ** 2
const gibibyte = 1024 ** 3

const diskUsed = ({ diskFreeBytes, diskTotalBytes }: HistorySample): number | null =>
  diskFreeBytes === undefined || diskTotalBytes === undefined ? null : (diskTotalBytes - diskFreeBytes) / gibibyte

export const Trends = () => {
  const history = useLive<History>(["history"])
  const samples = history.data?.samples ?? []
  const of = (value: (sample: HistorySample) => number | null) => samples.map(value)
  const times = samples.map(({ atMs }) => atMs / 1000)
  const free = samples.at(-1)?.diskFreeBytes
  // What is not there yet has its place already.
  if (samples.length < 2) return <p class="quiet trends-to-come">Collecting data…</p>
  return (
    <div class="charts">
      <Chart
        wide
        title="Messages per second"
        times={times}
        lines={[
          { label: "in", values: ratesOf(samples, ({ messagesIn }) => messagesIn) },
          { label: "out", values: ratesOf(samples, ({ messagesOut }) => messagesOut) }
        ]}
        show={rate}
      />
      <Chart
        title="Queued messages"
        times={times}
        lines={[{ label: "queued", values: of(({ waiting = null }) => waiting) }]}
        show={number}
      />
      <Chart
        title="Connections"
        times={times}
        lines={[{ label: "open", values: of(({ connections }) => connections) }]}
        show={number}
      />
      <Chart
        title="Memory (MiB)"
        times={times}
        lines={[{ label: "used", values: of(({ residentMemoryBytes }) => residentMemoryBytes / mebibyte) }]}
        show={(value) => bytes(value * mebibyte)}
      />
      <Chart
        title="Disk (GiB)"
        times={times}
        lines={[{ label: free === undefined ? "used" : `used, ${bytes(free)} free`, values: of(diskUsed) }]}
        show={(value) => bytes(value * gibibyte)}
      />
    </div>
  )
}
