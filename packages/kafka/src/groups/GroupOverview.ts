/**
 * What operators see of a group, whichever protocol it uses.
 */
import type { GroupState } from "./core/GroupMessages.js"
import type { Group } from "./Group.js"

export interface GroupOverview {
  readonly type: "classic" | "consumer" | "share"
  readonly state: GroupState
  /** The generation of a classic group, the epoch of the others. */
  readonly generation: number
  /** The name of its assignor. */
  readonly protocol: string | undefined
  readonly members: ReadonlyArray<{
    readonly memberId: string
    readonly instanceId: string | undefined
    readonly clientId: string
    readonly clientHost: string
  }>
}

const classicNames = { empty: "empty", assigning: "preparing", reconciling: "completing", stable: "stable" } as const

export const overviewOf = ({ classic, modern }: Group): GroupOverview =>
  modern === undefined
    ? {
        type: "classic",
        state: classic.state,
        generation: classic.generation,
        protocol: classic.protocolName,
        members: [...classic.members.all()]
      }
    : {
        type: modern.type,
        state: classicNames[modern.standing()],
        generation: modern.epochs.epoch,
        protocol: modern.size === 0 ? undefined : modern.assignorName(),
        members: Array.from(modern.state.subscriptionsById, ([memberId, member]) => ({ ...member, memberId }))
      }
