/**
 * Reads the ready partitions of a fetch within its limits. Only the first batch of an answer may exceed them [KIP-74].
 */
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { FetchEntry, FetchSet } from "../sessions/FetchSet.js"
import { type EntryRead, readEntry } from "./readEntry.js"
import { batchesSince } from "../codec/MessageSet.js"
import { readMessageSet } from "./readMessageSet.js"
import { nextTurn, stepUnits } from "../requests/turns.js"

export interface Collected {
  readonly readByEntry: Map<FetchEntry, EntryRead>
  readonly sizeBytes: number
  /** An error, a redirect, or a consumer that is behind: there is no reason to wait for `minBytes`. */
  readonly isDue: boolean
}

/** An answer takes at most this share of the free memory budget, so that answers shrink before anybody is refused. */
const freeMemoryShare = 1 / 8
/** After so many bytes were read that did not fit, the answer counts as full. */
const wastedBytesMax = 512 * 1024

/** The first batches that fit. */
const within = (read: EntryRead, bytesMax: number, takesOne: boolean): EntryRead => {
  if (read.sizeBytes <= bytesMax) return read
  let count = 0
  let sizeBytes = 0
  for (const { length } of read.batches) {
    if (sizeBytes + length > bytesMax && !(takesOne && count === 0)) break
    sizeBytes += length
    count++
  }
  return count === read.batches.length
    ? read
    : { ...read, batches: read.batches.slice(0, count), sizeBytes, hasMore: true, messageCount: undefined }
}

export const collectReads = Effect.fnUntraced(function* (
  set: FetchSet,
  call: Call,
  bytesMax: number,
  readBatches: typeof readEntry = readEntry
) {
  const { budget } = call.session
  const { memory } = budget
  const readByEntry = new Map<FetchEntry, EntryRead>()
  let leftBytes = Math.min(bytesMax, Math.floor(memory.freeBytes * freeMemoryShare))
  const readOne = call.version < batchesSince.fetch ? readMessageSet : readBatches
  let sizeBytes = 0
  let wastedBytes = 0
  let isDue = false
  set.hasChanged = false
  for (const entry of [...set.ready]) {
    if (budget.charge(stepUnits)) yield* nextTurn(call)
    const isFirst = sizeBytes === 0
    const wanted = Math.max(Math.min(entry.bytesMax, leftBytes, memory.freeBytes), isFirst ? 1 : 0)
    const limit = wanted > 0 && wastedBytes < wastedBytesMax && memory.take(wanted) ? wanted : 0
    const found: EntryRead = yield* readOne(entry, call, limit)
    memory.give(limit)
    let read = within(found, limit, isFirst)
    if (read.sizeBytes > 0 && !memory.take(read.sizeBytes)) read = within(read, 0, false)
    budget.charge(found.batches.length)
    readByEntry.set(entry, read)
    sizeBytes += read.sizeBytes
    if (read.sizeBytes === 0) wastedBytes += found.sizeBytes
    // As in Kafka, a partition that has more uses its whole limit.
    else leftBytes -= read.hasMore === true ? Math.max(limit, read.sizeBytes) : read.sizeBytes
    const isErrorOrRedirect = read.errorCode !== ErrorCode.none || read.preferredReplica !== undefined
    if (isErrorOrRedirect || (read.hasMore === true && sizeBytes > 0)) isDue = true
    // One that was left out keeps its place; one that had something goes to the end of the line.
    if (read.sizeBytes === 0 && read.hasMore === true) continue
    set.ready.delete(entry)
    const isBehind = entry.offset !== entry.endOffset
    if (isBehind || isErrorOrRedirect || entry.followed?.isClosed === true) set.ready.add(entry)
  }
  // The connection takes it again, until it is sent.
  memory.give(sizeBytes)
  return { readByEntry, sizeBytes, isDue }
})
