/**
 * A node's own generation, and those that it has seen of other nodes.
 *
 * Invariant: a generation is durable before it is reported. So another node can know a higher one than this process has found at its start only if
 * this process has reported it, or if the directory was rolled back.
 */
import type { Generation, GenerationReport } from "@effectmq/schemas/rpc/Generations"
import type { StoredGenerations } from "./GenerationFile.js"

/** Beyond the limit, the node that was heard of longest ago is forgotten. */
const seenMax = 4096

export class Generations {
  isRolledBack: boolean
  private own: Pick<Generation, "directoryId" | "number">
  private numberAtStart: number
  private readonly seenByNode: Map<number, Generation>

  /** `incarnation` is random. `isStoring`: the node has data that a rollback could lose. */
  constructor(
    stored: StoredGenerations | undefined,
    private readonly incarnation: string,
    private readonly isStoring: boolean
  ) {
    this.own = { directoryId: stored?.directoryId ?? incarnation, number: stored?.number ?? 0 }
    this.numberAtStart = this.own.number
    this.isRolledBack = stored?.isRolledBack === true
    this.seenByNode = new Map(stored?.seen)
  }

  reportFor(nodeId: number): GenerationReport {
    const { incarnation, isRolledBack, isStoring, own } = this
    return { own: isStoring ? { ...own, incarnation } : undefined, yours: this.seenByNode.get(nodeId), isRolledBack }
  }

  /** Returns true if the other node has advanced for the first time since its start, which is worth storing at once. */
  take(nodeId: number, { own: theirs, yours }: GenerationReport): boolean {
    const { incarnation, numberAtStart, own, seenByNode } = this
    if (yours?.directoryId === own.directoryId && yours.incarnation !== incarnation && yours.number > numberAtStart)
      this.isRolledBack = true
    const known = seenByNode.get(nodeId)
    if (theirs === undefined || (theirs.directoryId === known?.directoryId && theirs.number <= known.number)) return false
    seenByNode.delete(nodeId)
    seenByNode.set(nodeId, theirs)
    if (seenByNode.size > seenMax) seenByNode.delete(seenByNode.keys().next().value as number)
    return theirs.incarnation !== known?.incarnation
  }

  /** The rollback can do no harm any more. What other nodes have seen of the directory so far no longer counts. */
  rejoin(directoryId: string): void {
    this.own = { directoryId, number: 0 }
    this.numberAtStart = 0
    this.isRolledBack = false
  }

  /** What to store next. Pass it to `advanced` once it is durable. */
  next(): StoredGenerations {
    const { isRolledBack, own } = this
    return { ...own, number: own.number + (isRolledBack ? 0 : 1), isRolledBack, seen: [...this.seenByNode] }
  }

  advanced({ directoryId, number }: StoredGenerations): void {
    if (directoryId === this.own.directoryId) this.own = { directoryId, number }
  }
}
