/**
 * The inside of a socket thread: it passes the main thread's messages to its listeners and connections.
 */
import { getHeapStatistics } from "node:v8"
import type { MessagePort } from "node:worker_threads"
import { type Collector, exposeCollector } from "@effectmq/runtime/memory/exposeCollector"
import { Budget, type Measurement, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import { listenedTime } from "../../connections/listenedTime.js"
import { adoptHandle } from "../../sockets/HandleCarrier.js"
import { TcpHandles } from "../../sockets/TcpHandles.js"
import { ThreadBacklog } from "../Backlog.js"
import { Channel, type ChannelReceiver } from "../Channel.js"
import type { Command, NoteToThread, ToMain, ToThread } from "../ThreadMessages.js"
import { ForwardedConnection, type ForwardingHome } from "./ForwardedConnection.js"
import { WorkerListener } from "./WorkerListener.js"

/** While memory is short, the thread collects its garbage whenever it has grown by this much. */
const collectedGrowthBytes = 8 * 1024 * 1024

const measureUsedBytes = (): number => {
  const { external_memory, used_heap_size } = getHeapStatistics()
  return used_heap_size + external_memory
}

export class SocketWorker implements ChannelReceiver<Command, NoteToThread>, ForwardingHome {
  readonly channel: Channel<ToMain, ToThread>
  readonly connections = new Map<number, ForwardedConnection>()
  readonly memoryBudget = new Budget()
  readonly handles = new TcpHandles()
  private readonly listeners = new Map<number, WorkerListener>()
  private readonly listenedMs = listenedTime(() => Math.floor(performance.now()))
  private collector: Collector | undefined
  private leastUsedBytes = Number.POSITIVE_INFINITY

  constructor(port: MessagePort, counters: Int32Array) {
    this.channel = new Channel(port, new ThreadBacklog(counters), this, setImmediate)
  }

  /** The main thread paces the clients that log in. */
  hasTurn(): boolean {
    return true
  }

  onData(id: number, chunk: Buffer): void {
    this.connections.get(id)?.write(chunk)
  }

  onConfirmed(id: number, bytes: number): void {
    this.connections.get(id)?.onConfirmed(bytes)
  }

  onEvent(id: number, command: Command): void {
    this.connections.get(id)?.onCommand(command)
  }

  onNote(note: NoteToThread): void {
    switch (note.kind) {
      case "listener":
        return this.listeners.getOrInsertComputed(note.listenerId, () => new WorkerListener(this, note)).change(note)
      case "stopListener":
        return void this.listeners.delete(note.listenerId)
      case "arrive": {
        const listener = this.listeners.get(note.listenerId)
        if (listener === undefined) throw new Error(`a connection has arrived for the unknown listener ${note.listenerId}`)
        return listener.accept(note, this.handles.attach(note.handle))
      }
      case "adopt":
        return adoptHandle(this, note.handle, new ForwardedConnection(note.id, this, "tcp"), { held: undefined, isPaused: false })
      case "ping":
        return this.onPing(note.measured)
    }
  }

  private onPing(measured: Measurement): void {
    this.memoryBudget.update(measured)
    const nowMs = this.listenedMs()
    for (const listener of this.listeners.values()) listener.gate.scan(nowMs)
    // The answer follows the input of the sockets that are readable in this turn.
    setImmediate(() => this.channel.post({ kind: "pong", usedBytes: this.measure() }))
  }

  private measure(): number {
    const usedBytes = measureUsedBytes()
    this.leastUsedBytes = Math.min(this.leastUsedBytes, usedBytes)
    const isShort = this.memoryBudget.measured.stage >= memoryStage.reclaiming
    if (!isShort || usedBytes - this.leastUsedBytes < collectedGrowthBytes) return usedBytes
    this.collector ??= exposeCollector()
    this.collector?.()
    return (this.leastUsedBytes = measureUsedBytes())
  }
}
