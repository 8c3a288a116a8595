/**
 * The source ids that a partition has copied from another site, while their senders repeat those messages after a failover.
 *
 * Invariant: once the partition has stored a message of a sequence itself, it also stores the later ones. The copied ids can have gaps, and
 * an old message that is stored again must not become the last value of its key.
 */
import { placeInSequenceOf, type SourceId } from "../SourceId.js"
import type { SourceBatch } from "./SourceBatch.js"

/** Positions wrap around at 2^32. */
const isBefore = (left: number, right: number): boolean => ((left - right) | 0) < 0

export class CopiedSources {
  private readonly ids = new Set<SourceId>()
  /** For each sequence with copied ids, the lowest position that the partition has stored itself. */
  private readonly firstOwnBySequence = new Map<number, number | undefined>()
  private lastNumber = 0

  /** The copied records end at the offset `until`. */
  constructor(
    private readonly batchesByNumber: ReadonlyMap<number, SourceBatch>,
    readonly until: number
  ) {
    const isCopied = ({ offset, state }: SourceBatch) => state === "stored" && offset <= until
    for (const [number, batch] of batchesByNumber) {
      if (!isCopied(batch)) continue
      this.lastNumber = number
      for (const sourceId of batch.sourceIds) {
        this.ids.add(sourceId)
        this.firstOwnBySequence.set(placeInSequenceOf(sourceId).sequence, undefined)
      }
    }
    for (const batch of batchesByNumber.values()) {
      if (this.ids.size > 0 && !isCopied(batch)) for (const sourceId of batch.sourceIds) this.noteOwn(sourceId)
    }
  }

  /** Whether the message must be stored again, although its id was copied. */
  isOvertaken(sourceId: SourceId): boolean {
    if (!this.ids.has(sourceId)) return false
    const { position, sequence } = placeInSequenceOf(sourceId)
    return isBefore(this.firstOwnBySequence.get(sequence) ?? position, position)
  }

  /** The partition is about to store this message itself. */
  noteOwn(sourceId: SourceId): void {
    if (this.ids.size === 0) return
    this.ids.delete(sourceId)
    const { position, sequence } = placeInSequenceOf(sourceId)
    const first = this.firstOwnBySequence.get(sequence)
    if (first === undefined ? this.firstOwnBySequence.has(sequence) : isBefore(position, first))
      this.firstOwnBySequence.set(sequence, position)
    if (this.batchesByNumber.has(this.lastNumber)) return
    // The table has evicted all copied ids.
    this.ids.clear()
    this.firstOwnBySequence.clear()
  }
}
