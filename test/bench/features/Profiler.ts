/**
 * Writes processor profiles of the processes whose time a case counts.
 */
import { writeFileSync } from "node:fs"
import { Session } from "node:inspector/promises"
import type { Cluster } from "../scale/Cluster.mjs"

export interface Profiler {
  start(): Promise<unknown>
  /** Writes the file `PREFIX-PID.cpuprofile` for each process. */
  stop(prefix: string): Promise<unknown>
}

export const profilerOf = (cluster: Cluster): Profiler => ({
  start: () => cluster.probe("startProfile"),
  stop: (prefix) => cluster.probe("stopProfile", prefix)
})

const session = new Session()

export const ownProfiler: Profiler = {
  start: async () => {
    session.connect()
    await session.post("Profiler.enable")
    await session.post("Profiler.start")
  },
  stop: async (prefix) => {
    const { profile } = await session.post("Profiler.stop")
    session.disconnect()
    writeFileSync(`${prefix}-${process.pid}.cpuprofile`, JSON.stringify(profile))
  }
}
