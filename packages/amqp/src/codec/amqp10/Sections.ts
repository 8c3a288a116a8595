/**
 * A message of AMQP 1.0 [AMQP-1.0 3.2] as queues keep it: its sections up to the body take the place of 0.9.1's properties, as published.
 *
 *     header | delivery-annotations | message-annotations | properties | application-properties | footer | mark       each may be missing
 *
 * They begin with `00 53`, which 0.9.1's property flags never do, so the bytes tell their own format wherever they are stored.
 *
 * Most bodies are one data section or one string or binary value. Then the mark is that section's descriptor and format code, and the
 * message's body is the bare payload, as other protocols read it. Without a mark the body is the body sections, encoded, if there are any.
 *
 * Other protocols read several data sections joined. To say so, the broker replaces the delivery annotations, which no receiver gets, with
 * `joinAnnotation`. A stored message may lack that annotation. Other protocols then read its sections encoded.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { BytesError } from "@effectmq/bytes/BytesError"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { checkLimit, limits } from "./limits.js"
import { FieldCursor, readDescriptor } from "./FieldCursor.js"
import { descriptorCodes as codes } from "./generated/Composites.js"
import { described, list, map, nil, type Pairs, type Value } from "./Value.js"
import { checkValue, readSize, readValue, skipValue } from "./ValueReader.js"
import { writeValue } from "./ValueWriter.js"

/** Marks as numbers of 4 bytes; 0 is none. */
export const dataMark = 0x005375a0
export const isTextMark = (mark: number): boolean => (mark & ~0x10) === 0x005377a1
export const isDataMark = (mark: number): boolean => (mark & ~0x10) === dataMark
const isMark = (mark: number): boolean => isDataMark(mark) || (mark & ~0x11) === 0x005377a0

/** Indexes in the list of the properties section. */
export const Property = {
  messageId: 0,
  userId: 1,
  to: 2,
  subject: 3,
  replyTo: 4,
  correlationId: 5,
  contentType: 6,
  contentEncoding: 7,
  absoluteExpiryTime: 8,
  creationTime: 9,
  groupId: 10,
  groupSequence: 11,
  replyToGroupId: 12
} as const

const isBodyCode = (code: number): boolean => code >= codes.data && code <= codes.amqpValue

/** Whether `bytes[start, end)` is one or more body sections. It does not look into their values. */
export const isEncodedBody = (bytes: Buffer, start: number, end: number): boolean => {
  const reader = new ByteReader(bytes, start, end)
  try {
    do {
      if (!isBodyCode(readDescriptor(reader))) return false
      skipValue(reader)
    } while (reader.remaining > 0)
    return true
  } catch (error) {
    if (error instanceof BytesError) return false
    throw error
  }
}

/** The rest of a mark whose descriptor has this code. @throws BytesError */
export const readMark = (reader: ByteReader, code: number): number => {
  const mark = 0x530000 | (code << 8) | reader.uint8()
  if (!isMark(mark) || reader.remaining > 0) throw new BytesError("the sections of a stored message are malformed")
  return mark
}

/** A whole section of delivery annotations. These bytes are stored, so they must not change. */
const joinAnnotation = Buffer.from("\x00\x53\x71\xc1\x17\x02\xa3\x13x-opt-effectmq-join\x41", "latin1")

/** Adds `joinAnnotation` to scanned sections. All other sections keep their bytes. */
export const withJoinAnnotation = (sections: Buffer): Buffer => {
  const reader = new ByteReader(sections)
  const endOf = (code: number): number => {
    if (sections[reader.position + 2] === code) {
      readDescriptor(reader)
      skipValue(reader)
    }
    return reader.position
  }
  const header = sections.subarray(0, endOf(codes.header))
  return Buffer.concat([header, joinAnnotation, sections.subarray(endOf(codes.deliveryAnnotations))])
}

const copiesKey = Buffer.from("x-cc").readUInt32BE()

const hasCopiesKey = (bytes: Buffer, start: number, end: number): boolean => {
  for (let at = start; at + 4 <= end; at++) if (bytes[at] === 0x78 && bytes.readUInt32BE(at) === copiesKey) return true
  return false
}

const scanner = new ByteReader()
const cursor = new FieldCursor()

