/**
 * The progress of a durable shared group through the log.
 */

/** Who has begun to get a message at QoS 2: a session, and the number that this is of all that it was ever given so. */
export interface Holder {
  readonly clientId: string
  readonly incarnation: number
  readonly handOut: number
}

/** A message of the log as the group sees it: begun with a holder, or held by the group itself. */
export interface GroupPlace {
  readonly source: number
  readonly offset: number
  readonly holder: Holder | undefined
}

export interface GroupSnapshot {
  /** By source the next offset to look at. */
  readonly positions: ReadonlyArray<number>
  /** The messages that the group has read but not finished, and those whose delivery began before it read them. */
  readonly places: ReadonlyArray<GroupPlace>
}

/** Holds a message that was done before the feed came by it. No session has this id, so a restart does not give the message out again. */
export const nobody: Holder = { clientId: "", incarnation: 0, handOut: 0 }
