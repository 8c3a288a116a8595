/**
 * One case on new brokers. Each step prints a row with what it has cost every node.
 */
import assert from "node:assert/strict"
import { join } from "node:path"
import { keys } from "@effectmq/schemas/config/Keys"
import { startFlags } from "../../../services/cli/dist/launcher/heapFlag.js"
import { sleep } from "../processes.mjs"
import { Cluster } from "../scale/Cluster.mjs"
import { sum } from "../scale/tasks.mjs"
import { CollectorTrace } from "./CollectorTrace.mjs"

const stallMsMax = 100
/** A node that uses this share of a core is still at work. */
const busyShare = 0.15
/** A checkpoint that writes 100,000 segments takes minutes, and has short pauses. */
const [lookMs, looksMax, quietLooksMin] = [500, 600, 6]
const idleRatioMax = 2
/** A timer that looked for stalls more often would be most of an idle node's load. */
const idleTickMs = 250
const mebibyte = 2 ** 20

/** The benchmark `scale` raises these. A failover must take as long as it does for users. */
const usualTimeouts = Object.fromEntries(
  ["cluster.nodeTimeoutSeconds", "cluster.electionTimeoutMs"].map((name) => [name, keys[name].fallback])
)

const liveBytesOf = ({ arrayBuffers, heapUsed }) => heapUsed + arrayBuffers
const each = (values, digits = 0) => values.map((value) => value.toFixed(digits)).join(" / ")

const largest = (values) => values.reduce((most, value) => Math.max(most, value), 0)

/** `steps` has the collector's steps of each node. The text is empty if the collector has hardly paused any node. */
const pausesText = (steps) => {
  const pauses = steps.map((ofNode) => ofNode.map(({ ms }) => ms))
  if (pauses.every((ofNode) => sum(ofNode) < stallMsMax)) return ""
  const fullCounts = steps.map((ofNode) => ofNode.filter(({ isFull }) => isFull).length)
  return `pauses of ${each(pauses.map(sum))} ms, longest ${each(pauses.map(largest))}, full collections ${each(fullCounts)}`
}

/** Names the longest turn of each node without the collector's processor time, the turns that miss the goal, and the job with the longest step. */
const turnsText = (turns, steps) => {
  const long = turns.map(({ long }, node) =>
    long.map((turn) => {
      const within = steps[node].filter(({ atUs }) => atUs >= turn.fromUs && atUs < turn.toUs)
      return { ...turn, ownMs: turn.ms - sum(within.map(({ usedMs }) => usedMs)) }
    })
  )
  const longest = turns.map(({ longestShortMs }, node) => largest([longestShortMs, ...long[node].map(({ ownMs }) => ownMs)]))
  const wholeMs = largest(long.flat().map(({ ms }) => ms))
  const missed = long.flat().filter(({ ownMs }) => ownMs > stallMsMax)
  const first = missed.slice(0, 20).map(({ atSeconds, ownMs }) => `${ownMs.toFixed()} at ${atSeconds.toFixed(1)} s`)
  const [step] = turns.flatMap(({ longestStep }) => longestStep ?? []).sort((left, right) => right.ms - left.ms)
  return (
    each(longest) +
    (wholeMs > Math.max(stallMsMax, ...longest) ? ` (${wholeMs.toFixed()} with collections)` : "") +
    (missed.length > 0 ? `, missed by ${missed.length}: ${first.join(", ")}` : "") +
    (step === undefined ? "" : `; longest step ${step.ms.toFixed()} in ${step.name}`)
  )
}

const lastFencingOf = (node) =>
  node
    .log()
    .split("\n")
    .findLast((line) => line.includes("has fenced this node"))

/** Repeats `attempt` until it no longer throws, and returns its result. */
export const retried = async (attempt, secondsMax = 300) => {
  for (const endMs = performance.now() + secondsMax * 1000; ; await sleep(200)) {
    try {
      return await attempt()
    } catch (error) {
      if (performance.now() > endMs) throw error
    }
  }
}

/** The numbers below `count`, in lists of at most `length`. */
export const slices = (count, length) =>
  Array.from({ length: Math.ceil(count / length) }, (_, slice) =>
    Array.from({ length: Math.min(length, count - slice * length) }, (_, at) => slice * length + at)
  )

