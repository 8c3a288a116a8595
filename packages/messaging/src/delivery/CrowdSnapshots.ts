/**
 * Limits the memory of the snapshots that waiting messages keep alive. If subscriptions change between messages, each message has a snapshot
 * of its own. Wills and messages from other nodes cannot be paused, so at the limit a message waits without a snapshot. It then goes to
 * those of its subscriptions that still exist in its turn. Newer ones must not get it, because they may have got its retained copy.
 *
 * Invariant: memory is released in the order of the holds. A part of a snapshot is charged to its first holder, and later ones share it.
 */
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import type { RouteTable } from "../routing/core/RouteTable.js"
import type { Route } from "../routing/core/Route.js"
import type { BroadcastLimits } from "../limits/BufferLimits.js"
import { Crowd } from "../routing/core/Crowd.js"

/** The first snapshot of a large fleet shares its memory with the route table, and must not reach the limit by itself. */
const chargeShareMax = 0.25

export interface SnapshotHold {
  readonly sizeBytes: number
  isReleased: boolean
}

/** Keeps only the counts of a snapshot. */
class LateCrowd extends Crowd {
  constructor(
    private readonly routes: RouteTable,
    private readonly topic: string,
    { liveCount, loggedCount }: Crowd,
    override readonly epochMax: number
  ) {
    super([], loggedCount, liveCount)
  }

  override resolve(): Crowd {
    const { crowd, direct } = this.routes.routeWithCrowd(this.topic)
    if (crowd !== undefined) return crowd
    const members = direct.filter(({ subscriber }) => subscriber.crowdKey !== undefined)
    return Crowd.of([], members)
  }
}

export class CrowdSnapshots {
  private sizeBytes = 0
  private readonly counted = new WeakSet<object>()
  private readonly holds = new Fifo<SnapshotHold>()

  constructor(
    private readonly routes: RouteTable,
    private readonly limits: () => BroadcastLimits
  ) {}

  /** Returns the crowd that a waiting message may keep. */
  limit(topic: string, crowd: Crowd): Crowd {
    if (this.sizeBytes < this.limits().snapshotBytesMax || crowd instanceof LateCrowd) return crowd
    return new LateCrowd(this.routes, topic, crowd, this.routes.endEpoch())
  }

  limitRoute(topic: string, route: Route): Route {
    const crowd = route.crowd && this.limit(topic, route.crowd)
    return crowd === route.crowd ? route : { ...route, crowd, received: undefined }
  }

  hold(crowd: Crowd): SnapshotHold {
    const chargeBytesMax = Math.ceil(this.limits().snapshotBytesMax * chargeShareMax)
    const hold = { sizeBytes: Math.min(crowd.countNewBytes(this.counted), chargeBytesMax), isReleased: false }
    this.sizeBytes += hold.sizeBytes
    this.holds.push(hold)
    return hold
  }

  /** It may be called more than once. */
  release(hold: SnapshotHold): void {
    hold.isReleased = true
    while (this.holds.peek()?.isReleased === true) this.sizeBytes -= (this.holds.shift() as SnapshotHold).sizeBytes
  }
}
