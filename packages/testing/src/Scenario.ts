/**
 * What happens to a simulated cluster, as plain data: its size, and a list of faults. The seed decides all the rest.
 */
import * as FastCheck from "effect/FastCheck"
import { SeededRandom } from "./SeededRandom.js"

export const faultKinds = [
  "kill",
  "powerLoss",
  "tornWrite",
  "blackout",
  "restart",
  "pause",
  "isolate",
  "cutOneWay",
  "breakLinks",
  "fullDisk",
  "loseShards",
  "replace",
  "drain",
  "balance"
] as const

/** Each is the arrival of a message between nodes. */
export const moments = ["promised", "copying", "copied", "following", "synced", "handingOver", "forwarded", "claimed"] as const

export type FaultKind = (typeof faultKinds)[number]
export type Moment = (typeof moments)[number]

export interface Fault {
  readonly kind: FaultKind
  /** Since the fault before it began. Faults on different nodes overlap. */
  readonly afterMs: number
  readonly durationMs: number
  /** Its place among the nodes, counted round. */
  readonly node: number
  /** Waits a few seconds for this moment, and strikes the sender or the receiver of its message instead of `node`. */
  readonly at?: Moment
}

export interface Scenario {
  readonly seed: number
  readonly nodes: number
  /** Of those that lose a disk, only the first does. */
  readonly faults: ReadonlyArray<Fault>
}

const alone: ReadonlyArray<FaultKind> = ["kill", "powerLoss", "tornWrite", "restart", "pause", "fullDisk"]

/** Each seed has only some kinds of faults, so that rare ones meet. One in ten has a single node. */
export const scenarioOf = (seed: number): Scenario => {
  const random = new SeededRandom(seed, 10)
  const nodes = random.pick([1, 3, 3, 3, 3, 3, 4, 4, 4, 5])
  const possible = nodes === 1 ? alone : faultKinds
  const kinds = [random.pick(possible), ...possible.filter(() => random.chance(0.4))]
  const faults = Array.from({ length: random.int(4, 14) }, (): Fault => {
    const fault = {
      kind: random.pick(kinds),
      afterMs: random.pick([10, 200, 1000, 2500, 4000]),
      durationMs: random.pick([20, 500, 3000, 7000]),
      node: random.int(0, nodes - 1)
    }
    return nodes > 1 && random.chance(0.4) ? { ...fault, at: random.pick(moments) } : fault
  })
  return { seed, nodes, faults }
}

/** A scenario that fails shrinks to fewer faults. */
export const scenarios: FastCheck.Arbitrary<Scenario> = FastCheck.noShrink(FastCheck.noBias(FastCheck.nat())).chain((seed) => {
  const scenario = scenarioOf(seed)
  return FastCheck.noBias(FastCheck.subarray([...scenario.faults])).map((faults) => ({ ...scenario, faults }))
})
