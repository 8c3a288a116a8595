/**
 * The memory in which the queues and the storage engines of this thread hold messages, and its coordinators hold consumer groups.
 * A holder is counted until it is collected.
 */
import { WeakList } from "../collections/WeakList.js"

export interface QueueMemory {
  readonly usedBytes: number
}

export interface EngineMemory {
  readonly tails: { readonly sizeBytes: number }
  readonly shardsByName: { readonly size: number }
}

/** The typical size of an idle partition. */
const shardBytes = 3000

const budgets = new WeakList<QueueMemory>()
const coordinators = new WeakList<{ readonly usedBytes: number }>()
const engines = new WeakList<EngineMemory>()

export const countQueueMemory = (budget: QueueMemory): void => budgets.add(budget)

export const countPartitionMemory = (engine: EngineMemory): void => engines.add(engine)

export const countGroupMemory = (memory: { readonly usedBytes: number }): void => coordinators.add(memory)

export const consumerGroupBytes = (): number => coordinators.values().reduce((sum, { usedBytes }) => sum + usedBytes, 0)

export const queuedBytes = (): number => budgets.values().reduce((sum, { usedBytes }) => sum + usedBytes, 0)

export const partitionBytes = (): number =>
  engines.values().reduce((sum, { shardsByName, tails }) => sum + tails.sizeBytes + shardBytes * shardsByName.size, 0)
