/**
 * Lowers the limits of request bodies to what a small node can handle.
 */
import { processMemory } from "@effectmq/runtime/memory/ProcessMemory"

/** One unit of the limit takes about `costBytes`. */
export const fittedMax = (max: number, costBytes: number): number =>
  processMemory.isAmple ? max : processMemory.capped(max, 1 / costBytes)

/** The cost of each byte of a publish, whose message is also decoded, forwarded and replicated. */
export const publishCostBytes = 16
