/**
 * A mirror's status as one node knows it. `admin/sumViews` puts those of all nodes together.
 */
import type * as Definitions from "@effectmq/metadata/Definitions"
import type { MirroredTopicView, MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { type ClusterMirror, isMirrorPaused } from "@effectmq/schemas/metadata/ClusterMirror"
import { listed, recordDifferencesOf } from "./comparison/differences.js"
import { withoutSecrets } from "./core/options.js"
import { copyKey } from "./Fetchers.js"
import { stopReasonOf } from "./history/undecided.js"
import type { CopiedTopic } from "./MirrorContext.js"
import { comparisonJob, type RunningMirror } from "./RunningMirror.js"
import { unsealedOf } from "./sealPartitions.js"

const lossesOf = ({ state }: CopiedTopic): Pick<MirroredTopicView, "losses" | "lastContactAtMs"> => {
  const seals = (state.seals ?? []).flatMap((seal, partition) =>
    seal === null ? [] : [{ partition, ...seal, isPending: undefined }]
  )
  const contacts = seals.map(({ contactAtMs = 0 }) => contactAtMs)
  return {
    losses: seals.filter(
      ({ abortedTransactions, endOffset, sourceEndOffset = Number.POSITIVE_INFINITY }) =>
        sourceEndOffset > endOffset || abortedTransactions !== undefined
    ),
    lastContactAtMs: (contacts.length > 0 && Math.min(...contacts)) || undefined
  }
}

const topicViewOf = (running: RunningMirror, mirror: ClusterMirror, copied: CopiedTopic): MirroredTopicView => {
  const { name, partitions } = copied.topic
  const { divergent = [], unchecked } = copied.state
  const stopped = stopReasonOf(copied.state)
  const common = {
    name,
    partitions,
    unknownPartitions: 0,
    lag: 0,
    lagSeconds: 0,
    skipped: 0,
    problem: stopped,
    divergent,
    losses: []
  }
  if (mirror.ending !== undefined) {
    const state = mirror.isPromoted === true ? "promoted" : "promoting"
    const unsealedCount = mirror.isPromoted === true ? 0 : unsealedOf(copied).length
    const problem = unsealedCount > 0 ? `${unsealedCount} partitions wait for their owners` : stopped
    return { ...common, state, problem, ...(mirror.ending !== "promote" && lossesOf(copied)) }
  }
  if (stopped !== undefined) return { ...common, state: "stopped", isResumable: copied.state.stopped === undefined || undefined }
  if (unchecked !== undefined) return { ...common, state: "checking" }
  const copies = [...Array(partitions).keys()]
    .flatMap((index) => running.fetchers.copiesByKey.get(copyKey(copied.topic, index)) ?? [])
    .filter(({ partition }) => !partition.isClosed)
  const failing = copies.find(({ problem }) => problem !== undefined) ?? copies.find(({ isVerifying }) => isVerifying)
  const nowMs = performance.now()
  return {
    ...common,
    state: "copying",
    unknownPartitions: partitions - copies.filter(({ contact }) => contact !== undefined).length,
    lag: copies.reduce((sum, { lag }) => sum + lag, 0),
    lagSeconds: Math.floor(Math.max(0, ...copies.map(({ caughtUpAtMs }) => nowMs - caughtUpAtMs)) / 1000),
    skipped: copies.reduce((sum, { skippedCount }) => sum + skippedCount, 0),
    problem:
      failing &&
      `partition ${failing.partition.index}: ${failing.problem ?? "its history is being compared with that of the source"}`
  }
}

const stateOf = ({ ending, isPromoted }: ClusterMirror): MirrorView["state"] => {
  if (isPromoted === true) return "promoted"
  if (ending === undefined) return "copying"
  return ending === "delete" ? "deleting" : "promoting"
}

export const viewOf = (running: RunningMirror, { name, value }: Definitions.Defined<ClusterMirror>): MirrorView => {
  const reports = [...running.reportsByJob.values()]
  const topics = Array.from(running.context.copiedTopics().values(), (copied) => topicViewOf(running, value, copied))
  return {
    name,
    state: stateOf(value),
    ...(isMirrorPaused(value) && { isPausedByRestore: true }),
    options: withoutSecrets(value.options),
    problems: reports.flatMap(({ problems }) => problems),
    warnings: reports.flatMap(({ warnings }) => warnings),
    topics,
    ...(value.ending === undefined && {
      differences: listed([...recordDifferencesOf(topics), ...reports.flatMap(({ differences = [] }) => differences)]),
      isCompared: running.reportsByJob.get(comparisonJob)?.differences !== undefined
    })
  }
}
