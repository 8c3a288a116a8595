/**
 * The words in which a message of the Kafka protocol is written down: types, and what holds from which version on.
 *
 *     topics: nullableSince(1, array({ topicId: since(10, uuid), name: nullableSince(10, string) })),
 *     allowAutoTopicCreation: since(4, optional(bool, true))
 *
 * `Received` and `Sent` say what a handler gets and gives: a field that a version does not have is read as its default, and one with a
 * default of its own (`optional`) may be left out of what is sent.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { Struct, type Field, type Fields, type Wire } from "./Struct.js"
import type { WireReader } from "./WireReader.js"
import { EncodedArray, type WireWriter } from "./WireWriter.js"

/** What is read of a message. */
export type Received<F extends Fields> = { readonly [K in keyof F]: F[K] extends Field<infer A, infer _W> ? A : never }

type OptionalKeys<F extends Fields> = { [K in keyof F]: F[K]["optional"] extends true ? K : never }[keyof F]

/** What is written of a message. */
export type Sent<F extends Fields> = {
  readonly [K in Exclude<keyof F, OptionalKeys<F>>]: F[K] extends Field<infer _A, infer W> ? W : never
} & { readonly [K in OptionalKeys<F>]?: F[K] extends Field<infer _A, infer W> ? W | undefined : never }

type Type<A, W = A> = Field<A, W, false>

const type = <A, W = A>(wire: Wire<A, W>): Type<A, W> => ({
  wire,
  since: 0,
  until: Number.POSITIVE_INFINITY,
  tag: undefined,
  nullableSince: undefined,
  fallback: wire.zero,
  optional: false
})

export const bool: Type<boolean> = type({
  name: "bool",
  zero: false,
  read: (reader) => reader.uint8() !== 0,
  write: (writer, value) => writer.uint8(value ? 1 : 0)
})

export const int8: Type<number> = type({
  name: "int8",
  zero: 0,
  read: (reader) => reader.int8(),
  write: (writer, value) => writer.uint8(value)
})

export const int16: Type<number> = type({
  name: "int16",
  zero: 0,
  read: (reader) => reader.int16(),
  write: (writer, value) => writer.uint16(value)
})

export const uint16: Type<number> = type({
  name: "uint16",
  zero: 0,
  read: (reader) => reader.uint16(),
  write: (writer, value) => writer.uint16(value)
})

export const int32: Type<number> = type({
  name: "int32",
  zero: 0,
  read: (reader) => reader.int32(),
  write: (writer, value) => writer.uint32(value)
})

/** What is over 2^53 is read as 2^53 - 1: no offset, time or id of this broker is. */
export const int64: Type<number> = type({
  name: "int64",
  zero: 0,
  read: (reader) => reader.int64(),
  write: (writer, value) => writer.int64(value)
})

export const float64: Type<number> = type({
  name: "float64",
  zero: 0,
  read: (reader) => reader.float64(),
  write: (writer, value) => writer.float64(value)
})

/** As 32 hexadecimal digits. */
export const zeroUuid = "0".repeat(32)

export const uuid: Type<string> = type({
  name: "uuid",
  zero: zeroUuid,
  read: (reader) => reader.buffer.toString("hex", reader.skip(16), reader.position),
  write: (writer, value) => {
    const at = writer.ensure(16)
    writer.buffer.write(value, at, 16, "hex")
    writer.position = at + 16
  }
})

const nullNotAllowed = (what: string): never => {
  throw new BytesError(`null where ${what} must be`)
}

export const string: Type<string> = type({
  name: "string",
  zero: "",
  read: (reader) => {
    const length = reader.stringLength()
    return length < 0 ? nullNotAllowed("a string") : reader.text(length)
  },
  write: (writer, value) => writer.text(value)
})

const readBytes = (reader: WireReader): Buffer => {
  const length = reader.bytesLength()
  return length < 0 ? nullNotAllowed("bytes") : reader.bytes(length)
}

const writeBytes = (writer: WireWriter, value: Uint8Array): void => {
  writer.length32(value.length)
  writer.bytes(value)
}

/** Lent: a range of the received frame. */
export const bytes: Type<Buffer, Uint8Array> = type({
  name: "bytes",
  zero: Buffer.alloc(0),
  read: readBytes,
  write: writeBytes
})

/** Record batches, one after the other. What is read is lent, a range of the received frame; what is written is not copied where large. */
export const records: Type<Buffer, Uint8Array | ReadonlyArray<Uint8Array>> = type({
  name: "records",
  zero: Buffer.alloc(0),
  read: readBytes,
  write: (writer, batches) => (batches instanceof Uint8Array ? writeBytes(writer, batches) : writer.batches(batches))
})

const isField = (value: object): value is Field<unknown, unknown> => "wire" in value

