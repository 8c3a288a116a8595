/**
 * Finds the queues of a link whose counts have changed since the link's user last heard of them. A pass over many queues takes several calls.
 */
import type { LinkedQueueState, QueueAnswer } from "@effectmq/schemas/rpc/QueueLink"
import type { Queue } from "../../Queue.js"
import { QueuePasses } from "../../scheduling/QueueChanges.js"
import { stateOf } from "../LinkTypes.js"

/** The links of several shard groups may be answered in the same turn of the event loop. */
const looksMax = 2000
const statesMax = 500

const textOf = ({ counts, fault, totals }: LinkedQueueState): string =>
  [counts.ready, counts.unacknowledged, counts.consumers, totals?.published, totals?.delivered, fault].join(" ")

export class ChangedStates {
  private readonly textsByHandle = new Map<number, string>()
  private readonly passes = new QueuePasses()
  private pass: Iterator<[number, Queue]> | undefined

  constructor(private readonly queuesByHandle: ReadonlyMap<number, Queue>) {}

  forget(handle: number): void {
    this.textsByHandle.delete(handle)
  }

  next(): Pick<QueueAnswer, "states" | "hasMoreStates"> {
    const states: Array<readonly [number, LinkedQueueState]> = []
    if (this.pass === undefined) {
      if (!this.passes.isNeeded) return { states }
      this.passes.begin(this.queuesByHandle.size)
      this.pass = this.queuesByHandle.entries()
    }
    for (let looks = 0; looks < looksMax && states.length < statesMax; looks++) {
      const next = this.pass.next()
      if (next.done === true) {
        this.pass = undefined
        return { states }
      }
      const [handle, queue] = next.value
      const state = stateOf(queue)
      const text = textOf(state)
      if (this.textsByHandle.get(handle) === text) continue
      states.push([handle, state])
      this.textsByHandle.set(handle, text)
    }
    return { states, hasMoreStates: true }
  }
}
