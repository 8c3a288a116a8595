/**
 * Decides where the copy of a remote Kafka partition continues. The position that is stored with the copied records comes first. The offset
 * in the remote consumer group serves a connector that is created again, an operator who resets the group, and tools that show the lag.
 */

/** A record of the remote log. A log that has another record at that offset has another history. */
export interface RemoteRecord {
  readonly offset: number
  readonly checksum: number
}

export interface CopyPosition {
  readonly next: number
  /** The last record that was copied. */
  readonly last?: RemoteRecord | undefined
}

/** An offset in the remote consumer group. */
export interface Commit {
  readonly offset: number
  readonly metadata: string
}

export interface Takeover {
  /** The mirror had copied all records before this position. */
  readonly position: CopyPosition | undefined
  /** This shard group has recorded the takeover. The remote commit records it too, because either record can be lost. */
  readonly isDone: boolean
}

/** The state of the local partition that stores the copied records. */
export interface Destination {
  /** Names the local partition, whatever its history. */
  readonly log: string
  /** The id of its newest fork, or 0. */
  readonly forkId: number
  readonly stored: CopyPosition | undefined
  /** The partition has forked since the position was stored or, without one, since the connector was defined. */
  readonly hasForked: boolean
  /** That fork has removed records from before the stored position. */
  readonly hasLostRecords: boolean
  /** Its records are in a shared store, so other shard groups may have continued the copy. */
  readonly isShared: boolean
  /** Identifies the mirror that has copied the partition and has ended. Every later commit includes it. */
  readonly handoverId?: number | undefined
  /** Present if a mirror has copied the partition from a site with the same connector. */
  readonly takeover?: Takeover | undefined
}

export const commitOf = ({ forkId, handoverId, log }: Destination, { last, next }: CopyPosition): Commit => ({
  offset: next,
  metadata: `effectmq ${log} ${forkId}${last === undefined ? "" : ` ${last.offset} ${last.checksum}`}${handoverId === undefined ? "" : ` after-${handoverId}`}`
})

const readCommit = ({ metadata, offset }: Commit) => {
  const [, log, forkId, lastOffset, checksum, handoverId] =
    /^effectmq (\S+) (\d+)(?: (\d{1,15}) (\d+))?(?: after-(\d+))?$/.exec(metadata) ?? []
  const last = lastOffset === undefined ? undefined : { offset: Number(lastOffset), checksum: Number(checksum) }
  return {
    position: { next: offset, last },
    log: log as string | undefined,
    forkId: Number(forkId),
    handoverId: Number(handoverId)
  }
}

/** The positions to try, the best first. If the remote log has none of them, it is copied from its beginning. */
export const positionsToTry = (destination: Destination, commit: Commit | undefined): ReadonlyArray<CopyPosition> => {
  const { hasForked, stored, takeover } = destination
  if (destination.hasLostRecords) return []
  if (takeover?.isDone === false && (commit === undefined || readCommit(commit).handoverId !== destination.handoverId)) {
    // The other site may have committed records to a shared group that the mirror has not copied.
    const position = takeover.position ?? stored
    return position === undefined ? [] : [position]
  }
  if (commit === undefined) return stored === undefined ? [] : [stored]
  const { forkId, log, position } = readCommit(commit)
  const isOwn = log === destination.log
  const isSameHistory = isOwn && forkId === destination.forkId
  if (stored === undefined) {
    const mayBeAhead = isOwn ? !isSameHistory : log === undefined && hasForked
    return mayBeAhead ? [] : [position]
  }
  // The other site still runs, or has come back, and commits to the same group.
  if (takeover !== undefined && log !== undefined && log.split("/")[0] !== destination.log.split("/")[0]) return [stored]
  // An operator has reset the group, or an earlier release has continued the copy.
  if (!isOwn) return [hasForked ? stored : position]
  // A remote cluster that was restored has its earlier offsets too.
  if (position.next < stored.next) return [stored, position]
  return isSameHistory && destination.isShared ? [position] : [stored]
}
