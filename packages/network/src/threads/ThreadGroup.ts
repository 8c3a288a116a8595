/**
 * The socket threads of a node. It starts them when connections need them, watches them, and ends those that have nothing left to do.
 * Its timer runs only while there are threads.
 */
import type { Counter } from "@effectmq/metrics/Meters"
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import { type Budget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import type { LogLine } from "../listeners/RefusalLog.js"
import { WaitedTime } from "./Backlog.js"
import { SocketLoad } from "./SocketLoad.js"
import { ThreadLink } from "./ThreadLink.js"

export interface ThreadOptions {
  /** The most threads that the cores allow. A small memory budget lowers this number. */
  readonly countMax: number
  /**
   * For tests. This function takes the place of the measurements of load and memory: while it returns true, every connection goes to a
   * thread, even to one that is still starting. Otherwise the plain connections return.
   */
  readonly isForced?: () => boolean
  /** For tests. Default 250 ms. */
  readonly tickMs?: number
}

const mebibyte = 1024 * 1024
/** The budget must have this much for each thread, and this much must be spare when one starts. */
const [budgetBytesPerThread, spareBytesMin] = [768 * mebibyte, 128 * mebibyte]
/** A further thread starts once all have this many connections. */
const connectionsPerThread = 64

/** A thread ends after it has been empty for this many ticks. */
const emptyTicksMax = 40
/** A thread that has not answered for this long gets no further connections. */
const lateMsMin = 2000
/** A thread that has not answered for this long counts as failed. */
const stuckMsMin = 20_000
const recallsPerTick = 2048
const retryPause = { firstMs: 10_000, maxMs: 3_600_000 }

export class ThreadGroup {
  readonly load = new SocketLoad()
  /** The threads that take connections, each with the number of ticks for which it has been empty. */
  private readonly emptyTicksByLink = new Map<ThreadLink, number>()
  private readonly stopping = new Set<Promise<void>>()
  private readonly waitedTime = new WaitedTime()
  private readonly tickMs: number
  private ticker: Ticker | undefined
  private failureCount = 0
  private retryAtMs = 0

  constructor(
    readonly options: ThreadOptions,
    private readonly budget: Budget,
    private readonly failures: Counter,
    private readonly log: LogLine
  ) {
    this.tickMs = options.tickMs ?? 250
  }

  get links(): MapIterator<ThreadLink> {
    return this.emptyTicksByLink.keys()
  }

  get size(): number {
    return this.emptyTicksByLink.size
  }

  /** Whether open connections should move to the threads. */
  get isNeeded(): boolean {
    return this.options.isForced?.() ?? (this.load.isHigh && (this.size > 0 || this.mayStart()))
  }

  readonly isBehind = (): boolean => this.size > 0 && this.links.some((link) => link.unansweredPings > 1 && link.sockets.size > 0)

  /** The thread for one more connection. This may start a thread for later ones. Returns undefined if the connection must stay on the main thread. */
  choose(): ThreadLink | undefined {
    // The main thread can relieve its memory more precisely.
    if (this.budget.measured.stage >= memoryStage.shedding) return undefined
    let least: ThreadLink | undefined
    for (const link of this.links)
      if (this.takesConnections(link) && (least === undefined || link.sockets.size < least.sockets.size)) least = link
    const countEach = this.options.isForced === undefined ? connectionsPerThread : 1
    if (least !== undefined && least.sockets.size < countEach) return least
    const isStarting = this.links.some((link) => !link.isReady && !this.takesConnections(link))
    const started = !isStarting && this.mayStart() ? this.start() : undefined
    return started !== undefined && this.takesConnections(started) ? started : least
  }

  async stop(): Promise<void> {
    this.retryAtMs = Number.POSITIVE_INFINITY
    this.ticker?.stop()
    for (const link of this.links) this.retire(link)
    this.budget.clients.threadBytes = 0
    await Promise.all(this.stopping)
  }

  /** A thread that fails to start, or that turns out to be stuck, would close every connection that it was given. */
  private takesConnections(link: ThreadLink): boolean {
    return link.isReady ? link.unansweredPings * this.tickMs < lateMsMin : this.options.isForced !== undefined
  }

  private mayStart(): boolean {
    const { limitBytes, spareBytes, stage } = this.budget.measured
    const hasMemory = (this.size + 1) * budgetBytesPerThread <= limitBytes && spareBytes >= spareBytesMin
    if (this.options.isForced === undefined && !(hasMemory && stage === memoryStage.normal)) return false
    return this.size < this.options.countMax && performance.now() >= this.retryAtMs
  }

  private start(): ThreadLink | undefined {
    try {
      const link = new ThreadLink(this.budget, this.waitedTime, this.onEnded)
      this.emptyTicksByLink.set(link, 0)
      this.ticker ??= new Ticker(this.tickMs, () => this.tick()).unref()
      this.ping(link)
      this.log("debug", "a socket thread starts", { threads: this.size })
      return link
    } catch (error) {
      this.noteFailure(String(error), 0)
      return undefined
    }
  }

  private retire(link: ThreadLink): void {
    this.emptyTicksByLink.delete(link)
    const stopped = link.stop().then(() => void this.stopping.delete(stopped))
    this.stopping.add(stopped)
  }

  private readonly onEnded = (link: ThreadLink, cause: string): void => {
    if (this.emptyTicksByLink.delete(link)) this.noteFailure(cause, link.sockets.size)
  }

  private noteFailure(detail: string, connections: number): void {
    this.failures.value += 1
    this.retryAtMs = performance.now() + backoffMs(retryPause, this.failureCount++)
    this.log("error", "a socket thread has failed, and its connections are closed", { connections, detail })
  }

  /** The threads share the room for handshakes. */
  private ping(link: ThreadLink): void {
    const { measured } = this.budget
    link.ping({ ...measured, workingBytes: measured.workingBytes / this.size, spareBytes: measured.spareBytes / this.size })
  }

  private tick(): void {
    this.load.sample()
    const { isNeeded } = this
    for (const [link, emptyTicks] of this.emptyTicksByLink) {
      this.emptyTicksByLink.set(link, link.isReady && link.sockets.size === 0 ? emptyTicks + 1 : 0)
      if (link.sockets.size === 0 && emptyTicks >= emptyTicksMax) this.retire(link)
      else if (link.unansweredPings * this.tickMs >= stuckMsMin) {
        this.noteFailure("it has stopped answering", link.sockets.size)
        this.retire(link)
      } else this.ping(link)
      if (!isNeeded) link.recall(recallsPerTick)
    }
    this.budget.clients.threadBytes = this.links.reduce((sum, link) => sum + link.usedBytes, 0)
    if (this.size > 0) return
    this.ticker?.stop()
    this.ticker = undefined
  }
}
