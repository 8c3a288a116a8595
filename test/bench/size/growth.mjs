/**
 * Compares two runs of one case at different sizes.
 */
import { sum } from "../scale/tasks.mjs"

/** The kernel counts processor time in units of 10 ms, so the ratio of a shorter step says little. */
const comparedMsMin = 100

const steepest = (small, large, valueMin) => {
  const ratios = [...small].filter(([name, value]) => value >= valueMin && large.has(name))
  const [name, ratio] = ratios
    .map(([name, value]) => [name, large.get(name) / value])
    .sort((left, right) => right[1] - left[1])[0]
  return `${ratio.toFixed(1)} times (${name})`
}

export const growthText = (small, large) => {
  const total = sum([...large.usedMsByStep.values()]) / sum([...small.usedMsByStep.values()])
  return (
    `processor time grew ${total.toFixed(1)} times, in the steepest step ${steepest(small.usedMsByStep, large.usedMsByStep, comparedMsMin)}. ` +
    `Live memory grew at most ${steepest(small.liveBytesByName, large.liveBytesByName, 0)}.`
  )
}
