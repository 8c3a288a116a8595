/**
 * What nodes ask each other about client ids, on the channel `clients/1`.
 */
export const clientsChannel = "clients/1"

interface Named {
  readonly tenant: string
  readonly clientId: string
}

/** From the node that the client came to, to the keeper of its id. Answered with `Granted`, when nobody else has a claim any more. */
export interface Claim extends Named {
  readonly is: "claim"
  /** The client wants nothing of what was. */
  readonly isClean: boolean
}

export interface Granted {
  /** For `Settled`. */
  readonly number: number
  /** The node that has the client's session, or shall have it. */
  readonly home: number
  /** A node did not say what it has: sessions are to be compared. */
  readonly isUncertain: boolean
}

/** The client is in, or has gone: the next claim may be looked at. */
export interface Settled {
  readonly is: "settled"
  readonly number: number
}

/**
 * From the keeper, to all others. A connection whose session does not outlive it is ended before the answer, and so is all there is where
 * the client wants nothing of it.
 */
export interface Find extends Named {
  readonly is: "find"
  readonly isClean: boolean
}

export interface Found {
  /** When somebody was last connected to the session that is left; 0: there is none. */
  readonly seenAtMs: number
}

/** From the keeper, to the node that the client came to; answered with `Found`. */
export interface Look extends Named {
  readonly is: "look"
}

/** Another node has a newer session. */
export interface Drop extends Named {
  readonly is: "drop"
}

/** From a node that was away: what it has. Of each client the session that was used last stays. */
export interface Compare {
  readonly is: "compare"
  readonly tenant: string
  readonly sessions: ReadonlyArray<readonly [clientId: string, seenAtMs: number]>
}

export interface Compared {
  /** Clients with a newer session at who answers. */
  readonly older: ReadonlyArray<string>
}

export type ClaimWord = Claim | Settled | Find | Look | Drop | Compare
