/**
 * The connections of a mirror or a connector to the brokers of another cluster. A connection is opened at its first use, and is replaced
 * when it has failed or its login nears its end.
 */
import type { Dial } from "@effectmq/network/Dial"
import { BrokerConnection, type ConnectionOptions } from "./BrokerConnection.js"
import type { Login } from "./Login.js"

export interface BrokerAddress {
  readonly host: string
  readonly port: number
}

export const addressKey = ({ host, port }: BrokerAddress): string => `${host}:${port}`

interface Link {
  readonly ready: Promise<BrokerConnection>
  connection?: BrokerConnection
  hasFailed?: boolean
}

/** If a cluster names ever new addresses, the oldest connections are closed. Those that are still needed are opened again. */
const linksMax = 3 * 1024

export class Connections {
  private readonly linksByKey = new Map<string, Link>()
  /** Replaced connections that may still wait for responses. */
  private retired: ReadonlyArray<BrokerConnection> = []
  private closeReason: string | undefined

  constructor(
    private readonly dial: Dial,
    private readonly login: Login,
    private readonly options: ConnectionOptions
  ) {}

  /** A fetch waits at the broker, so it has a connection of its own. */
  to(address: BrokerAddress, use: "fetch" | "control" = "control"): Promise<BrokerConnection> {
    const key = `${use} ${addressKey(address)}`
    const known = this.linksByKey.get(key)
    if (known !== undefined && known.hasFailed !== true && known.connection?.isUsable !== false) return known.ready
    if (known?.connection !== undefined) {
      known.connection.retire()
      this.retired = [...this.retired, known.connection].filter(({ isClosed }) => !isClosed)
    }
    const link: Link = {
      ready: this.login.connect(addressKey(address), (tls) => {
        if (this.closeReason !== undefined) throw new Error(this.closeReason)
        return (link.connection = new BrokerConnection(this.dial, { host: address.host, port: address.port, tls }, this.options))
      })
    }
    this.linksByKey.set(key, link)
    link.ready.catch(() => {
      link.hasFailed = true
      link.connection?.close("the login has failed")
    })
    this.closeOldest()
    return link.ready
  }

  close(reason: string): void {
    this.closeReason = reason
    for (const { connection } of this.linksByKey.values()) connection?.close(reason)
    for (const connection of this.retired) connection.close(reason)
    this.linksByKey.clear()
  }

  private closeOldest(): void {
    for (const [key, { ready }] of this.linksByKey) {
      if (this.linksByKey.size <= linksMax) return
      ready.then(
        (connection) => connection.close(`${this.options.peer} has named too many addresses`),
        () => undefined
      )
      this.linksByKey.delete(key)
    }
  }
}