export class Run {
  /** Clients, which are closed when the case ends. */
  closers = []
  /** By the name of a step, the processor time of all nodes. Waits and idle times are left out. */
  usedMsByStep = new Map()
  /** By the name of a measurement, the live memory of all nodes. */
  liveBytesByName = new Map()
  #emptyBytes = []

  static async start({ launch, nodeCount, say, seconds, settings, settleSeconds }) {
    const all = {
      ...usualTimeouts,
      "amqp.http.enabled": true,
      "amqp.http.port": 0,
      "kafka.groups.initialDelayMs": 0,
      ...settings
    }
    // The benchmark starts Node itself, so it must size the heap as `effectmq start` does.
    const nodeFlags = startFlags("")
    const startCluster = () => Cluster.start({ ...launch, nodeFlags, size: nodeCount, settings: all, watchesStalls: true })
    const run = new Run(await startCluster(), say, { seconds, settleSeconds, startCluster })
    say(`| step | seconds | processor ms | longest turn, ms (goal ${stallMsMax}) | result |\n| --- | --- | --- | --- | --- |`)
    await run.#online()
    run.#emptyBytes = (await run.cluster.probe("memory")).map(liveBytesOf)
    return run
  }

  constructor(cluster, say, options) {
    Object.assign(this, { cluster, options, say, trace: new CollectorTrace(cluster.folder) })
  }

  /** The nodes that run now. */
  get nodes() {
    return this.cluster.nodes.filter(({ pid }) => this.cluster.pids.includes(pid))
  }