interface ArrayOf {
  <A, W>(element: Field<A, W>): Type<ReadonlyArray<A>, ReadonlyArray<W>>
  <F extends Fields>(fields: F): Type<ReadonlyArray<Received<F>>, ReadonlyArray<Sent<F>>>
}

function* readElementsInSteps(wire: Wire<unknown>, reader: WireReader): Generator<void, ReadonlyArray<never>> {
  const count = reader.arrayLength()
  if (count < 0) return nullNotAllowed("an array")
  const values: Array<unknown> = []
  for (let index = 0; index < count; index++) {
    values.push(wire.readInSteps === undefined ? wire.read(reader) : yield* wire.readInSteps(reader))
    yield
  }
  return values as Array<never>
}

/** Elements of one type, or of the fields given. */
export const array: ArrayOf = (element: Fields | Field<unknown, unknown>) => {
  const { wire } = isField(element) ? element : struct(element)
  return type<ReadonlyArray<never>, ReadonlyArray<unknown>>({
    name: `[]${wire.name}`,
    struct: wire.struct,
    zero: [],
    read: (reader) => {
      const count = reader.arrayLength()
      if (count < 0) return nullNotAllowed("an array")
      const values: Array<unknown> = []
      for (let index = 0; index < count; index++) values.push(wire.read(reader))
      return values as Array<never>
    },
    ...((wire.readInSteps !== undefined || wire.name === "string") && {
      readInSteps: (reader: WireReader) => readElementsInSteps(wire, reader)
    }),
    write: (writer, values) => {
      if (values instanceof EncodedArray) {
        writer.length32(values.count)
        writer.pieces(values.pieces)
        return
      }
      writer.length32(values.length)
      for (const value of values) wire.write(writer, value)
    }
  })
}

/** Fields that stand together. */
export const struct = <F extends Fields>(fields: F): Type<Received<F>, Sent<F>> => {
  const inner = new Struct(fields)
  return type({
    name: "struct",
    struct: inner,
    zero: inner.zero as Received<F>,
    read: (reader) => inner.read(reader) as Received<F>,
    readInSteps: (reader) => inner.readInSteps(reader) as Generator<void, Received<F>>,
    write: (writer, value) => inner.write(writer, value as Readonly<Record<string, unknown>>)
  })
}

/** Only from a version on. */
export const since = <A, W, O extends boolean>(version: number, field: Field<A, W, O>): Field<A, W, O> => ({
  ...field,
  since: version
})

/** Only from a version to another, both included. */
export const between = <A, W, O extends boolean>(first: number, last: number, field: Field<A, W, O>): Field<A, W, O> => ({
  ...field,
  since: first,
  until: last
})

/** May be left out of what is sent; it is then, and where a version does not have it, the default. */
export const optional = <A, W>(field: Field<A, W>, fallback: A = field.fallback): Field<A, W, true> => ({
  ...field,
  fallback,
  optional: true
})

/** Written behind the others, with its tag, and only where it is not the default. */
export const tagged = <A, W>(tag: number, field: Field<A, W>): Field<A, W, true> => ({ ...field, tag, optional: true })

/** May be null from a version on. */
export const nullableSince = <A, W, O extends boolean>(version: number, field: Field<A, W, O>): Field<A | null, W | null, O> => {
  const { wire } = field
  const { readInSteps } = wire
  const nullable: Wire<A | null, W | null> = {
    name: wire.name,
    struct: wire.struct,
    zero: wire.zero,
    read: (reader) => (reader.version >= version && isNull(wire.name, reader) ? null : wire.read(reader)),
    ...(readInSteps && {
      *readInSteps(reader: WireReader) {
        return reader.version >= version && isNull(wire.name, reader) ? null : yield* readInSteps(reader)
      }
    }),
    write: (writer, value) => {
      if (value === null) writeNull(wire.name, writer)
      else {
        if (wire.name === "struct") writer.uint8(1)
        wire.write(writer, value)
      }
    }
  }
  return { ...field, wire: nullable, nullableSince: version }
}

/** May be null. */
export const nullable = <A, W, O extends boolean>(field: Field<A, W, O>): Field<A | null, W | null, O> => nullableSince(0, field)

/** Moves over the mark of a null; where there is a value, stands before it. */
const isNull = (name: string, reader: WireReader): boolean => {
  if (name === "struct") return reader.int8() < 0
  const at = reader.position
  const length = name === "string" ? reader.stringLength() : reader.bytesLength()
  if (length < 0) return true
  reader.position = at
  return false
}

const writeNull = (name: string, writer: WireWriter): void => {
  if (name === "struct") writer.uint8(-1)
  else if (name === "string") writer.stringLength(-1)
  else writer.length32(-1)
}
