/**
 * Compares the runs of two brokers, and summarizes a table of such comparisons.
 */
import { median, number } from "./report.mjs"

/** A smaller difference is level, however steady the runs were. */
const factorMin = 1.05

/** The median and the range of some runs. */
export const figureOf = (values) => {
  if (values.length === 0) return "-"
  const range = values.length > 1 ? ` (${number(Math.min(...values))} to ${number(Math.max(...values))})` : ""
  return `${number(median(values))}${range}`
}

/** `lead` is above 1 where our median is better. A loss is bold in `text`. Overlapping ranges are level, but do not hide the medians. */
export const compare = (ours, theirs, { isLower = false, words: [better, worse] }) => {
  if (ours.length === 0 || theirs.length === 0) return { lead: Number.NaN, text: "-" }
  const lead = isLower ? median(theirs) / median(ours) : median(ours) / median(theirs)
  const factor = Math.max(lead, 1 / lead)
  const overlaps = Math.min(...ours) <= Math.max(...theirs) && Math.min(...theirs) <= Math.max(...ours)
  if (factor < factorMin) return { lead: 1, text: "level" }
  const ratio = `${factor.toFixed(factor < 10 ? 1 : 0)}x`
  const text = lead > 1 ? `${ratio} ${better}` : `**${ratio} ${worse}**`
  return { lead, text: overlaps ? `level, median ${text}` : text }
}

/** The best and the worst of some comparisons, each with its `name`. */
const bestAndWorstOf = (comparisons) => {
  const sorted = comparisons.toSorted((one, other) => other.lead - one.lead)
  return [sorted[0], sorted.at(-1)].map(({ name, text }) => `${text} (${name})`)
}

export const extremesOf = (comparisons) => {
  const [best, worst] = bestAndWorstOf(comparisons)
  return `at best ${best}, at worst ${worst}`
}

/** The README's cells: the numbers of faster, level and slower cases, and the best and the worst case. */
export const outcomesOf = (comparisons) => {
  const clear = comparisons.filter(({ text }) => !text.startsWith("level"))
  const winCount = clear.filter(({ lead }) => lead > 1).length
  const levelCount = comparisons.length - clear.length
  return [...[winCount, levelCount, clear.length - winCount].map(String), ...bestAndWorstOf(comparisons)]
}
