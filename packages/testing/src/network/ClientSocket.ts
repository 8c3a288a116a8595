/**
 * A client's connection to a simulated node. Bytes cross between the two processes late and in order. Clients reach every node, also one
 * that is cut off from the others.
 */
import type { MemoryClient, MemoryNetworkService } from "@effectmq/network/MemoryNetwork"
import type { SimulatedNetwork } from "./SimulatedNetwork.js"
import type { VirtualProcess } from "../world/VirtualProcess.js"

/** The client gives the connection up, and tries again. */
export class Disconnected extends Error {}

/** Of the frame that `bytes` begin with; undefined if too few have come to tell. */
export type FrameSize = (bytes: Buffer) => number | undefined

export interface Listening {
  readonly nodeId: number
  readonly process: VirtualProcess
  listenerOf(port: number): Pick<MemoryNetworkService, "connect"> | undefined
}

export const answerMsMax = 5_000

export class ClientSocket {
  readonly nodeId: number
  /** How long `next` waits. */
  patienceMs = answerMsMax
  private received: Buffer = Buffer.alloc(0)
  private isClosed = false
  private wake = () => {}
  private remote: MemoryClient | undefined
  private readonly toNode: (task: () => void) => void
  private readonly forget: () => void

  constructor(
    home: VirtualProcess,
    network: SimulatedNetwork,
    node: Listening,
    port: number,
    private readonly frameSize: FrameSize
  ) {
    const { process } = node
    const { incarnation } = process
    const way = (from: VirtualProcess, to: VirtualProcess) => {
      const tasks: Array<() => void> = []
      return (task: () => void) => {
        tasks.push(task)
        network.transmit(from, to, 0, () => tasks.shift()?.())
      }
    }
    const [there, back] = [way(home, process), way(process, home)]
    const arrive = (bytes: Buffer, isLast: boolean) =>
      back(() => {
        this.received = Buffer.concat([this.received, bytes])
        this.isClosed ||= isLast
        this.wake()
      })
    const end = () => arrive(Buffer.alloc(0), true)
    this.nodeId = node.nodeId
    this.toNode = (task) => process.incarnation === incarnation && there(task)
    this.forget = process.whenGone(end)
    this.toNode(() => {
      const onChange = () => this.remote !== undefined && arrive(this.remote.take(), this.remote.closed())
      this.remote = node.listenerOf(port)?.connect(port, { onChange })
      if (this.remote === undefined) end()
    })
  }

  write(bytes: Uint8Array): void {
    this.toNode(() => this.remote?.write(bytes))
  }

  /** The next frame; undefined if none comes in time. */
  async poll(waitMs: number): Promise<Buffer | undefined> {
    let isLate = false
    const timer = setTimeout(() => {
      isLate = true
      this.wake()
    }, waitMs)
    try {
      for (;;) {
        const { received } = this
        const size = this.frameSize(received)
        if (size !== undefined && size <= received.length) {
          this.received = received.subarray(size)
          return received.subarray(0, size)
        }
        if (this.isClosed) throw new Disconnected("the connection has ended")
        if (isLate) return undefined
        await new Promise<void>((resolve) => (this.wake = resolve))
      }
    } finally {
      clearTimeout(timer)
    }
  }

  async next(): Promise<Buffer> {
    const frame = await this.poll(this.patienceMs)
    if (frame === undefined) throw new Disconnected("no answer")
    return frame
  }

  /** What was written still arrives. */
  close(): void {
    this.forget()
    this.toNode(() => this.remote?.end())
  }
}
