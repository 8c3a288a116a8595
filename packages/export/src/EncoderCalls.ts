/**
 * What the main thread and the encoder thread say to each other. The thread answers every call, in order.
 */
import type { SchemaSource } from "@effectmq/registry/ParsedSchema"
import type { ExportFormat } from "@effectmq/schemas/admin/Export"
import type { Framing } from "@effectmq/schemas/metadata/Registry"
import type { DataFile } from "@effectmq/schemas/rpc/IcebergRpcs"

export interface FileSchema {
  /** The version that gives the columns. */
  readonly columns: SchemaSource
  /** The version by which the topic's binding decodes payloads without a schema id, if that is another one. */
  readonly bound: SchemaSource | undefined
  /** The binding names the version that payloads without a schema id have. */
  readonly isPinned: boolean
  /** The other versions that such a payload could have. */
  readonly others: ReadonlyArray<SchemaSource>
  readonly framing: Framing | undefined
  readonly message: string | undefined
}

export interface OpenCall {
  readonly call: "open"
  readonly format: ExportFormat | "iceberg"
  readonly schema: FileSchema | undefined
  readonly reservedNames: ReadonlyArray<string>
  readonly keepsBaseTypes: boolean
  readonly footerBytesMax?: number | undefined
}

export interface WriteCall {
  readonly call: "write"
  /** The records as one batch, with their partitions and offsets beside it. */
  readonly batch: Uint8Array
  readonly partitions: Int32Array
  readonly offsets: Float64Array
  /** Producers can choose times that are too far apart for one batch. */
  readonly timestampsMs: Float64Array
  /** By id or guid: those that these records are the first to name. */
  readonly schemas: ReadonlyArray<readonly [number | string, SchemaSource]>
}

/** For the format `iceberg`: see `IcebergSink`. The fields and the metrics are answered as JSON. */
export type IcebergCall =
  | { readonly call: "fields" | "metrics" }
  | { readonly call: "identify"; readonly ids: ReadonlyArray<number> }
  | { readonly call: "join"; readonly files: ReadonlyArray<Uint8Array> }
  | {
      readonly call: "joinMetrics"
      readonly sample: Uint8Array
      readonly files: ReadonlyArray<Pick<DataFile, "columns" | "rows">>
    }

export type EncoderCall = OpenCall | WriteCall | IcebergCall | { readonly call: "end" | "close" }

export interface Called {
  readonly file: number
  readonly call: EncoderCall
}

export type Answer = { readonly bytes: Uint8Array } | { readonly error: string }
