/**
 * An `Application` within one cluster simulation: starts its processes, injects their faults, and judges its invariants and goals.
 *
 * Invariant: a run passes only if a process has reached the cluster, a job has done work, every job has finished, and all goals are met after
 * the last fault.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Network } from "@effectmq/network/Network"
import type { Application, ApplicationParts, EntryFile, Environment, Main, PGliteClass, Table } from "../Application.js"
import { type ProcessFault, processFaultKinds, processMoments } from "../ProcessFault.js"
import { SeededRandom } from "../world/SeededRandom.js"
import type { Composition } from "../SimulatedMachine.js"
import { goodLink, SimulatedNetwork } from "../network/SimulatedNetwork.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"
import type { Run } from "../cluster/Run.js"
import { Addresses, hostOf } from "../sockets/Addresses.js"
import { ApplicationProcess } from "./ApplicationProcess.js"
import { cannotRunEffect3, isEffect3 } from "./effect3.js"
import { failureOf } from "./failureOf.js"
import { isEntryFile, problemOfEntry } from "./modules/EntryProgram.js"
import { ProcessNemesis } from "./ProcessNemesis.js"
import { type PostgresSurroundings, SimulatedPostgres } from "../postgres/SimulatedPostgres.js"
import { Sandbox } from "./sandbox/Sandbox.js"
import { SimulatedTable } from "./SimulatedTable.js"

export const crashedWithoutFault = "crashed without a fault"
export const crashesAfterFaults = "application crashes after faults"

const startMsMax = 60_000
const pollMs = 100
/** The faults last at least so long, so that a workload that runs until their end does some work in a scenario without faults. */
const faultsMsMin = 3_000
/** The faults wait for so long for the first work of a job. A job may also choose to wait for their end. */
const firstWorkMsMax = 10_000

/** Each node reports its listeners under its own host name, which is the name that it then advertises to Kafka clients. */
export const withHostNames =
  (composition: Composition): Composition =>
  (machine, node) => {
    const named = Effect.map(Network, (network) =>
      Network.of({
        listen: (...values) => Effect.map(network.listen(...values), (bound) => ({ ...bound, host: hostOf(node.nodeId) }))
      })
    )
    return composition({ ...machine, network: Layer.provide(Layer.effect(Network, named), machine.network) }, node)
  }

const problemOf = (parts: ApplicationParts, faults: ReadonlyArray<ProcessFault>): string | undefined => {
  const { goals = {}, goalTimeoutMs = 1, processes = {}, workload = {} } = parts
  const mains = [...Object.entries(processes), ...Object.entries(workload)]
  const names = mains.map(([name]) => name)
  if (mains.length === 0) return "it has no processes and no workload"
  if (Object.keys(goals).length === 0) return "it has no goals"
  if (!(goalTimeoutMs > 0 && Number.isFinite(goalTimeoutMs))) return "goalTimeoutMs must be a positive number"
  for (const [name, main] of [["setup", parts.setup] as const, ...mains]) {
    const problem = isEntryFile(main) ? problemOfEntry(main) : undefined
    if (problem !== undefined) return `the process "${name}" cannot be loaded: ${problem}`
  }
  for (const [index, [name, main]] of mains.entries()) {
    if (!/^[\w.-]+$/.test(name)) return `the name "${name}" may contain only letters, digits, "_", "." and "-"`
    if (name === "setup" || names.indexOf(name) !== index) return `the name "${name}" is taken`
    if (isEffect3(main)) return `the process "${name}" is ${cannotRunEffect3}`
    if (typeof main !== "function" && !Effect.isEffect(main) && !isEntryFile(main))
      return `the process "${name}" is neither a function, an Effect nor { entry: FILE }`
  }
  const unknown = parts.mayCrash?.find((name) => name !== "setup" && !names.includes(name))
  if (unknown !== undefined) return `mayCrash names the unknown process "${unknown}"`
  for (const { at, kind, process } of faults) {
    if (!processFaultKinds.includes(kind)) return `there is no fault "${kind}"`
    if (at !== undefined && !processMoments.includes(at)) return `there is no moment "${at}"`
    if (typeof process === "string" && !names.includes(process)) return `a fault names the unknown process "${process}"`
  }
  return undefined
}

export class ApplicationRun {
  private readonly random: SeededRandom
  /** Apart from the network between the nodes, whose faults do not affect clients. */
  private readonly network: SimulatedNetwork
  private readonly addresses: Addresses
  private readonly sandbox: Sandbox
  private readonly nemesis: ProcessNemesis
  private readonly processes: Array<ApplicationProcess> = []
  private readonly tablesByName = new Map<string, Table<unknown>>()
  private parts: ApplicationParts = { goals: {} }
  private database: SimulatedPostgres | undefined
  private isDefined = false
  private haveFaultsEnded = false

