/**
 * The main thread's side of one socket thread: it starts the thread, passes its events to the sockets, and closes them when it ends.
 */
import { Worker } from "node:worker_threads"
import type { Budget, Measurement } from "@effectmq/runtime/memory/MemoryBudget"
import { endInSteps } from "../pacing/endInSteps.js"
import { MainBacklog, makeBacklogCounters, type WaitedTime } from "./Backlog.js"
import { Channel, type ChannelReceiver } from "./Channel.js"
import { type NoteToMain, type Report, type ToMain, type ToThread, windowBytesMin, windowBytesOf } from "./ThreadMessages.js"
import { type SocketHost, ThreadSocket } from "./ThreadSocket.js"

/** Node cannot run the sources, so from there it takes the built file. This throws in a CommonJS bundle, which has no `import.meta`. */
const scriptUrl = (): URL =>
  new URL(import.meta.url.endsWith(".ts") ? "../../dist/threads/socketThread.js" : "./socketThread.js", import.meta.url)

const mebibyte = 1024 * 1024
const youngGenerationMebibytes = 12
/** The ids of sockets stay small integers. */
const idMax = 2 ** 30 - 1

export class ThreadLink implements ChannelReceiver<Report, NoteToMain> {
  readonly channel: Channel<ToThread, ToMain>
  readonly sockets = new Map<number, ThreadSocket>()
  /** The thread has answered its first ping. */
  isReady = false
  /** The calls of `ping` since the thread last answered. */
  unansweredPings = 0
  /** The thread's heap and buffers, as it last reported them. */
  usedBytes = 0
  /** The plain connections that `recall` has not asked for. */
  private readonly unrecalled = new Set<ThreadSocket>()
  private readonly backlog: MainBacklog
  private readonly worker: Worker
  private failure: string | undefined
  private lastId = 0

  /**
   * @param onEnded is called once, before the remaining sockets are closed
   * @throws Error if no thread can be created
   */
  constructor(
    private readonly budget: Budget,
    waitedTime: WaitedTime,
    onEnded: (link: ThreadLink, cause: string) => void
  ) {
    const counters = makeBacklogCounters()
    const { limitBytes } = budget.measured
    // The budget refuses new connections long before a thread's heap reaches this limit.
    const heapLimit = Number.isFinite(limitBytes) && { maxOldGenerationSizeMb: Math.ceil(limitBytes / mebibyte) }
    const resourceLimits = { maxYoungGenerationSizeMb: youngGenerationMebibytes, ...heapLimit }
    this.worker = new Worker(scriptUrl(), { name: "sockets", execArgv: [], resourceLimits, workerData: counters })
    this.backlog = new MainBacklog(counters, waitedTime)
    this.channel = new Channel(this.worker, this.backlog, this, (run) => void Promise.resolve().then(run))
    this.worker.on("message", this.channel.receive)
    this.worker.on("messageerror", (error) => void this.stop(String(error)))
    this.worker.on("error", (error) => {
      this.failure ??= error instanceof Error ? (error.stack ?? error.message) : String(error)
    })
    this.worker.on("exit", (code) => {
      this.channel.finish()
      onEnded(this, this.failure ?? `it exited with code ${code}`)
      endInSteps(this.sockets.values(), (socket) => socket.onThreadEnded("handler-fault"), setImmediate)
    })
  }

  /** A thread that cannot keep up gets little more for each connection. */
  get windowBytes(): number {
    return this.backlog.isFull ? windowBytesMin : windowBytesOf(this.budget.of.threadWindow)
  }

  /** Creates the socket for a handle that `transfer` gives to the thread under the new id. Returns undefined if that has failed. */
  add(host: SocketHost, transfer: (id: number) => boolean): ThreadSocket | undefined {
    do this.lastId = (this.lastId % idMax) + 1
    while (this.sockets.has(this.lastId))
    const socket = new ThreadSocket(this.lastId, this, host)
    if (!transfer(socket.id)) return undefined
    this.sockets.set(socket.id, socket)
    if (host.isPlain) this.unrecalled.add(socket)
    return socket
  }

  /** Asks for the handles of some plain connections. */
  recall(countMax: number): void {
    for (const socket of this.unrecalled.values().take(countMax)) {
      this.unrecalled.delete(socket)
      socket.recall()
    }
  }

  /** Only one ping is on its way at a time. */
  ping(measured: Measurement): void {
    if (this.unansweredPings++ === 0) this.channel.post({ kind: "ping", measured })
  }

  /** The thread's end closes its sockets. */
  async stop(failure?: string): Promise<void> {
    this.failure ??= failure
    await this.worker.terminate()
  }

  onData(id: number, chunk: Buffer): void {
    this.sockets.get(id)?.onData(chunk)
  }

  onConfirmed(id: number, bytes: number): void {
    this.sockets.get(id)?.onConfirmed(bytes)
  }

  onEvent(id: number, report: Report): void {
    const socket = report.kind === "closed" ? this.remove(id) : this.sockets.get(id)
    socket?.onReport(report)
  }

  onNote(note: NoteToMain): void {
    if (note.kind === "returned") return this.remove(note.id)?.onReturned(note.handle, note.held)
    this.isReady = true
    this.unansweredPings = 0
    this.usedBytes = note.usedBytes
  }

  private remove(id: number): ThreadSocket | undefined {
    const socket = this.sockets.get(id)
    this.sockets.delete(id)
    if (socket !== undefined) this.unrecalled.delete(socket)
    return socket
  }
}
