/** The notice with which a port tells the protocols that the rights of some clients may have changed. */

/** The clients that are affected. Each field that is given narrows the selection. */
export interface RightsChange {
  /** Undefined stands for every tenant. */
  readonly tenant: string | undefined
  readonly user?: string
  readonly clientId?: string
}

/** The listener is called during the change, so it must be quick and must not throw. Returns a function that removes it. */
export type FollowRights = (listener: (change: RightsChange) => void) => () => void
