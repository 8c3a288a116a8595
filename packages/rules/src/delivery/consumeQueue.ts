/**
 * Consumes a queue of this broker until something fails. A message is acknowledged once `take` has it; all others return to the queue.
 * While the taker is congested, the next message waits for those that are under way.
 */
import type { QueueDelivery } from "@effectmq/messaging/publisher/BrokerPublisher"
import * as Effect from "effect/Effect"
import { Outage, outageOf } from "../Connector.js"
import type { Job } from "../jobs/Job.js"

export const consumeQueue = (
  job: Job,
  queue: string,
  prefetch: number,
  take: (delivery: QueueDelivery, hasReturned: () => boolean) => Promise<void>,
  isCongested: () => boolean = () => false
): Effect.Effect<never, Outage> =>
  Effect.callback<never, Outage>((resume) => {
    const { exchanges } = job.host.publisher
    let isOver = false
    const hasReturned = () => isOver
    let cancel = () => {}
    const stop = () => {
      isOver = true
      cancel()
    }
    const failed = (error: unknown) => {
      if (isOver) return
      stop()
      resume(Effect.fail(outageOf(error)))
    }
    const refusal = job.refusalOfQueue(queue)
    if (refusal !== undefined || exchanges === undefined) return failed(new Outage(refusal ?? "AMQP does not run on this node"))
    const waiting: Array<QueueDelivery> = []
    let takingCount = 0
    const takeWaiting = (): void => {
      while (!isOver && waiting.length > 0 && (takingCount === 0 || !isCongested())) {
        const delivery = waiting.shift() as QueueDelivery
        const refusal = job.refusalOfQueue(queue)
        takingCount++
        const taken = refusal === undefined ? take(delivery, hasReturned) : Promise.reject(refusal)
        taken.then(() => {
          takingCount--
          delivery.acknowledge()
          takeWaiting()
        }, failed)
      }
    }
    cancel = exchanges.consume(job.tenant, queue, {
      prefetch,
      ended: failed,
      deliver: (delivery) => {
        waiting.push(delivery)
        takeWaiting()
      }
    })
    return Effect.sync(stop)
  })
