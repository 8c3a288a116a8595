/**
 * The JSON messages that wait for room on a link, in order. A long series is encoded only as the link takes it, over several turns.
 */
import type { NodeLink } from "@effectmq/network/nodes/NodeTransport"
import type { Time } from "@effectmq/runtime/clock/Time"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { inTurnWithRoom } from "@effectmq/runtime/scheduler/turns"

/** A turn ends after this much of a series. A group in the same process applies all that it gets in one turn. */
const seriesBytesPerTurn = 32 * 1024

const encode = (message: unknown): Buffer => Buffer.from(JSON.stringify(message))

export class Outbox<Message> {
  private readonly waiting = new Fifo<Buffer | Iterator<Message>>()
  /** The rest waits for the next turn. */
  private isPaused = false
  private isClosed = false

  constructor(
    private readonly link: Pick<NodeLink, "saturated" | "send">,
    private readonly time: Pick<Time, "afterTick">
  ) {}

  send(message: Message): void {
    this.add(encode(message))
  }

  /** Adds an encoded message, or a series. */
  add(item: Buffer | Iterator<Message>): void {
    if (this.isClosed) return
    this.waiting.push(item)
    this.drain()
  }

  drain(): void {
    const { link, waiting } = this
    let seriesBytes = 0
    while (waiting.size > 0 && !link.saturated && !this.isPaused) {
      if (seriesBytes >= seriesBytesPerTurn) return this.pause()
      const first = waiting.peek() as Buffer | Iterator<Message>
      const next = Buffer.isBuffer(first) ? undefined : first.next()
      if (next === undefined) link.send(waiting.shift() as Buffer)
      else if (next.done === true) waiting.shift()
      else {
        const frame = encode(next.value)
        seriesBytes += frame.length
        link.send(frame)
      }
    }
  }

  close(): void {
    this.isClosed = true
    this.waiting.clear()
  }

  private pause(): void {
    this.isPaused = true
    const resume = () => {
      this.isPaused = false
      this.drain()
    }
    inTurnWithRoom("messaging.outbox", resume, this.time)
  }
}
