/**
 * A schema of any of the three types, ready for use. Pure and synchronous, so it works in an interceptor and in a worker thread.
 *
 * Decoded values are plain: unions are unwrapped, bytes are a `Buffer`, enums are strings, and integers are numbers or, beyond 2^53, bigints.
 */
import type { SchemaType } from "@effectmq/schemas/metadata/Registry"

export interface SchemaText {
  readonly schema: string
  readonly descriptor?: string | undefined
}

/** A schema with all that it needs, as plain data. */
export interface SchemaSource extends SchemaText {
  readonly type: SchemaType
  /** Each stands behind those that it refers to. */
  readonly dependencies: ReadonlyArray<SchemaText & { readonly name: string }>
}

export type ScalarType =
  | "boolean"
  | "int32"
  | "int64"
  | "uint64"
  | "float"
  | "double"
  | "string"
  | "bytes"
  | "date"
  | "timestamp-ms"
  | "timestamp-us"
  /** What has no one type: maps, unions, recursion. */
  | "json"

export interface ShapeField {
  readonly name: string
  readonly shape: Shape
  /** Of Avro: the names that this field has in other versions. */
  readonly aliases?: ReadonlyArray<string>
  /** Of Protobuf: the number that identifies this field in all versions. */
  readonly number?: number
  /** The value that a reader sees if the writer's version lacks this field. */
  readonly default?: unknown
}

/** An Avro logical type, or a well-known Protobuf message by its full name. */
export interface LogicalType {
  readonly name: string
  readonly precision?: number
  readonly scale?: number
}

/** The values of a schema as columns see them. Every part may be null. */
export type Shape =
  /** `isAmbiguous`: as JSON, the value no longer shows its type, such as the branch of a union or the scale of a decimal. */
  | { readonly type: ScalarType; readonly logical?: LogicalType; readonly isAmbiguous?: boolean }
  | { readonly type: "list"; readonly item: Shape }
  | { readonly type: "struct"; readonly fields: ReadonlyArray<ShapeField>; readonly logical?: LogicalType }

export interface DecodeOptions {
  /** Of Protobuf: the name of the message. The default is the one that the payload names, or else the file's first. */
  readonly message?: string | undefined
  /** Of JSON: read long numbers as `parseExact` does, instead of as their nearest doubles. */
  readonly isExact?: boolean | undefined
  /** Return a `LogicalValue` for each Avro logical type and well-known Protobuf message, and read JSON as `parseVerbatim` does. */
  readonly hasLogicalValues?: boolean | undefined
  /** Called if the payload has data that the decoded value does not show. */
  readonly onSkipped?: (() => void) | undefined
}

export interface ParsedSchema {
  readonly type: SchemaType
  /** As it is stored, and the same in normal form. */
  readonly text: SchemaText
  normalText(): SchemaText
  /** Equal for schemas that differ only in how they are written. */
  identity(): string
  /** Throws `InvalidSchema` for what parsing alone does not find. */
  verify?(): void
  /** Of Protobuf: its descriptor in base64. */
  serialized?(): string
  /** Reads from `start` to the end. `isFramed`: a schema id was before it, so Protobuf's message indexes follow. Throws `PayloadError`. */
  decode(payload: Buffer, start: number, isFramed: boolean, options?: DecodeOptions): unknown
  /** A value of a logical type can be given by its meaning or in its base type. Throws `PayloadError`. */
  encode(value: unknown, isFramed: boolean, message?: string): Buffer
  shape(message?: string): Shape
  /** Of Protobuf: the full name of this message, or of the first. Throws `PayloadError` if the file has no such message. */
  messageName?(message?: string): string
  /** Why payloads of `writer` that do not name their version would be misread or refused if they were decoded by this schema. */
  problemsReadingBare?(writer: this, message?: string): ReadonlyArray<string>
  /** Why this schema cannot read all that `writer`, of the same type, can write: each with its path. */
  problemsReading(writer: this, isStrict: boolean): ReadonlyArray<string>
}

export class InvalidSchema extends Error {}
