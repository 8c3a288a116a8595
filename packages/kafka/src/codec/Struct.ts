/**
 * Reads and writes fields that stand together, as one version of a message has them.
 *
 * Which fields a version has is found once and kept. Tagged fields come last, each with its tag and size; unknown ones are passed over.
 */
import type { WireReader } from "./WireReader.js"
import type { WireWriter } from "./WireWriter.js"

/** How a value looks on the wire; `A` is what is read, `W` what may be written. */
export interface Wire<A, W = A> {
  /** The type's name in Kafka's descriptors; an array's is that of its elements. */
  readonly name: string
  readonly struct?: Struct | undefined
  /** What is read where a version does not have the field. */
  readonly zero: A
  read(reader: WireReader): A
  /** Does the same, and yields after each element of an array of structs or strings. A type without it is read at once. */
  readInSteps?(reader: WireReader): Generator<void, A>
  write(writer: WireWriter, value: W): void
}

export interface Field<A, W = A, Optional extends boolean = boolean> {
  readonly wire: Wire<A, W>
  readonly since: number
  readonly until: number
  /** Of a tagged field. */
  readonly tag: number | undefined
  /** Since when it may be null; undefined: never. */
  readonly nullableSince: number | undefined
  readonly fallback: A
  readonly optional: Optional
}

export type Fields = Readonly<Record<string, Field<unknown, unknown>>>

interface Named extends Field<unknown, unknown> {
  readonly name: string
}

interface Layout {
  readonly plain: ReadonlyArray<Named>
  /** By tag. */
  readonly tagged: ReadonlyArray<Named>
}

type Values = Readonly<Record<string, unknown>>

export class Struct {
  readonly zero: Values
  readonly #named: ReadonlyArray<Named>
  readonly #layouts: Array<Layout | undefined> = []

  constructor(readonly fields: Fields) {
    this.#named = Object.entries(fields).map(([name, field]) => ({ name, ...field }))
    this.zero = Object.fromEntries(this.#named.map(({ name, fallback }) => [name, fallback]))
  }

  read(reader: WireReader): Values {
    const { plain, tagged } = this.#layout(reader.version)
    const values: Record<string, unknown> = { ...this.zero }
    for (const { name, wire } of plain) values[name] = wire.read(reader)
    return reader.flexible ? this.#readTagged(reader, tagged, values) : values
  }

  /** Does the same, and yields where the caller may pause. Tagged fields are read at once. */
  *readInSteps(reader: WireReader): Generator<void, Values> {
    const { plain, tagged } = this.#layout(reader.version)
    const values: Record<string, unknown> = { ...this.zero }
    for (const { name, wire } of plain)
      values[name] = wire.readInSteps === undefined ? wire.read(reader) : yield* wire.readInSteps(reader)
    return reader.flexible ? this.#readTagged(reader, tagged, values) : values
  }

  #readTagged(reader: WireReader, tagged: Layout["tagged"], values: Record<string, unknown>): Values {
    for (let left = reader.tagCount(); left > 0; left--) {
      const tag = reader.unsignedVarint()
      const size = reader.unsignedVarint()
      const start = reader.skip(size)
      const field = tagged.find((one) => one.tag === tag)
      if (field === undefined) continue
      const after = reader.position
      const { end } = reader
      reader.position = start
      reader.end = after
      values[field.name] = field.wire.read(reader)
      reader.position = after
      reader.end = end
    }
    return values
  }

  write(writer: WireWriter, values: Values): void {
    const { plain, tagged } = this.#layout(writer.version)
    for (const { name, wire, fallback } of plain) {
      const value = values[name]
      wire.write(writer, value === undefined ? fallback : value)
    }
    if (!writer.flexible) return
    const told = tagged.filter(({ name, fallback }) => !isDefault(values[name], fallback))
    writer.unsignedVarint(told.length)
    for (const { name, tag, wire } of told) {
      writer.unsignedVarint(tag as number)
      const start = writer.position
      wire.write(writer, values[name])
      writer.sizeBefore(start)
    }
  }

  #layout(version: number): Layout {
    const known = this.#layouts[version]
    if (known !== undefined) return known
    const there = this.#named.filter((field) => field.since <= version && version <= field.until)
    const layout = {
      plain: there.filter(({ tag }) => tag === undefined),
      tagged: there.filter(({ tag }) => tag !== undefined).sort((a, b) => (a.tag as number) - (b.tag as number))
    }
    this.#layouts[version] = layout
    return layout
  }
}

const isDefault = (value: unknown, fallback: unknown): boolean =>
  value === undefined || value === fallback || (Array.isArray(value) && value.length === 0 && Array.isArray(fallback))
