/**
 * A memory limit for one broker. It is a control group below the test's own, where the test may create one. Otherwise the broker is given
 * the limit as a setting, and its resident memory is watched.
 */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import process from "node:process"
import type { BrokerProcess, Settings } from "../../support/BrokerProcess.js"
import { until } from "../../support/Until.js"

/** `setting` makes no control group, even where that is possible. */
export type LimitKind = "container" | "setting"

let count = 0

const createGroup = (limitBytes: number): string | undefined => {
  const lines = readFileSync("/proc/self/cgroup", "utf8").trim().split("\n")
  const entries = lines.map((line) => line.split(":"))
  const first = entries.find(([, names]) => names.split(",").includes("memory"))
  const parent = first ? join("/sys/fs/cgroup/memory", first[2]) : join("/sys/fs/cgroup", entries.at(-1)?.[2] ?? "")
  const group = join(parent, `effectmq-test-${process.pid}-${count++}`)
  try {
    mkdirSync(group)
    writeFileSync(join(group, first ? "memory.limit_in_bytes" : "memory.max"), String(limitBytes), { flag: "r+" })
    // Version 1 counts the buffers of sockets apart from the other memory, and only once they have a limit.
    if (first) writeFileSync(join(group, "memory.kmem.tcp.limit_in_bytes"), String(16 * limitBytes), { flag: "r+" })
    return group
  } catch {
    if (existsSync(group)) rmdirSync(group)
    return undefined
  }
}

export class Container {
  /** The highest resident memory that `watch` has seen, without the pages of files and with the buffers of sockets. */
  peakBytes = 0
  private readonly group: string | undefined
  private timer: ReturnType<typeof setInterval> | undefined

  constructor(
    readonly limitBytes: number,
    kind: LimitKind
  ) {
    this.group = kind === "container" ? createGroup(limitBytes) : undefined
  }

  get settings(): Settings {
    return this.group === undefined ? { "node.memoryBytes": this.limitBytes } : {}
  }

  /** Runs `node ... effectmq start ...` in the group, and through the command's own first line, as a shell would. */
  get enter(): ReadonlyArray<string> {
    const join = this.group === undefined ? "" : `echo $$ > '${this.group}/cgroup.procs'; `
    return ["sh", "-c", `${join}while [ "$2" != start ]; do shift; done; exec "$@"`, "sh"]
  }

  /** Version 2 of control groups kills a broker for these buffers too, and version 1 only counts them. */
  private socketBytes(): number {
    const path = join(this.group ?? "", "memory.kmem.tcp.usage_in_bytes")
    return existsSync(path) ? Number(readFileSync(path, "utf8")) : 0
  }

  watch(broker: BrokerProcess): void {
    this.timer = setInterval(() => {
      try {
        const kibibytes = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${broker.pid}/status`, "utf8"))?.[1] ?? 0
        this.peakBytes = Math.max(this.peakBytes, 1024 * Number(kibibytes) + this.socketBytes())
      } catch {
        // The broker is being restarted.
      }
    }, 100)
  }

  async remove(): Promise<void> {
    const { group } = this
    clearInterval(this.timer)
    if (group === undefined) return
    await until(() => readFileSync(join(group, "cgroup.procs"), "utf8") === "", "the control group is empty")
    rmdirSync(group)
  }
}
