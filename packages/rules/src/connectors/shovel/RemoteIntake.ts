/**
 * Limits in bytes what a shovel takes from another AMQP broker, which knows only a prefetch in messages.
 *
 * The shovel stops reading while it holds enough. RabbitMQ closes a connection that is not read for long, and each return of a message
 * counts against its delivery limit. After a long pause, the shovel therefore connects again, with the prefetch for which it had room.
 * When smaller messages use up that prefetch, further consumers restore it, because the prefetch of a consumer cannot be changed.
 */
import type { Duplex } from "node:stream"
import { mayPrefetch } from "@effectmq/runtime/memory/mayPrefetch"
import { Allowance } from "@effectmq/runtime/memory/Allowance"
import { Outage } from "../../Connector.js"
import type { AmqpConnection } from "./dialAmqp.js"

/** amqplib cannot be paused, so its method that reads a frame is wrapped. A test fails if a new version changes that method. */
interface FrameReader {
  readonly stream: Duplex
  recvFrame(): unknown
}

const pauseMsMax = 10_000

export class RemoteIntake {
  /** The prefetch with which the next connection begins. */
  private fittingPrefetch: number

  constructor(
    readonly wishedPrefetch: number,
    private readonly memory: Allowance
  ) {
    this.fittingPrefetch = wishedPrefetch
  }

  /** Consumes on a new connection. `addConsumer` must report each message to `hold`, and call the result once it is settled. */
  consume(
    { broken, model }: AmqpConnection,
    addConsumer: (prefetch: number, hold: (bytes: number) => () => void) => Promise<unknown>
  ): Promise<unknown> {
    let prefetch = this.fittingPrefetch
    const reader = model.connection as unknown as FrameReader
    const taken = new Allowance(() => this.memory.bytesMax)
    const resume = () => void reader.stream.emit("readable")
    let messageCount = 0
    const hold = (bytes: number) => {
      messageCount++
      taken.take(bytes)
      return () => {
        messageCount--
        taken.release(bytes)
      }
    }
    const receive = reader.recvFrame.bind(reader)
    let timer: NodeJS.Timeout | undefined
    const giveUp = () => broken(new Outage("the destination is slow, so this node takes fewer messages: see node.memoryBytes"))
    reader.recvFrame = () => {
      // Once the prefetch is used up, only heartbeats can follow.
      if (messageCount < prefetch && !mayPrefetch(taken, messageCount, resume)) {
        this.fittingPrefetch = messageCount
        timer ??= setTimeout(giveUp, pauseMsMax).unref()
        return false
      }
      clearTimeout(timer)
      timer = undefined
      if (messageCount >= prefetch && prefetch < this.wishedPrefetch && taken.bytes <= taken.bytesMax / 4) {
        const added = Math.min(prefetch, this.wishedPrefetch - prefetch)
        prefetch += added
        addConsumer(added, hold).catch(broken)
      }
      this.fittingPrefetch = prefetch
      return receive()
    }
    return addConsumer(prefetch, hold)
  }
}
