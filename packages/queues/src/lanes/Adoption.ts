/**
 * The phase in which a queue takes over the deliveries of its earlier owner. See docs/architecture/amqp-queues.md#failover.
 *
 * The phase begins when the queue first has to wait for the consumers of other nodes, or when it is given their claims. It ends in the first
 * turn in which the shard group's `AdoptionLease` allows the queue and all claims have been read. A link that resumes later starts it again.
 *
 * A crash can lose the end of a shard, whose offsets are then used again. A claim therefore matches only if the arrival time does too.
 */
import type { Entry } from "../delivery/Entry.js"
import type { Lane } from "./Lane.js"
import type { Adopted, DeliveryClaim } from "../Queue.js"

const readBytesMax = 192 * 1024

type Hold = (entry: Entry, claim: DeliveryClaim) => void

const isSameArrival = ({ arrivedAtMs }: { readonly arrivedAtMs: number }, claim: DeliveryClaim): boolean =>
  Math.abs(arrivedAtMs - claim.arrivedAtMs) <= 1

/** `indexes` lists the lane's claims by rising offset. */
const readClaims = (
  lane: Lane,
  claims: ReadonlyArray<DeliveryClaim>,
  indexes: ReadonlyArray<number>,
  found: (index: number, result: Entry | "settled") => void,
  done: () => void
): void => {
  const { store } = lane
  const offsetAt = (at: number) => claims[indexes[at]]?.offset ?? Number.POSITIVE_INFINITY
  const readFrom = (first: number): void => {
    if (store === undefined || offsetAt(first) >= store.committedOffset()) return done()
    store.read(offsetAt(first), readBytesMax, (messages, nextOffset) => {
      const messagesByOffset = new Map(messages.map((message) => [message.offset, message]))
      let at = first
      for (; at === first || offsetAt(at) < nextOffset; at++) {
        const stored = messagesByOffset.get(offsetAt(at))
        if (stored === undefined) found(indexes[at], "settled")
        else if (isSameArrival(stored, claims[indexes[at]])) {
          const entry = lane.takeStored(stored)
          if (entry !== undefined) found(indexes[at], entry)
        }
      }
      readFrom(at)
    })
  }
  readFrom(0)
}

export class Adoption {
  private readingCount = 0
  private readonly deferred: Array<() => void> = []

  get isReading(): boolean {
    return this.readingCount > 0
  }

  /** Keeps a request whose result depends on which messages are held, until the phase ends. */
  defer(request: () => void): void {
    this.deferred.push(request)
  }

  end(): void {
    for (const request of this.deferred) request()
  }

  /** Takes the claimed messages out of their lanes, and passes each to `hold`. */
  read(
    lanes: ReadonlyArray<Lane>,
    claims: ReadonlyArray<DeliveryClaim>,
    hold: Hold,
    done: (results: Array<Adopted>) => void
  ): void {
    const results: Array<Adopted> = claims.map(() => "lost")
    const found = (index: number, result: Entry | "settled"): void => {
      results[index] = result
      if (result === "settled") return
      result.deliveryCount = claims[index].deliveryCount + 1
      result.failures = Math.max(result.failures, claims[index].failures)
      hold(result, claims[index])
    }
    const readLane = (at: number): void => {
      const lane = lanes.at(at)
      if (lane === undefined) {
        this.readingCount--
        return done(results)
      }
      const indexes = [...claims.keys()].filter((index) => claims[index].lane === lane.priority && claims[index].offset >= 0)
      indexes.sort((left, right) => claims[left].offset - claims[right].offset)
      const indexesByOffset = new Map(indexes.map((index) => [claims[index].offset, index]))
      const isClaimed = (entry: Entry) => {
        const index = indexesByOffset.get(entry.offset)
        return index !== undefined && isSameArrival(entry, claims[index])
      }
      for (const entry of indexes.length === 0 ? [] : lane.takeLoaded(isClaimed))
        found(indexesByOffset.get(entry.offset) as number, entry)
      const unread = indexes.filter((index) => results[index] === "lost")
      readClaims(lane, claims, unread, found, () => readLane(at + 1))
    }
    this.readingCount++
    readLane(0)
  }
}
