/**
 * Runs scenarios in child processes that have imported the module of an application. Threads would not do, because a sandbox replaces
 * members of `process` that a thread does not have.
 */
import { type ChildProcess, fork } from "node:child_process"
import type { ClusterOutcome } from "../ClusterSimulation.js"
import type { ApplicationScenario } from "../ProcessFault.js"

export type WorkerAnswer = { readonly outcome: ClusterOutcome } | { readonly error: string }

interface Job {
  readonly scenario: ApplicationScenario
  settle(answer: WorkerAnswer): void
}

/** The path leads to the compiled file also from the sources. */
const workerUrl = () => new URL("../../dist/scenarios/checkWorker.js", import.meta.url)

/** Most objects of a simulation die young, so a larger young generation saves collections. */
const execArgv = ["--min-semi-space-size=32", "--max-semi-space-size=32"]

export class WorkerPool {
  private readonly waiting: Array<Job> = []
  private readonly jobsByWorker = new Map<ChildProcess, Job | undefined>()

  constructor(
    private readonly moduleUrl: string,
    private readonly workersMax: number
  ) {}

  simulate(scenario: ApplicationScenario): Promise<ClusterOutcome> {
    return new Promise((resolve, reject) => {
      this.waiting.push({
        scenario,
        settle: (answer) => ("outcome" in answer ? resolve(answer.outcome) : reject(new Error(answer.error)))
      })
      this.dispatch()
    })
  }

  /** Abandons the unfinished scenarios, and resolves when the workers have ended. */
  async close(): Promise<void> {
    this.waiting.length = 0
    const end = (worker: ChildProcess) =>
      new Promise((resolve) => worker.once("exit", resolve).once("error", resolve).kill("SIGKILL"))
    await Promise.all(Array.from(this.jobsByWorker.keys(), end))
  }

  private dispatch(): void {
    const { jobsByWorker, waiting } = this
    if (waiting.length === 0) return
    const idle = [...jobsByWorker].find(([, job]) => job === undefined)?.[0]
    if (idle === undefined && jobsByWorker.size >= this.workersMax) return
    const [worker, job] = [idle ?? this.spawn(), waiting.shift() as Job]
    jobsByWorker.set(worker, job)
    // A write fails only if the worker has ended, which its exit reports.
    worker.send(job.scenario, () => {})
  }

  private spawn(): ChildProcess {
    const { jobsByWorker } = this
    const worker = fork(workerUrl(), [this.moduleUrl], {
      execArgv,
      serialization: "advanced",
      stdio: ["ignore", "inherit", "inherit", "ipc"]
    })
    const ended = (reason: unknown) => {
      const job = jobsByWorker.get(worker)
      job?.settle({ error: `the worker for seed ${job.scenario.seed} has ended with ${reason}` })
      jobsByWorker.delete(worker)
      this.dispatch()
    }
    worker.on("message", (answer: WorkerAnswer) => {
      if (!jobsByWorker.has(worker)) return
      jobsByWorker.get(worker)?.settle(answer)
      jobsByWorker.set(worker, undefined)
      this.dispatch()
    })
    return worker.on("error", ended).on("exit", (code, signal) => ended(signal ?? `exit code ${code}`))
  }
}
