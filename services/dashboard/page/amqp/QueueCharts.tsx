/**
 * The charts of one queue, from the history that the broker keeps.
 */
import type { AmqpQueueDetails, AmqpQueueHistory } from "@effectmq/schemas/admin/AmqpDetails"
import { Chart, ratesOf } from "../node/charts.js"
import { RecentChart } from "../node/RecentChart.js"
import { number, rate } from "../text.js"

const trafficTitle = "Messages per second"
const lengthTitle = "Queued messages"

export const QueueCharts = ({
  history,
  queue
}: {
  readonly queue: AmqpQueueDetails
  readonly history: AmqpQueueHistory | undefined
}) => {
  const samples = history?.samples ?? []
  // A new queue has no history yet.
  if (samples.length < 2) {
    return (
      <>
        <RecentChart title={trafficTitle} values={{ in: queue.rates.published, out: queue.rates.delivered }} show={rate} />
        {queue.ready === undefined || queue.unacknowledged === undefined ? null : (
          <RecentChart title={lengthTitle} values={{ ready: queue.ready, unacked: queue.unacknowledged }} show={number} />
        )}
      </>
    )
  }
  const times = samples.map(({ atMs }) => atMs / 1000)
  // The last point is the current length, so that the chart agrees with the figures above it.
  const lengths = [...samples, queue]
  return (
    <>
      <Chart
        title={trafficTitle}
        times={times}
        lines={[
          { label: "in", values: ratesOf(samples, ({ published }) => published) },
          { label: "out", values: ratesOf(samples, ({ delivered }) => delivered) }
        ]}
        show={rate}
      />
      <Chart
        title={lengthTitle}
        times={[...times, (times.at(-1) ?? 0) + 1]}
        lines={[
          { label: "ready", values: lengths.map(({ ready = null }) => ready) },
          { label: "unacked", values: lengths.map(({ unacknowledged = null }) => unacknowledged) }
        ]}
        show={number}
      />
    </>
  )
}
