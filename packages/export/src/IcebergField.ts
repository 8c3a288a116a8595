/**
 * The columns of an Iceberg data file, before a table has given them ids.
 */

/** A primitive type is named as in Iceberg's JSON, such as `long` or `decimal(9, 2)`. */
export type IcebergType = string | { readonly item: IcebergType } | { readonly fields: ReadonlyArray<IcebergField> }

export interface IcebergField {
  readonly name: string
  readonly type: IcebergType
  /** Of Avro: the names that the field has in other versions. */
  readonly aliases?: ReadonlyArray<string> | undefined
  /** Of Protobuf: the number that identifies the field in all versions. */
  readonly number?: number | undefined
}

const [yearOneMs, yearTenThousandMs] = [Date.parse("0001-01-01T00:00Z"), Date.UTC(10_000, 0)]

/** Producers can set any 64-bit time, but query engines handle only the years 1 to 9999. Other times go to the column `_timestamp_millis`. */
export const fitsTimestamp = (timestampMs: number): boolean => timestampMs >= yearOneMs && timestampMs < yearTenThousandMs
