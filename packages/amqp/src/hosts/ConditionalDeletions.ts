/**
 * Deletes a queue with `if-empty` or `if-unused`. Time passes between the check and the deletion, because the deletion has to be stored and the queue
 * may be on another node. From before the check until the outcome, the queue therefore takes messages but confirms none.
 * It confirms them if it stays, and refuses them if it is deleted. The same holds after any deletion that has failed but may still take effect.
 */
import type { Queue } from "@effectmq/queues/Queue"
import type { QueueSettings } from "@effectmq/queues/QueueSettings"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Done, UnknownOutcome } from "./HostPorts.js"
import type { HostedQueue } from "../topology/Topology.js"

export interface DeleteConditions {
  readonly ifEmpty?: boolean | undefined
  readonly ifUnused?: boolean | undefined
}

/** Judges by the counts that the queue has reported last. */
export const unmetCondition = (
  hostName: string,
  { definition, queue }: HostedQueue,
  { ifEmpty, ifUnused }: DeleteConditions
): AmqpError | undefined => {
  if (ifEmpty !== true && ifUnused !== true) return undefined
  const refusal = (why: string) => new AmqpError("preconditionFailed", `queue '${definition.name}' in vhost '${hostName}' ${why}`)
  const { consumers, ready } = queue.counts()
  if (queue.fault !== undefined) return refusal("is down")
  if (ifUnused === true && consumers > 0) return refusal("in use")
  return ifEmpty === true && ready > 0 ? refusal("not empty") : undefined
}

export class ConditionalDeletions {
  private readonly countsByQueue = new WeakMap<HostedQueue, number>()

  constructor(private readonly host: { readonly name: string; whenConfirmed(queue: Queue, callback: () => void): void }) {}

  /** Calls `remove` if the conditions hold. */
  run(hosted: HostedQueue, conditions: DeleteConditions, remove: (done: Done<number>) => void, done: Done<number>): void {
    const finish: Done<number> = (error, ready) => {
      this.count(hosted, -1)
      done(error, ready)
    }
    const check = (): void => {
      const refusal = hosted.isDeleted ? undefined : unmetCondition(this.host.name, hosted, conditions)
      if (refusal === undefined) remove(finish)
      else finish(refusal)
    }
    this.count(hosted, 1)
    this.host.whenConfirmed(hosted.queue, check)
  }

  /** Keeps the queue from confirming until a failed deletion has taken effect, or no longer can. */
  withdraw(hosted: HostedQueue, failure: UnknownOutcome): void {
    this.count(hosted, 1)
    failure.withdraw(() => this.count(hosted, -1))
  }

  /** Gives the queue new settings, and keeps it from confirming if a deletion is under way. */
  configure(hosted: HostedQueue, settings: QueueSettings): void {
    const isWithholding = (this.countsByQueue.get(hosted) ?? 0) > 0
    // The settings may be shared by many queues, so they are copied only if they must differ.
    if (isWithholding === (settings.withholdsReceipts === true)) return hosted.queue.configure(settings)
    const { withholdsReceipts: _, ...others } = settings
    hosted.queue.configure(isWithholding ? { ...others, withholdsReceipts: true } : others)
  }

  private count(hosted: HostedQueue, change: 1 | -1): void {
    if (hosted.isDeleted || hosted.queue.kind === "stream") return
    this.countsByQueue.set(hosted, (this.countsByQueue.get(hosted) ?? 0) + change)
    this.configure(hosted, hosted.queue.settings)
  }
}
