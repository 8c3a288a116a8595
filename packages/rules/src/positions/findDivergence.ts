/**
 * Compares a target's evidence with a log, and finds the offset from which the target has the records of another history.
 *
 * Invariant: the result is never after the first record that the target lacks. It is exact if the log and the evidence have an opening in
 * common, because a log that was put back is opened where the copy ended. Otherwise it is the offset after the last mark that agrees.
 * A record that nothing can decide is left to the operator. Its timestamp can prove that it is new, but never that the target has it.
 */
import { RecordCursor } from "@effectmq/schemas/record/RecordCursor"
import type { Opening } from "@effectmq/schemas/state/PartitionForks"
import { CommittedReader } from "@effectmq/storage/shards/CommittedReader"
import { decompressBatchAsync } from "@effectmq/storage/DecompressBatch"
import type { Shard } from "@effectmq/storage/Shard"
import * as Effect from "effect/Effect"
import { checksumOf, type Evidence, isInTimeOf, type Mark, type MarkedRecord } from "./core/Evidence.js"
import { attempt, Outage } from "../Connector.js"

export interface ComparedLog {
  readonly shard: Shard
  readonly openings: ReadonlyArray<Opening>
  /** Only the offsets before this one are compared. */
  readonly until: number
  /** The reader needs no records before this offset. It is the result if no mark agrees. */
  readonly neededFrom: number
  /** Whether to send these offsets again, although the target may have them. It fails until the operator has chosen. */
  repeatsUndecided(from: number, until: number): Effect.Effect<boolean, Outage>
}

/** If this many of the last marks agree, the earlier ones are not read. */
const recentMarks = 4
const scanBytes = 512 * 1024

const read = (source: Pick<Shard, "read">, from: number, bytesMax: number) =>
  Effect.mapError(
    source.read(from, { bytesMax }),
    (error) => new Outage(`the topic cannot be read: ${"offset" in error ? "retention was faster" : error.message}`)
  )

const findIn = (batch: Uint8Array, isWanted: (record: MarkedRecord) => boolean) =>
  attempt(async (): Promise<MarkedRecord | undefined> => {
    const cursor = new RecordCursor(await decompressBatchAsync(batch))
    while (cursor.next()) if (isWanted(cursor)) return cursor
    return undefined
  })

/** It also returns a transaction's marker or an aborted record. Undefined: retention or compaction has removed the record. */
export const recordAt = (shard: Shard, offset: number): Effect.Effect<MarkedRecord | undefined, Outage> =>
  Effect.gen(function* () {
    if (offset < shard.startOffset()) return undefined
    if (offset >= shard.committedOffset()) return yield* Effect.fail(new Outage(`offset ${offset} is not committed yet`))
    const batch = (yield* read(shard, offset, 1)).batches.at(0)
    return batch && (yield* findIn(batch, (record) => record.offset === offset))
  })

type Verdict = "same" | "other" | "removed"

const verdictOn = (shard: Shard, { checksum, offset }: Mark): Effect.Effect<Verdict, Outage> =>
  offset >= shard.endOffset()
    ? Effect.succeed("other")
    : Effect.map(recordAt(shard, offset), (record) =>
        record === undefined ? "removed" : checksumOf(record) === checksum ? "same" : "other"
      )

/**
 * For offsets at which no mark can be compared. `unsent`: the time of a record proves that the target has never got it. `undecided`: the
 * reader needs a record that the target may or may not have.
 */
const scanUnmarked = ({ neededFrom, shard }: ComparedLog, marks: ReadonlyArray<Mark>, from: number, until: number) =>
  Effect.gen(function* () {
    const reader = new CommittedReader(shard)
    let at = 0
    let lastOffset = -1
    const isUnsent = (record: MarkedRecord): boolean => {
      if (record.offset < from || record.offset >= until) return false
      lastOffset = record.offset
      while (at < marks.length && marks[at].offset < record.offset) at++
      return at === marks.length || !isInTimeOf(marks[at], record)
    }
    for (let offset = Math.max(from, shard.startOffset()); offset < until;) {
      const { batches, nextOffset } = yield* read(reader, offset, scanBytes)
      for (const batch of batches) if ((yield* findIn(batch, isUnsent)) !== undefined) return "unsent"
      // No reader can have passed an open transaction, or the end of the log.
      if (nextOffset <= offset) return "unsent"
      offset = nextOffset
    }
    return lastOffset >= neededFrom ? "undecided" : "unneeded"
  })

/** The offset after the last mark that agrees, if the content before `until` differs. `isTrusted`: the openings show no divergence there. */
const compareContent = ({ marks: all }: Evidence, log: ComparedLog, until: number, isTrusted: boolean) =>
  Effect.gen(function* () {
    const { neededFrom, openings, shard } = log
    const marks = all.filter(({ offset }) => offset < until)
    if (marks.length === 0) return undefined
    const recent = yield* Effect.forEach(marks.slice(-recentMarks), (mark) => verdictOn(shard, mark))
    const isEndSame = recent.at(-1) === "same" && marks[marks.length - 1].offset === until - 1
    if (!recent.includes("other") && (isTrusted || isEndSame)) return undefined
    let agreedUntil: number | undefined
    for (const mark of marks) {
      const verdict = yield* verdictOn(shard, mark)
      if (verdict === "other") return agreedUntil ?? Math.min(neededFrom, mark.offset)
      if (verdict === "same") agreedUntil = mark.offset + 1
    }
    const found = yield* scanUnmarked(log, all, agreedUntil ?? marks[0].offset, until)
    if (found === "unsent") return agreedUntil ?? Math.min(neededFrom, until - 1)
    // A log that was put back is opened where it diverges, so the records of one opening belong to one history.
    const lastOpening = openings.findLast(({ offset }) => offset < until)
    if (found === "unneeded" || (lastOpening !== undefined && lastOpening.offset < (agreedUntil ?? 0))) return undefined
    const from = Math.max(agreedUntil ?? 0, neededFrom)
    return (yield* log.repeatsUndecided(from, until)) ? from : undefined
  })

/** Undefined: the target's records before `log.until` are those of the log. */
export const findDivergence = (evidence: Evidence, log: ComparedLog): Effect.Effect<number | undefined, Outage> => {
  const until = Math.min(evidence.until, log.until)
  const common = evidence.openings.findLast(({ id }) => log.openings.some((own) => own.id === id))
  if (common === undefined) return compareContent(evidence, log, until, false)
  const later = [...evidence.openings, ...log.openings].filter(({ offset }) => offset > common.offset)
  const agreedUntil = Math.min(until, ...later.map(({ offset }) => offset))
  // The content is compared too, because the image of a running machine is put back without an opening.
  return Effect.map(
    compareContent(evidence, log, agreedUntil, true),
    (offset) => offset ?? (agreedUntil < until ? agreedUntil : undefined)
  )
}
