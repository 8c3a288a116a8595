/**
 * A partition whose history can be neither confirmed nor refuted waits at its end until an operator resumes it. That decision holds for this
 * end only, so the next doubt stops the partition again.
 */
import type { MirroredTopic } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Partition } from "../../topics/Partition.js"
import type { MirrorContext } from "../MirrorContext.js"

const listedMax = 10

export const isUndecided = ({ undecidedAt }: MirroredTopic, index: number): boolean => (undecidedAt?.[index] ?? null) !== null

/** Why the topic, or some of its partitions, are not copied. */
export const stopReasonOf = (state: MirroredTopic): string | undefined => {
  if (state.stopped !== undefined || state.undecidedAt === undefined) return state.stopped
  const indexes = [...state.undecidedAt.keys()].filter((index) => isUndecided(state, index))
  const listed = `${indexes.slice(0, listedMax).join(", ")}${indexes.length > listedMax ? ", ..." : ""}`
  return `partition ${listed}: it cannot be decided whether the source was restored or truncated; if it was not, run effectmq mirror resume`
}

/** Returns true if an operator has decided that the partition continues at its present end, and stops it otherwise. */
export const askOperator = async (context: MirrorContext, { index, shard, topic }: Partition, reason: string) => {
  const offset = shard.endOffset()
  if (context.copiedTopics().get(topic.name)?.state.resumedAt?.[index] === offset) return true
  await context.changeTopics([topic], ({ state, topic: { partitions } }) => ({
    ...state,
    undecidedAt: Array.from({ length: partitions }, (_, at) => (at === index ? offset : (state.undecidedAt?.[at] ?? null)))
  }))
  context.log("warn", "a mirror has stopped a partition until it is resumed", { topic: topic.name, partition: index, reason })
  return false
}

/** Lets the undecided partitions of a topic continue. Throws if it has none. */
export const resume = async (context: MirrorContext, name: string): Promise<void> => {
  const copied = context.copiedTopics().get(name)
  if (!context.isCopying) throw new Error("the mirror has ended")
  if (copied === undefined) throw new Error(`the mirror does not copy a topic ${name}`)
  if (copied.state.stopped !== undefined) throw new Error(`the topic ${name} cannot be resumed: ${copied.state.stopped}`)
  if (copied.state.undecidedAt === undefined) throw new Error(`no partition of ${name} waits for a decision`)
  await context.changeTopics([copied.topic], ({ state }) => ({
    ...state,
    undecidedAt: undefined,
    resumedAt: state.undecidedAt?.map((offset, index) => offset ?? state.resumedAt?.[index] ?? null) ?? state.resumedAt
  }))
}
