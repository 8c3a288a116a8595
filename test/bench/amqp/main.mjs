/**
 * `npm run bench -- amqp [options]`: EffectMQ beside RabbitMQ on this machine, in one run; options as for `mqtt`.
 */
import { median, number, table } from "../report.mjs"
import { cases } from "./cases.mjs"
import { measure, stopShared } from "./measure.mjs"
import { peers } from "./peers.mjs"
import { benchVersion10 } from "./version10.mjs"

const allCases = [...Object.keys(cases), "amqp-1.0"]

/** The part of its rate that a publisher keeps while its queue is drained; NaN in other cases. */
const keptOf = (runs) => median(runs.map(({ fillRate, publishRate }) => publishRate / fillRate))

const cellOf = (runs) => {
  if (runs === undefined) return ""
  if (runs.length === 0) return "did not work"
  const values = runs.map(({ value }) => value)
  const spread = values.length > 1 ? ` (${number(Math.min(...values))} to ${number(Math.max(...values))})` : ""
  const atOnce = runs[0].atOnce === undefined ? "" : ` after 30 s, ${number(runs[0].atOnce)} at once`
  const kept = Number.isNaN(keptOf(runs)) ? "" : `, publishing at ${Math.round(100 * keptOf(runs))} %`
  return `${number(median(values))}${spread}${kept}${atOnce}`
}

const rowOf = (name, one, results) => {
  const { bare = [], effectmq: ours = [], rabbitmq: theirs = [] } = results
  const valueOf = (runs) => (runs.length === 0 ? undefined : median(runs.map(({ value }) => value)))
  const ratio = valueOf(ours) / valueOf(theirs)
  const { bound, factor, ofBare = 0, publishingKept = 0 } = one.must
  const goal =
    bound === undefined
      ? `${factor} times RabbitMQ${one.higherIsBetter ? "" : " or less"}${ofBare > 0 ? `, ${100 * ofBare} % of the bare program` : ""}`
      : `${bound} ${one.unit} or less`
  const bareShare = valueOf(ours) / valueOf(bare)
  const isMet =
    bound === undefined
      ? (one.higherIsBetter ? ratio >= factor : ratio <= factor) && !(bareShare < ofBare) && !(keptOf(ours) < publishingKept)
      : valueOf(ours) <= bound
  const isKnown = bound === undefined ? !Number.isNaN(ratio) : ours.length > 0
  return {
    case: name,
    what: one.title,
    unit: one.unit,
    EffectMQ: cellOf(results.effectmq),
    RabbitMQ: cellOf(results.rabbitmq),
    ratio: Number.isNaN(ratio) ? "" : `${ratio.toFixed(2)}x`,
    "bare program": cellOf(results.bare),
    goal: publishingKept > 0 ? `${goal}, publishing at ${Math.round(100 * publishingKept)} %` : goal,
    met: isKnown ? (isMet ? "yes" : "no") : ""
  }
}

export const benchAmqp = async ({
  before,
  chosen = allCases.filter((name) => before !== undefined || cases[name]?.comparison !== "before"),
  asked = Object.keys(peers),
  onCase,
  runs,
  seconds,
  say
}) => {
  const unknown = chosen.filter((name) => !allCases.includes(name))
  if (unknown.length > 0) {
    say(`unknown: ${unknown.join(", ")}; there are ${allCases.join(", ")}`)
    return 2
  }
  const present = asked.filter((peer) => peers[peer]?.version() !== undefined)
  let failures = 0
  const rows = []
  for (const name of chosen.filter((one) => one in cases)) {
    const one = cases[name]
    const among = present.filter((peer) => one.among.includes(peer))
    const results = Object.fromEntries(among.map((peer) => [peer, []]))
    for (let run = 0; run < Math.min(runs, one.runsMax ?? runs); run++) {
      for (const peer of among) {
        try {
          const { value, ...more } = await measure(peer, {
            before,
            warmUpMs: 1500,
            durationMs: seconds * 1000,
            ...one,
            ...one.byPeer?.[peer]
          })
          results[peer].push({ value, ...more })
          const details = Object.entries(more).map(([key, detail]) => `${key} ${number(detail)}`)
          say(`${name} run ${run + 1} ${peer}: ${number(value)} ${one.unit} (${details.join(", ")})`)
        } catch (error) {
          if (peer === "effectmq") failures++
          say(`${name} ${peer}: ${error.message}`)
        }
      }
    }
    onCase?.(name, results)
    rows.push(rowOf(name, one, results))
  }
  await stopShared()
  if (rows.length > 0) say(`\n${table(rows)}`)
  if (chosen.includes("amqp-1.0")) await benchVersion10({ asked, onCase, runs, seconds, say })
  return failures === 0 ? 0 : 1
}
