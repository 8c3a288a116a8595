/**
 * Checks that the partitions of an adopted topic end where their shared history with the source does. Only a partition's owner can do
 * that, because it alone knows that the partition takes no more writes. No partition of the topic is copied until all are checked.
 */
import type { MirroredTopic } from "@effectmq/schemas/metadata/ClusterMirror"
import type { CopiedTopic, MirrorContext } from "./MirrorContext.js"
import { copyKey } from "./Fetchers.js"
import type { PartitionCopy } from "./PartitionCopy.js"

export const checkAdopted = async (context: MirrorContext, copiesByKey: ReadonlyMap<string, PartitionCopy>): Promise<void> => {
  const checked = ({ state, topic }: CopiedTopic): MirroredTopic | undefined => {
    if (state.unchecked === undefined) return undefined
    const divergent = [...(state.divergent ?? [])]
    const unchecked = state.unchecked.map((sharedEnd, index) => {
      const { partition } = copiesByKey.get(copyKey(topic, index)) ?? {}
      if (sharedEnd === null || partition === undefined || partition.isClosed) return sharedEnd
      const endOffset = partition.shard.endOffset()
      if (endOffset !== partition.shard.committedOffset()) return sharedEnd
      if (endOffset > sharedEnd) divergent.push({ partition: index, from: sharedEnd, to: endOffset })
      return null
    })
    if (unchecked.every((sharedEnd, index) => sharedEnd === state.unchecked?.[index])) return undefined
    const count = divergent.reduce((sum, { from, to }) => sum + to - from, 0)
    return {
      ...state,
      unchecked: unchecked.some((sharedEnd) => sharedEnd !== null) ? unchecked : undefined,
      ...(count > 0 && { divergent, stopped: `only this cluster has the records at ${count} offsets` })
    }
  }
  const due = [...context.copiedTopics().values()].filter((copied) => checked(copied) !== undefined)
  await context.changeTopics(
    due.map(({ topic }) => topic),
    checked
  )
}
