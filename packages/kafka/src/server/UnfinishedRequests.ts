/**
 * How much memory the requests take that are not whole yet, of all connections together.
 */
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { AccountPool } from "@effectmq/network/budgets/AccountPool"
import type { Live } from "@effectmq/schemas/config/Live"
import type { RequestMemory } from "../codec/RequestFrames.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"

export class UnfinishedRequests {
  private readonly limit: AccountPool

  constructor(options: Live<KafkaOptions>) {
    this.limit = new AccountPool(() => options.current.unfinishedBytesMax)
  }

  /** A connection's share, for one request at a time. It also counts against the node's budget. */
  shareOf(budget: ConnectionBudget): RequestMemory {
    const account = budget.memoryWithin(this.limit)
    return {
      canSpare: (bytes) => bytes <= budget.node.of.earlyRequest.capped(budget.memory.freeBytes / 4),
      take: (bytes) => {
        // A request that is larger than the whole limit gets through while it is the only one.
        const within = Math.min(bytes, Math.max(this.limit.bytesMax() - account.bytes, 0))
        return account.take(within) && budget.memory.take(bytes - within)
      },
      give: (bytes) => {
        budget.memory.give(Math.max(bytes - account.bytes, 0))
        account.give(bytes)
      }
    }
  }
}
