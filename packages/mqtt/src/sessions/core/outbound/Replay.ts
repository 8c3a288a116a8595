/**
 * Retained messages on their way to a client that subscribed: looked for as the client has room, so that a filter that matches
 * a million of them costs no more than one that matches few.
 */
import type { RetainedCursor, RetainedEntry } from "@effectmq/messaging/retained/RetainedEntry"
import { type RetainedRange, RetainedReplay } from "@effectmq/messaging/retained/RetainedReplay"
import type { RemoteCursor } from "@effectmq/messaging/retained/RetainedEntry"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import type { QoS } from "@effectmq/messaging/messages/Message"

/** How far `take` looks: microseconds. */
const stepsMax = 16

/** Starts the retained messages of a new subscription. `wait` is as in `Replay`. */
export type ReplayStart = (() => void) & { readonly wait?: (ready: () => void) => boolean }

export class Replay {
  constructor(
    private readonly entries: RetainedCursor | RemoteCursor,
    readonly qos: QoS,
    readonly subscriptionIds: ReadonlyArray<number> | undefined,
    /** The filter as the client wrote it. */
    readonly filter: string
  ) {}

  /** `isExact`: a restart must be able to go on where the replay was. `range` is where it goes on now. */
  static cursorOf(space: TenantSpace, filter: string, isExact: boolean, range?: RetainedRange): RetainedCursor | RemoteCursor {
    // A range from before the cluster gained or lost owners means nothing now, so the replay begins anew.
    const isRemoteRange = range?.until === 0
    const remote = space.peers?.retained?.find(filter, isRemoteRange ? range.position : 0)
    if (remote !== undefined) return remote
    return isExact
      ? space.retained.replay(filter, isRemoteRange && range.position > 0 ? undefined : range)
      : space.retained.find(filter)
  }

  /** Where a restart goes on; undefined where it begins anew. */
  get range(): RetainedRange | undefined {
    return this.entries instanceof RetainedReplay || "wait" in this.entries ? this.entries : undefined
  }

  get done(): boolean {
    return this.entries.done
  }

  /** Returns true if the next messages have to come from another shard group first. `ready` is then called later. */
  wait(ready: () => void): boolean {
    return "wait" in this.entries && this.entries.wait(ready)
  }

  /** The next one; undefined where none was found so far: look again, unless it is `done`. */
  take(): RetainedEntry | undefined {
    return this.entries.next(stepsMax)
  }
}
