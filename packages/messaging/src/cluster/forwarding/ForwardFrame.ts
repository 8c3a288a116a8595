/**
 * The compact form of forwarded messages. A run of one publisher and topic costs two bytes for each short message, beside its payload.
 *
 *     frame:    0x02, the tenant's index (4 bytes), the number of the first message (6 bytes), entries
 *     entry:    flags, the fields that differ from those of the previous entry, payload length (unsigned varint), payload
 *     flags:    bits 0 and 1 QoS, 2 retain; a field follows: 3 topic, 4 publisher, 5 time (difference, varlong), 6 shared choices (JSON)
 *     or entry: 0x80, length (unsigned varint), a record batch of messages with properties, an expiry or a source id
 *
 * Texts are UTF-8 after their length as an unsigned varint.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { utf8SizeBytes } from "@effectmq/bytes/Utf8"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { parseChoices, type SharedChoices, textOfChoices } from "../../messages/SharedChoices.js"
import { Message, type QoS } from "../../messages/Message.js"
import { appendMessage, readMessages, storesSourceId } from "../../messages/MessageRecord.js"

const mark = 2
const headBytes = 11
const flag = { retain: 4, topic: 8, publisher: 16, time: 32, shared: 64, records: 128 } as const
const keptBytesMax = 64 * 1024

export const isForwardFrame = (frame: Uint8Array): boolean => frame[0] === mark
export const forwardTenant = (frame: Buffer): number => frame.readUInt32BE(1)

export class ForwardFrameBuilder {
  count = 0
  private readonly writer = new ByteWriter({ sizeBytes: 256 })
  private readonly records = new RecordBatchBuilder()
  private topic = ""
  private publisher = ""
  private timeMs = 0
  private shared: SharedChoices | undefined

  get sizeBytes(): number {
    return this.writer.position + this.records.sizeBytes
  }

  /** The origin is left out, since it has a meaning only in the group that gave it. */
  append(message: Message): void {
    const { writer } = this
    if (this.count++ === 0) writer.zeros(headBytes)
    if (message.properties !== undefined || message.expiresAtMs !== 0 || storesSourceId(message))
      return appendMessage(this.records, message)
    if (this.records.count > 0) this.endRecords()
    const { topic, publisher, publishedAtMs, shared } = message
    let flags = message.qos | (message.retain ? flag.retain : 0)
    if (topic !== this.topic) flags |= flag.topic
    if (publisher !== this.publisher) flags |= flag.publisher
    if (publishedAtMs !== this.timeMs) flags |= flag.time
    if (shared !== this.shared) flags |= flag.shared
    writer.uint8(flags)
    if (flags >= flag.topic) {
      if ((flags & flag.topic) !== 0) this.text(topic)
      if ((flags & flag.publisher) !== 0) this.text(publisher)
      if ((flags & flag.time) !== 0) writer.varlong(Math.floor(publishedAtMs) - Math.floor(this.timeMs))
      if ((flags & flag.shared) !== 0) this.text(shared === undefined ? "" : textOfChoices(shared))
      this.remember(topic, publisher, publishedAtMs, shared)
    }
    writer.unsignedVarint(message.payloadEnd - message.payloadStart)
    writer.bytes(message.bytes, message.payloadStart, message.payloadEnd)
  }

  finish(tenant: number, firstNumber: number): Buffer {
    if (this.records.count > 0) this.endRecords()
    const frame = this.writer.copy()
    frame[0] = mark
    frame.writeUInt32BE(tenant, 1)
    frame.writeUIntBE(firstNumber, 5, 6)
    this.writer.reset(keptBytesMax)
    this.count = 0
    this.remember("", "", 0, undefined)
    return frame
  }

  private remember(topic: string, publisher: string, timeMs: number, shared: SharedChoices | undefined): void {
    this.topic = topic
    this.publisher = publisher
    this.timeMs = timeMs
    this.shared = shared
  }

  private text(text: string): void {
    this.writer.unsignedVarint(utf8SizeBytes(text))
    this.writer.utf8(text)
  }

  private endRecords(): void {
    const batch = this.records.finish()
    this.writer.uint8(flag.records)
    this.writer.unsignedVarint(batch.length)
    this.writer.bytes(batch)
  }
}

/** Payloads are ranges of the frame. */
export const readForwardFrame = (frame: Buffer, visit: (message: Message, number: number) => void): void => {
  const reader = new ByteReader(frame, headBytes)
  let number = frame.readUIntBE(5, 6)
  let topic = ""
  let publisher = ""
  let timeMs = 0
  let shared: SharedChoices | undefined
  while (reader.remaining > 0) {
    const flags = reader.uint8()
    if (flags === flag.records) {
      readMessages(reader.bytes(reader.unsignedVarint()), undefined, (message) => visit(message, number++))
      continue
    }
    if ((flags & flag.topic) !== 0) topic = reader.utf8(reader.unsignedVarint())
    if ((flags & flag.publisher) !== 0) publisher = reader.utf8(reader.unsignedVarint())
    if ((flags & flag.time) !== 0) timeMs += reader.varlong()
    if ((flags & flag.shared) !== 0) {
      const text = reader.utf8(reader.unsignedVarint())
      shared = text === "" ? undefined : parseChoices(text)
    }
    const size = reader.unsignedVarint()
    const start = reader.skip(size)
    const [qos, retain] = [(flags & 3) as QoS, (flags & flag.retain) !== 0]
    const message = new Message(topic, frame, start, start + size, qos, retain, undefined, timeMs, 0, publisher, undefined)
    message.shared = shared
    visit(message, number++)
  }
}
