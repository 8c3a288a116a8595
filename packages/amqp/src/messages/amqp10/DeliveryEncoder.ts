/**
 * Encodes a message for a receiver, up to its payload. The header tells of this delivery, the annotations get `x-exchange` and
 * `x-routing-key`, and the bare message [AMQP-1.0 3.2] is copied as it was published.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"
import type { AmqpMessage } from "../AmqpMessage.js"
import { readProperties } from "../../codec/ContentHeader.js"
import { as091 } from "../Formats.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { FieldCursor, readDescriptor } from "../../codec/amqp10/FieldCursor.js"
import { descriptorCodes as codes } from "../../codec/amqp10/generated/Composites.js"
import { dataMark, isEncodedBody, readMapHead, readMark, writeBodyHead, writeSections } from "../../codec/amqp10/Sections.js"
import { string, symbol } from "../../codec/amqp10/Value.js"
import { skipValue } from "../../codec/amqp10/ValueReader.js"
import { writeValue } from "../../codec/amqp10/ValueWriter.js"
import { encodedType } from "./propertiesOfSections.js"
import { sectionsOfProperties } from "./sectionsOfProperties.js"

const writer = new ByteWriter({ sizeBytes: 1024 })
const reader = new ByteReader()
const cursor = new FieldCursor()
const noBytes: Buffer = Buffer.alloc(0)

/** Conversions of larger properties are not remembered. */
const rememberedBytesMax = 2048

const isSymbolAt = (bytes: Buffer, start: number, end: number, name: string): boolean =>
  end - start === name.length + (bytes[start] === 0xa3 ? 2 : 5) && bytes.toString("latin1", end - name.length, end) === name

/** One for each link: what its messages have in common is encoded once. */
export class DeliveryEncoder {
  /** What follows the payload of the last message. */
  footer: Buffer = noBytes
  private exchange: string | undefined = undefined
  private routingKey = ""
  private route: Buffer = noBytes
  private foreign: Buffer = noBytes
  private converted: Buffer = noBytes

  /** The result is lent until the next call of any encoder. */
  encode(message: AmqpMessage, redelivered: boolean, failures: number): ByteWriter {
    if (message.format === messageFormat.amqp10) reader.reset(message.bytes, message.propertiesStart, message.propertiesEnd)
    else reader.reset(this.convert(as091(message)))
    const bytes = reader.buffer
    writer.reset(65_536)
    this.header(redelivered || message.hasDied, failures)
    if (this.isAt(codes.deliveryAnnotations)) skipValue(reader)
    this.annotations(message)
    const bareStart = reader.position
    if (this.isAt(codes.properties)) skipValue(reader)
    if (this.isAt(codes.applicationProperties)) skipValue(reader)
    const bareEnd = reader.position
    writer.bytes(bytes, bareStart, bareEnd)
    this.footer = noBytes
    if (this.isAt(codes.footer)) {
      skipValue(reader)
      // A view would keep the whole message in memory while the link is idle.
      this.footer = Buffer.from(bytes.subarray(bareEnd, reader.position))
    }
    if (reader.remaining > 0) writeBodyHead(writer, readMark(reader, readDescriptor(reader)), message.bodySize)
    return writer
  }

  /** Moves over the descriptor if the next section has this one. */
  private isAt(code: number): boolean {
    if (reader.remaining < 3 || reader.buffer[reader.position + 2] !== code) return false
    reader.position += 3
    return true
  }

  private header(redelivered: boolean, failures: number): void {
    const isGiven = this.isAt(codes.header)
    const durable = isGiven && cursor.open(reader).flag()
    const priority = isGiven ? cursor.uint() : -1
    const ttl = isGiven ? cursor.uint() : -1
    writer.uint32(0x005370c0)
    writer.uint16(failures > 0 ? 5 : 4)
    writer.uint8(durable ? 0x41 : 0x42)
    if (priority < 0) writer.uint8(0x40)
    else writer.uint16(0x5000 | priority)
    writer.uint8(ttl < 0 ? 0x40 : 0x70)
    if (ttl >= 0) writer.uint32(ttl)
    writer.uint8(redelivered ? 0x42 : 0x41)
    if (failures > 0) {
      writer.uint8(0x70)
      writer.uint32(failures)
    }
    writer.setUint8(4, writer.position - 5)
  }

  private annotations({ exchange, routingKey }: AmqpMessage): void {
    if (exchange !== this.exchange || routingKey !== this.routingKey) this.encodeRoute(exchange, routingKey)
    writer.uint32(0x005372d1)
    const sizeAt = writer.position
    writer.uint32(0)
    writer.uint32(0)
    writer.bytes(this.route)
    let count = 4
    const bytes = reader.buffer
    for (let left = this.isAt(codes.messageAnnotations) ? readMapHead(reader) : 0; left > 0; left -= 2) {
      const start = reader.position
      skipValue(reader)
      const keyEnd = reader.position
      skipValue(reader)
      if (isSymbolAt(bytes, start, keyEnd, "x-exchange") || isSymbolAt(bytes, start, keyEnd, "x-routing-key")) continue
      writer.bytes(bytes, start, reader.position)
      count += 2
    }
    writer.setUint32(sizeAt, writer.position - sizeAt - 4)
    writer.setUint32(sizeAt + 4, count)
  }

  private encodeRoute(exchange: string, routingKey: string): void {
    const at = writer.position
    for (const value of [symbol("x-exchange"), string(exchange), symbol("x-routing-key"), string(routingKey)])
      writeValue(writer, value)
    this.route = Buffer.from(writer.buffer.subarray(at, writer.position))
    writer.position = at
    this.exchange = exchange
    this.routingKey = routingKey
  }

  private convert({ bodyEnd, bodyStart, bytes, propertiesEnd, propertiesStart }: AmqpMessage): Buffer {
    if (this.foreign.compare(bytes, propertiesStart, propertiesEnd) === 0) return this.converted
    work.units += workUnits.rewrite
    const given = bytes.subarray(propertiesStart, propertiesEnd)
    const properties = readProperties(given)
    const claimsEncoded = properties.type === encodedType
    const mark = claimsEncoded && isEncodedBody(bytes, bodyStart, bodyEnd) ? 0 : dataMark
    const converted = writeSections(sectionsOfProperties(properties, mark))
    if (claimsEncoded || given.length > rememberedBytesMax) return converted
    this.foreign = Buffer.from(given)
    this.converted = converted
    return converted
  }
}

/** Of a message in any format. */
export const sectionBytesOf = (message: AmqpMessage): Buffer =>
  message.format === messageFormat.amqp10
    ? message.properties
    : writeSections(sectionsOfProperties(readProperties(as091(message).properties), dataMark))
