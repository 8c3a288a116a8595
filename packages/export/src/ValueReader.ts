/**
 * Decodes a record's value by the version of the schema that wrote it, and resolves it to the file's columns.
 *
 * A payload without a schema id does not name its version. Every version with another layout is then tried too, and if they disagree,
 * the raw value is kept.
 */
import { isDeepStrictEqual } from "node:util"
import { frameOf, withHeaderFrame } from "@effectmq/registry/payloads/Frame"
import { NoRoomToDecode } from "@effectmq/registry/payloads/values"
import { limits } from "@effectmq/registry/limits"
import { InvalidSchema, type ParsedSchema, type SchemaSource, type Shape } from "@effectmq/registry/ParsedSchema"
import { PayloadError } from "@effectmq/registry/PayloadError"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { hasJson } from "./ColumnType.js"
import type { FileSchema } from "./EncoderCalls.js"
import { Resolution } from "./Resolution.js"

export interface Resolved {
  readonly cells: unknown
  /** The cells do not show all that the payload holds. */
  readonly hasLoss: boolean
}

type Headers = Parameters<typeof withHeaderFrame>[1]

const hasOtherLayout = (assumed: ParsedSchema, other: ParsedSchema, message: string | undefined): boolean => {
  try {
    return other.type !== assumed.type || (assumed.problemsReadingBare?.(other, message).length ?? 0) > 0
  } catch (error) {
    if (error instanceof InvalidSchema) return true
    throw error
  }
}

export class ValueReader {
  readonly shape: Shape
  /** Of Protobuf: the message that has the columns. */
  private readonly message: string | undefined
  private readonly assumed: ParsedSchema
  /** JSON text shows logical values by their meaning. Typed columns need only the base types, which are cheaper to decode. */
  private readonly hasLogicalValues: boolean
  private readonly named = new Map<number | string, ParsedSchema>()
  private readonly resolutions = new Map<ParsedSchema, Resolution>()
  private rivals: ReadonlyArray<ParsedSchema> | undefined

  constructor(
    private readonly schema: FileSchema,
    private readonly keepsBaseTypes: boolean
  ) {
    const own = parseSchema(schema.columns)
    this.shape = own.shape(schema.message)
    this.hasLogicalValues = !keepsBaseTypes && hasJson(this.shape)
    this.message = this.shape.type === "json" ? schema.message : own.messageName?.(schema.message)
    this.assumed = schema.bound === undefined ? own : parseSchema(schema.bound)
  }

  add(name: number | string, source: SchemaSource): void {
    this.named.set(name, parseSchema(source))
  }

  /** Returns undefined if the payload is not of this subject, or if a small node has no room for its values. */
  read(value: Buffer, headers: Headers): Resolved | undefined {
    try {
      return this.readByAnyVersion(value, headers)
    } catch (error) {
      if (error instanceof NoRoomToDecode) return undefined
      throw error
    }
  }

  private readByAnyVersion(value: Buffer, headers: Headers): Resolved | undefined {
    const { framing, isPinned, others } = this.schema
    if (value.length > limits.payloadBytesMax) return undefined
    const payload = framing === "bare" ? value : withHeaderFrame(value, headers)
    const frame = framing === "bare" ? undefined : frameOf(payload)
    if (frame !== undefined) {
      const writer = this.named.get(frame.schema)
      return writer && this.resolve(writer, payload, frame.start)
    }
    if (this.assumed.type === "AVRO" && framing !== "bare") return undefined
    this.rivals ??= others
      .map((source) => parseSchema(source))
      .filter((other) => hasOtherLayout(this.assumed, other, this.schema.message))
    const own = this.resolve(this.assumed, value, 0)
    if (this.rivals.length === 0) return own
    const readings = [own, ...this.rivals.map((rival) => this.resolve(rival, value, 0))].filter((one) => one !== undefined)
    if (readings.every(({ cells }) => isDeepStrictEqual(cells, readings[0].cells))) {
      return readings.find(({ hasLoss }) => hasLoss) ?? readings[0]
    }
    return isPinned && own !== undefined ? { cells: own.cells, hasLoss: true } : undefined
  }

  /** `start` is 0 for a payload without a frame. */
  private resolve(writer: ParsedSchema, payload: Buffer, start: number): Resolved | undefined {
    const { message } = this
    let hasSkipped = false
    try {
      // A bare payload of a file's first message must not be read as another message of the same file.
      if (start === 0 && message !== undefined && writer.messageName?.(this.schema.message) !== message) return undefined
      const value = writer.decode(payload, start, start > 0, {
        message,
        isExact: true,
        hasLogicalValues: this.hasLogicalValues,
        onSkipped: () => void (hasSkipped = true)
      })
      const resolution = this.resolutions.get(writer) ?? new Resolution(this.shape, writer.shape(message), this.keepsBaseTypes)
      this.resolutions.set(writer, resolution)
      const cells = resolution.convert(value)
      // Without the raw value, a null could not be told from a tombstone.
      return { cells, hasLoss: resolution.hasLoss || hasSkipped || cells === null }
    } catch (error) {
      // A lack of room does not rule this version out, so the reading of another version must not be taken instead.
      if (error instanceof NoRoomToDecode) throw error
      if (error instanceof PayloadError || error instanceof InvalidSchema) return undefined
      throw error
    }
  }
}
