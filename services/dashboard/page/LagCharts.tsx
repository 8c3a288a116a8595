/**
 * The charts of one connector or mirror, from the history that the brokers keep.
 */
import type { LagHistory, LagSample } from "@effectmq/schemas/admin/LagHistory"
import { useLive } from "./live.js"
import { Chart, ratesOf } from "./node/charts.js"
import { duration, number, rate } from "./text.js"

/** The line has a gap where a mirror has copied nothing, or has not known the lag of every partition. */
const lagOf = ({ knownPartitions = 1, lag, partitions = 1 }: LagSample) =>
  partitions > 0 && knownPartitions >= partitions ? lag : null

export const LagCharts = ({ of, name }: { readonly of: "connectors" | "mirrors"; readonly name: string }) => {
  const samples = useLive<LagHistory>([of, name, "history"]).data?.samples ?? []
  if (samples.length < 2)
    return <p class="card quiet wide">The charts begin once the broker has taken two samples, five seconds apart.</p>
  const times = samples.map(({ atMs }) => atMs / 1000)
  const behind = samples.map(({ lagSeconds = null, partitions }) => (partitions === 0 ? null : lagSeconds))
  return (
    <>
      <Chart title="Lag" times={times} lines={[{ label: "records", values: samples.map(lagOf) }]} show={number} />
      {of === "mirrors" ? (
        <Chart
          title="Seconds behind the source"
          times={times}
          lines={[{ label: "in the slowest partition", values: behind }]}
          show={duration}
        />
      ) : (
        <Chart
          title="Messages per second"
          times={times}
          lines={[{ label: "sent", values: ratesOf(samples, ({ sent = 0 }) => sent) }]}
          show={rate}
        />
      )}
    </>
  )
}