/** What the last `scan` found: one object, used again for every message. */
export class ScannedMessage {
  bytes: Buffer = Buffer.alloc(0)
  sectionsStart = 0
  sectionsEnd = 0
  bodyStart = 0
  bodyEnd = 0
  durable = false
  /** -1: none. */
  priority = -1
  ttlMs = -1
  /** Its annotations may have `x-cc`. */
  mayHaveCopies = false
  hasSeveralDataSections = false
  userId: Value = nil
  to: Value = nil
  subject: Value = nil

  /** `isAddressed`: `to` and `subject` are wanted. @throws BytesError, or Amqp10Error at a section above the limit */
  scan(bytes: Buffer, start: number, end: number, isAddressed: boolean): this {
    const reader = scanner.reset(bytes, start, end)
    this.durable = this.mayHaveCopies = false
    this.priority = this.ttlMs = -1
    this.userId = this.to = this.subject = nil
    let before = 0
    let bodyAt = -1
    let bodyCount = 0
    let footerAt = end
    let isUsual = true
    while (reader.position < end) {
      const at = reader.position
      const code = readDescriptor(reader)
      if (code < codes.header || code > codes.footer) throw new BytesError("a section of the message is not known")
      const isNext = isBodyCode(before) ? code === codes.footer || (code === before && code !== codes.amqpValue) : code > before
      if (!isNext) throw new BytesError("the sections of the message are out of order")
      before = code
      if (bytes[at + 1] !== 0x53) isUsual = false
      if (!isBodyCode(code)) {
        if (code === codes.footer) footerAt = at
        this.section(reader, code, isAddressed)
        continue
      }
      if (bodyCount++ === 0) bodyAt = at
      const format = (bytes[reader.position] as number) & ~0x10
      if (code === codes.data ? format !== 0xa0 : code === codes.amqpSequence && format !== 0xc0 && format !== 0x45)
        throw new BytesError("a body section has the wrong type")
      skipValue(reader)
    }
    if (before === 0) throw new BytesError("the message is empty")
    // JMS has messages without a body.
    if (bodyAt < 0) bodyAt = footerAt
    if (!isUsual) {
      const usual = withShortDescriptors(bytes, start, end)
      return this.scan(usual, 0, usual.length, isAddressed)
    }
    const format = bytes[bodyAt + 3] as number
    const markBytes = bodyCount === 1 && isMark(bytes.readUInt32BE(bodyAt)) ? 4 : 0
    this.hasSeveralDataSections = bodyCount > 1 && bytes[bodyAt + 2] === codes.data
    this.bytes = bytes
    this.sectionsStart = start
    this.sectionsEnd = bodyAt + markBytes
    this.bodyStart = markBytes === 0 ? bodyAt : bodyAt + (format < 0xb0 ? 5 : 8)
    this.bodyEnd = footerAt
    if (footerAt < end || this.sectionsEnd === start) this.rearrange(bodyAt, end)
    return this
  }

  private section(reader: ByteReader, code: number, isAddressed: boolean): void {
    const at = reader.position
    // Its size first: checking decodes arrays, at some 50 bytes for each element.
    if (reader.remaining > limits.sectionBytesMax) {
      skipValue(reader)
      checkLimit(reader.position - at, limits.sectionBytesMax, "bytes of properties and annotations")
      reader.position = at
    }
    checkValue(reader)
    if (code === codes.header) {
      reader.position = at
      this.durable = cursor.open(reader).flag()
      this.priority = cursor.uint()
      this.ttlMs = cursor.uint()
      if (this.priority > 255) throw new BytesError("the priority is over 255")
    } else if (code === codes.properties) {
      reader.position = at
      cursor.open(reader).skip()
      this.userId = cursor.value()
      if (!isAddressed) return
      this.to = cursor.value()
      this.subject = cursor.value()
    } else {
      const format = reader.buffer[at] as number
      if ((format & ~0x10) !== 0xc1 && format !== 0x40) throw new BytesError("a section of the message is not a map")
      if (code === codes.messageAnnotations) this.mayHaveCopies = hasCopiesKey(reader.buffer, at, reader.position)
    }
  }

