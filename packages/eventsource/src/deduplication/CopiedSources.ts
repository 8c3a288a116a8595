/**
 * The source ids that a partition has copied from another site, while their senders repeat those messages after a failover.
 *
 * Invariant: once the partition has stored a message of a sequence itself, it also stores the later ones. The copied ids can have gaps, and
 * an old message that is stored again must not become the last value of its key.
 */
import { placeInSequenceOf, type SourceId } from "./SourceId.js"
import type { SourceBatch } from "./SourceBatch.js"

/** Positions wrap around at 2^32. */
const isBefore = (left: number, right: number): boolean => ((left - right) | 0) < 0

export class CopiedSources {
  private readonly ids = new Set<SourceId>()
  /** For each sequence with copied ids, the lowest position that the partition has stored itself. */
  private readonly firstOwnBySequence = new Map<number, number | undefined>()
  /** The messages of one position are ordered only by their arrival. In these sequences, an own message of that lowest position has arrived. */
  private readonly reachedSequences = new Set<number>()
  /** The copied ids that arrived before such a message. */
  private readonly earlierIds = new Set<SourceId>()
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

  /** Notes the arrival of a message, and returns whether the partition must store it. That can be so although its id was copied. */
  admit(sourceId: SourceId, isRepeat: boolean): boolean {
    if (this.ids.size === 0) return !isRepeat
    const mustStore = !isRepeat || this.isOvertaken(sourceId)
    if (mustStore) this.noteOwn(sourceId)
    const { position, sequence } = placeInSequenceOf(sourceId)
    if (this.ids.has(sourceId)) this.earlierIds.add(sourceId)
    else if (this.firstOwnBySequence.get(sequence) === position) this.reachedSequences.add(sequence)
    return mustStore
  }

  private isOvertaken(sourceId: SourceId): boolean {
    const { position, sequence } = placeInSequenceOf(sourceId)
    const first = this.firstOwnBySequence.get(sequence)
    if (first === undefined || !this.ids.has(sourceId)) return false
    return first === position ? this.reachedSequences.has(sequence) && !this.earlierIds.has(sourceId) : isBefore(first, position)
  }

  private noteOwn(sourceId: SourceId): void {
    if (this.ids.size === 0) return
    this.ids.delete(sourceId)
    const { position, sequence } = placeInSequenceOf(sourceId)
    const first = this.firstOwnBySequence.get(sequence)
    if (first === undefined ? this.firstOwnBySequence.has(sequence) : isBefore(position, first))
      this.firstOwnBySequence.set(sequence, position)
    if (this.batchesByNumber.has(this.lastNumber)) return
    // The table has evicted all copied ids.
    for (const known of [this.ids, this.firstOwnBySequence, this.reachedSequences, this.earlierIds]) known.clear()
  }
}
