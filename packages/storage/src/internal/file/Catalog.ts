/**
 * What segments there are, as of the last checkpoint: one file, written anew and swapped in whole.
 *
 * Text: the CRC-32C of what follows in hexadecimal, a line break, and JSON. Everything newer is in the write-ahead log from file
 * `walSequence` on; replaying it over the catalog gives the state at the crash, and replaying more than is needed changes nothing.
 * The shards of a long catalog stand on lines of their own, between the first line of the JSON and its last, so that they can be read in steps.
 *
 * Format 2 says that the log may refer to batches in segment files. Releases before 0.6.0 would remove those, and refuse this format.
 * Format 3 says that it may also refer to batches in its own earlier frames. Release 0.6.0 refuses it.
 */
import { join } from "node:path"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { finishAtOnce, finishInSteps } from "@effectmq/schemas/Ticks"
import { type DiskService, readWhole, writeFully } from "../../Disk.js"
import { definiteError } from "../../WriteOutcome.js"
import { Segment } from "./Segment.js"
import { corrupt } from "./StorageFailure.js"

const checksumBytes = 9
const shardsPerLine = 250

export type CatalogFormat = 1 | 2 | 3

/** A power loss took a shard's batch at `offset`: its frames from there on do not count, in the log up to part `walSequence`. */
export interface Cut {
  readonly shardNumber: number
  readonly walSequence: number
  readonly offset: number
}

export interface CatalogShard {
  readonly number: number
  /** `<tenant>/<topic>/<partition>` */
  readonly name: string
  readonly startOffset: number
  /** What lies before is in segments, or gone. */
  readonly storedOffset: number
  readonly segments: ReadonlyArray<Segment>
}

export interface Catalog {
  readonly format: CatalogFormat
  readonly cuts: ReadonlyArray<Cut>
  readonly walSequence: number
  readonly nextShardNumber: number
  readonly shards: ReadonlyArray<CatalogShard>
}

/** A segment as a row: base, end, generation, bytes, index bytes, max timestamp, opened at, sealed, clean. */
type SegmentRow = readonly [number, number, number, number, number, number, number, 0 | 1, 0 | 1]
type ShardRow = readonly [number: number, name: string, start: number, stored: number, segments: ReadonlyArray<SegmentRow>]

interface CatalogText {
  readonly format: number
  readonly walSequence: number
  readonly nextShardNumber: number
  readonly shards: ReadonlyArray<ShardRow>
  readonly cuts?: ReadonlyArray<Cut>
}

const segmentToRow = (segment: Segment): SegmentRow => [
  segment.baseOffset,
  segment.endOffset,
  segment.generation,
  segment.sizeBytes,
  segment.indexBytes,
  segment.maxTimestampMs,
  segment.openedAtMs,
  segment.sealed ? 1 : 0,
  segment.clean ? 1 : 0
]

const segmentFromRow = (shardNumber: number, row: SegmentRow): Segment => {
  const segment = new Segment(shardNumber, row[0], row[2], row[6])
  segment.endOffset = row[1]
  segment.sizeBytes = row[3]
  segment.indexBytes = row[4]
  segment.maxTimestampMs = row[5]
  segment.sealed = row[7] === 1
  segment.clean = row[8] === 1
  return segment
}

/** The catalog's segments are read before the first step ends. */
function* encode(catalog: Catalog): Generator<undefined, Buffer> {
  const text: CatalogText = {
    format: catalog.format,
    walSequence: catalog.walSequence,
    nextShardNumber: catalog.nextShardNumber,
    shards: catalog.shards.map((shard) => [
      shard.number,
      shard.name,
      shard.startOffset,
      shard.storedOffset,
      shard.segments.map(segmentToRow)
    ]),
    ...(catalog.cuts.length > 0 ? { cuts: catalog.cuts } : {})
  }
  const { shards, ...rest } = text
  const isLong = shards.length > shardsPerLine
  const lines = [Buffer.from(isLong ? `${JSON.stringify(rest).slice(0, -1)},"shards":[` : JSON.stringify(text))]
  if (isLong) {
    for (let at = 0; at < shards.length; at += shardsPerLine) {
      lines.push(Buffer.from(`\n${at === 0 ? " " : ","}${JSON.stringify(shards.slice(at, at + shardsPerLine)).slice(1, -1)}`))
      yield
    }
    lines.push(Buffer.from("\n]}"))
  }
  const bytes = Buffer.concat([Buffer.alloc(checksumBytes, "\n"), ...lines])
  bytes.write(checksumOf(bytes), "latin1")
  return bytes
}

