/**
 * Runs an application through many scenarios. The first failure is shrunk to few faults, and reported with a command that repeats it and
 * with an HTML timeline.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { availableParallelism } from "node:os"
import { join, resolve } from "node:path"
import process from "node:process"
import { pathToFileURL } from "node:url"
import type { Application } from "./Application.js"
import { type ClusterOutcome, simulateCluster } from "./ClusterSimulation.js"
import { crashedWithoutFault, crashesAfterFaults } from "./application/ApplicationRun.js"
import { formatReplay, parseReplay, type Replay, replayCommand, replayOf, scenarioIn } from "./scenarios/Replay.js"
import { pathOf } from "./application/modules/ModuleFiles.js"
import { shrink } from "./scenarios/shrink.js"
import { WorkerPool } from "./scenarios/WorkerPool.js"
import { type ApplicationScenario, applicationScenarioOf } from "./ProcessFault.js"
import type { Composition } from "./SimulatedMachine.js"
import { timelineHtml } from "./Timeline.js"

export interface CheckOptions {
  /** The number of scenarios. Default 20. */
  readonly runs?: number
  /** The seed of the first scenario; the others count up from it. Default 1. */
  readonly seed?: number
  /** Default `applicationScenarioOf`. It must return the same scenario for the same seed. */
  readonly scenario?: (seed: number) => ApplicationScenario
  /** The most runs that shrinking may take. Default 25. */
  readonly shrinkRuns?: number
  /** Where the timeline of a failure is written. Default `node_modules/.cache/effectmq`. */
  readonly directory?: string
  /** Runs only the scenario that a failure has printed. Default: the environment variable `EFFECTMQ_REPLAY`. */
  readonly replay?: string
  /** Called after each run. By default, a line is written to the standard error at most every five seconds. */
  readonly onProgress?: (progress: CheckProgress) => void
}

export interface FileCheckOptions extends CheckOptions {
  /** The number of processes that run scenarios. Default: one for each core. */
  readonly workers?: number
}

export interface CheckProgress {
  readonly passed: number
  readonly runs: number
  /** The seed that has failed, while its scenario is being shrunk. */
  readonly shrinking: number | undefined
}

export interface CheckSummary {
  readonly runs: number
  readonly simulatedMs: number
  /** The sums of the `counts` of all runs. */
  readonly counts: Readonly<Record<string, number>>
}

const faultLinesMax = 24
const progressIntervalMs = 5_000

/** Test runners hold back the console's output until a test ends, but not that of the stream. */
const progressPrinter = () => {
  let printedAtMs = performance.now()
  return ({ passed, runs, shrinking }: CheckProgress): void => {
    if (performance.now() - printedAtMs < progressIntervalMs) return
    printedAtMs = performance.now()
    const failure = shrinking === undefined ? "" : `; seed ${shrinking} has failed and is being shrunk`
    process.stderr.write(`checkApplication: ${passed} of ${runs} scenarios have passed${failure}\n`)
  }
}

/** Warns once of each process that has crashed without a fault. */
const crashWarner = () => {
  const warned = new Set<string>()
  return ({ seed }: Replay, { counts }: ClusterOutcome): void => {
    for (const crash of Object.keys(counts).filter((name) => name.endsWith(crashedWithoutFault) && !warned.has(name))) {
      warned.add(crash)
      const advice = "List it in mayCrash if that is intended, or set mayCrash: [] to fail the check and see the cause"
      process.stderr.write(`checkApplication: warning: with seed ${seed}, ${crash}. ${advice}.\n`)
    }
  }
}

export class ApplicationCheckFailed extends Error {
  override readonly name = "ApplicationCheckFailed"
  /** After shrinking. `simulateCluster` takes it. */
  declare readonly scenario: ApplicationScenario
  declare readonly outcome: ClusterOutcome

  constructor(
    message: string,
    /** For the option `replay`. */
    readonly replay: string,
    readonly timelinePath: string,
    details: { readonly scenario: ApplicationScenario; readonly outcome: ClusterOutcome }
  ) {
    super(message)
    // Test runners print enumerable properties, and the trace has thousands of lines.
    Object.defineProperties(this, { scenario: { value: details.scenario }, outcome: { value: details.outcome } })
  }
}

const unrepeatable =
  "Warning: a second run of this scenario took another course, so the command may not repeat the failure. The application keeps state " +
  "between runs, for example in the variables of a module, or has random numbers that do not come from the seed."

/** The cause of a failure may be an early fault. */
const shortened = (faults: ReadonlyArray<string>): ReadonlyArray<string> => {
  const [half, omitted] = [faultLinesMax / 2, faults.length - faultLinesMax]
  if (omitted <= 1) return faults
  return [...faults.slice(0, half), `    ... ${omitted} more faults, which the timeline shows ...`, ...faults.slice(-half)]
}

