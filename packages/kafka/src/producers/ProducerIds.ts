/**
 * Gives ids to new producers.
 *
 * Invariant: an id is given once, ever. A range of ids is durably marked as used before the first of them is given. If the newest mark cannot
 * be read, no id is given, because a partition would drop the records of a producer with a reused id as duplicates.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import * as Effect from "effect/Effect"
import { decodeNextProducerId, encodeNextProducerId } from "./ProducerRecords.js"

const idsPerRange = 1000

export const unreadableMark = "the record of used producer ids cannot be read, so no producer gets a new id"

export class ProducerIds {
  /** One past the last id that is marked as used. */
  private usedEnd: number
  private hasMark = false
  /** The end of the ids that earlier tenants of this name may have given. It is read before the first mark is stored. */
  inheritedEnd: Effect.Effect<number, StorageError> = Effect.succeed(0)
  isMarkUnreadable = false
  private readonly inTurn = inTurns(1)

  constructor(
    private nextId: number,
    private readonly storeMark: (value: Uint8Array) => Effect.Effect<void, StorageError>
  ) {
    this.usedEnd = nextId
  }

  readonly give: Effect.Effect<number, StorageError> = this.inTurn(
    Effect.gen({ self: this }, function* () {
      if (!this.hasMark) this.nextId = this.usedEnd = Math.max(this.usedEnd, yield* this.inheritedEnd)
      if (this.nextId === this.usedEnd) yield* this.markUsed(this.usedEnd + idsPerRange)
      return this.nextId++
    })
  )

  /** No id from here on has been given. */
  readonly end: Effect.Effect<number, StorageError> = Effect.suspend(() =>
    this.isMarkUnreadable
      ? Effect.fail(definiteError({ reason: "corrupt", message: unreadableMark }))
      : Effect.succeed(this.usedEnd)
  )

  /** Stores a mark that is at least `end`. */
  raiseMark(end: number): Effect.Effect<void, StorageError> {
    return this.inTurn(this.markUsed(end))
  }

  replayMark(value: Buffer | undefined): void {
    this.isMarkUnreadable = true
    const next = value === undefined ? undefined : decodeNextProducerId(value)
    if (next === undefined) throw new BytesError("the record of used producer ids has an unknown version")
    this.isMarkUnreadable = false
    this.hasMark = true
    this.nextId = next
    this.usedEnd = next
  }

  private markUsed(end: number): Effect.Effect<void, StorageError> {
    return Effect.gen({ self: this }, function* () {
      const newEnd = Math.max(end, yield* this.end)
      yield* this.storeMark(encodeNextProducerId(newEnd))
      this.hasMark = true
      this.usedEnd = newEnd
    })
  }
}
