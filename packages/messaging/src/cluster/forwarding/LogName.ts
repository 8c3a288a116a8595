/**
 * The name under which other groups count the offsets of a tenant's log.
 *
 * Messages for other groups are synced before they are sent, so a power loss does not remove them. The log can still be shorter than what a
 * group has read, if an older release did not sync it or the data directory was replaced by an earlier copy. That group would drop new
 * messages as duplicates. Its first welcome reveals that, and the log gets a new name before anything is sent to it.
 */
import type { PeerMessage } from "../links/PeerMessages.js"
import type { PeerStore } from "../PeerStore.js"

export type LogPositions = Pick<Extract<PeerMessage, { readonly is: "welcome" }>, "logs" | "reached">

export class LogName {
  /** Groups that have welcomed this activation. From then on, their positions may be beyond `openedEnds`. */
  private readonly checked = new Set<number>()
  /** Groups that had read nothing of the lost tail when they welcomed this activation under the former name. */
  private readonly unaffected = new Set<number>()
  private former: string | undefined

  constructor(
    private readonly tenant: string,
    private readonly store: Pick<PeerStore, "log" | "rename">,
    /** Where the log ended when this activation opened it. */
    private readonly openedEnds: ReadonlyArray<number>
  ) {}

  get current(): string {
    return this.store.log
  }

  /** Renames the log if the group has read offsets that the log has lost. Returns whether it did. */
  renameIfLost(groupId: number, { logs, reached = [] }: LogPositions): boolean {
    if (this.checked.has(groupId)) return false
    this.checked.add(groupId)
    const ends = this.find(reached, this.current) ?? this.find(logs, this.current) ?? []
    if (ends.every((end, source) => end <= (this.openedEnds[source] ?? end))) {
      if (this.former === undefined) this.unaffected.add(groupId)
      return false
    }
    this.former = this.current
    this.store.rename()
    return true
  }

  /**
   * Where a group stands. A position under the former name is valid for the part of the log that has survived. An unaffected group's position
   * is valid beyond that part too, because this activation has sent it those messages.
   */
  positionsIn(groupId: number, { logs }: LogPositions): ReadonlyArray<number> | undefined {
    const survived = (position: number, source: number) => Math.min(position, this.openedEnds[source] ?? 0)
    const former = this.find(logs, this.former)
    return this.find(logs, this.current) ?? (this.unaffected.has(groupId) ? former : former?.map(survived))
  }

  private find(logs: LogPositions["logs"], name: string | undefined): ReadonlyArray<number> | undefined {
    return logs.find(([tenant, log]) => tenant === this.tenant && log === name)?.[2]
  }
}
