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
}

/** The values of a schema as columns see them. Every part may be null. */
export type Shape =
  | { readonly type: ScalarType }
  | { readonly type: "list"; readonly item: Shape }
  | { readonly type: "struct"; readonly fields: ReadonlyArray<ShapeField> }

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
  decode(payload: Buffer, start: number, isFramed: boolean): unknown
  /** Throws `PayloadError`. */
  encode(value: unknown, isFramed: boolean): Buffer
  shape(): Shape
  /** Why this schema cannot read all that `writer`, of the same type, can write: each with its path. */
  problemsReading(writer: this, isStrict: boolean): ReadonlyArray<string>
}

export class InvalidSchema extends Error {}
