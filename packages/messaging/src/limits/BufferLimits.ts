/**
 * The limits on messages that wait in memory for a crowd or for another shard group. The settings `mqtt.broadcast.*` and `mqtt.forwarding.*`
 * map to them.
 */

/** For one tenant in one shard group. */
export interface BroadcastLimits {
  /** Above this size of the queue, its publishers are paused. */
  readonly pauseBytes: number
  /** From this size on, new messages of QoS 0 are dropped. */
  readonly qos0BytesMax: number
  /** From this size on, the queue is full. */
  readonly bytesMax: number
  /** For the snapshots of the queue, and again for those of the log. */
  readonly snapshotBytesMax: number
}

export interface ForwardingLimits {
  /** The messages that one other group has not acknowledged. It applies again to those of each tenant that are sent from the log. */
  readonly bytesMax: number
  /** From this size on, messages of QoS 0 are dropped, and the log is read no further. */
  readonly qos0BytesMax: number
  /** The messages that a group holds while it is cut off from its cluster. */
  readonly heldBytesMax: number
  /** The same for the QoS 0 wills of the group's own clients. A restore publishes all of them while it is cut off. */
  readonly heldWillBytesMax: number
}

const mebibyte = 1024 * 1024

export const defaultBroadcastLimits: BroadcastLimits = {
  pauseBytes: 2 * mebibyte,
  qos0BytesMax: 256 * mebibyte,
  bytesMax: 512 * mebibyte,
  snapshotBytesMax: 32 * mebibyte
}

export const defaultForwardingLimits: ForwardingLimits = {
  bytesMax: 64 * mebibyte,
  qos0BytesMax: 16 * mebibyte,
  heldBytesMax: 64 * mebibyte,
  heldWillBytesMax: 512 * mebibyte
}
