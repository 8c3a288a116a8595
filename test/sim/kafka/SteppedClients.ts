/**
 * Runs the transactional clients of the cluster simulation in one that goes by steps: their sockets and sleeps move on with `step`.
 */
import type { MemoryClient, MemoryNetworkService } from "@effectmq/network/MemoryNetwork"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { answerMsMax, Disconnected, type FrameSize } from "../../../packages/testing/src/network/ClientSocket.js"
import type { TransactionClient, TransactionRun } from "../../../packages/testing/src/workloads/Transactor.js"

export class SteppedClients implements TransactionRun {
  isWriting = true
  readonly counts: Record<string, number> = {}
  readonly world = { sleep: (ms: number) => this.sleep(ms) }
  private network: MemoryNetworkService | undefined
  private nowMs = 0
  private waiting: Array<() => void> = []

  constructor(
    readonly random: SeededRandom,
    readonly violation: (text: string) => void
  ) {}

  step(network: MemoryNetworkService | undefined, nowMs: number): void {
    this.network = network
    this.nowMs = nowMs
    for (const wake of this.waiting.splice(0)) wake()
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1
  }

  client(name: string, attempt: (client: TransactionClient) => Promise<unknown>): void {
    const sockets: Array<MemoryClient> = []
    const client: TransactionClient = {
      succeeded: (what) => this.count(what),
      connect: (port, frameSize) => {
        const { network } = this
        if (network === undefined) throw new Disconnected("the node is down")
        const socket = network.connect(port)
        sockets.push(socket)
        return this.framed(network, socket, frameSize)
      }
    }
    const loop = async () => {
      for (;;) {
        await this.sleep(0)
        await attempt(client).catch((error) => (error instanceof Disconnected ? undefined : Promise.reject(error)))
        for (const socket of sockets.splice(0)) if (!socket.closed()) socket.reset()
      }
    }
    loop().catch((error) => this.violation(`${name} threw ${error.stack}`))
  }

  private framed(network: MemoryNetworkService, socket: MemoryClient, frameSize: FrameSize) {
    let received: Buffer = Buffer.alloc(0)
    const isGone = () => network !== this.network || socket.closed()
    const next = async (): Promise<Buffer> => {
      for (const untilMs = this.nowMs + answerMsMax; ; await this.sleep(0)) {
        received = Buffer.concat([received, socket.take()])
        const size = frameSize(received) ?? Number.POSITIVE_INFINITY
        if (size <= received.length) {
          const frame = received.subarray(0, size)
          received = received.subarray(size)
          return frame
        }
        if (isGone() || this.nowMs > untilMs) throw new Disconnected("no answer")
      }
    }
    return { next, write: (bytes: Uint8Array) => void (isGone() || socket.write(bytes)) }
  }

  private async sleep(ms: number): Promise<void> {
    const untilMs = this.nowMs + ms
    do await new Promise<void>((wake) => this.waiting.push(wake))
    while (this.nowMs < untilMs)
  }
}
