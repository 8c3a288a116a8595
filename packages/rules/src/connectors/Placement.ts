/** Where a rule or connector is opened: its shard group, and the part of its feed that this group runs. */
import type { CopyTarget } from "../positions/CopyTarget.js"

export interface Placement {
  readonly groupId: number
  readonly isHome: boolean
  readonly copyTarget?: CopyTarget | undefined
  isLeft(): boolean
}