  constructor(
    private readonly run: Run,
    private readonly application: Application,
    private readonly faults: ReadonlyArray<ProcessFault>
  ) {
    const { world } = run
    this.random = new SeededRandom(world.seed, 21)
    this.network = new SimulatedNetwork(world)
    this.network.setQuality({ ...goodLink, delayMsMax: 2, straggleChance: 0.02 })
    this.nemesis = new ProcessNemesis(run, this.network, this.processes)
    this.addresses = new Addresses(run.nodes, this.processes, this.random)
    this.sandbox = new Sandbox({
      world,
      violation: (text) => this.violation(text),
      addresses: this.addresses,
      afterTask: (one) => {
        if (!world.isHeld) one.exitIfIdle()
        this.checkInvariants()
      }
    })
  }

  /** Resolves when the setup has finished and a process has reached the cluster. */
  async start(): Promise<void> {
    const parts = (this.parts = this.application(this.environment))
    const { processes = {}, setup, workload = {} } = parts
    const problem =
      problemOf(parts, this.faults) ?? this.addresses.mapHosts(parts.hosts ?? {}, Object.keys({ ...processes, ...workload }))
    if (problem !== undefined) return this.stop(`the application is invalid: ${problem}`)
    this.isDefined = true
    await this.database?.start()
    if (Object.keys(workload).length === 0 && this.unmetGoal() === undefined)
      return this.stop(
        "the application is invalid: its goals are met before anything has run. Add a workload, or a goal that needs work"
      )
    this.sandbox.install()
    if (setup !== undefined) {
      const job = this.spawn("setup", setup, true)
      await this.until(startMsMax, () => (job.isDone ? undefined : "the setup has not finished"), [job])
    }
    for (const [name, main] of Object.entries(processes)) this.processes.push(this.spawn(name, main, false))
    for (const [name, main] of Object.entries(workload)) this.processes.push(this.spawn(name, main, true))
    const hasBegun = () => this.processes.some(({ hasReachedCluster }) => hasReachedCluster)
    await this.until(startMsMax, () => (hasBegun() ? undefined : "no process has reached the cluster"))
    const { world } = this.run
    const mayWork = () => this.isWorkloadIdle && this.processes.some(({ isDone, isJob }) => isJob && !isDone)
    for (const untilMs = world.nowMs + firstWorkMsMax; mayWork() && world.nowMs < untilMs;) await world.sleep(pollMs)
  }

  /** Resolves when the faults of the processes are over. */
  async injectFaults(): Promise<void> {
    await Promise.all([this.nemesis.inject(this.faults), this.run.world.sleep(faultsMsMin)])
  }

  endFaults(): void {
    this.haveFaultsEnded = true
  }

  async reachGoals(): Promise<void> {
    await this.until(this.parts.goalTimeoutMs ?? 60_000, () => {
      const unfinished = this.processes.find(({ isDone, isJob }) => isJob && !isDone)
      if (unfinished !== undefined) return `the workload "${unfinished.name}" has not finished`
      const idleness = this.isWorkloadIdle ? "no job has sent or received a message, or written to a table" : undefined
      return this.unmetGoal() ?? idleness ?? this.checkInvariants()
    })
    const { unservedCall } = this.addresses
    if (unservedCall !== undefined) await this.stop(`real I/O in a simulation: ${unservedCall}`)
  }

  private get isWorkloadIdle(): boolean {
    const jobs = this.processes.filter(({ isJob }) => isJob)
    return jobs.length > 0 && !jobs.some(({ hasWorked }) => hasWorked)
  }

  private get brokers() {
    return this.run.nodes.filter(({ roles }) => roles.includes("broker"))
  }

  private get environment(): Environment {
    const { random, run, tablesByName } = this
    const { world } = run
    const onWrite = (moment: "writing" | "written") => this.onWrite(moment, world.current)
    return {
      mqttUrl: "mqtt://localhost:1883",
      amqpUrl: "amqp://localhost:5672",
      kafkaBrokers: this.brokers.map(({ nodeId }) => `${hostOf(nodeId)}:9092`),
      registryUrl: "http://localhost:8081",
      table: <A>(name: string) => {
        if (!tablesByName.has(name)) tablesByName.set(name, new SimulatedTable(name, { world, random, onWrite }))
        return tablesByName.get(name) as Table<A>
      },
      postgres: (pglite, options = {}) => (this.database ??= this.createDatabase(pglite, options)),
      faultsHaveEnded: () => this.haveFaultsEnded,
      load: (module) => world.outside(module)
    }
  }

