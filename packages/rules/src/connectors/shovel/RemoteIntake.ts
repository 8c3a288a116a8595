/**
 * Limits in bytes what a shovel takes from another AMQP broker, which knows only a prefetch in messages.
 *
 * The shovel stops reading while it holds enough. RabbitMQ closes a connection that is not read for long, and each return of a message
 * counts against its delivery limit. After a long pause, the shovel therefore connects again, with the prefetch for which it had room.
 * When smaller messages use up that prefetch, further consumers restore it, because the prefetch of a consumer cannot be changed.
 */
import type { Duplex } from "node:stream"
import { PrefetchRoom } from "@effectmq/runtime/memory/PrefetchRoom"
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

  constructor(readonly wishedPrefetch: number) {
    this.fittingPrefetch = wishedPrefetch
  }

  /** Consumes on a new connection. `addConsumer` must count its messages in the room. */
  consume(
    { broken, model }: AmqpConnection,
    addConsumer: (prefetch: number, room: PrefetchRoom) => Promise<unknown>
  ): Promise<unknown> {
    let prefetch = this.fittingPrefetch
    const reader = model.connection as unknown as FrameReader
    const room = new PrefetchRoom(() => reader.stream.emit("readable"))
    const receive = reader.recvFrame.bind(reader)
    let timer: NodeJS.Timeout | undefined
    const giveUp = () => broken(new Outage("the destination is slow, so this node takes fewer messages: see node.memoryBytes"))
    reader.recvFrame = () => {
      // Once the prefetch is used up, only heartbeats can follow.
      if (room.messages < prefetch && !room.hasRoom()) {
        this.fittingPrefetch = room.messages
        timer ??= setTimeout(giveUp, pauseMsMax).unref()
        return false
      }
      clearTimeout(timer)
      timer = undefined
      if (room.messages >= prefetch && prefetch < this.wishedPrefetch && room.isMostlyFree) {
        const added = Math.min(prefetch, this.wishedPrefetch - prefetch)
        prefetch += added
        addConsumer(added, room).catch(broken)
      }
      this.fittingPrefetch = prefetch
      return receive()
    }
    return addConsumer(prefetch, room)
  }
}
