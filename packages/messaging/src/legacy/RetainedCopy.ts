/**
 * Copies one tenant's retained messages to another group while the cluster has nodes of release 0.6.0, where every group keeps all of them.
 * Changes go to the group as they are published. After either group was away, it gets the changes since, including removals, and keeps the newest.
 *
 * Invariant: the other has all changes before `position`.
 */
import type { Retained } from "../retained/Retained.js"
import type { PeerGroup } from "../cluster/PeerGroup.js"
import { encodeMessage, retainedBatch } from "../cluster/links/PeerMessages.js"

export interface CopiedFrom {
  readonly tenant: string
  /** Its index among the tenants that this group has named. */
  readonly index: number
  readonly retained: Retained
}

export class RetainedCopy {
  /** Next offset to send; undefined while the other has what it needs. */
  private next: number | undefined
  private until = 0
  private isReading = false
  /** The other has named its log since this group started. */
  private isNamed = false
  /** Once the other has all up to the number, it has these changes. */
  private mark: { readonly number: number; readonly end: number } | undefined

  constructor(
    private readonly group: PeerGroup,
    private readonly from: CopiedFrom,
    public position: number,
    /** Name of the other's log of this tenant; undefined where it has not said. */
    public log: string | undefined
  ) {}

  get isUnderWay(): boolean {
    return this.next !== undefined
  }

  /** The other may have missed something. */
  begin(): void {
    this.mark = undefined
    this.next = this.position
    this.until = this.from.retained.changesEnd
    this.pump()
  }

  /** The other names its log, if it does. True if that is another than before: it has lost its data, and needs everything. */
  follow(log: string | undefined): boolean {
    if (log === undefined) return false
    const isLost = this.log !== undefined && this.log !== log
    if (isLost) this.position = 0
    this.log = log
    this.isNamed = true
    return isLost
  }

  /** The other has all up to there; what was published since went to it at once. */
  kept(position: number, log?: string): void {
    if (log === undefined && !this.isNamed && this.log !== undefined) {
      // A node of 0.4.1 does not say whether the stored position still holds.
      this.log = undefined
      this.position = 0
      return this.begin()
    }
    if (this.follow(log)) return this.begin()
    this.next = undefined
    this.position = Math.max(this.position, position)
  }

  /** Called every few seconds: where a new copy would begin moves on. */
  settle(): void {
    if (this.next !== undefined || this.group.isBehind) return
    const { queue } = this.group
    if (this.mark !== undefined && queue.acknowledgedUpTo < this.mark.number) return
    if (this.mark !== undefined) this.position = Math.max(this.position, this.mark.end)
    this.mark = { number: queue.newest, end: this.from.retained.changesEnd }
  }

  /** The link takes more. */
  pump(): void {
    const { link } = this.group
    if (this.next === undefined || this.isReading || link === undefined || link.saturated) return
    if (this.next === Number.POSITIVE_INFINITY) return
    const { index, retained, tenant } = this.from
    if (this.next >= this.until) {
      link.send(encodeMessage({ is: "copied", tenant, position: this.until }))
      this.next = Number.POSITIVE_INFINITY
      return
    }
    this.isReading = true
    retained.changes(this.next, (batches, nextOffset) => {
      this.isReading = false
      if (this.next === undefined || this.group.link !== link) return this.pump()
      for (const batch of batches) link.send(retainedBatch(batch, index))
      this.next = nextOffset
      this.pump()
    })
  }
}
