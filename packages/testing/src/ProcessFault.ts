/**
 * The faults of an application's processes, as plain data. They happen at the same time as the faults of the cluster's nodes.
 */
import { type Scenario, scenarioOf } from "./Scenario.js"
import { SeededRandom } from "./world/SeededRandom.js"

const suddenKinds = ["kill", "powerLoss", "pause", "isolate", "disconnect"] as const

/** `terminate` is a graceful stop: SIGTERM, and a kill if the process is still running ten seconds later. */
export const processFaultKinds = [...suddenKinds, "terminate"] as const

/**
 * `sent`: the process has sent a message, an acknowledgement or a commit, and has no answer yet. `received`: a message has just reached it.
 * `writing`: a write to a table or to PostgreSQL is about to take effect. `written`: the write or its commit has taken effect, and the process does not know it yet.
 */
export const processMoments = ["sent", "received", "writing", "written"] as const

export type ProcessFaultKind = (typeof processFaultKinds)[number]
export type ProcessMoment = (typeof processMoments)[number]

export interface ProcessFault {
  readonly kind: ProcessFaultKind
  /** Since the previous fault of a process began. */
  readonly afterMs: number
  readonly durationMs: number
  /** A name, or an index into the running processes that wraps around. Without it, the fault strikes the first process that reaches `at`. */
  readonly process?: string | number
  /** After `afterMs`, the fault waits up to three seconds for this moment. */
  readonly at?: ProcessMoment
}

export interface ApplicationScenario extends Scenario {
  /** Default: `processFaultsOf(seed)`. */
  readonly processFaults?: ReadonlyArray<ProcessFault>
}

export const processFaultsOf = (seed: number): ReadonlyArray<ProcessFault> => {
  const random = new SeededRandom(seed, 20)
  const draw = (kind: ProcessFaultKind): ProcessFault => {
    const fault = {
      kind,
      afterMs: random.pick([50, 300, 1000, 2500]),
      durationMs: random.pick([20, 500, 2000, 5000])
    }
    const process = random.int(0, 999)
    if (random.chance(0.2)) return { ...fault, process }
    const at = random.pick(processMoments)
    // Not every process writes to a table.
    return at === "writing" || at === "written" ? { ...fault, at } : { ...fault, process, at }
  }
  // Kills are the most frequent, because they find the most bugs.
  const sudden = Array.from({ length: random.int(5, 10) }, () => draw(random.chance(0.3) ? "kill" : random.pick(suddenKinds)))
  return [...sudden, ...Array.from({ length: random.int(0, 2) }, () => draw("terminate"))]
}

const allRoles = ["meta", "journal", "broker"] as const
const nodeFaultsMax = 5
const nodeFaultMsMax = 7_000

/** Three nodes with up to five short faults, and the faults of the processes. A run takes about 30 simulated seconds. */
export const applicationScenarioOf = (seed: number): ApplicationScenario => ({
  seed,
  nodes: [allRoles, allRoles, allRoles],
  faults: scenarioOf(seed)
    .faults.slice(0, nodeFaultsMax)
    .map((fault) => ({ ...fault, durationMs: Math.min(fault.durationMs, nodeFaultMsMax) })),
  processFaults: processFaultsOf(seed)
})
