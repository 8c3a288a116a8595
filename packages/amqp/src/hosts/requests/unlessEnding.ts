/** Lets a declaration wait until a queue that may end by itself has decided whether it does. */
import { guarded } from "../../codec/guarded.js"
import { type HostedQueue, mayEnd } from "../../topology/Topology.js"
import type { Done } from "../HostPorts.js"
import type { RequestParts } from "./RequestParts.js"

/**
 * A queue that is unused decides to end in its next turn, perhaps on another node. This waits for that decision,
 * and calls `ended` if the queue has ended or is being deleted, and `stays` otherwise.
 */
export const unlessEnding = (
  parts: RequestParts,
  hosted: HostedQueue | undefined,
  failed: Done<never>,
  ended: () => void,
  stays: () => void
): void => {
  const { deletions } = parts
  if (hosted === undefined || !mayEnd(hosted) || hosted.queue.whenCurrent === undefined) return stays()
  const decided = () => {
    if (!deletions.defers("queue", hosted.definition.name, failed, ended)) (hosted.isDeleted ? ended : stays)()
  }
  hosted.queue.whenCurrent(() => guarded(failed, decided))
}
