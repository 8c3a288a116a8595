/**
 * The footer of a Parquet file, which describes every row group. The library keeps that as objects until the end, 20 KiB or more for
 * each group. Here each is encoded at once, to about 70 bytes a column.
 *
 *     version, schema, number of rows | list header | row groups | the rest of FileMetaData | its length 4 | PAR1
 *
 * Thrift's compact encoding of a list's item does not depend on its place, so a group's bytes are cut from a footer that has only it.
 */
import { ByteWriter, ParquetWriter } from "hyparquet-writer"

type Schema = ParquetWriter["schema"]
type RowGroup = ParquetWriter["row_groups"][number]

export const createdBy = "EffectMQ"

const magicBytes = 4
const thriftStruct = 12
const shortListMax = 14

export class ParquetFooter {
  private readonly groups = new ByteWriter()
  private groupCount = 0
  private rowCount = 0n
  /** Where the list header is in a footer of no rows, and how many bytes follow the list. */
  private readonly listAt: number
  private readonly restBytes: number

  constructor(private readonly schema: Schema) {
    const none = this.encode(0n, [])
    const one = this.encode(0n, [{ columns: [], total_byte_size: 0n, num_rows: 0n }])
    this.listAt = none.findIndex((byte, at) => byte !== one[at])
    this.restBytes = none.length - this.listAt - 1
  }

  get sizeBytes(): number {
    return this.groups.index
  }

  add(group: RowGroup): void {
    this.groups.appendBytes(this.encode(0n, [group]).subarray(this.listAt + 1, -this.restBytes))
    this.groupCount++
    this.rowCount += group.num_rows
  }

  bytes(): Uint8Array {
    const { groupCount, restBytes } = this
    const none = this.encode(this.rowCount, [])
    if (groupCount === 0) return none
    const writer = new ByteWriter()
    writer.appendBytes(none.subarray(0, -restBytes - 1))
    writer.appendUint8((Math.min(groupCount, shortListMax + 1) << 4) | thriftStruct)
    if (groupCount > shortListMax) writer.appendVarInt(groupCount)
    writer.appendBuffer(this.groups.getBuffer())
    writer.appendBytes(none.subarray(-restBytes, -magicBytes - 4))
    writer.appendUint32(writer.index)
    writer.appendBytes(none.subarray(-magicBytes))
    return new Uint8Array(writer.getBuffer())
  }

  private encode(rowCount: bigint, groups: Array<RowGroup>): Uint8Array {
    const writer = new ByteWriter()
    const file = new ParquetWriter({ writer, schema: this.schema, createdBy })
    file.num_rows = rowCount
    file.row_groups = groups
    void file.finish()
    return new Uint8Array(writer.getBuffer(), magicBytes)
  }
}