  async #fetch(url, options) {
    const response = await fetch(url, options)
    const text = await response.text()
    assert(response.ok, `${url}: ${response.status} ${text.slice(0, 200)}`)
    return text
  }

  async api(method, path, body) {
    const url = `http://127.0.0.1:${this.nodes[0].adminPort}/api/v1${path}`
    const text = await this.#fetch(url, { method, body: JSON.stringify(body), headers: { "content-type": "application/json" } })
    return text === "" ? undefined : JSON.parse(text)
  }

  async #online() {
    if (this.cluster.size === 1) return
    await retried(async () => assert((await this.api("GET", "/cluster")).groups.every(({ state }) => state === "online")))
  }

  /** A text that `work` returns is the result. */
  async step(name, work) {
    this.usedMsByStep.set(name, sum(await this.#measure(name, work, 10)))
  }

  /** Prints a row, and returns the processor time of each node. `tickMs` is the resolution of the longest turn. */
  async #measure(name, work, tickMs) {
    const { cluster } = this
    const usedMs = () => new Map(cluster.counters().map(({ cpu }, at) => [cluster.pids[at], cpu / 1000]))
    const takeSteps = () => cluster.pids.map((pid) => this.trace.takeSteps(pid))
    const profiles = process.env.BENCH_STEP_PROFILES
    if (profiles !== undefined) await cluster.probe("startProfile")
    await cluster.probe("turns", tickMs)
    takeSteps()
    const [before, fromMs] = [usedMs(), performance.now()]
    const result = await work()
    const seconds = (performance.now() - fromMs) / 1000
    const used = Array.from(usedMs(), ([pid, ms]) => ms - (before.get(pid) ?? 0))
    const turns = await cluster.probe("turns", 10)
    if (profiles !== undefined) await cluster.probe("stopProfile", join(profiles, name.replace(/\W+/g, "-")))
    const steps = takeSteps()
    const notes = [typeof result === "string" ? result : "", pausesText(steps)].filter(Boolean)
    this.say(`| ${name} | ${each([seconds], 1)} | ${each(used)} | ${turnsText(turns, steps)} | ${notes.join("; ")} |`)
    return used
  }

  /**
   * Measures the idle nodes once work in the background, such as a snapshot or a compaction, has ended. Empty nodes run beside them, so that
   * both are measured under the same conditions.
   */
  async settleAndIdle(name = "idle") {
    const { seconds, settleSeconds, startCluster } = this.options
    const usedMs = (cluster) => cluster.counters().map(({ cpu }) => cpu / 1000)
    const usedMsDuring = async (cluster, ms) => {
      const before = usedMs(cluster)
      await sleep(ms)
      return usedMs(cluster).map((ms, at) => ms - before[at])
    }
    const empty = await startCluster()
    const untilQuiet = async () => {
      await sleep(settleSeconds * 1000)
      for (let looks = 0, quietLooks = 0; looks < looksMax; looks++) {
        const used = await Promise.all([this.cluster, empty].map((cluster) => usedMsDuring(cluster, lookMs)))
        quietLooks = largest(used.flat()) < busyShare * lookMs ? quietLooks + 1 : 0
        if (quietLooks === quietLooksMin) return
      }
      return "still busy"
    }
    const compare = async () => {
      const [own, ofEmpty] = await Promise.all([this.cluster, empty].map((cluster) => usedMsDuring(cluster, seconds * 1000)))
      const ratio = largest(own) / largest(ofEmpty)
      return `${ratio.toFixed(2)} times the empty node, which used ${each(ofEmpty)}${ratio > idleRatioMax ? ", missed" : ""}`
    }
    try {
      await empty.probe("turns", idleTickMs)
      // Such work may also begin during the measurement. Every attempt is printed.
      for (let attempts = 0; attempts < 3; attempts++) {
        await this.#measure("background work ends", untilQuiet, 10)
        if (largest(await this.#measure(name, compare, idleTickMs)) < busyShare * 1000 * seconds) return
      }
    } finally {
      await empty.stop()
    }
  }

  /** The heap and the buffers after a collection, and their growth for each of so many objects. */
  async memory(name, count) {
    const live = (await this.cluster.probe("memory")).map(liveBytesOf)
    this.liveBytesByName.set(name, sum(live))
    const perObject = live.map((bytes, at) => (bytes - this.#emptyBytes[at]) / count)
    this.say(`| memory, ${name} | | | | ${each(live.map((bytes) => bytes / mebibyte))} MiB, ${each(perObject)} bytes each |`)
  }

  /** Paths that begin with `/api/` are those of RabbitMQ's HTTP API. */
  async read(...paths) {
    const { listeners } = await this.api("GET", "/status")
    const rabbitPort = listeners.find(({ name }) => name === "amqp.http")?.port
    const headers = { authorization: `Basic ${btoa("guest:guest")}` }
    const admin = `http://127.0.0.1:${this.nodes[0].adminPort}`
    for (const path of paths) {
      const get = () =>
        path.startsWith("/api/")
          ? this.#fetch(`http://127.0.0.1:${rabbitPort}${path}`, { headers })
          : this.#fetch(path === "/metrics" ? admin + path : `${admin}/api/v1${path}`)
      await this.step(`GET ${path}`, async () => `${Math.ceil((await get()).length / 1024)} KiB`)
    }
  }

  /**
   * Kills a node and starts it again. By default that is the node that has used the most processor time, which owns the most.
   * `check` throws until the data is served. In a cluster, the survivors must serve it first.
   */
  async crash(check, nodeId = undefined) {
    const usedUs = this.cluster.counters().map(({ cpu }) => cpu)
    const victim = nodeId === undefined ? this.nodes[usedUs.indexOf(largest(usedUs))] : this.cluster.nodes[nodeId - 1]
    const fencingsBefore = new Map(this.nodes.map((node) => [node, lastFencingOf(node)]))
    if (this.cluster.size > 1) {
      await this.step("failover after kill -9", async () => {
        await this.cluster.kill(victim)
        return retried(check)
      })
    }
    await this.step("restart after kill -9", async () => {
      await this.cluster.kill(victim)
      await this.cluster.restart(victim)
      await this.#online()
      return retried(check)
    })
    const fenced = this.nodes.filter(
      (node) => node !== victim && ![undefined, fencingsBefore.get(node)].includes(lastFencingOf(node))
    )
    if (this.cluster.size > 1) this.say(`| other nodes that were fenced | | | | ${fenced.length} |`)
  }

  /** Kills all nodes of a cluster and starts them again, as after a loss of power. The step ends when `check` no longer throws. */
  async crashAll(check) {
    if (this.cluster.size === 1) return
    const { cluster, nodes } = this
    await this.step("restart of all nodes after kill -9", async () => {
      await Promise.all(nodes.map((node) => cluster.kill(node)))
      await Promise.all(nodes.map((node) => cluster.restart(node)))
      return retried(check)
    })
    await this.step("until all replicas are in sync", () => this.#online())
  }

  async stop() {
    for (const close of this.closers) close()
    await this.cluster.stop()
  }
}
