/**
 * The connections and channels that the users of one virtual host have on all nodes. Mirrors exchange them through the home, but only while a
 * limit applies. The home orders the reports, so two nodes cannot both admit the last connection.
 */
import type { UserCounts } from "@effectmq/schemas/rpc/HostLink"

interface Counts {
  connections: number
  channels: number
}

export interface ClientTotals {
  readonly connections: number
  /** The connections of all users. */
  readonly hostConnections: number
}

export interface ClientCountsPorts {
  isLimited(user: string): boolean
  /** Calls back when the earlier reports of other nodes have arrived, or with false if there is no home. */
  report(counts: UserCounts, done: (isCounted: boolean) => void): void
}

export class ClientCounts {
  private readonly ownByUser = new Map<string, Counts & { isReported: boolean }>()
  private readonly othersByUser = new Map<string, Map<number, Counts>>()
  private ownConnections = 0
  private otherConnections = 0
  /** The users with a report in flight, and whether they have changed since. One report at a time bounds the calls that wait for a home. */
  private readonly isOutdatedByUser = new Map<string, boolean>()

  constructor(private readonly ports: ClientCountsPorts) {}

  /** Counts a new connection. The totals include it, and are undefined if the other nodes cannot be asked. */
  connect(user: string, done: (totals: ClientTotals | undefined) => void): void {
    const own = this.add(user, 1, 0)
    const { channels, connections } = own
    const { ownConnections } = this
    const answer = (isCounted: boolean): void => {
      const hostConnections = ownConnections + this.otherConnections
      const totals = { hostConnections, connections: connections + this.elsewhere(user, "connections") }
      done(isCounted ? totals : undefined)
    }
    if (!this.ports.isLimited(user)) return answer(true)
    own.isReported = true
    this.ports.report({ user, connections, channels }, answer)
  }

  change(user: string, connections: number, channels: number): void {
    if (this.add(user, connections, channels).isReported || this.ports.isLimited(user)) this.report(user)
  }

  isLimited(user: string): boolean {
    return this.ports.isLimited(user)
  }

  channelsOf(user: string): number {
    return (this.ownByUser.get(user)?.channels ?? 0) + this.elsewhere(user, "channels")
  }

  received(origin: number, { channels, connections, user }: UserCounts): void {
    const others = this.othersByUser.get(user) ?? new Map<number, Counts>()
    this.otherConnections += connections - (others.get(origin)?.connections ?? 0)
    if (connections > 0) this.othersByUser.set(user, others.set(origin, { connections, channels }))
    else if (others.delete(origin) && others.size === 0) this.othersByUser.delete(user)
  }

  /** A new home has no counts. */
  restart(): void {
    this.othersByUser.clear()
    this.otherConnections = 0
    for (const own of this.ownByUser.values()) own.isReported = false
    this.review()
  }

  /** Reports the counts of the users that have a new limit. */
  review(): void {
    for (const [user, { isReported }] of this.ownByUser) if (!isReported && this.ports.isLimited(user)) this.report(user)
  }

  private add(user: string, connections: number, channels: number) {
    const own = this.ownByUser.get(user) ?? { connections: 0, channels: 0, isReported: false }
    own.connections += connections
    own.channels += channels
    this.ownConnections += connections
    if (own.connections > 0) this.ownByUser.set(user, own)
    else this.ownByUser.delete(user)
    return own
  }

  private report(user: string): void {
    const { isOutdatedByUser } = this
    const isInFlight = isOutdatedByUser.has(user)
    isOutdatedByUser.set(user, isInFlight)
    const own = this.ownByUser.get(user)
    if (own !== undefined) own.isReported = true
    if (isInFlight) return
    this.ports.report({ user, connections: own?.connections ?? 0, channels: own?.channels ?? 0 }, () => {
      const isOutdated = isOutdatedByUser.get(user)
      isOutdatedByUser.delete(user)
      if (isOutdated === true) this.report(user)
    })
  }

  private elsewhere(user: string, kind: keyof Counts): number {
    let sum = 0
    for (const counts of this.othersByUser.get(user)?.values() ?? []) sum += counts[kind]
    return sum
  }
}
