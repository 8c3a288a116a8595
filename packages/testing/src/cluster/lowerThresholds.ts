/**
 * Lets a seed choose small values for about half of the thresholds, which a simulated cluster would otherwise never reach.
 */
import { thresholds } from "@effectmq/runtime/Thresholds"
import { SeededRandom } from "../world/SeededRandom.js"

const choices: Readonly<Record<keyof typeof thresholds, ReadonlyArray<number>>> = {
  unopenedQueues: [0, 1],
  queuesAttachedInRestore: [0, 2],
  queuesAttachedInBackground: [1, 3],
  definitionsAtOnce: [1, 4],
  bindingsAtOnce: [0, 1],
  queuesEndedAtOnce: [1],
  promptShards: [1, 4],
  shortTails: [2, 8],
  itemsPerStep: [2, 3, 7],
  sessionsAtOnce: [0, 1]
}

/** Returns a function that restores them. */
export const lowerThresholds = (seed: number): (() => void) => {
  const usual = { ...thresholds }
  const random = new SeededRandom(seed, 33)
  for (const [name, values] of Object.entries(choices))
    if (random.chance(0.5)) Object.assign(thresholds, { [name]: random.pick(values) })
  return () => void Object.assign(thresholds, usual)
}
