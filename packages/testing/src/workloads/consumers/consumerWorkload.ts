/**
 * Consumers of all protocols that join, stall and leave. Each part checks what one node promises them, whichever nodes they use.
 */
import type { Run, Workload } from "../../cluster/Run.js"
import { shareGroup, unansweredProducer } from "./kafkaConsumers.js"
import { orderlyConsumers } from "./orderlyConsumers.js"
import { presence } from "./presence.js"
import { consumerPriorities, deadLetters, messagePriorities } from "./queueOrder.js"
import { sharedSubscription } from "./sharedSubscription.js"
import { workQueue } from "./workQueue.js"

export const consumerWorkload = (run: Run): Workload => {
  messagePriorities(run)
  consumerPriorities(run)
  unansweredProducer(run)
  const parts = [
    sharedSubscription(run, 1),
    sharedSubscription(run, 2),
    presence(run),
    workQueue(run, "competing"),
    workQueue(run, "single-active"),
    workQueue(run, "exclusive"),
    deadLetters(run),
    shareGroup(run),
    orderlyConsumers(run)
  ]
  return {
    missing: () => parts.flatMap((part) => part.missing()),
    judge: () => {
      for (const part of parts) part.judge()
    }
  }
}
