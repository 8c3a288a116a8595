/**
 * What happens to a simulated cluster, as plain data: its size, and a list of faults. The seed decides all the rest.
 */
import type { NodeRole } from "@effectmq/schemas/metadata/Node"
import * as fc from "fast-check"
import { SeededRandom } from "./world/SeededRandom.js"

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
  "balance",
  "reassign",
  "loseQuorum",
  "cutLink",
  "starve",
  "hangDisk",
  "damageFile",
  "recreate",
  "wrongClock",
  "loseLargeFrames",
  "flap",
  "lateFrames"
] as const

const sickNetworks = ["loseLargeFrames", "flap", "lateFrames"] as const
/** `scenarioOf` adds at most one wrong clock and one sick network to the other faults. */
const addedKinds: ReadonlyArray<FaultKind> = ["wrongClock", ...sickNetworks]

/** Each is the arrival of a message between nodes. */
export const moments = [
  "promised",
  "copying",
  "copied",
  "following",
  "synced",
  "handingOver",
  "forwarded",
  "claimed",
  "sealed"
] as const

/**
 * `scenarioOf` never chooses the last two. `fillDisks` needs a composition with Kafka and a disk reserve, and in a scenario with it all disks
 * are small. `bucketOutage` needs the protocol `s3`.
 */
export type FaultKind = (typeof faultKinds)[number] | "fillDisks" | "bucketOutage"
/** `merging` needs the protocol `s3`: a node has sent a request of a merge to the bucket. */
export type Moment = (typeof moments)[number] | "merging"

export interface Fault {
  readonly kind: FaultKind
  /** The time since the previous fault began. Faults on different nodes overlap. */
  readonly afterMs: number
  readonly durationMs: number
  /** An index into the nodes, which wraps around. */
  readonly node: number
  /** Waits a few seconds for this moment, and strikes the sender or the receiver of its message instead of `node`. */
  readonly at?: Moment
}

/** An operator's step. It begins when the cluster has settled after the previous one. */
export interface Operation {
  /** `balance` also ends all drains. */
  readonly kind: "restart" | "drain" | "balance" | "addNode" | "removeNode"
  /** An index into the nodes, which wraps around. */
  readonly node: number
  /** How long a restarted node stays down. */
  readonly durationMs: number
}

export interface Scenario {
  readonly seed: number
  /** The node roles of each node. */
  readonly nodes: ReadonlyArray<ReadonlyArray<NodeRole>>
  /** Only one disk with replicas is lost or damaged in a run. Later faults of that kind are power losses. */
  readonly faults: ReadonlyArray<Fault>
  /** How long the clients work before the first operation or fault. */
  readonly warmUpMs?: number
  /** Planned operations, which precede the faults. */
  readonly operations?: ReadonlyArray<Operation>
}

const alone: ReadonlyArray<FaultKind> = ["kill", "powerLoss", "tornWrite", "restart", "pause", "fullDisk", "hangDisk", "recreate"]

/** Faults that end by themselves, or that an operator ends, have no long form. */
const neverLong: ReadonlyArray<FaultKind> = ["breakLinks", "replace", "drain", "balance", "reassign"]

/** These outlast the time-outs of the journal (15 s), of clients' requests (30 s) and of sessions and transactions (60 s). */
const longDurationsMs: ReadonlyArray<readonly [weight: number, durationMs: number]> = [
  [6, 18_000],
  [3, 35_000],
  [1, 70_000]
]

const times = (count: number, ...roles: ReadonlyArray<NodeRole>) => Array.from({ length: count }, () => roles)

const clusters: ReadonlyArray<readonly [weight: number, Scenario["nodes"]]> = [
  [1, times(1, "meta", "journal", "broker")],
  [8, times(3, "meta", "journal", "broker")],
  [4, times(4, "meta", "journal", "broker")],
  [1, times(5, "meta", "journal", "broker")],
  [3, [...times(3, "meta", "journal"), ...times(2, "broker")]],
  [3, [...times(1, "meta"), ...times(3, "journal"), ...times(2, "broker")]]
]

/**
 * Each seed uses only some kinds of faults, so that rare kinds occur together. `givenNodes` replaces the cluster that the seed would
 * choose.
 */
export const scenarioOf = (seed: number, givenNodes?: Scenario["nodes"]): Scenario => {
  const random = new SeededRandom(seed, 10)
  const nodes = givenNodes ?? random.weighted(clusters)
  const possible = nodes.length === 1 ? alone : faultKinds.filter((kind) => !addedKinds.includes(kind))
  const kinds = [random.pick(possible), ...possible.filter(() => random.chance(0.4))]
  const faults = Array.from({ length: random.int(4, 14) }, (): Fault => {
    const fault = {
      kind: random.pick(kinds),
      afterMs: random.pick([10, 200, 1000, 2500, 4000]),
      durationMs: random.pick([20, 500, 3000, 7000]),
      node: random.int(0, nodes.length - 1)
    }
    return nodes.length > 1 && random.chance(0.4) ? { ...fault, at: random.pick(moments) } : fault
  })
  // Half of the seeds have one long fault, which the faults after it overlap.
  const candidates = faults.filter(({ kind }) => !neverLong.includes(kind))
  const long = candidates.length > 0 && random.chance(0.5) ? random.pick(candidates) : undefined
  const withLong = faults.map((fault) => (fault === long ? { ...fault, durationMs: random.weighted(longDurationsMs) } : fault))
  const add = (kind: FaultKind, durationsMs: ReadonlyArray<number>) => {
    const fault = { kind, afterMs: 2_500, durationMs: random.pick(durationsMs), node: random.int(0, nodes.length - 1) }
    withLong.splice(random.int(0, withLong.length), 0, fault)
  }
  // The longer duration outlasts the interval of retention.
  if (random.chance(0.25)) add("wrongClock", [3_000, 35_000])
  if (nodes.length > 1 && random.chance(0.3)) {
    const kind = random.pick(sickNetworks)
    add(kind, kind === "lateFrames" ? [3_000, 5_000] : [7_000, 35_000])
  }
  return { seed, nodes, faults: withLong }
}

/** A replicated cluster with only planned operations. */
export const plannedScenarioOf = (seed: number): Scenario => {
  const random = new SeededRandom(seed, 12)
  const nodes = random.weighted(clusters.filter(([, all]) => all.filter((roles) => roles.includes("meta")).length >= 3))
  const kinds = ["restart", "restart", "restart", "drain", "balance", "addNode", "removeNode"] as const
  const operations = Array.from({ length: random.int(2, 4) }, () => ({
    kind: random.pick(kinds),
    node: random.int(0, 59),
    durationMs: random.pick([20, 20, 500, 4000])
  }))
  return { seed, nodes, faults: [], operations }
}

/** A scenario that fails shrinks to fewer faults. */
export const scenarios: fc.Arbitrary<Scenario> = fc.noShrink(fc.noBias(fc.nat())).chain((seed) => {
  const scenario = scenarioOf(seed)
  return fc.noBias(fc.subarray([...scenario.faults])).map((faults) => ({ ...scenario, faults }))
})
