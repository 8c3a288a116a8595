/**
 * Joins data files of `IcebergSink` that have the same schema. Their row groups are copied unchanged, and only the footer is written anew.
 */
import { isDeepStrictEqual } from "node:util"
import type { ColumnMetrics, DataFile } from "@effectmq/schemas/rpc/IcebergRpcs"
import { deserializeTCompactProtocol } from "hyparquet/src/thrift.js"
import { parquetMetadata, type SchemaElement } from "hyparquet"
import { ByteWriter } from "hyparquet-writer"
import { serializeTCompactProtocol } from "hyparquet-writer/src/thrift.js"

/** Fields of parquet.thrift. The footer stays in this raw form, so that its statistics are not converted. */
const footerField = { schema: "field_2", rows: "field_3", groups: "field_4" }
const groupField = { chunks: "field_1", offset: "field_5" }
const chunkField = { offset: "field_2", metadata: "field_3" }
const pageOffsetFields = ["field_9", "field_10", "field_11"]

const magic = Buffer.from("PAR1")

const split = (file: Uint8Array) => {
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  const offset = file.length - 8 - view.getUint32(file.length - 8, true)
  const footer: Struct = deserializeTCompactProtocol({ view, offset })
  return { pages: file.subarray(magic.length, offset), footer }
}

type Struct = Record<string, unknown>

const moveGroup = (group: Struct, distance: bigint): void => {
  const move = (struct: Struct, name: string) => {
    const offset = struct[name]
    if (typeof offset === "bigint" && offset > 0n) struct[name] = offset + distance
  }
  move(group, groupField.offset)
  for (const chunk of group[groupField.chunks] as ReadonlyArray<Struct>) {
    move(chunk, chunkField.offset)
    for (const name of pageOffsetFields) move(chunk[chunkField.metadata] as Struct, name)
  }
}

export const joinParquet = (files: ReadonlyArray<Uint8Array>): Uint8Array => {
  const first = split(files[0]).footer
  const parts: Array<Uint8Array> = [magic]
  const groups: Array<Struct> = []
  let [distance, rows] = [0n, 0n]
  for (const file of files) {
    const { footer, pages } = split(file)
    if (!isDeepStrictEqual(footer[footerField.schema], first[footerField.schema]))
      throw new Error("the files have different schemas")
    for (const group of footer[footerField.groups] as ReadonlyArray<Struct>) {
      moveGroup(group, distance)
      groups.push(group)
    }
    parts.push(pages)
    distance += BigInt(pages.length)
    rows += footer[footerField.rows] as bigint
  }
  const writer = new ByteWriter()
  serializeTCompactProtocol(writer, { ...first, [footerField.rows]: rows, [footerField.groups]: groups })
  writer.appendUint32(writer.index)
  return Buffer.concat([...parts, new Uint8Array(writer.getBuffer()), magic])
}

/** Returns a value that sorts as the bound does. */
const rankOf = (bound: string, { converted_type, type }: SchemaElement): bigint | number | string => {
  const bytes = Buffer.from(bound, "base64")
  if (converted_type === "DECIMAL") return BigInt.asIntN(8 * bytes.length, BigInt(`0x${bytes.toString("hex")}`))
  if (type === "INT32") return bytes.readInt32LE()
  if (type === "INT64") return bytes.readBigInt64LE()
  if (type === "FLOAT") return bytes.readFloatLE()
  return type === "DOUBLE" ? bytes.readDoubleLE() : bytes.toString("hex")
}

/** `sample` is one of the files, and gives the types. */
export const joinMetrics = (
  sample: Uint8Array,
  files: ReadonlyArray<Pick<DataFile, "columns" | "rows">>
): ReadonlyArray<ColumnMetrics> => {
  const elementsById = new Map(parquetMetadata(sample).schema.map((element) => [element.field_id, element]))
  return files[0].columns.map(({ id, nans }, at) => {
    const element = elementsById.get(id) as SchemaElement
    const all = files.map(({ columns, rows }) => ({ ...columns[at], rows }))
    const sum = (name: "nulls" | "nans") => all.reduce((total, one) => total + (one[name] ?? 0), 0)
    const outermost = (side: "lower" | "upper") => {
      const bounds = all.filter((one) => one.nulls + (one.nans ?? 0) < one.rows).map((one) => one[side])
      // If one file has values without a bound, the joined file has no bound either.
      if (bounds.length === 0 || !bounds.every((bound) => bound !== undefined)) return undefined
      return bounds.reduce((one, other) => (rankOf(one, element) < rankOf(other, element) === (side === "lower") ? one : other))
    }
    return {
      id,
      nulls: sum("nulls"),
      nans: nans === undefined ? undefined : sum("nans"),
      lower: outermost("lower"),
      upper: outermost("upper")
    }
  })
}
