/**
 * What segments there are, as of the last checkpoint: one file, written anew and swapped in whole.
 *
 * Text: the CRC-32C of what follows in hexadecimal, a line break, and JSON. Everything newer is in the write-ahead log from file
 * `walSequence` on; replaying it over the catalog gives the state at the crash, and replaying more than is needed changes nothing.
 * The shards of a long catalog stand on lines of their own, between the first line of the JSON and its last, so that they can be read in steps.
 *
 * Format 4 is written, and all formats are read in the same way. They differ only in what they allow:
 *
 * | format | adds                                                 |
 * | ------ | ---------------------------------------------------- |
 * | 2      | references from the log to batches in segment files  |
 * | 3      | references from the log to its own earlier frames    |
 * | 4      | a file of carried tails                              |
 */
import { join } from "node:path"
import { crc32c } from "@effectmq/bytes/Crc32c"
import { finishAtOnce, finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { type DiskService, readWhole, writeFully } from "../../../disk/Disk.js"
import { openLater, unlinkLater } from "../../../disk/backgroundCalls.js"
import { replaceFile } from "../../../disk/replaceFile.js"
import { definiteError } from "../../../WriteOutcome.js"
import { Segment } from "../segments/Segment.js"
import { corrupt } from "../../../disk/StorageFailure.js"

const format = 4
const checksumBytes = 9
const shardsPerLine = 250
/** The first steps of a job never pause, so a step is much shorter than a line. */
const shardsPerStep = 25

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

export interface Catalog<Shards extends Iterable<CatalogShard> = ReadonlyArray<CatalogShard>> {
  readonly cuts: ReadonlyArray<Cut>
  readonly walSequence: number
  readonly nextShardNumber: number
  readonly shards: Shards
  /** The file of `CarriedTails`, with its synced size. */
  readonly tails?: { readonly generation: number; readonly sizeBytes: number } | undefined
}

type AnyCatalog = Catalog<Iterable<CatalogShard>>

/** A segment as a row: base, end, generation, bytes, index bytes, max timestamp, opened at, sealed, clean. */
type SegmentRow = readonly [number, number, number, number, number, number, number, 0 | 1, 0 | 1]
type ShardRow = readonly [number: number, name: string, start: number, stored: number, segments: ReadonlyArray<SegmentRow>]

interface CatalogText {
  readonly format: number
  readonly walSequence: number
  readonly nextShardNumber: number
  readonly shards: ReadonlyArray<ShardRow>
  readonly cuts?: ReadonlyArray<Cut>
  readonly tails?: Catalog["tails"]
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

const shardToRow = ({ name, number, segments, startOffset, storedOffset }: CatalogShard): ShardRow => [
  number,
  name,
  startOffset,
  storedOffset,
  segments.map(segmentToRow)
]

function* concatenate(pieces: ReadonlyArray<Buffer>): Generator<undefined, Buffer> {
  const bytes = Buffer.allocUnsafe(pieces.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const piece of pieces) {
    at += piece.copy(bytes, at)
    yield
  }
  return bytes
}

function* encode({ cuts, nextShardNumber, shards, tails, walSequence }: AnyCatalog): Generator<undefined, Buffer> {
  const head = { format, walSequence, nextShardNumber }
  const rest = { ...(cuts.length > 0 ? { cuts } : {}), tails }
  const pieces = [Buffer.alloc(checksumBytes, "\n")]
  let checksum = 0
  const add = (text: string): void => {
    const piece = Buffer.from(text)
    checksum = crc32c(piece, 0, piece.length, checksum)
    pieces.push(piece)
  }
  let rows: Array<ShardRow> = []
  const addLine = (): void => {
    const before = pieces.length === 1 ? `${JSON.stringify({ ...head, ...rest }).slice(0, -1)},"shards":[\n ` : "\n,"
    add(before + JSON.stringify(rows).slice(1, -1))
    rows = []
  }
  for (const shard of shards) {
    if (rows.length === shardsPerLine) addLine()
    rows.push(shardToRow(shard))
    if (rows.length % shardsPerStep === 0) yield
  }
  if (pieces.length === 1) add(JSON.stringify({ ...head, shards: rows, ...rest } satisfies CatalogText))
  else {
    addLine()
    add("\n]}")
  }
  pieces[0].write(toHex(checksum), "latin1")
  return yield* concatenate(pieces)
}

export const encodeCatalog = (catalog: AnyCatalog): Buffer => finishAtOnce(encode(catalog))

/** The catalog is read in steps, so it must not change. */
export const encodeCatalogInSteps = (catalog: AnyCatalog): Promise<Buffer> => finishInSteps("storage.catalog", encode(catalog))

const toHex = (checksum: number): string => checksum.toString(16).padStart(8, "0")

const checksumOf = (bytes: Buffer): string => toHex(crc32c(bytes, checksumBytes))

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
  if (text.format !== 1 && text.format !== 2 && text.format !== 3 && text.format !== 4) {
    // It is not reported as damage, which a node of a cluster would answer by rebuilding its replicas.
    throw definiteError({
      reason: "unsupported",
      message: `the catalog has format ${text.format}, this version reads 1 to 4`
    })
  }
  const shards = text.shards.map(shardFromRow)
  for (let start = firstEnd; start >= 0 && start < lastStart;) {
    const end = bytes.indexOf("\n", start + 1)
    for (const row of JSON.parse(`[${bytes.toString("utf8", start + 2, end)}]`) as Array<ShardRow>) shards.push(shardFromRow(row))
    start = end
    yield
  }
  const { cuts = [], nextShardNumber, tails, walSequence } = text
  return { cuts, walSequence, nextShardNumber, shards, tails }
}

/** Throws `corrupt` where the text is not what was written. */
export const decodeCatalog = (bytes: Buffer, path = "the catalog"): Catalog => finishAtOnce(decode(bytes, path))

export const loadCatalog = async (disk: DiskService, directory: string): Promise<Catalog | undefined> => {
  const path = join(directory, "catalog")
  const bytes = await readWhole(disk, path)
  return bytes === undefined ? undefined : finishInSteps("storage.catalog", decode(bytes, path))
}

/** Returns whether there is a catalog, and throws `corrupt` if it fails its checksum. */
export const verifyCatalog = async (disk: DiskService, directory: string): Promise<boolean> => {
  const path = join(directory, "catalog")
  const bytes = await readWhole(disk, path)
  if (bytes !== undefined) verify(bytes, path)
  return bytes !== undefined
}

/** Swaps the catalog in, durably; `before` makes durable what it names. It is read in steps, so it must not change. */
export const saveCatalog = async (
  disk: DiskService,
  directory: string,
  catalog: AnyCatalog,
  before: () => Promise<void> = () => Promise.resolve()
): Promise<void> => {
  const temporary = join(directory, "catalog.new")
  const bytes = await encodeCatalogInSteps(catalog)
  await before()
  // A failed attempt has rarely left the file. If it cannot be removed, writing over it fails as well, or its length shows.
  await unlinkLater(disk, temporary).catch(() => undefined)
  const file = await openLater(disk, temporary, "write")
  try {
    await writeFully(disk, file, bytes, 0)
    await disk.sync(file)
  } finally {
    disk.close(file)
  }
  await replaceFile(disk, temporary, join(directory, "catalog"))
}
