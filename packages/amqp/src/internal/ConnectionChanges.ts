/**
 * Brings two kinds of changes to a server's connections in steps: virtual hosts that leave the node, and changed rights. A connection
 * catches up before it handles a frame, and gets no delivery from a virtual host that has left.
 */
import { ConnectionSweep } from "@effectmq/network/ConnectionSweep"

interface ChangedConnection {
  readonly opened: { readonly host: object } | undefined
  reviewRights(): void
  onShutdown(): void
}

export class ConnectionChanges {
  private readonly leftHosts = new Set<object>()
  private readonly departures: ConnectionSweep<ChangedConnection>
  private readonly rights: ConnectionSweep<ChangedConnection>

  constructor(connections: Iterable<ChangedConnection>) {
    const all = () => connections
    this.departures = new ConnectionSweep(all, (connection) => this.hasLostHost(connection) && connection.onShutdown())
    this.rights = new ConnectionSweep(all, (connection) => connection.reviewRights())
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

  hasLostHost({ opened }: ChangedConnection): boolean {
    return this.leftHosts.size > 0 && opened !== undefined && this.leftHosts.has(opened.host)
  }

  catchUp(connection: ChangedConnection): void {
    this.departures.catchUp(connection)
    this.rights.catchUp(connection)
  }
}
