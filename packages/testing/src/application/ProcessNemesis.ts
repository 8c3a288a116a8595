/**
 * Injects the faults of an application's processes. A process has one fault at a time, and a job that has finished has none.
 */
import type { ProcessFault, ProcessFaultKind, ProcessMoment } from "../ProcessFault.js"
import type { SimulatedNetwork } from "../network/SimulatedNetwork.js"
import type { Run } from "../cluster/Run.js"
import type { ApplicationProcess } from "./ApplicationProcess.js"

const momentMsMax = 3_000

export class ProcessNemesis {
  private readonly troubled = new Map<ApplicationProcess, Promise<void>>()
  private readonly isolated = new Set<ApplicationProcess>()
  private awaitsMoment: (moment: ProcessMoment, process: ApplicationProcess) => void = () => {}

  constructor(
    private readonly run: Run,
    private readonly network: SimulatedNetwork,
    private readonly processes: ReadonlyArray<ApplicationProcess>
  ) {}

  onMoment(moment: ProcessMoment, process: ApplicationProcess): void {
    this.awaitsMoment(moment, process)
  }

  /** Resolves when all faults are over. */
  async inject(faults: ReadonlyArray<ProcessFault>): Promise<void> {
    const { run } = this
    for (const fault of faults) {
      const { afterMs, at, durationMs, kind } = fault
      await run.world.sleep(afterMs)
      const named = this.named(fault)
      if (named !== undefined) await this.troubled.get(named)
      const reached = at === undefined ? undefined : await this.whenReached(at, named)
      const victim = reached ?? named
      if (victim === undefined || victim.isDone || !victim.process.alive) continue
      run.world.note(
        `* ${kind} of ${victim.name}${kind === "disconnect" ? "" : ` for ${durationMs} ms`}${reached ? `, at the moment "${at}"` : ""}`
      )
      run.hasHadFault = true
      run.count(`process ${kind}`)
      if (reached !== undefined) run.count(`at ${at}`)
      const over = this.trouble(kind, victim, () => run.world.sleep(durationMs)).then(() => {
        run.world.note(`* ${kind} of ${victim.name} is over`)
        this.troubled.delete(victim)
      })
      this.troubled.set(victim, over)
    }
    await Promise.all(this.troubled.values())
  }

  private named({ at, process = at === undefined ? 0 : undefined }: ProcessFault): ApplicationProcess | undefined {
    if (typeof process === "string") return this.processes.find(({ name }) => name === process)
    const running = this.processes.filter(({ isDone }) => !isDone)
    return process === undefined ? undefined : running[process % running.length]
  }

  /** The process is paused from the moment until the fault begins, so that none of its tasks runs between them. */
  private async whenReached(at: ProcessMoment, only: ApplicationProcess | undefined): Promise<ApplicationProcess | undefined> {
    const { root } = this.run.world
    const reached = await new Promise<ApplicationProcess | undefined>((resolve) => {
      const finish = (found: ApplicationProcess | undefined) => {
        this.awaitsMoment = () => {}
        timer.cancelled = true
        found?.process.pause()
        root.post(() => resolve(found))
      }
      const timer = root.timer(() => finish(undefined), momentMsMax, false)
      this.awaitsMoment = (moment, one) => {
        if (moment === at && (only ?? one) === one && !this.troubled.has(one)) finish(one)
      }
    })
    reached?.process.resume()
    return reached
  }

  private async trouble(kind: ProcessFaultKind, victim: ApplicationProcess, lasts: () => Promise<void>): Promise<void> {
    switch (kind) {
      case "kill":
      case "powerLoss":
        victim.kill(kind)
        await lasts()
        return victim.start()
      case "terminate":
        await victim.terminate()
        await lasts()
        return victim.start()
      case "pause":
        victim.process.pause()
        await lasts()
        return victim.process.resume()
      case "isolate":
        this.isolated.add(victim)
        this.applyCuts()
        await lasts()
        this.isolated.delete(victim)
        return this.applyCuts()
      case "disconnect":
        for (const socket of [...victim.sockets]) socket.reset()
    }
  }

  private applyCuts(): void {
    this.network.heal()
    for (const { process } of this.isolated) {
      const others = this.run.world.processes.filter((other) => other !== process)
      this.network.partition([process], others)
    }
  }
}
