/**
 * Protobuf's binary encoding to and from plain values, with the field names of the `.proto` file.
 *
 * Stricter than Protobuf's own parsers, for which nearly any bytes are a message: a field that is neither declared, reserved nor in an
 * extension range is refused, and so is a wrong wire type.
 */
import { type DecodingRoom, valueBytes } from "@effectmq/runtime/memory/DecodingRoom"
import { isUtf8 } from "node:buffer"
import type { DescField, DescMessage } from "@bufbuild/protobuf"
import type { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire"
import { isExactNumber, narrowed } from "@effectmq/schemas/json/ExactJson"
import { limits, payloadStepsMax } from "../../limits.js"
import type { DecodeOptions } from "../../ParsedSchema.js"
import { PayloadError, within } from "../../PayloadError.js"
import { LogicalReader, type PlainKind, plainValueFor } from "../../logical/logicalValues.js"
import { wire } from "../schemaLibraries.js"
import {
  bytesOf,
  expected,
  type Fields,
  isFields,
  isInteger,
  openDecodingRoom,
  own,
  Steps,
  setOwn,
  tooDeep
} from "../../payloads/values.js"
import { isRequired, scalarName } from "./printProto.js"
import { messageFieldsOf, readWellKnown } from "./wellKnownMessages.js"

type Scalar = Exclude<keyof BinaryReader & keyof BinaryWriter, "tag">

const delimited = 2
const noBytes = Buffer.alloc(0)

/** The type of one value of a field. */
interface Item {
  readonly scalar: Scalar
  readonly wireType: number
  readonly message?: DescMessage | undefined
  readonly enum?: DescField["enum"]
}

interface Member extends Item {
  readonly field: DescField
  readonly key: Item | undefined
  readonly isRequired: boolean
}

const itemOf = (scalar: Scalar): Item => {
  if (scalar === "string" || scalar === "bytes") return { scalar, wireType: delimited }
  return { scalar, wireType: /double|fixed64/.test(scalar) ? 1 : /float|fixed32/.test(scalar) ? 5 : 0 }
}

const membersByMessage = new WeakMap<DescMessage, ReadonlyMap<number, Member>>()

const membersOf = (message: DescMessage): ReadonlyMap<number, Member> => {
  let members = membersByMessage.get(message)
  if (members === undefined) {
    const memberOf = (field: DescField): Member => ({
      ...itemOf(
        field.scalar === undefined ? (field.enum === undefined ? "bytes" : "int32") : (scalarName(field.scalar) as Scalar)
      ),
      message: field.message,
      enum: field.enum,
      field,
      key: field.fieldKind === "map" ? itemOf(scalarName(field.mapKey) as Scalar) : undefined,
      isRequired: isRequired(field)
    })
    members = new Map(message.fields.map((field) => [field.number, memberOf(field)]))
    membersByMessage.set(message, members)
  }
  return members
}

const zeroOf = ({ enum: values, message, scalar }: Item): unknown => {
  if (message !== undefined) return null
  if (values !== undefined) return values.values[0]?.name
  return scalar === "string" ? "" : scalar === "bytes" ? noBytes : scalar === "bool" ? false : 0
}

/** `FeatureSet.FieldPresence.IMPLICIT`: an absent field has its zero value. */
const implicit = 2

const absent = (member: Member): unknown => {
  const { fieldKind, presence } = member.field
  return fieldKind === "list" ? [] : fieldKind === "map" ? {} : presence === implicit ? zeroOf(member) : null
}

/** The value that a decoded message has for a field that is not in the payload. */
export const absentValueOf = (field: DescField): unknown => absent(membersOf(field.parent).get(field.number) as Member)

/** The memory of a message whose fields are all absent. */
const emptyBytesOf = (members: ReadonlyMap<number, Member>): number => {
  let bytes = valueBytes.object + members.size * valueBytes.slot
  for (const { field, key } of members.values()) if (key !== undefined || field.fieldKind === "list") bytes += valueBytes.object
  return bytes
}

const checkWireType = (found: number, wanted: number): void => {
  if (found !== wanted) throw new PayloadError(`has wire type ${found}, not ${wanted}`)
}

class Decoder {
  constructor(
    private readonly steps: Steps,
    private readonly room: DecodingRoom | undefined,
    private readonly onSkipped: DecodeOptions["onSkipped"]
  ) {}

  /** `earlier`: a message field that occurs twice is merged [Protobuf, Encoding, "Last One Wins"]. */
  message(type: DescMessage, bytes: Uint8Array, depth: number, earlier?: Fields): Fields {
    if (depth >= limits.payloadDepthMax) throw tooDeep()
    const members = membersOf(type)
    this.steps.take(members.size)
    if (earlier === undefined) this.room?.take(emptyBytesOf(members))
    const value: Fields = earlier ?? {}
    if (earlier === undefined) for (const member of members.values()) setOwn(value, member.field.name, absent(member))
    const reader = new (wire().BinaryReader)(bytes)
    while (reader.pos < reader.len) {
      const [number, wireType] = reader.tag()
      const member = members.get(number)
      if (member === undefined) {
        const ranges = [...type.proto.reservedRange, ...type.proto.extensionRange]
        this.steps.take(ranges.length >> 2)
        if (!ranges.some(({ end, start }) => number >= start && number < end)) {
          throw new PayloadError(`${type.typeName} has no field ${number}`)
        }
        reader.skip(wireType, number)
        this.onSkipped?.()
        continue
      }
      try {
        this.field(member, reader, wireType, value, depth)
      } catch (error) {
        throw within(member.field.name, asPayloadError(error))
      }
    }
    for (const { field, isRequired } of members.values()) {
      if (isRequired && value[field.name] === null) throw new PayloadError("is required", `/${field.name}`)
    }
    return value
  }

  private field(member: Member, reader: BinaryReader, wireType: number, into: Fields, depth: number): void {
    const { field, key } = member
    if (key !== undefined) {
      checkWireType(wireType, delimited)
      const entry = new (wire().BinaryReader)(reader.bytes())
      const pair = [zeroOf(key), zeroOf(member)]
      while (entry.pos < entry.len) {
        const [number, entryType] = entry.tag()
        if (number > 2) throw new PayloadError(`an entry has no field ${number}`)
        pair[number - 1] = this.item(number === 1 ? key : member, entry, entryType, depth)
      }
      setOwn(into[field.name] as Fields, String(pair[0]), pair[1])
    } else if (field.fieldKind === "list") {
      const items = into[field.name] as Array<unknown>
      if (items.length === 0) this.room?.take(valueBytes.list)
      if (wireType !== delimited || member.wireType === delimited) items.push(this.item(member, reader, wireType, depth))
      else {
        const packed = new (wire().BinaryReader)(reader.bytes())
        while (packed.pos < packed.len) items.push(this.item(member, packed, member.wireType, depth))
      }
    } else {
      this.steps.take(field.oneof?.fields.length ?? 0)
      const earlier = member.message === undefined ? undefined : ((into[field.name] as Fields | null) ?? undefined)
      for (const other of field.oneof?.fields ?? []) setOwn(into, other.name, null)
      setOwn(into, field.name, this.item(member, reader, wireType, depth, earlier))
    }
  }

  private item(item: Item, reader: BinaryReader, wireType: number, depth: number, earlier?: Fields): unknown {
    checkWireType(wireType, item.wireType)
    this.room?.take(valueBytes.slot)
    if (item.wireType === delimited) {
      const bytes = reader.bytes()
      if (item.message !== undefined) return this.message(item.message, bytes, depth + 1, earlier)
      this.room?.take(item.scalar === "string" ? valueBytes.string : valueBytes.buffer)
      const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
      if (item.scalar === "string" && !isUtf8(buffer)) throw expected("UTF-8")
      return item.scalar === "string" ? buffer.toString() : buffer
    }
    const value = reader[item.scalar]()
    if (item.enum === undefined) return typeof value === "bigint" ? narrowed(value) : value
    const name = item.enum.value[value as number]?.name
    if (name === undefined && !item.enum.open) throw new PayloadError(`${item.enum.typeName} has no value ${value}`)
    return name ?? String(value)
  }
}

/** The library's reader throws plain errors where bytes end or cannot be. */
const asPayloadError = (error: unknown): PayloadError =>
  error instanceof PayloadError ? error : new PayloadError(`is not valid Protobuf: ${(error as Error).message}`)

/** `hasIndexes`: Confluent's message indexes come first, and choose among these messages and those nested in them. */
export const decodeMessage = (
  messages: ReadonlyArray<DescMessage>,
  bytes: Uint8Array,
  hasIndexes: boolean,
  wanted: DescMessage | undefined,
  { hasLogicalValues, onSkipped }: DecodeOptions = {}
): Fields => {
  try {
    const reader = new (wire().BinaryReader)(bytes)
    let type: DescMessage | undefined = hasIndexes ? messages[0] : (wanted ?? messages[0])
    const count = hasIndexes ? reader.sint32() : 0
    for (let at = 0; at < count && type !== undefined; at++) type = (at === 0 ? messages : type.nestedMessages)[reader.sint32()]
    if (type === undefined || count < 0) throw new PayloadError("the payload names no message of its schema")
    if (wanted !== undefined && type !== wanted)
      throw new PayloadError(`the payload is a ${type.typeName}, not a ${wanted.typeName}`)
    const steps = new Steps(payloadStepsMax(1500 + 4 * bytes.length), "the payload holds too many values for its size")
    const room = openDecodingRoom()
    const message = new Decoder(steps, room, onSkipped).message(type, bytes.subarray(reader.pos), 0)
    if (hasLogicalValues === true) readWellKnown(type, message, new LogicalReader(bytes.length, room))
    return message
  } catch (error) {
    throw asPayloadError(error)
  }
}

const plainKindOf = (scalar: Scalar): PlainKind =>
  scalar === "string" || scalar === "bytes" ? scalar : scalar === "double" || scalar === "float" ? "other" : "integer"

const checked = ({ enum: values, scalar }: Item, given: unknown): unknown => {
  const value = plainValueFor(plainKindOf(scalar), given)
  if (values !== undefined) {
    const number =
      values.values.find(({ name }) => name === value)?.number ?? (/^-?\d+$/.test(String(value)) ? Number(value) : undefined)
    if (isInteger(number, 32) && (values.open || values.value[number as number] !== undefined)) return number
    throw expected(`one of ${values.values.map(({ name }) => name).join(", ")}`)
  }
  if (scalar === "bytes") return bytesOf(value)
  if ((scalar === "double" || scalar === "float") && isExactNumber(value)) return Number(value)
  const kind = { string: "string", bool: "boolean", double: "number", float: "number" }[scalar as string]
  const bits = scalar.endsWith("32") ? 32 : 64
  if (kind === undefined ? !isInteger(value, bits, !/^(u|fixed)/.test(scalar)) : typeof value !== kind) throw expected(scalar)
  return kind === undefined && bits === 32 ? Number(value) : value
}

const writeItem = (writer: BinaryWriter, item: Item, value: unknown, depth: number, steps: Steps): BinaryWriter => {
  steps.take(item.enum === undefined ? 1 : 1 + (item.enum.values.length >> 5))
  return item.message === undefined
    ? writer[item.scalar](checked(item, value) as never)
    : writeMessage(writer.fork(), item.message, value, depth + 1, steps).join()
}

const writeField = (writer: BinaryWriter, member: Member, given: unknown, depth: number, steps: Steps): void => {
  const { field, key, wireType } = member
  const value = key !== undefined || field.fieldKind === "list" ? plainValueFor("other", given) : given
  if (key !== undefined) {
    if (!isFields(value)) throw expected("an object")
    for (const [name, item] of Object.entries(value)) {
      const isNumber = key.scalar !== "string" && /^-?\d+$/.test(name)
      const entry = writer.tag(field.number, delimited).fork()
      writeItem(
        entry.tag(1, key.wireType),
        key,
        key.scalar === "bool" ? name === "true" : isNumber ? BigInt(name) : name,
        depth,
        steps
      )
      writeItem(entry.tag(2, wireType), member, item, depth, steps).join()
    }
  } else if (field.fieldKind === "list") {
    if (!Array.isArray(value)) throw expected("an array")
    const isPacked = field.packed && wireType !== delimited && value.length > 0
    if (isPacked) writer.tag(field.number, delimited).fork()
    for (const item of value) writeItem(isPacked ? writer : writer.tag(field.number, wireType), member, item, depth, steps)
    if (isPacked) writer.join()
  } else if (field.presence !== implicit || !Object.is(value, zeroOf(member))) {
    writeItem(writer.tag(field.number, wireType), member, value, depth, steps)
  }
}

const writeMessage = (writer: BinaryWriter, type: DescMessage, message: unknown, depth: number, steps: Steps): BinaryWriter => {
  if (depth >= limits.payloadDepthMax) throw tooDeep()
  const value = messageFieldsOf(type, message)
  if (!isFields(value)) throw expected(`a message ${type.typeName}`)
  steps.take(type.fields.length)
  for (const member of membersOf(type).values()) {
    const { jsonName, name } = member.field
    const given = own(value, name) ?? own(value, jsonName) ?? null
    try {
      if (given !== null) writeField(writer, member, given, depth, steps)
      else if (member.isRequired) throw new PayloadError("is required")
    } catch (error) {
      throw within(name, asPayloadError(error))
    }
  }
  return writer
}

const indexesOf = (type: DescMessage): ReadonlyArray<number> =>
  type.parent === undefined
    ? [type.file.messages.indexOf(type)]
    : [...indexesOf(type.parent), type.parent.nestedMessages.indexOf(type)]

export const encodeMessage = (type: DescMessage, value: unknown, hasIndexes: boolean): Buffer => {
  const writer = new (wire().BinaryWriter)()
  const steps = new Steps(limits.payloadBytesMax, "the value has too many parts")
  if (hasIndexes) {
    // The indexes of the first message are one zero byte.
    const indexes = type === type.file.messages[0] ? [] : indexesOf(type)
    for (const number of [indexes.length, ...indexes]) writer.sint32(number)
  }
  return Buffer.from(writeMessage(writer, type, value, 0, steps).finish())
}