const report = (replay: Replay, scenario: ApplicationScenario, outcome: ClusterOutcome, directory: string, repeats: boolean) => {
  const command = replayCommand(replay)
  const path = resolve(directory, `seed-${replay.seed}-${outcome.traceHash}.html`)
  mkdirSync(directory, { recursive: true })
  writeFileSync(path, timelineHtml(outcome, command))
  const faults = outcome.trace.filter((line) => /^ *[\d.]+ \* /.test(line) && !line.endsWith(" is over"))
  const lines = [
    ...outcome.violations,
    "",
    faults.length === 0 ? `Seed ${replay.seed} fails without any fault.` : `Seed ${replay.seed} fails with these faults:`,
    ...shortened(faults.map((line) => line.replace(" * ", " s  "))),
    "",
    `Reproduce: ${command}`,
    `Timeline:  ${path}`,
    ...(repeats ? [] : ["", unrepeatable])
  ]
  return new ApplicationCheckFailed(lines.join("\n"), formatReplay(replay), path, { scenario, outcome })
}

const demandInteger = (name: string, value: number, min: number): void => {
  if (!Number.isSafeInteger(value) || value < min)
    throw new RangeError(`${name} must be an integer of at least ${min}, not ${value}`)
}

/** It begins up to `ahead` later scenarios early, but judges them in the order of their seeds, so the result does not depend on that number. */
const check = async (
  run: (scenario: ApplicationScenario) => Promise<ClusterOutcome>,
  ahead: number,
  options: CheckOptions
): Promise<CheckSummary> => {
  const {
    runs = 20,
    scenario: scenarioOf = applicationScenarioOf,
    seed = 1,
    shrinkRuns = 25,
    onProgress = progressPrinter()
  } = options
  const { directory = join("node_modules", ".cache", "effectmq"), replay: given = process.env["EFFECTMQ_REPLAY"] } = options
  demandInteger("runs", runs, 1)
  demandInteger("seed", seed, 0)
  demandInteger("shrinkRuns", shrinkRuns, 0)
  const scenarioFor = (replay: Replay) => scenarioIn(scenarioOf(replay.seed), replay)
  const simulate = (replay: Replay) => run(scenarioFor(replay))
  const only = given === undefined || given === "" ? undefined : parseReplay(given)
  const summary = { runs: 0, simulatedMs: 0, counts: {} as Record<string, number> }
  const total = only === undefined ? runs : 1
  const simulateSmaller = (replay: Replay) => {
    onProgress({ passed: summary.runs, runs: total, shrinking: replay.seed })
    return simulate(replay)
  }
  const fail = async (replay: Replay, outcome: ClusterOutcome): Promise<never> => {
    const runsMax = only === undefined ? shrinkRuns : 0
    const smallest = await shrink({ replay, outcome }, simulateSmaller, runsMax)
    const repeats = runsMax === 0 || (await simulateSmaller(smallest.replay)).traceHash === smallest.outcome.traceHash
    throw report(smallest.replay, scenarioFor(smallest.replay), smallest.outcome, directory, repeats)
  }
  const warnOfCrashes = crashWarner()
  const begun: Array<{ readonly replay: Replay; readonly running: Promise<ClusterOutcome> }> = []
  while (summary.runs < total) {
    for (let index = summary.runs + begun.length; index < total && begun.length <= ahead; index++) {
      const replay = only ?? replayOf(seed + index, scenarioOf(seed + index))
      const running = simulate(replay)
      // An error is thrown when the turn of its seed has come.
      running.catch(() => {})
      begun.push({ replay, running })
    }
    const [{ replay, running }] = begun.splice(0, 1)
    const outcome = await running
    if (outcome.violations.length > 0) await fail(replay, outcome)
    // The first scenario with a crash runs again without its faults, to see whether the crash needs them.
    if (only === undefined && crashesAfterFaults in outcome.counts && !(crashesAfterFaults in summary.counts)) {
      const faultless = { ...replay, nodeFaults: [], processFaults: [] }
      const control = await simulate(faultless)
      if (control.violations[0]?.includes(crashedWithoutFault)) await fail(faultless, control)
      warnOfCrashes(faultless, control)
    }
    warnOfCrashes(replay, outcome)
    onProgress({ passed: ++summary.runs, runs: total, shrinking: undefined })
    summary.simulatedMs += outcome.simulatedMs
    for (const [name, count] of Object.entries(outcome.counts)) summary.counts[name] = (summary.counts[name] ?? 0) + count
  }
  return summary
}

/** Rejects with `ApplicationCheckFailed`. Checks in one process must not overlap, because each replaces the timers of the host. */
export const checkApplication = (
  composition: Composition,
  application: Application,
  options: CheckOptions = {}
): Promise<CheckSummary> => check((scenario) => simulateCluster(composition, scenario, { application }), 0, options)

/** The same check on all cores. Each worker imports `file`, a module that exports `composition` and `application`, with plain Node. */
export const checkApplicationFile = async (file: string | URL, options: FileCheckOptions = {}): Promise<CheckSummary> => {
  const { workers = availableParallelism() } = options
  demandInteger("workers", workers, 1)
  const pool = new WorkerPool(pathToFileURL(pathOf(file)).href, workers)
  return check((scenario) => pool.simulate(scenario), 2 * (workers - 1), options).finally(() => pool.close())
}
