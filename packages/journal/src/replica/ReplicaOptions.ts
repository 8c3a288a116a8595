/**
 * What a `Replica` needs from its node, and from the owner that writes to it.
 */
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Run } from "../storageCalls.js"

export interface ReplicaOptions {
  /** It names the request with which an operator gives up a damaged journal. */
  readonly groupId?: number | undefined
  /** The group's namespace in the engines that are replicated. */
  readonly engines: ReadonlyArray<ShardEngineService>
  /** The one of them that stores the log. A sync of one shard must sync all earlier appends to the others. */
  readonly logEngine: ShardEngineService
  /** Not replicated, but handed to the next owner in a planned move. */
  readonly volatileEngines: ReadonlyArray<ShardEngineService>
  readonly run: Run
  readonly warn: (message: string) => void
  /** Applied entries that stay in memory for replicas that lag; 64 MiB. */
  readonly tailBytesMax?: number | undefined
  readonly budget?: Budget | undefined
}

export interface ReplicaWriter {
  readonly epoch: number
  /** The writer is another node, and reports what it has cleaned. This replica then deletes nothing else. */
  readonly reportsCleaning?: boolean
  /** More is synced or applied, or the fault has changed. */
  progressed(): void
  evicted(): void
}
