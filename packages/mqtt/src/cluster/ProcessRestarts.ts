/**
 * Whether another process of this broker is being started again. Unlike a lost node it is back in seconds, with its sessions: a client whose
 * session is found nowhere waits for it.
 */
import * as Context from "effect/Context"

export interface ProcessRestartsService {
  isUnderWay(): boolean
  /** Calls back, in order, when none is under way any more. That is within a bounded time. */
  whenOver(callback: () => void): void
}

export class ProcessRestarts extends Context.Reference<ProcessRestarts>()("@effectmq/mqtt/ProcessRestarts", {
  defaultValue: (): ProcessRestartsService => ({ isUnderWay: () => false, whenOver: (callback) => callback() })
}) {}
