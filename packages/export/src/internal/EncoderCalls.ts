/**
 * What the main thread and the encoder thread say to each other. The thread answers every call, in order.
 */
import type { SchemaSource } from "@effectmq/registry/ParsedSchema"
import type { ExportFormat } from "@effectmq/schemas/admin/Export"
import type { Framing } from "@effectmq/schemas/metadata/Registry"

export interface OpenCall {
  readonly call: "open"
  readonly format: ExportFormat
  /** It gives the columns, and decodes the payloads that name no schema. */
  readonly schema: SchemaSource | undefined
  readonly framing: Framing | undefined
}

export interface WriteCall {
  readonly call: "write"
  /** The records as one batch, with their partitions and offsets beside it. */
  readonly batch: Uint8Array
  readonly partitions: Int32Array
  readonly offsets: Float64Array
  /** By id or guid: those that these records are the first to name. */
  readonly schemas: ReadonlyArray<readonly [number | string, SchemaSource]>
}

export type EncoderCall = OpenCall | WriteCall | { readonly call: "end" | "close" }

export interface Called {
  readonly file: number
  readonly call: EncoderCall
}

export type Answer = { readonly bytes: Uint8Array } | { readonly error: string }
