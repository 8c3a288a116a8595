/**
 * Gives ids to new producers.
 *
 * Invariant: an id is given once, ever. A range of ids is durably marked as used before the first of them is given. If the newest mark cannot
 * be read, no id is given, because a partition would drop the records of a producer with a reused id as duplicates.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import { inTurns } from "@effectmq/schemas/limits/FairQueue"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/shards/WriteOutcome"
import * as Effect from "effect/Effect"
import { decodeNextProducerId, encodeNextProducerId } from "../producers/ProducerRecords.js"

const idsPerRange = 1000

export const unreadableMark = "the record of used producer ids cannot be read, so no producer gets a new id"

export class ProducerIds {
  /** One past the last id that is marked as used. */
  usedEnd: number
  isMarkUnreadable = false
  private readonly inTurn = inTurns(1)

  constructor(
    private nextId: number,
    private readonly storeMark: (value: Uint8Array) => Effect.Effect<void, StorageError>
  ) {
    this.usedEnd = nextId
  }

  readonly give: Effect.Effect<number, StorageError> = this.inTurn(
    Effect.suspend(() => {
      if (this.nextId < this.usedEnd) return Effect.succeed(this.nextId++)
      return Effect.map(this.markUsed(this.usedEnd + idsPerRange), () => this.nextId++)
    })
  )

  /** Stores a mark that is at least `end`. */
  raiseMark(end: number): Effect.Effect<void, StorageError> {
    return this.inTurn(Effect.suspend(() => this.markUsed(Math.max(end, this.usedEnd))))
  }

  replayMark(value: Buffer | undefined): void {
    this.isMarkUnreadable = true
    const next = value === undefined ? undefined : decodeNextProducerId(value)
    if (next === undefined) throw new BytesError("the record of used producer ids has an unknown version")
    this.isMarkUnreadable = false
    this.nextId = next
    this.usedEnd = next
  }

  private markUsed(end: number): Effect.Effect<void, StorageError> {
    if (this.isMarkUnreadable) return Effect.fail(definiteError({ reason: "corrupt", message: unreadableMark }))
    return Effect.map(this.storeMark(encodeNextProducerId(end)), () => {
      this.usedEnd = end
    })
  }
}