export const encodeCatalog = (catalog: Catalog): Buffer => finishAtOnce(encode(catalog))

const checksumOf = (bytes: Buffer): string => crc32c(bytes, checksumBytes).toString(16).padStart(8, "0")

const verify = (bytes: Buffer, path: string): void => {
  if (bytes.length < checksumBytes || bytes.toString("latin1", 0, 8) !== checksumOf(bytes))
    throw corrupt(`${path} fails its checksum`)
}

const shardFromRow = ([number, name, startOffset, storedOffset, segments]: ShardRow): CatalogShard => ({
  number,
  name,
  startOffset,
  storedOffset,
  segments: segments.map((row) => segmentFromRow(number, row))
})

function* decode(bytes: Buffer, path: string): Generator<undefined, Catalog> {
  verify(bytes, path)
  const [firstEnd, lastStart] = [bytes.indexOf("\n", checksumBytes), bytes.lastIndexOf("\n")]
  const outer =
    firstEnd < 0
      ? bytes.toString("utf8", checksumBytes)
      : bytes.toString("utf8", checksumBytes, firstEnd) + bytes.toString("utf8", lastStart)
  const text = JSON.parse(outer) as CatalogText
  if (text.format !== 1 && text.format !== 2 && text.format !== 3) {
    // It is not reported as damage, which a node of a cluster would answer by rebuilding its replicas.
    throw definiteError({
      reason: "unsupported",
      message: `the catalog has format ${text.format}, this version reads 1 to 3`
    })
  }
  const shards = text.shards.map(shardFromRow)
  for (let start = firstEnd; start >= 0 && start < lastStart; ) {
    const end = bytes.indexOf("\n", start + 1)
    for (const row of JSON.parse(`[${bytes.toString("utf8", start + 2, end)}]`) as Array<ShardRow>) shards.push(shardFromRow(row))
    start = end
    yield
  }
  const { cuts = [], format, nextShardNumber, walSequence } = text
  return { format, cuts, walSequence, nextShardNumber, shards }
}

/** Throws `corrupt` where the text is not what was written. */
export const decodeCatalog = (bytes: Buffer, path = "the catalog"): Catalog => finishAtOnce(decode(bytes, path))

export const loadCatalog = async (disk: DiskService, directory: string): Promise<Catalog | undefined> => {
  const path = join(directory, "catalog")
  const bytes = await readWhole(disk, path)
  return bytes === undefined ? undefined : finishInSteps(decode(bytes, path))
}

/** Returns whether there is a catalog, and throws `corrupt` if it fails its checksum. */
export const verifyCatalog = async (disk: DiskService, directory: string): Promise<boolean> => {
  const path = join(directory, "catalog")
  const bytes = await readWhole(disk, path)
  if (bytes !== undefined) verify(bytes, path)
  return bytes !== undefined
}

/** Swaps the catalog in, durably; `before` makes durable what it names. Its segments may change as soon as this returns its promise. */
export const saveCatalog = async (
  disk: DiskService,
  directory: string,
  catalog: Catalog,
  before: () => Promise<void> = () => Promise.resolve()
): Promise<void> => {
  const temporary = join(directory, "catalog.new")
  const bytes = await finishInSteps(encode(catalog))
  await before()
  try {
    disk.unlink(temporary)
  } catch {
    // What a failed try left is there seldom; where it stays, writing over it fails as well or its length shows.
  }
  const file = disk.open(temporary, "write")
  try {
    await writeFully(disk, file, bytes, 0)
    await disk.sync(file)
  } finally {
    disk.close(file)
  }
  disk.rename(temporary, join(directory, "catalog"))
  await disk.syncDirectory(directory)
}
