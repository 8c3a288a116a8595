/**
 * An object of an owner's log: what gathered of its shards, behind a directory. Or a seal, which ends the log.
 *
 * The directory is checked JSON; the batches follow it, those of one shard together and in offset order.
 */
import { decodeChecked, encodeChecked } from "../../disk/CheckedJson.js"
import { logFolder, logObject } from "../../objects/ObjectNames.js"
import type { Run } from "../../objects/Run.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"

/** What an object holds of one shard. */
export interface LogPart {
  readonly claim: number
  /** Where the shard begins by now. */
  readonly startOffset: number
  /** undefined where nothing was appended. */
  readonly run: Run | undefined
}

type PartRow = readonly [
  claim: number,
  startOffset: number,
  sizeBytes: number,
  firstOffset: number,
  endOffset: number,
  maxTimestampMs: number
]

/** A log object read without its batches. `sealedBy`: the log that was begun after it. */
export type LogHead = { readonly parts: ReadonlyArray<LogPart> } | { readonly sealedBy: string }

/** What gathered of one shard, to be stored. */
export interface GatheredPart {
  readonly claim: number
  readonly startOffset: number
  readonly batches: ReadonlyArray<Uint8Array>
  readonly sizeBytes: number
  readonly firstOffset: number
  readonly endOffset: number
  readonly maxTimestampMs: number
}

const headBytes = 16 * 1024

/** No seal is larger. Other objects may be as small. */
export const sealBytesMax = 256

export const sealBytes = (by: string): Buffer => encodeChecked("log", { sealedBy: by })

const partsOf = (object: string, rows: ReadonlyArray<PartRow>, dataStart: number): ReadonlyArray<LogPart> => {
  let start = dataStart
  return rows.map(([claim, startOffset, sizeBytes, firstOffset, endOffset, maxTimestampMs]) => {
    const end = start + sizeBytes
    const run = { object, start, end, indexBytes: 0, firstOffset, endOffset, maxTimestampMs }
    start = end
    return { claim, startOffset, run: sizeBytes === 0 ? undefined : run }
  })
}

/** The object's bytes, and where each part lies in them. `take` gives room for them. */
export const encodeLogObject = (
  object: string,
  gathered: ReadonlyArray<GatheredPart>,
  take: (sizeBytes: number) => Buffer = Buffer.allocUnsafe
): { readonly bytes: Buffer; readonly parts: ReadonlyArray<LogPart> } => {
  const rows = gathered.map(
    (part): PartRow => [part.claim, part.startOffset, part.sizeBytes, part.firstOffset, part.endOffset, part.maxTimestampMs]
  )
  const directory = encodeChecked("log", { parts: rows })
  const bytes = take(gathered.reduce((sum, { sizeBytes }) => sum + sizeBytes, directory.length))
  let at = directory.copy(bytes)
  for (const { batches } of gathered) {
    for (const batch of batches) {
      bytes.set(batch, at)
      at += batch.length
    }
  }
  return { bytes, parts: partsOf(object, rows, directory.length) }
}

/** Whether the log has a seal under this number. Reads only the first bytes of the object. */
export const isSeal = async (calls: StoreCalls, log: string, number: number): Promise<boolean> => {
  const key = `${logFolder}${logObject(log, number)}`
  try {
    const { bytes } = await calls.run(calls.store.get(key, { start: 0, end: sealBytesMax }))
    const decoded = decodeChecked<object>("log", key, bytes)
    return "value" in decoded && "sealedBy" in decoded.value
  } catch (error) {
    if (hasReason(error, "absent")) return false
    throw error
  }
}

/** undefined where there is no such object. */
export const readLogHead = async (calls: StoreCalls, log: string, number: number): Promise<LogHead | undefined> => {
  const object = logObject(log, number)
  const key = `${logFolder}${object}`
  try {
    for (let end = headBytes; ;) {
      const { bytes } = await calls.run(calls.store.get(key, { start: 0, end }))
      const decoded = decodeChecked<{ parts: ReadonlyArray<PartRow> } | { sealedBy: string }>("log", key, bytes)
      if ("neededBytes" in decoded) {
        if (end >= decoded.neededBytes) throw new Error(`${key} ends before its directory does`)
        end = decoded.neededBytes
        continue
      }
      const { value } = decoded
      return "parts" in value ? { parts: partsOf(object, value.parts, decoded.end) } : value
    }
  } catch (error) {
    if (hasReason(error, "absent")) return undefined
    throw error
  }
}
