/**
 * How many bytes of messages are on their way to a store. Connections that publish read no more while there are too many: whoever asks
 * for no confirms would otherwise lose what the store cannot take.
 *
 * The node's own disk slows all publishers. Any other store, and each shard group that can move, has a `branch`, which slows only those who write to it.
 */
import { inFlightBytesFor } from "@effectmq/storage/disk/DiskReserve"
import { Fifo } from "@effectmq/runtime/collections/Fifo"

/** Given to an engine at a time. Engines refuse appends once 64 MiB wait. */
const appendingBytesMax = 24 * 1024 * 1024

export class WritePressure {
  /** Of the branch for a link: why the node at its other end wants publishers to wait. */
  alarm: string | undefined = undefined
  /** The only tenants to which `alarm` applies. undefined means all. */
  alarmTenants: ReadonlyArray<string> | undefined = undefined
  /** Of the root: called after each write to any store, so that a disk reserve is noticed before the next timer. */
  onWritten: (() => void) | undefined = undefined
  /** Of the root: set while a disk reserve blocks this node's publishers. */
  isBlocked = false
  /** Of the root: for each shard group, what publishers may still write to its disks. */
  private readonly rooms = new Set<() => number>()
  /** Of the root: the smallest room, as of the last `measureRoom`. */
  private roomBytes = Number.POSITIVE_INFINITY
  private bytes = 0
  private waiting: Array<() => void> = []
  private appendingBytes = 0
  private readonly appenders = new Fifo<() => void>()
  private root: WritePressure = this
  private readonly branches = new Set<WritePressure>()
  private highBranch: WritePressure | undefined
  private alarmedBranch: WritePressure | undefined

  constructor(readonly bytesMax = 16 * 1024 * 1024) {}

  /** Whether nothing is on its way to this store or to one of its branches. */
  get isIdle(): boolean {
    return this.bytes <= 0 && [...this.branches].every(({ isIdle }) => isIdle)
  }

  get isHigh(): boolean {
    return this.bytes > this.highBytes
  }

  /** Whether messages from other protocols must be kept out of the queues, because a disk has reached its reserve. */
  get isAtReserve(): boolean {
    return this.root.isBlocked
  }

  /** Publishers can be blocked only after their messages were taken, so fewer may be under way near a disk reserve. */
  private get highBytes(): number {
    return Math.min(this.bytesMax, inFlightBytesFor(this.root.roomBytes))
  }

  /** Returns a function that removes the room. */
  addRoom(roomBytes: () => number): () => void {
    this.root.rooms.add(roomBytes)
    return () => void this.root.rooms.delete(roomBytes)
  }

  /** The smallest room of this node's shard groups. */
  measureRoom(): number {
    const { root } = this
    root.roomBytes = Number.POSITIVE_INFINITY
    for (const roomBytes of root.rooms) root.roomBytes = Math.min(root.roomBytes, roomBytes())
    return root.roomBytes
  }

  alarmFor(tenant: string | undefined): string | undefined {
    return tenant !== undefined && this.alarmTenants?.includes(tenant) === false ? undefined : this.alarm
  }

  /** Whether a node at the other end of any link has given this reason to wait. */
  hasAlarm(reason: string): boolean {
    if (this.alarm === reason) return true
    for (const branch of this.branches) if (branch.hasAlarm(reason)) return true
    return false
  }

  /** So far over the limit that the writers are not among those who can be slowed. */
  get isOverrun(): boolean {
    return this.root !== this && this.bytes > 16 * this.bytesMax
  }

  branch(): WritePressure {
    const branch = new WritePressure(this.bytesMax)
    branch.root = this.root
    this.branches.add(branch)
    return branch
  }

  /** Its shard group has left the node: nobody waits for what it had not written. */
  end(): void {
    this.root.branches.delete(this)
    for (const branch of this.branches) branch.end()
    this.remove(Number.POSITIVE_INFINITY)
  }

  /** A message was published to this store. */
  touch(): void {
    if (this.isHigh) this.root.highBranch = this
    if (this.alarm !== undefined) this.root.alarmedBranch = this
  }

  /** A branch with an alarm that was published to since the last call. */
  takeAlarmed(): WritePressure | undefined {
    const { alarmedBranch } = this
    this.alarmedBranch = undefined
    return alarmedBranch
  }

  /** What those have to wait for who published since the last call. */
  takeHigh(): WritePressure | undefined {
    const { highBranch } = this
    this.highBranch = undefined
    if (highBranch?.isHigh === true) return highBranch
    return this.isHigh ? this : undefined
  }

  add(bytes: number): void {
    this.bytes += bytes
  }

  remove(bytes: number): void {
    this.bytes -= bytes
    this.root.onWritten?.()
    if (this.waiting.length === 0 || this.bytes > this.highBytes / 2) return
    const waiting = this.waiting
    this.waiting = []
    for (const callback of waiting) callback()
  }

  /** Calls back when half of it is written. */
  wait(callback: () => void): void {
    this.waiting.push(callback)
  }

  /** Whether the engine may be given these bytes now. If not, `again` is called when it has room. */
  beginAppend(bytes: number, again: () => void): boolean {
    const hasRoom = this.appendingBytes < appendingBytesMax
    if (hasRoom) this.appendingBytes += bytes
    else this.appenders.push(again)
    return hasRoom
  }

  endAppend(bytes: number): void {
    this.appendingBytes -= bytes
    while (this.appenders.length > 0 && this.appendingBytes < appendingBytesMax) this.appenders.shift()?.()
  }
}
