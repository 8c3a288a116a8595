/**
 * Measures the writes of this node's groups for the metadata leader, which compares the nodes.
 */
import type { CommitMeter } from "@effectmq/metadata/Metadata"
import type { LocalGroup } from "./LocalGroup.js"

export const commitMeter = (locals: ReadonlyMap<number, LocalGroup>): CommitMeter => ({
  read: () => {
    let storeMs = 0
    let worst: { readonly groupId: number; readonly commitMs: number; readonly stalledMs: number } | undefined
    for (const [groupId, { primaryEpoch, replica }] of locals) {
      storeMs = Math.max(storeMs, replica.storeMs)
      const pace = primaryEpoch?.commitPace
      if (pace !== undefined && pace.commitMs >= (worst?.commitMs ?? 0)) worst = { groupId, ...pace }
    }
    const stored = storeMs > 0 ? { storeMs: Math.ceil(storeMs) } : {}
    if (worst === undefined) return stored
    const { commitMs, groupId, stalledMs } = worst
    const slowest = locals.get(groupId)?.primaryEpoch?.hasSuccessor === true && { groupId, stalledMs: Math.floor(stalledMs) }
    return { ...stored, commitMs: Math.ceil(commitMs), ...(slowest && { slowest }) }
  },
  sample: () => void locals.values().some(({ primaryEpoch }) => primaryEpoch?.sampleCommit() === true)
})
