/**
 * What a target stores beside its position, so that a log can tell whether the target's records are its own.
 *
 * The evidence has a ladder of marks, which is dense at the position and sparse for older records. Fewer offsets lie between two marks than a
 * quarter of the distance from the later mark to the position. A million records need about 100 marks, and no log needs more than 330.
 *
 * It is stored as text. All numbers are in base 36.
 *
 * | text                                          | meaning                                                          |
 * | --------------------------------------------- | ---------------------------------------------------------------- |
 * | `1;<until>;<openings>;<marks>`                | version 1. Both lists are separated by commas, the oldest first. |
 * | `<id>:<offset>`                               | an opening                                                       |
 * | `<offset>:<checksum>:<earliestMs>:<latestMs>` | a mark. Offset and `earliestMs` count from the previous mark's, and `latestMs` from `earliestMs`. |
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { Opening } from "@effectmq/schemas/state/PartitionForks"

/** The fields of a record that compaction and a move to another engine leave unchanged. */
export interface MarkedRecord {
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | undefined
  readonly value: Buffer | undefined
}

export interface Mark {
  readonly offset: number
  readonly checksum: number
  /** The range of the timestamps of this record and of all records since the previous mark. */
  readonly earliestMs: number
  readonly latestMs: number
}

export interface Evidence {
  /** The position that it describes. An earlier release moves a position without changing the evidence. */
  readonly until: number
  /** The last openings of the log before that position. */
  readonly openings: ReadonlyArray<Opening>
  readonly marks: ReadonlyArray<Mark>
}

export const noEvidence: Evidence = { until: 0, openings: [], marks: [] }

const openingsMax = 16
const distancePerGap = 4
/** Producers choose the timestamps. Within this bound, their differences are exact. */
const timestampMsMax = 2 ** 50

const boundedTimeOf = ({ timestampMs }: MarkedRecord): number => Math.min(Math.max(timestampMs, -timestampMsMax), timestampMsMax)

export const checksumOf = ({ key, offset, timestampMs, value }: MarkedRecord): number => {
  let checksum = 0
  for (const bytes of [Buffer.from(`${offset} ${timestampMs} ${key?.length} ${value?.length}`), key, value]) {
    if (bytes !== undefined) checksum = crc32c(bytes, 0, bytes.length, checksum)
  }
  return checksum
}

/** Whether the record's time is among those of the records that led up to this mark. */
export const isInTimeOf = ({ earliestMs, latestMs }: Mark, record: MarkedRecord): boolean =>
  boundedTimeOf(record) >= earliestMs && boundedTimeOf(record) <= latestMs

/** The evidence for the later position `until`. Of `records`, it uses those between the two positions, and reads only the marked ones. */
export const extendEvidence = (
  before: Evidence,
  records: ReadonlyArray<MarkedRecord>,
  until: number,
  openings: ReadonlyArray<Opening>
): Evidence => {
  if (until <= before.until) return before
  const items = [...before.marks, ...records.filter(({ offset }) => offset >= before.until && offset < until)]
  const marks: Array<{ -readonly [Field in keyof Mark]: Mark[Field] }> = []
  for (let at = items.length - 1; at >= 0; at--) {
    const item = items[at]
    const isMark = "checksum" in item
    const earliestMs = isMark ? item.earliestMs : boundedTimeOf(item)
    const latestMs = isMark ? item.latestMs : earliestMs
    const later = marks.at(-1)
    if (later !== undefined && at > 0 && (later.offset - items[at - 1].offset) * distancePerGap <= until - later.offset) {
      later.earliestMs = Math.min(later.earliestMs, earliestMs)
      later.latestMs = Math.max(later.latestMs, latestMs)
    } else marks.push({ offset: item.offset, checksum: isMark ? item.checksum : checksumOf(item), earliestMs, latestMs })
  }
  return { until, openings: openings.filter(({ offset }) => offset < until).slice(-openingsMax), marks: marks.reverse() }
}

const textOf = (...numbers: ReadonlyArray<number>): string => numbers.map((number) => number.toString(36)).join(":")

export const encodeEvidence = ({ marks, openings, until }: Evidence): string => {
  const markTexts = marks.map(({ checksum, earliestMs, latestMs, offset }, at) => {
    const previous = at === 0 ? { offset: 0, earliestMs: 0 } : marks[at - 1]
    return textOf(offset - previous.offset, checksum, earliestMs - previous.earliestMs, latestMs - earliestMs)
  })
  return `1;${textOf(until)};${openings.map(({ id, offset }) => textOf(id, offset)).join()};${markTexts.join()}`
}

const textLengthMax = 32 * 1024
const digits = "[0-9a-z]{1,11}"
const listOf = (item: string): string => `((?:${item}(?:,${item})*)?)`
const syntax = new RegExp(
  `^1;(${digits});${listOf(`${digits}:${digits}`)};${listOf(`${digits}:${digits}:-?${digits}:${digits}`)}$`
)

const rowsOf = (list: string): ReadonlyArray<ReadonlyArray<number>> =>
  list === "" ? [] : list.split(",").map((row) => row.split(":").map((number) => Number.parseInt(number, 36)))

/** Returns undefined for text that is damaged or has a later version. */
export const decodeEvidence = (text: string): Evidence | undefined => {
  const found = text.length > textLengthMax ? null : syntax.exec(text)
  if (found === null) return undefined
  let [offset, earliestMs] = [0, 0]
  const marks = rowsOf(found[3]).map(([offsetStep, checksum, stepMs, spanMs]) => {
    offset += offsetStep
    earliestMs += stepMs
    return { offset, checksum, earliestMs, latestMs: earliestMs + spanMs }
  })
  return { until: Number.parseInt(found[1], 36), openings: rowsOf(found[2]).map(([id, offset]) => ({ id, offset })), marks }
}
