/**
 * Brings changes to a server's connections in steps: virtual hosts that leave the node, changed rights, and alarms. A connection catches
 * up before it handles a frame. It gets no delivery from a virtual host that has left, and none before its rights are reviewed.
 */
import { ConnectionSweep } from "@effectmq/network/clients/ConnectionSweep"

interface ChangedConnection {
  readonly opened: { readonly host: object } | undefined
  reviewRights(): void
  followAlarm(): void
  resumeStalled(): void
  onShutdown(): void
}

export class ConnectionChanges {
  /** Set when the node begins to stop. No connection gets a delivery from then on. */
  isStopping = false
  private readonly leftHosts = new Set<object>()
  private readonly departures: ConnectionSweep<ChangedConnection>
  private readonly rights: ConnectionSweep<ChangedConnection>
  private readonly alarms: ConnectionSweep<ChangedConnection>
  /** A delivery to these connections waits for the review of their rights. */
  private readonly awaited = new Set<ChangedConnection>()

  constructor(connections: Iterable<ChangedConnection>) {
    const all = () => connections
    this.departures = new ConnectionSweep(all, (connection) => this.hasLostHost(connection) && connection.onShutdown())
    this.rights = new ConnectionSweep(all, (connection) => connection.reviewRights())
    this.alarms = new ConnectionSweep(all, (connection) => connection.followAlarm())
  }

  /** Ends the connections of these virtual hosts. `done` also waits for those of earlier calls. */
  readonly leave = (hosts: ReadonlySet<object>, done?: () => void): void => {
    for (const host of hosts) this.leftHosts.add(host)
    if (hosts.size > 0) this.departures.start()
    this.departures.whenDone(() => {
      for (const host of hosts) this.leftHosts.delete(host)
      done?.()
    })
  }

  rightsChanged(): void {
    this.rights.start()
  }

  alarmChanged(): void {
    this.alarms.start()
  }

  /** The review may end consumers, so it runs after the queue's dispatch, and resumes the remaining consumers then. */
  holdsDeliveries(connection: ChangedConnection): boolean {
    if (this.isStopping) return true
    if (!this.rights.isDue(connection)) return this.hasLostHost(connection)
    if (this.awaited.size === 0) queueMicrotask(() => this.reviewAwaited())
    this.awaited.add(connection)
    return true
  }

  private reviewAwaited(): void {
    const connections = [...this.awaited]
    this.awaited.clear()
    for (const connection of connections) {
      this.rights.catchUp(connection)
      connection.resumeStalled()
    }
  }

  hasLostHost({ opened }: ChangedConnection): boolean {
    return this.leftHosts.size > 0 && opened !== undefined && this.leftHosts.has(opened.host)
  }

  catchUp(connection: ChangedConnection): void {
    this.departures.catchUp(connection)
    this.rights.catchUp(connection)
    this.alarms.catchUp(connection)
  }
}
