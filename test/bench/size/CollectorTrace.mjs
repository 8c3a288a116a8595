/**
 * The work of the garbage collector on the main thread of a broker, read from the trace events that probe.cjs lets V8 write.
 * Node's performance entries would not serve, because they lack the marking steps and the processor time.
 */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"

/** Sweeping is also a step of its own: V8 finishes it for the whole heap when it discards optimized code soon after a full collection. */
const event =
  /\{"pid":\d+,"tid":(\d+),"ts":(\d+),"tts":\d+,"ph":"X","cat":"(?:v8"|[^"]+"(?=,"name":"V8\.GC_MC_\w*SWEEP)),"name":"V8\.GC(\w+)","dur":(\d+),"tdur":(\d+)/g

export class CollectorTrace {
  #readUntilUs = new Map()

  constructor(folder) {
    this.folder = folder
  }

  /** Returns the steps of the collector since the last call. `ms` is the time by the clock, and `usedMs` the processor time. */
  takeSteps(pid) {
    const fromUs = this.#readUntilUs.get(pid) ?? 0
    const steps = []
    let endUs = fromUs
    for (const name of readdirSync(this.folder).filter((name) => name.startsWith(`trace-${pid}-`))) {
      for (const [, thread, atUs, kind, us, usedUs] of readFileSync(join(this.folder, name), "latin1").matchAll(event)) {
        // A step that begins before the last one has ended is a part of it.
        if (Number(thread) !== pid || Number(atUs) < endUs) continue
        endUs = Number(atUs) + Number(us)
        steps.push({ atUs: Number(atUs), isFull: /^(Finalize|Compactor)/.test(kind), ms: us / 1000, usedMs: usedUs / 1000 })
      }
    }
    this.#readUntilUs.set(pid, endUs)
    return steps
  }
}
