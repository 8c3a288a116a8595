/**
 * The brokers of one round, on loopback, and the counters that Linux keeps for each of their processes.
 */
import { randomBytes } from "node:crypto"
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { startEffectmq, temporaryFolder } from "../peers.mjs"
import { freePort } from "../processes.mjs"
import { range, sum, until } from "./tasks.mjs"

const probe = fileURLToPath(new URL("probe.cjs", import.meta.url))

const commonSettings = {
  "amqp.http.enabled": false,
  "registry.http.enabled": false,
  // A busy machine must not cause a failover.
  "cluster.nodeTimeoutSeconds": 30,
  "cluster.electionTimeoutMs": 1500
}

const childrenOf = (pid) => readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean).map(Number)

const microsecondsIn = (statFile) => {
  const fields = readFileSync(statFile, "utf8").split(") ").at(-1).split(" ")
  return (Number(fields[11]) + Number(fields[12])) * 10_000
}

const countersOf = (pid) => {
  const io = readFileSync(`/proc/${pid}/io`, "utf8")
  const field = (name) => Number(new RegExp(`^${name}: (\\d+)`, "m").exec(io)[1])
  return {
    cpu: microsecondsIn(`/proc/${pid}/stat`),
    // This file counts nanoseconds. The hundredths of a second in `stat` are too coarse for short measurements.
    mainThread: Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8"), 10) / 1000,
    writtenBytes: field("wchar"),
    diskBytes: field("write_bytes"),
    writeCalls: field("syscw")
  }
}

export class Cluster {
  nodes = []
  pids = []

  /** Starts `size` nodes or, with `processes`, one node with `size` processes. `broker` has further options of `startEffectmq`. */
  static async start({
    size,
    processes = false,
    slow = 1,
    settings = {},
    watchesStalls = false,
    program,
    nodeFlags = [],
    broker: options = {}
  }) {
    const cluster = new Cluster(size, processes)
    const plans = []
    for (const index of range(processes ? 1 : size)) {
      plans.push({ id: index + 1, rpc: await freePort(), kafka: await freePort(), amqp: await freePort() })
    }
    const membership = {
      "cluster.nodes": plans.map(({ id, rpc }) => `${id}@127.0.0.1:${rpc}`).join(","),
      "cluster.secret": randomBytes(16).toString("hex")
    }
    const env = { BENCH_PROBE_DIR: cluster.folder, BENCH_SLOW: String(slow), BENCH_ORIGIN_MS: String(Date.now()) }
    if (watchesStalls) env.BENCH_STALLS = "1"
    const traceFlags = watchesStalls ? [`--trace-event-file-pattern=${join(cluster.folder, `trace-\${pid}-\${rotation}`)}`] : []
    const startNode = async ({ id, rpc, kafka, amqp }) => {
      const own = {
        "node.id": id,
        "node.name": `node-${id}`,
        "cluster.rpc.port": rpc,
        "kafka.tcp.port": kafka,
        "amqp.tcp.port": amqp
      }
      const broker = await startEffectmq({
        settings: { ...commonSettings, ...(plans.length > 1 ? membership : {}), ...own, ...settings },
        dataDir: join(cluster.folder, `node-${id}`),
        processes: processes ? size : 1,
        isPinned: false,
        program,
        nodeFlags: ["--expose-gc", "--require", probe, ...traceFlags, ...nodeFlags],
        env,
        ...options
      })
      return { ...broker, mqtt: broker.port, kafka, amqp }
    }
    const started = await Promise.allSettled(plans.map(startNode))
    cluster.nodes = started.flatMap(({ value }) => value ?? [])
    const failure = started.find(({ status }) => status === "rejected")
    if (failure !== undefined) {
      await cluster.stop()
      throw failure.reason
    }
    cluster.pids = cluster.nodes.flatMap(({ pid }) => [pid, ...childrenOf(pid)])
    return cluster
  }

  constructor(size, hasProcesses) {
    this.size = size
    this.hasProcesses = hasProcesses
    this.folder = temporaryFolder()
  }

  /** Indexes wrap around, so consecutive clients use consecutive nodes. */
  port(index, protocol = "mqtt") {
    return this.nodes[index % this.nodes.length][protocol]
  }

  /** For a node with one process. It does nothing if the node has ended already. */
  async kill(node) {
    this.pids = this.pids.filter((pid) => pid !== node.pid)
    await node.stop("SIGKILL")
  }

  async restart(node) {
    node.pid = await node.restart()
    this.pids = this.nodes.map(({ pid }) => pid)
  }

  /** Sends a request to probe.cjs in every process, and returns the answers. */
  probe(name, argument) {
    writeFileSync(join(this.folder, "request"), JSON.stringify([name, argument]))
    const ask = async (pid) => {
      const file = join(this.folder, `answer-${pid}`)
      rmSync(file, { force: true })
      process.kill(pid, "SIGUSR2")
      await until("the probe", () => existsSync(file))
      return JSON.parse(readFileSync(file, "utf8"))
    }
    return Promise.all(this.pids.map(ask))
  }

  /** Totals since the start, for each process. Times are in microseconds. */
  counters() {
    return this.pids.map(countersOf)
  }

  openFiles() {
    return this.pids.map((pid) => readdirSync(`/proc/${pid}/fd`).length)
  }

  /** Runs `work`, which returns its number of operations, and reports what each process used meanwhile. */
  async usageOf(work) {
    const [walBefore, before, fromMs] = [this.#walBytes(), this.counters(), performance.now()]
    const count = await work()
    const seconds = (performance.now() - fromMs) / 1000
    const processes = this.counters().map((after, index) =>
      Object.fromEntries(Object.entries(after).map(([name, value]) => [name, value - before[index][name]]))
    )
    return { count, seconds, processes, preallocatedBytes: this.#walBytes() - walBefore }
  }

  /** A file of a write-ahead log is filled with zeros once, when it is created. That is not the cost of an operation. */
  #walBytes() {
    const paths = readdirSync(this.folder, { recursive: true }).filter((path) => path.includes("wal"))
    return sum(paths.map((path) => statSync(join(this.folder, path), { throwIfNoEntry: false })?.size ?? 0))
  }

  async stop() {
    await Promise.all(this.nodes.map((node) => node.stop("SIGKILL")))
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 })
  }
}
