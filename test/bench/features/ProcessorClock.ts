/**
 * Processor times from Linux.
 */
import { readdirSync, readFileSync } from "node:fs"
import { sum } from "../scale/tasks.mjs"

/** The time of all threads of some processes. The total in `/proc/PID/stat` counts hundredths of a second, which is too coarse for a round. */
export class ProcessorClock {
  readonly #pids: ReadonlyArray<number>
  /** Threads that have ended keep their last reading. */
  readonly #nanosByThread = new Map<string, number>()

  constructor(pids: ReadonlyArray<number>) {
    this.#pids = pids
  }

  readonly usedMicros = (): number => {
    for (const pid of this.#pids) {
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        try {
          this.#nanosByThread.set(thread, Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "latin1"), 10))
        } catch {
          // The thread has ended since the folder was read.
        }
      }
    }
    return sum([...this.#nanosByThread.values()]) / 1000
  }
}

export const ownMicros = (): number => {
  const { system, user } = process.cpuUsage()
  return system + user
}

/** The time of this process's children that have ended, in steps of 10 ms. */
export const endedChildrenMicros = (): number => {
  const fields = readFileSync("/proc/self/stat", "latin1").split(") ").at(-1)?.split(" ") ?? []
  return (Number(fields[13]) + Number(fields[14])) * 10_000
}
