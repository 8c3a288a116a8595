/**
 * Lowers the limits of request bodies to what a small node can handle.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"

/** One unit of the limit takes about `costBytes`. */
export const fittedMax = (budget: Budget, max: number, costBytes: number): number =>
  Math.min(max, budget.of.httpHandling.countOf(costBytes))

/** The cost of each byte of a publish, whose message is also decoded, forwarded and replicated. */
export const publishCostBytes = 16
