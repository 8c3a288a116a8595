/** The import path of 0.5.0. */
export * from "@effectmq/queues/publishing/DeadLetters"
import { queueFormats } from "../queue/QueueFormats.js"

export const withDeliveryCounts = queueFormats.redelivered
