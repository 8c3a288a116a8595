/**
 * Chooses the broker of another cluster that gets the requests which any broker can answer. As in Kafka's own clients, the bootstrap
 * addresses are needed only until the cluster has named its brokers. It holds no connections, so it can outlive them.
 */
import type { BrokerConnection } from "./BrokerConnection.js"
import { addressKey, type BrokerAddress, type Connections } from "./Connections.js"

/** All known brokers are dialed at once when the preferred one fails. */
export const brokersMax = 1024

export class KnownBrokers {
  private named: ReadonlyArray<BrokerAddress> = []
  private preferred: BrokerAddress | undefined

  constructor(private readonly bootstrapBrokers: ReadonlyArray<BrokerAddress>) {}

  /** Connects to the preferred broker, or else to the first of all brokers that accepts a connection. */
  async connect(connections: Pick<Connections, "to">): Promise<BrokerConnection> {
    const connection = this.preferred && (await connections.to(this.preferred).catch(() => undefined))
    if (connection !== undefined) return connection
    const addresses = [...this.bootstrapBrokers, ...this.named]
    const [address, first] = await Promise.any(addresses.map(async (one) => [one, await connections.to(one)] as const))
    this.preferred = address
    return first
  }

  /** Takes the brokers of a metadata response. A broker that is still starting may name none. */
  learn(brokers: ReadonlyArray<BrokerAddress>): void {
    if (brokers.length > 0) this.named = brokers.slice(0, brokersMax)
  }

  /** The preferred broker has not answered, so the next request goes to the first broker that is reachable. */
  forgetPreferred(): void {
    this.preferred = undefined
  }

  /** Prefers the next broker. A broker that is cut off from its cluster keeps answering with the leaders that it knew last. */
  rotate(): void {
    const { named, preferred } = this
    const at = named.findIndex((broker) => preferred !== undefined && addressKey(broker) === addressKey(preferred))
    if (named.length > 1) this.preferred = named[(at + 1) % named.length]
  }
}
