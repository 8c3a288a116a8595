/**
 * Decides whether the AMQP publishers of this node are blocked: by one of its alarms, by a nearly full heap, or because a disk has reached its reserve.
 *
 * As in RabbitMQ, the reserve blocks all publishers. It counts for the replicas of this node's shard groups, and for those of the other
 * nodes whose queues its clients use.
 */
import type { AlarmsService } from "@effectmq/metrics/Alarms"
import type { HeapWatchService } from "@effectmq/metrics/process/HeapWatch"
import type { WritePressure } from "@effectmq/queues/scheduling/WritePressure"

const lowOnDisk = "low on disk"
const lowOnMemory = "low on memory"

/** Alarms that make publishers wait, and what they are told. */
const reasonsByAlarm = new Map([
  ["memory-high", lowOnMemory],
  ["storage-takes-no-writes", lowOnDisk]
])

/** What other nodes are told. Any other reason blocks only the connections that publish to this node's queues. */
const atReserve = "low on disk: the reserve is reached"

export class PublisherBlock {
  /** What this node's clients are told. */
  reason: string | undefined
  /** What other nodes are told. It leaves out what they have said, or two nodes would keep each other blocked. */
  reasonForNodes: string | undefined
  private alarm: string | undefined
  private readonly listeners = new Set<() => void>()

  constructor(
    private readonly alarms: Pick<AlarmsService, "active">,
    private readonly pressure: WritePressure,
    /** A composition without alarms must not run out of heap either. */
    private readonly heap?: Pick<HeapWatchService, "nearlyFull">
  ) {
    this.alarmsChanged()
  }

  /** Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }

  alarmsChanged(): void {
    this.alarm = this.alarms.active().flatMap(({ name }) => reasonsByAlarm.get(name) ?? [])[0]
    this.update()
  }

  /** To be called after writes, and periodically. */
  readonly update = (): void => {
    const isAtReserve = this.pressure.measureRoom() === 0
    const alarm = this.alarm ?? (this.heap?.nearlyFull() === undefined ? undefined : lowOnMemory)
    const reasonForNodes = isAtReserve ? atReserve : alarm
    this.pressure.isBlocked = isAtReserve || this.pressure.hasAlarm(atReserve)
    const reason = alarm ?? (this.pressure.isBlocked ? lowOnDisk : undefined)
    if (reason === this.reason && reasonForNodes === this.reasonForNodes) return
    this.reason = reason
    this.reasonForNodes = reasonForNodes
    for (const listener of this.listeners) listener()
  }
}
