/**
 * One chain of the audit topic, on the node that owns its partition. A record's key is `<writer>/<sequence>`, its value an `AuditRecord` as JSON.
 *
 * Invariant: one append at a time, and the head is read anew whenever the shard does not end where this left it.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { chained } from "@effectmq/schemas/admin/AuditChain"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { Append } from "@effectmq/schemas/rpc/AuditRpcs"
import { replayShard } from "@effectmq/storage/shards/replayShard"
import type { Shard } from "@effectmq/storage/Shard"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"

interface Head {
  endOffset: number
  hash: string
  readonly nextByWriter: Map<string, number>
}

export type AuditAppend = Omit<typeof Append.payloadSchema.Type, "partition">

/** A new owner knows the writers of so many records. */
const replayedRecords = 10_000
const writersMax = 10_000
const readBytesMax = 512 * 1024

export const parseRecord = (text: string): Readonly<Record<string, unknown>> | undefined => {
  try {
    const value = JSON.parse(text)
    return typeof value === "object" && value !== null && !Array.isArray(value) ? value : undefined
  } catch {
    return undefined
  }
}

const readHead = (shard: Shard) =>
  Effect.gen(function* () {
    const endOffset = shard.committedOffset()
    const nextByWriter = new Map<string, number>()
    let last: Buffer | undefined
    yield* replayShard(shard, Math.max(shard.startOffset(), endOffset - replayedRecords), (batch) =>
      forEachRecord(batch, ({ key, value }) => {
        const [writer, sequence] = String(key).split("/")
        nextByWriter.set(writer, Number(sequence) + 1)
        last = value
      })
    )
    const head: Head = { endOffset, hash: String(parseRecord(String(last))?.["hash"] ?? ""), nextByWriter }
    return head
  })

export class AuditPartition {
  private head: Head | undefined
  private readonly inTurn = inTurns(1)

  append(shard: Shard, { entries, firstSequence, writer }: AuditAppend) {
    return Effect.gen({ self: this }, function* () {
      if (this.head?.endOffset !== shard.endOffset()) this.head = yield* readHead(shard)
      const { head } = this
      if (head.endOffset !== shard.endOffset())
        return yield* definiteError({ reason: "io", message: "an earlier append is not answered yet" })
      const builder = new RecordBatchBuilder()
      let { endOffset, hash } = head
      for (const [index, entry] of entries.entries()) {
        if (firstSequence + index < (head.nextByWriter.get(writer) ?? 0)) continue
        const record = chained(entry, endOffset++, hash)
        builder.append(entry.atMs, `${writer}/${firstSequence + index}`, Buffer.from(JSON.stringify(record)))
        hash = record.hash
      }
      if (endOffset === head.endOffset) return
      yield* awaitCallback<void, StorageError>((resume) => {
        shard.append(builder.finish(), (error) => resume(error === undefined ? Effect.void : Effect.fail(error)))
      })
      if (head.nextByWriter.size >= writersMax) head.nextByWriter.clear()
      head.nextByWriter.set(writer, firstSequence + entries.length)
      Object.assign(head, { endOffset, hash })
    }).pipe(this.inTurn)
  }
}

export const readRecords = (shard: Shard, fromOffset: number, sinceMs: number | undefined) =>
  Effect.gen(function* () {
    const first = sinceMs === undefined ? 0 : yield* shard.offsetForTimestamp(sinceMs)
    const [startOffset, endOffset] = [shard.startOffset(), shard.committedOffset()]
    const from = Math.min(endOffset, Math.max(fromOffset, first, startOffset))
    const { batches, nextOffset } = yield* shard.read(from, { bytesMax: readBytesMax })
    const records: Array<readonly [number, string]> = []
    for (const batch of batches)
      forEachRecord(batch, ({ offset, value }) => void (offset >= from && records.push([offset, String(value)])))
    return { records, startOffset, nextOffset, endOffset: Math.max(endOffset, nextOffset) }
  })
