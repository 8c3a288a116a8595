/**
 * Moves connections from brokers with more than their share to brokers with much less, in rounds.
 *
 * A broker can only disconnect a client; where the client goes next is decided by the client or a load balancer. So the rounds begin small,
 * grow only while clients arrive where they are wanted, and end if none do.
 */
import type { ConnectionShare } from "@effectmq/schemas/admin/ShardGroups"

/** By node id. */
export type Connections = ReadonlyMap<number, number>

export interface Redirection {
  readonly from: number
  readonly to: number
  readonly count: number
}

/** Clients that one broker disconnects in a round until some have arrived. */
export const firstBatch = 5
/** If no client arrives in this many rounds, further disconnects would only disturb clients. */
export const roundsWithoutArrivalsMax = 5
/** A load balancer sends most clients to other brokers than the wanted one. This many are disconnected for each missing connection. */
export const attemptsPerConnection = 3

const sumOf = (values: Iterable<number>): number => [...values].reduce((sum, value) => sum + value, 0)
const averageOf = (connections: Connections): number => Math.ceil(sumOf(connections.values()) / Math.max(1, connections.size))

/** How many connections each broker lacks, for those that lack more than a tenth of the share and more than ten. */
const deficitsOf = (connections: Connections, share: number): Map<number, number> =>
  new Map(
    [...connections].flatMap(([nodeId, count]) => (share - count > Math.max(10, share / 10) ? [[nodeId, share - count]] : []))
  )

/** Every broker with its share; empty if the connections are even enough. */
export const planSpread = (connections: Connections): ReadonlyArray<ConnectionShare> => {
  const share = averageOf(connections)
  if (deficitsOf(connections, share).size === 0) return []
  return [...connections].map(([nodeId, count]) => ({ nodeId, connections: count, share })).sort((a, b) => a.nodeId - b.nodeId)
}

export class ConnectionSpread {
  /** Clients that are reconnecting lower the average for a moment, which must not lower the share. */
  private readonly firstShare: number
  private readonly receivers: ReadonlyArray<number>
  private attemptsLeft: number
  private received = 0
  private roundsWithoutArrivals = -1
  private batch = firstBatch

  constructor(connections: Connections) {
    this.firstShare = averageOf(connections)
    const deficits = deficitsOf(connections, this.firstShare)
    this.receivers = [...deficits.keys()]
    this.attemptsLeft = attemptsPerConnection * sumOf(deficits.values())
    this.received = this.receivedOf(connections)
  }

  /** The next round, or why there is none. `batchMax` limits the clients that one broker disconnects. */
  next(connections: Connections, batchMax: number): ReadonlyArray<Redirection> | "even" | "stalled" {
    const share = Math.max(this.firstShare, averageOf(connections))
    const deficits = deficitsOf(connections, share)
    if (deficits.size === 0) return "even"
    const received = this.receivedOf(connections)
    const haveArrived = received > this.received
    this.received = Math.max(this.received, received)
    this.roundsWithoutArrivals = haveArrived ? 0 : this.roundsWithoutArrivals + 1
    if (this.roundsWithoutArrivals >= roundsWithoutArrivalsMax || this.attemptsLeft <= 0) return "stalled"
    this.batch = Math.min(haveArrived ? 2 * this.batch : firstBatch, batchMax)

    const redirections: Array<Redirection> = []
    let attemptsLeft = this.attemptsLeft
    for (const [from, has] of [...connections].sort(([, left], [, right]) => right - left)) {
      const [to, deficit] = [...deficits].reduce((most, one) => (one[1] > most[1] ? one : most))
      const count = Math.min(this.batch, has - share, deficit, attemptsLeft)
      if (count <= 0) break
      deficits.set(to, deficit - count)
      attemptsLeft -= count
      redirections.push({ from, to, count })
    }
    return redirections
  }

  /** A broker has disconnected so many clients, which may be fewer than it was asked to. */
  disconnected(count: number): void {
    this.attemptsLeft -= count
  }

  private receivedOf(connections: Connections): number {
    return sumOf(this.receivers.map((nodeId) => connections.get(nodeId) ?? 0))
  }
}