  /** Moves the footer before the mark. A message without other sections gets an empty header, to begin with `00 53`. */
  private rearrange(bodyAt: number, end: number): void {
    const { bodyEnd, bodyStart, bytes, sectionsEnd, sectionsStart } = this
    const writer = new ByteWriter({ sizeBytes: end - sectionsStart + 4 })
    if (bodyAt === sectionsStart) writer.uint32(0x00537045)
    writer.bytes(bytes, sectionsStart, bodyAt)
    writer.bytes(bytes, bodyEnd, end)
    writer.bytes(bytes, bodyAt, sectionsEnd)
    this.sectionsStart = 0
    this.sectionsEnd = this.bodyStart = writer.position
    writer.bytes(bytes, bodyStart, bodyEnd)
    this.bodyEnd = writer.position
    this.bytes = writer.buffer
  }
}

const withShortDescriptors = (bytes: Buffer, start: number, end: number): Buffer => {
  const reader = new ByteReader(bytes, start, end)
  const writer = new ByteWriter({ sizeBytes: end - start + 16 })
  while (reader.remaining > 0) {
    writer.uint16(0x53)
    writer.uint8(readDescriptor(reader))
    const at = reader.position
    skipValue(reader)
    writer.bytes(bytes, at, reader.position)
  }
  return writer.view()
}

/** Stored sections, decoded. Delivery annotations are for one hop, and left out. */
export interface Sections {
  readonly header: ReadonlyArray<Value>
  readonly annotations: Pairs
  readonly properties: ReadonlyArray<Value>
  readonly application: Pairs
  readonly footer: Pairs
  readonly mark: number
  /** Other protocols read the body's data sections joined. */
  readonly isJoined?: boolean
}

export const noSections: Sections = { header: [], annotations: [], properties: [], application: [], footer: [], mark: 0 }

/** @throws BytesError */
export const readSections = (bytes: Buffer): Sections => {
  const reader = new ByteReader(bytes)
  const sections = { ...noSections }
  while (reader.remaining > 0) {
    const at = reader.position
    const code = readDescriptor(reader)
    if (isBodyCode(code)) return { ...sections, mark: readMark(reader, code) }
    const { type, value } = readValue(reader)
    if (type === "list" && code === codes.header) sections.header = value
    else if (type === "list" && code === codes.properties) sections.properties = value
    else if (type === "map" && code === codes.messageAnnotations) sections.annotations = value
    else if (type === "map" && code === codes.applicationProperties) sections.application = value
    else if (type === "map" && code === codes.footer) sections.footer = value
    else if (joinAnnotation.compare(bytes, at, reader.position) === 0) sections.isJoined = true
  }
  return sections
}

const trimmed = (fields: ReadonlyArray<Value>): Value => {
  let count = fields.length
  while (count > 0 && (fields[count - 1] ?? nil).type === "null") count--
  return list(Array.from({ length: count }, (_, at) => fields[at] ?? nil))
}

export const writeSections = ({ annotations, application, footer, header, isJoined, mark, properties }: Sections): Buffer => {
  const writer = new ByteWriter()
  writeValue(writer, described(codes.header, trimmed(header)))
  if (isJoined === true) writer.bytes(joinAnnotation)
  if (annotations.length > 0) writeValue(writer, described(codes.messageAnnotations, map(annotations)))
  if (properties.length > 0) writeValue(writer, described(codes.properties, trimmed(properties)))
  if (application.length > 0) writeValue(writer, described(codes.applicationProperties, map(application)))
  if (footer.length > 0) writeValue(writer, described(codes.footer, map(footer)))
  if (mark !== 0) writer.uint32(mark)
  return writer.copy()
}

/** The descriptor, format code and size of the section that a mark stands for. */
export const writeBodyHead = (writer: ByteWriter, mark: number, bodySize: number): void => {
  const wide = bodySize > 255 ? mark | 0x10 : mark
  writer.uint32(wide)
  if ((wide & 0x10) === 0) writer.uint8(bodySize)
  else writer.uint32(bodySize)
}

/** Narrows to the elements of the map at the reader, and returns their count. @throws BytesError */
export const readMapHead = (reader: ByteReader): number => {
  const code = reader.uint8()
  if (code === 0x40) return 0
  readSize(reader, code)
  return readSize(reader, code)
}
