/**
 * The command line as a client.
 */
import { fileURLToPath } from "node:url"
import { programIn } from "../../peers.mjs"
import { start } from "../../processes.mjs"
import type { Bench } from "../Bench.ts"
import type { Workload } from "../Case.ts"
import { endedChildrenMicros } from "../ProcessorClock.ts"

export const effectmq = programIn(fileURLToPath(new URL("../../../..", import.meta.url)))

/** A step runs Node with these arguments. The times of that process and of the broker count. */
export const running = (bench: Bench, argumentsOf: () => ReadonlyArray<string>): Workload => ({
  step: async () => {
    const child = start(undefined, process.execPath, argumentsOf())
    if ((await child.ended) !== 0) throw new Error(`the command has failed: ${child.errors}${child.output}`)
    return 1
  },
  usedMicros: () => endedChildrenMicros() + bench.clock.usedMicros()
})

export const adminOption = (bench: Bench) => ["--admin", `http://127.0.0.1:${bench.node.adminPort}`]
