/**
 * The earlier interface of `FairQueue`, which programs may still import. All places belong to one requester.
 */
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"

export interface Place {
  state: "new" | "working" | "waiting" | "gone"
  /** Called when its turn has come: at once, or from within another's `leave`. */
  readonly begin: () => void
}

/** @deprecated Use `FairQueue` of `@effectmq/runtime/scheduler/FairQueue`. */
export class WaitingLine {
  private readonly queue: FairQueue
  private readonly leaveByPlace = new WeakMap<Place, () => void>()

  constructor(
    workingMax: number,
    private readonly waitingMax: number
  ) {
    this.queue = new FairQueue({ runningMax: workingMax })
  }

  get isFull(): boolean {
    return this.queue.isBusy && this.queue.waitingCount >= this.waitingMax
  }

  get isBusy(): boolean {
    return this.queue.isBusy
  }

  enter(place: Place): void {
    if (place.state !== "new") return
    place.state = "waiting"
    const leave = this.queue.enter({ tenant: "" }, () => {
      place.state = "working"
      place.begin()
    })
    // `begin` may have left already.
    if ((place as Place).state === "gone") leave()
    else this.leaveByPlace.set(place, leave)
  }

  leave(place: Place): void {
    place.state = "gone"
    this.leaveByPlace.get(place)?.()
  }
}
