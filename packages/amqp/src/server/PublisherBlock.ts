/**
 * Decides whether the AMQP publishers of this node are blocked: by one of its alarms, by a nearly full heap, or because a disk has reached its reserve.
 *
 * As in RabbitMQ, the reserve blocks all publishers. It counts for the replicas of this node's shard groups, and for those of the other
 * nodes whose queues its clients use. If one tenant is to blame for a lack of memory, the tenants that hold little are not blocked.
 */
import type { AlarmsService } from "@effectmq/metrics/Alarms"
import type { HeapWatchService } from "@effectmq/metrics/process/HeapWatch"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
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
  /** The only tenants to which these reasons apply. undefined means all. */
  tenants: ReadonlyArray<string> | undefined
  private raised: ReadonlyArray<string> = []
  private readonly listeners = new Set<() => void>()

  constructor(
    private readonly alarms: Pick<AlarmsService, "active">,
    private readonly pressure: WritePressure,
    /** A composition without alarms must not run out of heap either. */
    private readonly heap?: Pick<HeapWatchService, "nearlyFull">,
    private readonly budget?: Pick<Budget, "restrictedTenants">
  ) {
    this.alarmsChanged()
  }

  /** Why the tenant's publishers must wait. A client whose tenant is not known yet is not spared. */
  reasonFor(tenant: string | undefined): string | undefined {
    return tenant !== undefined && this.tenants?.includes(tenant) === false ? undefined : this.reason
  }

  /** Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.listeners.add(listener)
    return () => void this.listeners.delete(listener)
  }

  alarmsChanged(): void {
    this.raised = this.alarms.active().flatMap(({ name }) => reasonsByAlarm.get(name) ?? [])
    this.update()
  }

  /** To be called after writes, and periodically. */
  readonly update = (): void => {
    const isAtReserve = this.pressure.measureRoom() === 0
    const use = this.heap?.nearlyFull()
    const alarm = this.raised.at(0) ?? (use === undefined ? undefined : lowOnMemory)
    const reasonForNodes = isAtReserve ? atReserve : alarm
    this.pressure.isBlocked = isAtReserve || this.pressure.hasAlarm(atReserve)
    const reason = alarm ?? (this.pressure.isBlocked ? lowOnDisk : undefined)
    const isOnlyBudget =
      alarm === lowOnMemory && !this.raised.includes(lowOnDisk) && !this.pressure.isBlocked && (use === undefined || use.isBudget)
    const tenants = isOnlyBudget ? this.budget?.restrictedTenants : undefined
    if (reason === this.reason && reasonForNodes === this.reasonForNodes && tenants === this.tenants) return
    this.tenants = tenants
    this.reason = reason
    this.reasonForNodes = reasonForNodes
    for (const listener of this.listeners) listener()
  }
}
