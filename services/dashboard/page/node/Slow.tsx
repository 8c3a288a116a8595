/**
 * What is slow: the disk, the broker itself, or those who take messages.
 */
import type { History, HistorySample } from "@effectmq/schemas/admin/History"
import type { SlowSubscriberSummary } from "@effectmq/schemas/admin/SlowSubscribers"
import { useLive } from "../live.js"
import { milliseconds, short } from "../text.js"
import { NameLink } from "../ui.js"
import { Panel, type Row } from "./Panel.js"

const shownMax = 4

/** The newest figure, and the largest of the last half hour. */
const figure = (id: string, what: string, samples: History["samples"], of: (sample: HistorySample) => number | undefined) => {
  const values = samples.map(of).filter((value) => value !== undefined)
  const last = values.at(-1)
  return last === undefined
    ? []
    : [{ id, what, detail: `recent peak ${milliseconds(Math.max(...values))}`, value: milliseconds(last) }]
}

export const Slow = () => {
  const history = useLive<History>(["history"])
  const slow = useLive<ReadonlyArray<SlowSubscriberSummary>>(["slow-subscribers"])
  const samples = history.data?.samples ?? []
  const slowest = slow.data?.toSorted((left, right) => right.latencyMs - left.latencyMs).slice(0, shownMax)
  const rows: ReadonlyArray<Row> = [
    ...figure("sync", "Disk sync", samples, ({ syncMs }) => syncMs),
    ...figure("loop", "Event loop delay", samples, ({ eventLoopMs }) => eventLoopMs),
    ...(slowest ?? []).map(({ clientId, latencyMs, topic }) => ({
      id: `${clientId} ${topic}`,
      what: <NameLink place="clients" name={clientId} />,
      detail: `slow to acknowledge ${short(topic)}`,
      value: milliseconds(latencyMs)
    }))
  ]
  return (
    <Panel
      title="Latency"
      rows={history.data === undefined || slowest === undefined ? undefined : rows}
      none="No data yet."
      problem={history.error ?? slow.error}
      more={slowest?.length === 0 ? <span class="quiet">No slow subscribers.</span> : undefined}
    />
  )
}
