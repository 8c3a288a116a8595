/**
 * How much publishers may write to a group, given the room on the disks of its replicas.
 *
 * The smallest disk counts, so that no replica is pushed out of the group. The exception is a disk whose reserve is used up. Another
 * program has filled it, and stopping the publishers would not bring it back. It counts as a failed replica while the others are a majority.
 */
export interface ReplicaRoom {
  readonly roomBytes: number
  readonly isExhausted: boolean
}

export const plentyOfRoom: ReplicaRoom = { roomBytes: Number.POSITIVE_INFINITY, isExhausted: false }

/** More room than this is not reported, so large disks cost no messages. */
const reportedBytesMax = 1024 * 1024 * 1024

/** `roomOf` returns undefined for a replica that is not in sync. */
export const groupRoom = (replicas: ReadonlyArray<number>, roomOf: (nodeId: number) => ReplicaRoom | undefined): number => {
  let roomBytes = Number.POSITIVE_INFINITY
  let soundCount = 0
  let isAnyExhausted = false
  for (const nodeId of replicas) {
    const room = roomOf(nodeId)
    if (room === undefined) continue
    if (room.isExhausted) isAnyExhausted = true
    else {
      soundCount++
      roomBytes = Math.min(roomBytes, room.roomBytes)
    }
  }
  return isAnyExhausted && soundCount * 2 <= replicas.length ? 0 : Math.max(0, roomBytes)
}

/** The room as it is sent to another node: rounded down to four binary digits, so that it changes seldom. undefined stands for plenty. */
export const reportedRoom = (roomBytes: number): number | undefined => {
  if (roomBytes > reportedBytesMax) return undefined
  const unit = 2 ** Math.max(0, Math.floor(Math.log2(roomBytes)) - 3)
  return Math.floor(roomBytes / unit) * unit
}
