/**
 * Remembers which history of an EffectMQ source each partition was copied from. The source names another one after a restore or a loss, even
 * if compaction or retention has removed every other trace of it.
 *
 * Invariants
 * - A history is read from the partition's leader, over the connection and for the leader epoch of the fetches that follow.
 * - The first history is stored before the next batch is appended. Another one replaces it only after such a fetch has returned the copy's
 *   last batch.
 * - The copied positions of jobs are limited before a batch of another history is appended, or of one that could not be read.
 */
import { randomInt } from "node:crypto"
import type { Partition } from "../../topics/Partition.js"
import { inChunks, type MirrorContext } from "../MirrorContext.js"
import type { NewHistory } from "../site/jobPositions.js"
import { limitPositions } from "../site/limitPositions.js"
import type { BrokerConnection } from "../../client/BrokerConnection.js"
import { historyConfigName, parseHistories } from "../../admin/mirrorConfigs/historyConfig.js"
import { PartitionChanges, PartitionWrites } from "./PartitionChanges.js"

/** The id of the history, "unnamed" for a source that names none, or the reason why it could not be read. */
export type SourceHistory = number | "unnamed" | Error

const topicsPerRequest = 100

export class SourceHistories {
  private readonly changes: PartitionChanges<{ readonly from: number | null; readonly to: number }>
  private readonly limits = new PartitionWrites<NewHistory>((values) => limitPositions(this.context, values))
  /** A resumed partition keeps its stored history until it gets a batch, and must not write its limit after every fetch. */
  private readonly limitedHistories = new WeakMap<Partition, number | Error>()

  constructor(private readonly context: MirrorContext) {
    this.changes = new PartitionChanges(context, ({ state, topic }, byPartition) => {
      // The seals take the room of this field.
      if (state.seals !== undefined) return undefined
      const sourceHistories = Array.from({ length: topic.partitions }, (_, index) => {
        const [change, stored = null] = [byPartition.get(index), state.sourceHistories?.[index]]
        // A former owner of the partition must not undo the change of its successor.
        return change?.from === stored ? change.to : stored
      })
      return { ...state, sourceHistories }
    })
  }

  /** Asks a broker about these topics. The result returns undefined for a partition that the broker does not have open in that epoch. */
  async read(connection: BrokerConnection, names: ReadonlyArray<string>) {
    const { context } = this
    // Only a topic from another kind of broker has its own filter.
    const asked = [...new Set(names)].filter((name) => context.copiedTopics().get(name)?.state.hasOwnFilter !== true)
    const answersByName = new Map<string, ReturnType<typeof parseHistories> | Error>()
    for (const chunk of inChunks(asked, topicsPerRequest)) {
      for (const [name, configs] of await context.source.configs(chunk, [historyConfigName], connection)) {
        if (configs instanceof Error) answersByName.set(name, configs)
        else answersByName.set(name, parseHistories(configs.find((config) => config.name === historyConfigName)?.value))
      }
    }
    return ({ index, topic }: Partition, leaderEpoch: number): SourceHistory | undefined => {
      const answer = answersByName.get(topic.name)
      if (answer === undefined || answer instanceof Error) return answer ?? "unnamed"
      const entry = answer[index]
      return entry?.[0] === leaderEpoch ? (entry[1] ?? "unnamed") : undefined
    }
  }

  /** Whether the partition was copied from another history. Throws if that depends on a history that could not be read. */
  hasChanged(partition: Partition, history: SourceHistory | undefined): boolean {
    const stored = this.storedOf(partition)
    if (stored === null) return false
    if (history instanceof Error) throw history
    return typeof history === "number" && history !== stored
  }

  /** `commonEnd` is the end of the last copied batch that the source has returned since `history` was read. */
  async store(partition: Partition, history: SourceHistory | undefined, commonEnd: number): Promise<void> {
    const stored = this.storedOf(partition)
    if (history === undefined || history === "unnamed" || history === stored || !this.context.isCopying) return
    if (stored !== null && this.limitedHistories.get(partition) !== history) {
      const historyId = history instanceof Error ? randomInt(1e13, 1e14) : history
      await this.limits.store(partition, { historyId, endOffset: partition.shard.endOffset() })
      this.limitedHistories.set(partition, history)
    }
    if (typeof history === "number" && (stored === null || commonEnd >= partition.shard.endOffset()))
      await this.changes.store(partition, { from: stored, to: history })
  }

  private storedOf({ index, topic }: Partition): number | null {
    return this.context.copiedTopics().get(topic.name)?.state.sourceHistories?.[index] ?? null
  }
}
