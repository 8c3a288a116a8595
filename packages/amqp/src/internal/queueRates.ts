/**
 * Rates of queues, from the totals that earlier requests saw: a queue that nobody asks about costs nothing.
 * A rate is the average since a request at least `sampleMs` ago or, while there is none so old, since the first.
 */
import type { AmqpFlow } from "@effectmq/schemas/admin/AmqpDetails"

const sampleMs = 5000
/** Over less time, one message would look like a flood. */
const spanMsMin = 1000

interface Sample {
  readonly atMs: number
  readonly totals: AmqpFlow
}

export const noFlow: AmqpFlow = { published: 0, delivered: 0, acknowledged: 0, redelivered: 0 }

const samplesByQueue = new WeakMap<object, { older: Sample; newer: Sample }>()

export const ratesOf = (queue: object, totals: AmqpFlow, nowMs: number): AmqpFlow => {
  const now = { atMs: nowMs, totals }
  const samples = samplesByQueue.get(queue)
  if (samples === undefined) {
    samplesByQueue.set(queue, { older: now, newer: now })
    return noFlow
  }
  if (nowMs - samples.newer.atMs >= sampleMs) [samples.older, samples.newer] = [samples.newer, now]
  const { older } = samples
  const spanMs = Math.max(spanMsMin, nowMs - older.atMs)
  const rate = (key: keyof AmqpFlow) => Math.round((10_000 * (totals[key] - older.totals[key])) / spanMs) / 10
  return {
    published: rate("published"),
    delivered: rate("delivered"),
    acknowledged: rate("acknowledged"),
    redelivered: rate("redelivered")
  }
}
