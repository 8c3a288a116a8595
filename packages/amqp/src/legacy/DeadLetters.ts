/** The import path of 0.5.0. */
export * from "@effectmq/queues/DeadLetters"
import { queueFormats } from "../queue/internal/QueueFormats.js"

export const withDeliveryCounts = queueFormats.redelivered
