/**
 * The fast way to write basic.deliver: the frame is kept as it was last time, and only the delivery tag and `redelivered` change while
 * exchange and routing key stay the same.
 *
 *     frame head 7 | class 60 u16 | method 60 u16 | consumer tag | delivery tag u64 | redelivered u8 | exchange | routing key | 0xCE
 */
import { copyBytes } from "@effectmq/bytes/CopyBytes"
import { utf8SizeBytes, writeUtf8 } from "@effectmq/bytes/Utf8"
import { frameEnd } from "../../messages/AmqpMessage.js"
import { frameHeadBytes, FrameType } from "./Frames.js"
import { shortened } from "../../codec/FieldTable.js"

/** Where bytes go: a connection's output. */
export interface Output {
  buffer: Buffer
  length: number
  reserve(size: number): void
}

const idBytes = 4

export class DeliverWriter {
  private frame: Buffer = Buffer.alloc(0)
  private length = 0
  private exchange: string | undefined = undefined
  private routingKey = ""
  private readonly tagAt: number

  constructor(
    private readonly channel: number,
    private readonly consumerTag: string
  ) {
    this.tagAt = frameHeadBytes + idBytes + 1 + utf8SizeBytes(consumerTag)
  }

  write(output: Output, exchange: string, routingKey: string, deliveryTag: number, redelivered: boolean): void {
    if (routingKey !== this.routingKey || exchange !== this.exchange) this.prepare(exchange, routingKey)
    const { frame, length } = this
    output.reserve(length)
    const target = output.buffer
    const at = output.length
    if (length === frame.length) target.set(frame, at)
    else if (length <= 48) for (let index = 0; index < length; index++) target[at + index] = frame[index] as number
    else copyBytes(target, at, frame, 0, length)
    const tagAt = at + this.tagAt
    const high = Math.floor(deliveryTag / 0x100000000)
    if (high > 0) target.writeUInt32BE(high, tagAt)
    target[tagAt + 4] = deliveryTag >>> 24
    target[tagAt + 5] = deliveryTag >>> 16
    target[tagAt + 6] = deliveryTag >>> 8
    target[tagAt + 7] = deliveryTag
    if (redelivered) target[tagAt + 8] = 1
    output.length = at + length
  }

  private prepare(exchange: string, wholeKey: string): void {
    // An MQTT topic or a key for dead letters can be longer.
    const routingKey = shortened(wholeKey)
    const exchangeSize = utf8SizeBytes(exchange)
    const keySize = utf8SizeBytes(routingKey)
    const exchangeAt = this.tagAt + 9
    const length = exchangeAt + 1 + exchangeSize + 1 + keySize + 1
    // Behind a topic exchange each message may have another key: the memory is used again.
    const frame = length <= this.frame.length ? this.frame : Buffer.alloc(length)
    frame[0] = FrameType.method
    frame.writeUInt16BE(this.channel, 1)
    frame.writeUInt32BE(length - frameHeadBytes - 1, 3)
    frame.writeUInt16BE(60, 7)
    frame.writeUInt16BE(60, 9)
    const tagSize = this.tagAt - frameHeadBytes - idBytes - 1
    frame[frameHeadBytes + idBytes] = tagSize
    writeUtf8(frame, frameHeadBytes + idBytes + 1, this.consumerTag, tagSize)
    frame[exchangeAt] = exchangeSize
    const keyAt = writeUtf8(frame, exchangeAt + 1, exchange, exchangeSize)
    frame[keyAt] = keySize
    frame[writeUtf8(frame, keyAt + 1, routingKey, keySize)] = frameEnd
    this.frame = frame
    this.length = length
    this.exchange = exchange
    this.routingKey = wholeKey
  }
}