  private onWrite(moment: "writing" | "written", writing: VirtualProcess): void {
    const writer = this.processes.find(({ process }) => process === writing)
    if (writer === undefined || !writing.alive) return
    writer.hasWorked = true
    this.nemesis.onMoment(moment, writer)
  }

  private createDatabase(pglite: PGliteClass, options: object): SimulatedPostgres {
    if (this.isDefined) throw new Error("postgres must be called before the application returns its parts")
    if (typeof pglite?.create !== "function") throw new TypeError('postgres takes the class PGlite of "@electric-sql/pglite"')
    const around: PostgresSurroundings = {
      world: this.run.world,
      violation: (text) => this.violation(text),
      onWrite: (moment, { process }) => this.onWrite(moment, process),
      onIdle: () => {
        this.checkInvariants()
        // The database keeps the results, so the goals can be judged even if a transaction is open whenever they are polled.
        if (this.haveFaultsEnded) this.unmetGoal()
      }
    }
    const database = new SimulatedPostgres(around, pglite, options)
    this.addresses.database = database
    return database
  }

  private spawn(name: string, main: Main | EntryFile, isJob: boolean): ApplicationProcess {
    const { nemesis, network, run } = this
    const { env } = this.parts
    const one = new ApplicationProcess(name, main, isJob, {
      world: run.world,
      network,
      variables: typeof env === "function" ? env(name) : env,
      violation: (text) => this.violation(text),
      count: (what) => run.count(what),
      mayFaultsCome: () => !this.haveFaultsEnded && this.faults.length + run.scenario.faults.length > 0,
      onCrash: (reason) => this.onCrash(name, reason),
      onMoment: (moment, process) => nemesis.onMoment(moment, process)
    })
    this.sandbox.confine(one)
    one.start()
    return one
  }

  /** A crash after a fault may follow from it. `checkApplication` then tries the application without faults. */
  private onCrash(name: string, reason: string): void {
    if (this.parts.mayCrash?.includes(name)) return
    if (this.run.hasHadFault) return this.run.count(crashesAfterFaults)
    // Services under a supervisor often exit until their dependency has started.
    if (this.parts.mayCrash === undefined) return this.run.count(`the process "${name}" ${crashedWithoutFault}`)
    const notes = [this.addresses.unservedCall, this.sandbox.sharedConnection, "if it is meant to crash, list it in mayCrash"]
    this.violation(
      [`the process "${name}" ${crashedWithoutFault}: it exited because ${reason}`, ...notes.filter(Boolean)].join("\n  Note: ")
    )
  }

  /** Only the first is reported, because the others usually follow from it. */
  private violation(text: string): void {
    if (this.run.violations.length === 0) this.run.violation(text)
  }

  /** Fails the run. The world stops before the promise resolves. */
  private stop(text: string): Promise<void> {
    this.violation(text)
    return this.run.world.sleep(pollMs)
  }

  /** An invariant whose query the database cannot answer yet is not broken. Returns the reason for the first of these. */
  private checkInvariants(): string | undefined {
    const { database } = this
    let unchecked: string | undefined
    for (const [name, condition] of Object.entries(this.parts.invariants ?? {})) {
      const unansweredBefore = database?.unansweredQueries
      const failure = failureOf(name, condition)
      if (failure === undefined) continue
      if (database?.unansweredQueries === unansweredBefore) this.violation(`the invariant "${name}" is broken: ${failure}`)
      else unchecked ??= `the invariant "${name}" cannot be checked: ${failure}`
    }
    return unchecked
  }

  private unmetGoal(): string | undefined {
    for (const [name, condition] of Object.entries(this.parts.goals)) {
      const failure = failureOf(name, condition)
      if (failure !== undefined) return `the goal "${name}" is not met: ${failure}`
    }
    return undefined
  }

  private async until(waitMs: number, obstacle: () => string | undefined, suspects = this.processes): Promise<void> {
    const { world } = this.run
    const untilMs = world.nowMs + waitMs
    for (let left = obstacle(); left !== undefined; left = obstacle()) {
      if (world.nowMs >= untilMs) {
        const exits = suspects.flatMap(({ exitReport }) => exitReport ?? [])
        const { addresses, database, sandbox } = this
        const notes = [...exits, addresses.unservedCall, sandbox.sharedConnection, database?.blockage].filter(Boolean)
        return this.stop([`after ${waitMs / 1000} simulated seconds, ${left}`, ...notes].join("\n  Note: "))
      }
      await world.sleep(pollMs)
    }
  }
}
